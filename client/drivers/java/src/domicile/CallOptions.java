package domicile;

import java.util.Objects;
import java.util.stream.Stream;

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
    byte[] requireHome;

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

    /** Refuses what dom_watch_next would ignore. */
    static CallOptions ofWatch(Option... options) {
        CallOptions given = of(options);
        if (given.hasKeyOptions()) {
            throw DomicileException.of(Status.INVALID, "a watch takes only the options timeout, policy and home");
        }
        return given;
    }

    /** Refuses what the calls on feeds would ignore. */
    static CallOptions ofFeed(boolean allowHome, Option... options) {
        CallOptions given = of(options);
        if (given.hasKeyOptions() || given.policy != null || given.home != null && !allowHome) {
            throw DomicileException.of(Status.INVALID, "a feed takes only the option timeout, and home when created");
        }
        return given;
    }

    private boolean hasKeyOptions() {
        return (read | stalenessMaxMs | ttlMs | expiresAtMs) != 0
                || Stream.of(session, traceparent, writtenFor, readFor, requireHome).anyMatch(Objects::nonNull);
    }

    /** Returns those of a transaction's options that apply to its reads. */
    CallOptions forReads() {
        CallOptions result = common();
        result.readFor = readFor;
        return result;
    }

    /** Returns those that apply to its commit. */
    CallOptions forCommit() {
        CallOptions result = common();
        result.ttlMs = ttlMs;
        result.expiresAtMs = expiresAtMs;
        result.writtenFor = writtenFor;
        result.home = home;
        result.requireHome = requireHome;
        return result;
    }

    private CallOptions common() {
        CallOptions result = new CallOptions();
        result.timeoutMs = timeoutMs;
        result.session = session;
        result.policy = policy;
        result.traceparent = traceparent;
        return result;
    }
}
