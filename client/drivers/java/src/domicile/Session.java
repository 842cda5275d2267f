package domicile;

/**
 * Records what its operations have seen, so that {@link ReadLevel#SESSION} reads include it. A session is thread-safe,
 * and needs no closing.
 */
public final class Session {
    /** The dom_session, which jni/arguments.c reads by name. */
    private final long pointer;

    /** Starts a session that has seen nothing. */
    public Session() {
        long session = Native.allocated(Native.sessionNew());
        pointer = session;
        Native.CLEANER.register(this, () -> Native.sessionFree(session));
    }

    /** Continues the session that gave a {@link #token}, possibly in another process. */
    public Session(Bytes token) {
        this();
        merge(token);
    }

    /** Adds what another session has seen. A bad token throws {@link DomicileException.Invalid}. */
    public void merge(Bytes token) {
        Native.sessionImport(this, token.array()).orThrow();
    }

    /** Returns the session's state, which contains no keys. */
    public Bytes token() {
        byte[] token = Native.sessionExport(this);
        if (token == null) {
            throw DomicileException.of(Status.NO_MEMORY, "the session ran out of memory");
        }
        return Bytes.wrap(token);
    }
}
