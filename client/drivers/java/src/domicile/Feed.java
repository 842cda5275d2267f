package domicile;

import java.lang.ref.Cleaner;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Supplier;

/**
 * Reads a feed in batches. Apply each in order, make that durable, and then call {@link #ack}.
 *
 * <p>It has one poll or acknowledgement at a time, and neither futures nor an iterator, so that an acknowledgement
 * cannot cover a batch that the application has yet to receive.
 */
public final class Feed implements AutoCloseable {
    private final Handle handle;
    private final Cleaner.Cleanable cleanable;
    private final AtomicBoolean busy = new AtomicBoolean();
    private volatile boolean caughtUp;

    Feed(Client owner, byte[] name) {
        handle = new Handle(owner, client -> Native.feedNew(client, name), Native::feedFree);
        cleanable = Native.CLEANER.register(this, handle::close);
    }

    /**
     * Returns the next batch, which is empty after the timeout. After an interrupt or a failure it may be called again,
     * and misses nothing, but a lack of memory closes the feed. {@link DomicileException.Conflict} means that the feed
     * has lost events.
     */
    public List<FeedEvent> poll(Option... options) {
        CallOptions given = CallOptions.ofFeed(false, options);
        return alone(() -> {
            Reply reply = handle.start(feed -> Native.feedNext(feed, given)).await();
            List<FeedEvent> events = reply.mapRows(row -> FeedEvent.of(reply, row));
            caughtUp = !reply.has(Reply.MORE);
            return events;
        });
    }

    /** Acknowledges all batches returned so far. */
    public void ack(Option... options) {
        CallOptions given = CallOptions.ofFeed(false, options);
        alone(() -> handle.start(feed -> Native.feedAck(feed, given)).await());
    }

    /** Returns whether every change from before the first poll has been returned. */
    public boolean isCaughtUp() {
        return caughtUp;
    }

    /** Ends a waiting poll with {@link DomicileException.Closed}, and acknowledges nothing. */
    @Override
    public void close() {
        cleanable.clean();
    }

    private <T> T alone(Supplier<T> call) {
        if (busy.getAndSet(true)) {
            throw DomicileException.of(Status.INVALID, "another thread is using this feed");
        }
        try {
            return call.get();
        } catch (DomicileException.Cancelled e) {
            handle.requireOpen();
            throw e;
        } catch (DomicileException.NoMemory | VirtualMachineError e) {
            close(); // The library may count a batch as delivered that the JVM could not hold.
            throw e;
        } finally {
            busy.set(false);
        }
    }
}
