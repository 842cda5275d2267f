package domicile;

import java.util.Optional;

/**
 * Where a subject, such as one customer, is stored.
 *
 * @param state whether a move or erasure is in progress
 * @param home the policy that stores its keys
 * @param destination the policy to which it is moving
 */
public record Subject(State state, Optional<String> home, Optional<String> destination) {
    /** The order is that of the C library's {@code enum dom_subject_state}. */
    public enum State {
        /** It has no home. */
        NONE,
        /** It has a home, and no job is in progress. */
        SETTLED,
        /** A move is in progress. */
        MOVING,
        /** An erasure is in progress. */
        ERASING,
        /** It has a home, which did not say whether a job is in progress. */
        UNKNOWN
    }
}
