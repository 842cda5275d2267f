package domicile;

/** A copy of a dom_row, made by jni/replies.c. Only calls on subjects and feeds set the last six fields. */
record Row(byte[] key, byte[] value, long version, long size, long writtenUs, long expiresMs, int flags,
        int status, byte[] message, byte[] home, FeedInfo.Fields feed, byte[] subject, long position) {
    static final int GONE = 1;
    static final int LARGE = 2;
    private static final int EVENT_SHIFT = 8;

    boolean has(int flag) {
        return (flags & flag) != 0;
    }

    /** Returns the enum dom_event. */
    int event() {
        return (flags >> EVENT_SHIFT) & 0xff;
    }

    Row withValue(byte[] whole) {
        return new Row(key, whole, version, size, writtenUs, expiresMs, flags & ~LARGE, status, message, home, feed,
                subject, position);
    }

    DomicileException error() {
        int replyFlags = status == Status.UNKNOWN_OUTCOME || status == Status.CLOSED ? Reply.MAYBE_APPLIED : 0;
        return DomicileException.of(
                new Reply(status, replyFlags, 0, 0, 0, message, null, home, null, null, null, null, new Row[] {this}));
    }
}
