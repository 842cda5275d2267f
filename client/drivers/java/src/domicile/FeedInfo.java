package domicile;

import java.time.Duration;
import java.util.Locale;
import java.util.Optional;

/**
 * A feed's definition and backlog.
 *
 * @param home the policy that it is limited to
 * @param consumer the only principal that may acknowledge
 * @param lag the age of the oldest unacknowledged event
 * @param retentionPercent used in the shard that is closest to losing events
 */
public record FeedInfo(String name, Bytes prefix, Optional<String> home, Optional<String> consumer, State state,
        boolean existing, long maxBytes, long lagBytes, Duration lag, int retentionPercent) {
    /** A feed is LOST once it has dropped events, and UNKNOWN if a shard did not answer. */
    public enum State { ACTIVE, LOST, UNKNOWN }

    /** A copy of a dom_feed_info, made by jni/replies.c. */
    record Fields(byte[] home, byte[] consumer, byte[] state, int flags, long maxBytes, long lagBytes, long lagMs,
            int retentionPercent) { }

    static FeedInfo of(Row row) {
        Fields feed = row.feed();
        return new FeedInfo(Reply.text(row.key()), Bytes.wrap(row.value()), Reply.optionalText(feed.home),
                Reply.optionalText(feed.consumer), State.valueOf(Reply.text(feed.state).toUpperCase(Locale.ROOT)),
                (feed.flags & Native.FEED_EXISTING) != 0, feed.maxBytes, feed.lagBytes, Duration.ofMillis(feed.lagMs),
                feed.retentionPercent);
    }
}
