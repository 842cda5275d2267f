package domicile;

/** The fields of dom_options, which jni/arguments.c reads by name. Zero and null select the defaults. */
final class CallOptions {
    static final long TTL_NONE = -1;

    long timeoutMs;
    long read;
    long stalenessMaxMs;
    long ttlMs;
    long expiresAtMs;
    Session session;
    byte[] policy;
    byte[] traceparent;
    byte[] writtenFor;
    byte[] readFor;
    byte[] home;

    static CallOptions of(Option... options) {
        CallOptions result = new CallOptions();
        for (Option option : options) {
            option.applyTo(result);
        }
        return result;
    }

    /** Returns null if there are no options, so that the native side need not read the fields. */
    static CallOptions orNull(Option... options) {
        return options.length == 0 ? null : of(options);
    }

    /** Returns those of a transaction's options that apply to its reads. */
    CallOptions forReads() {
        CallOptions result = new CallOptions();
        result.timeoutMs = timeoutMs;
        result.session = session;
        result.policy = policy;
        result.traceparent = traceparent;
        result.readFor = readFor;
        return result;
    }
}
