package domicile;

/**
 * What a {@link Feed} reports.
 *
 * @param entry the key and version, and for a put the value. For LEFT, ARRIVED and ERASED the key is a subject's name.
 * @param home the policy in which it happened; "" for a mark
 */
public record FeedEvent(Kind kind, Entry entry, String home) {
    /** In the order of the C library's enum dom_event. */
    public enum Kind {
        PUT,
        DELETE,
        EXPIRE,
        /** The subject has moved away: drop its keys. */
        LEFT,
        /** The subject's current keys follow as puts. */
        ARRIVED,
        /** Drop the subject's keys. */
        ERASED,
        /** Every change up to the version has been delivered. The key is empty. */
        MARK
    }

    static FeedEvent of(Reply reply, Row row) {
        return new FeedEvent(Kind.values()[row.event() - 1], new Entry(reply, row), Reply.text(row.home()));
    }
}
