package domicile;

/** How fresh a read must be. The order is that of the C library's {@code enum dom_read}. */
public enum ReadLevel {
    /** Linearizable. This is the default. */
    STRONG,
    /** Includes what the session has written and read. Needs {@link Option#session}. */
    SESSION,
    /** No older than {@link Option#maxStaleness}. */
    BOUNDED,
    /** Whatever the nearest permitted replica has. */
    NEAREST
}
