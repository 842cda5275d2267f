package domicile;

import java.util.List;

/** Operations on feeds: named, durable positions in the changes under a prefix. They take the option timeout. */
public final class Feeds {
    private final Client owner;

    /** What a new feed begins with. */
    public enum Start {
        /** The next change. */
        NOW,
        /** A put for each existing key. */
        EXISTING
    }

    Feeds(Client owner) {
        this.owner = owner;
    }

    /**
     * Starts keeping the changes under a prefix, or with {@link Option#home} those in one policy. It is safe to repeat,
     * and fails with {@link DomicileException.Conflict} if a different feed has the name.
     */
    public Call<Void> create(String name, Bytes prefix, Start start, Option... options) {
        return create(name, prefix, start, 0, options);
    }

    /** Creates a feed with a bound on the unacknowledged events in each shard; 0 selects the default. */
    public Call<Void> create(String name, Bytes prefix, Start start, long maxBytes, Option... options) {
        if (maxBytes < 0) {
            throw new IllegalArgumentException("maxBytes must not be negative: " + maxBytes);
        }
        byte[] text = Arguments.text("name", name);
        int flags = start.equals(Start.EXISTING) ? Native.FEED_EXISTING : 0;
        CallOptions given = CallOptions.ofFeed(true, options);
        return owner.submit(client -> Native.feedCreate(client, text, prefix.array(), flags, maxBytes, given),
                Reply::toVoid);
    }

    /** Deletes a feed with its unacknowledged events. The result is whether it existed. */
    public Call<Boolean> delete(String name, Option... options) {
        byte[] text = Arguments.text("name", name);
        return owner.submit(client -> Native.feedDelete(client, text, CallOptions.ofFeed(false, options)),
                reply -> reply.ifFound().isPresent());
    }

    /** Lists the feeds that this client may read. */
    public Call<List<FeedInfo>> list(Option... options) {
        return owner.submit(client -> Native.feedList(client, CallOptions.ofFeed(false, options)),
                reply -> reply.mapRows(FeedInfo::of));
    }

    /** Reads a feed from its first unacknowledged event. A feed has one consumer at a time. */
    public Feed open(String name) {
        return new Feed(owner, Arguments.text("name", name));
    }
}
