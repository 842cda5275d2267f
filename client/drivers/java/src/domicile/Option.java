package domicile;

import java.time.Duration;
import java.time.Instant;
import java.util.Objects;
import java.util.function.Consumer;

/** An optional argument of an operation. Options are reusable, and durations are rounded up to milliseconds. */
public final class Option {
    private final Consumer<CallOptions> setter;

    private Option(Consumer<CallOptions> setter) {
        this.setter = setter;
    }

    void applyTo(CallOptions options) {
        setter.accept(options);
    }

    /** Replaces the client's timeout. In a scan or stream it applies to each request. */
    public static Option timeout(Duration timeout) {
        long millis = Arguments.millis("timeout", timeout);
        return new Option(options -> options.timeoutMs = millis);
    }

    /** Sets how fresh a read must be. */
    public static Option read(ReadLevel level) {
        int number = level.ordinal() + 1;
        return new Option(options -> options.read = number);
    }

    /** Sets the bound of a {@link ReadLevel#BOUNDED} read. */
    public static Option maxStaleness(Duration bound) {
        long millis = Arguments.millis("maxStaleness", bound);
        return new Option(options -> options.stalenessMaxMs = millis);
    }

    /** Records in a session what the operation writes or reads. */
    public static Option session(Session session) {
        Objects.requireNonNull(session, "session");
        return new Option(options -> options.session = session);
    }

    /** Makes the value expire this long after it is written. */
    public static Option ttl(Duration ttl) {
        long millis = Arguments.millis("ttl", ttl, Long.MAX_VALUE);
        return new Option(options -> options.ttlMs = millis);
    }

    /** Makes the value expire at a given time. */
    public static Option expiresAt(Instant time) {
        long millis = Arguments.expiryMillis(time);
        return new Option(options -> options.expiresAtMs = millis);
    }

    /** Keeps the value from expiring, even if its policy has a TTL. */
    public static Option noExpiry() {
        return new Option(options -> options.ttlMs = CallOptions.TTL_NONE);
    }

    /** Refuses the operation unless the key is bound to this policy. */
    public static Option policy(String policy) {
        byte[] text = Arguments.text("policy", policy);
        return new Option(options -> options.policy = text);
    }

    /**
     * Names the home of the key's subject, in case a write finds that it has none. It limits a scan, watch or new feed
     * to what that policy stores.
     */
    public static Option home(String policy) {
        byte[] text = Arguments.text("home", policy);
        return new Option(options -> options.home = text);
    }

    /** Like {@link #home} for a write, which is also refused if a subject has another home. */
    public static Option requireHome(String policy) {
        byte[] text = Arguments.text("requireHome", policy);
        return new Option(options -> options.requireHome = text);
    }

    /** Refuses a write unless the policy allows it from this place as well as the client's. */
    public static Option writtenFor(String place) {
        byte[] text = Arguments.text("writtenFor", place);
        return new Option(options -> options.writtenFor = text);
    }

    /** Refuses a read unless the policy allows it from this place as well as the client's. */
    public static Option readFor(String place) {
        byte[] text = Arguments.text("readFor", place);
        return new Option(options -> options.readFor = text);
    }

    /** Passes a W3C Trace Context to the nodes. A malformed one is ignored, and so is null. */
    public static Option traceparent(String header) {
        boolean printable = header != null && !header.isEmpty() && header.chars().allMatch(c -> c >= ' ' && c <= '~');
        byte[] text = printable ? Arguments.text("traceparent", header) : null;
        return new Option(options -> options.traceparent = text);
    }
}
