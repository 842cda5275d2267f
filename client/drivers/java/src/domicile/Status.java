package domicile;

/** The values of enum dom_status. */
final class Status {
    static final int OK = 0;
    static final int NOT_FOUND = 1;
    static final int RESIDENCY_REFUSED = 3;
    static final int POLICY_MISMATCH = 4;
    static final int QUORUM_UNAVAILABLE = 5;
    static final int UNKNOWN_OUTCOME = 6;
    static final int TIMED_OUT = 7;
    static final int BUSY = 8;
    static final int TOO_LARGE = 9;
    static final int INVALID = 10;
    static final int CANNOT_CONNECT = 11;
    static final int CLOSED = 13;
    static final int CONFLICT = 16;
    static final int NO_MEMORY = 17;
    static final int CANCELLED = 18;
    static final int ACCESS_DENIED = 19;
    static final int REPLACED = 20;
    static final int OUT_OF_BOUNDS = 21;
    static final int HELD = 22;

    private Status() { }
}
