package domicile;

import java.util.Optional;

/** A failed operation. Each status of the C library has a subclass. */
public class DomicileException extends RuntimeException {
    private static final long serialVersionUID = 1;

    private final int status;
    private final boolean maybeApplied;
    private final String receipt;

    private DomicileException(Reply reply) {
        super(Reply.text(reply.message()));
        status = reply.status();
        maybeApplied = reply.has(Reply.MAYBE_APPLIED);
        receipt = Reply.text(reply.receipt());
    }

    static DomicileException of(int status, String message) {
        return of(Reply.failure(status, 0, message));
    }

    static DomicileException of(Reply reply) {
        return switch (reply.status()) {
            case Status.NOT_FOUND -> new NotFound(reply);
            case Status.RESIDENCY_REFUSED -> new ResidencyRefused(reply);
            case Status.POLICY_MISMATCH -> new PolicyMismatch(reply);
            case Status.QUORUM_UNAVAILABLE -> new QuorumUnavailable(reply);
            case Status.UNKNOWN_OUTCOME -> new UnknownOutcome(reply);
            case Status.TIMED_OUT -> new TimedOut(reply);
            case Status.BUSY -> new Busy(reply);
            case Status.TOO_LARGE -> new TooLarge(reply);
            case Status.INVALID -> new Invalid(reply);
            case Status.CANNOT_CONNECT -> new CannotConnect(reply);
            case Status.CLOSED -> new Closed(reply);
            case Status.CONFLICT -> new Conflict(reply);
            case Status.NO_MEMORY -> new NoMemory(reply);
            case Status.CANCELLED -> new Cancelled(reply);
            case Status.ACCESS_DENIED -> new AccessDenied(reply);
            case Status.REPLACED -> new Replaced(reply);
            case Status.OUT_OF_BOUNDS -> new OutOfBounds(reply);
            case Status.HELD -> new Held(reply);
            default -> new DomicileException(reply);
        };
    }

    /** Returns the status number of the C library. */
    public int status() {
        return status;
    }

    /** Returns whether the operation may have changed data, or may yet do so. */
    public boolean maybeApplied() {
        return maybeApplied;
    }

    /** Returns whether nothing happened, and the same call may succeed later. */
    public boolean retryable() {
        return !maybeApplied && Native.retryable(status);
    }

    /** Returns the incomplete receipt, as JSON, of an erasure that some nodes have not confirmed. */
    public Optional<String> receipt() {
        return Optional.of(receipt).filter(json -> !json.isEmpty());
    }

    /** The key of a download is absent, or a subject has no home. */
    public static final class NotFound extends DomicileException {
        private static final long serialVersionUID = 1;

        private NotFound(Reply reply) {
            super(reply);
        }
    }

    /** A policy forbids access from this place, or no binding covers the key. */
    public static final class ResidencyRefused extends DomicileException {
        private static final long serialVersionUID = 1;

        private ResidencyRefused(Reply reply) {
            super(reply);
        }
    }

    /** The key is not bound to the policy in {@link Option#policy}. */
    public static final class PolicyMismatch extends DomicileException {
        private static final long serialVersionUID = 1;

        private PolicyMismatch(Reply reply) {
            super(reply);
        }
    }

    /** The shard has no quorum. */
    public static final class QuorumUnavailable extends DomicileException {
        private static final long serialVersionUID = 1;

        private QuorumUnavailable(Reply reply) {
            super(reply);
        }
    }

    /** A write may have been applied, or may yet be. Read the key before retrying. */
    public static final class UnknownOutcome extends DomicileException {
        private static final long serialVersionUID = 1;

        private UnknownOutcome(Reply reply) {
            super(reply);
        }
    }

    /** A read timed out, or a write that was certainly not proposed. */
    public static final class TimedOut extends DomicileException {
        private static final long serialVersionUID = 1;

        private TimedOut(Reply reply) {
            super(reply);
        }
    }

    /** The client or cluster is overloaded, or a key stayed locked. */
    public static final class Busy extends DomicileException {
        private static final long serialVersionUID = 1;

