package domicile;

/** A copy of a dom_row, made by jni/replies.c. Only dom_subject_set_many gives rows a status, message and home. */
record Row(byte[] key, byte[] value, long version, long size, long writtenUs, long expiresMs, int flags,
        int status, byte[] message, byte[] home) {
    static final int GONE = 1;
    static final int LARGE = 2;

    boolean has(int flag) {
        return (flags & flag) != 0;
    }

    DomicileException error() {
        int replyFlags = status == Status.UNKNOWN_OUTCOME || status == Status.CLOSED ? Reply.MAYBE_APPLIED : 0;
        return DomicileException.of(
                new Reply(status, replyFlags, 0, 0, 0, message, null, home, null, null, new Row[] {this}));
    }
}
