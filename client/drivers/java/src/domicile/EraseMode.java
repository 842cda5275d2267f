package domicile;

/** How long an erasure's call waits for the nodes. */
public enum EraseMode {
    /** Until every node has removed the bytes from its files. */
    CONFIRMED(0),
    /** Only until every node has started. */
    STARTED(Native.ERASE_NO_WAIT);

    final int flags;

    EraseMode(int flags) {
        this.flags = flags;
    }
}