        private Busy(Reply reply) {
            super(reply);
        }
    }

    /** A key, value or transaction exceeds its limit, or a value can only be read by a download. */
    public static final class TooLarge extends DomicileException {
        private static final long serialVersionUID = 1;

        private TooLarge(Reply reply) {
            super(reply);
        }
    }

    /** The library or the cluster rejected an argument. */
    public static final class Invalid extends DomicileException {
        private static final long serialVersionUID = 1;

        private final Bytes key;

        private Invalid(Reply reply) {
            super(reply);
            key = reply.rows().length == 0 ? null : Bytes.wrap(reply.rows()[0].key());
        }

        Invalid(String message, Bytes key) {
            super(Reply.failure(Status.INVALID, 0, message));
            this.key = key;
        }

        /** Returns the key at fault, if known, such as a counter whose value is no integer. */
        public Optional<Bytes> key() {
            return Optional.ofNullable(key);
        }
    }

    /** No endpoint answers, or the credentials are unusable. */
    public static final class CannotConnect extends DomicileException {
        private static final long serialVersionUID = 1;

        private CannotConnect(Reply reply) {
            super(reply);
        }
    }

    /** The client or stream was closed before or during the call. */
    public static final class Closed extends DomicileException {
        private static final long serialVersionUID = 1;

        private Closed(Reply reply) {
            super(reply);
        }
    }

    /** A key does not have the expected version, or a subject has another home or job. */
    public static final class Conflict extends DomicileException {
        private static final long serialVersionUID = 1;

        private final Bytes key;
        private final long version;
        private final String home;

        private Conflict(Reply reply) {
            super(reply);
            key = reply.rows().length == 0 ? Bytes.EMPTY : Bytes.wrap(reply.rows()[0].key());
            version = reply.version();
            home = Reply.text(reply.home());
        }

        Conflict(Bytes key, long version) {
            super(Reply.failure(Status.CONFLICT, 0, "a key of the transaction does not have the expected version"));
            this.key = key;
            this.version = version;
            home = "";
        }

        /** Returns the key on which a transaction failed. */
        public Bytes key() {
            return key;
        }

        /** Returns the key's current version, or 0 if it is absent. */
        public long version() {
            return version;
        }

        /** Returns the subject's current home, after a subject call. */
        public Optional<String> home() {
            return Optional.of(home).filter(name -> !name.isEmpty());
        }
    }

    /** The sum of an addition would have passed a bound or overflowed, so nothing was changed. */
    public static final class OutOfBounds extends DomicileException {
        private static final long serialVersionUID = 1;

        private final Bytes key;
        private final long value;

        private OutOfBounds(Reply reply) {
            super(reply);
            key = Bytes.wrap(reply.rows()[0].key());
            value = reply.counter();
        }

        /** Returns the counter's key. */
        public Bytes key() {
            return key;
        }

        /** Returns the counter's current value. */
        public long value() {
            return value;
        }
    }

    /** Memory or file descriptors ran out. */
    public static final class NoMemory extends DomicileException {
        private static final long serialVersionUID = 1;

        private NoMemory(Reply reply) {
            super(reply);
        }
    }

    /** The call was cancelled, or its thread interrupted, before it took effect. */
    public static final class Cancelled extends DomicileException {
        private static final long serialVersionUID = 1;

        private Cancelled(Reply reply) {
            super(reply);
        }
    }

    /** A legal hold or retention keeps the key, so nothing was written. From an erasure: it is deferred. */
    public static final class Held extends DomicileException {
        private static final long serialVersionUID = 1;

        private Held(Reply reply) {
            super(reply);
        }
    }

    /** A newer consumer has taken over the feed. Opening the feed again would take it back. */
    public static final class Replaced extends DomicileException {
        private static final long serialVersionUID = 1;

        private Replaced(Reply reply) {
            super(reply);
        }
    }

    /** The client lacks the right that the message names. */
    public static final class AccessDenied extends DomicileException {
        private static final long serialVersionUID = 1;

        private AccessDenied(Reply reply) {
            super(reply);
        }
    }
}
