package domicile;

import java.lang.ref.Cleaner;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Iterator;
import java.util.NoSuchElementException;
import java.util.Optional;
import java.util.Queue;

/**
 * The changes to the keys with a prefix. Iteration blocks for the next event, and ends when any thread closes the
 * watch. After a {@link DomicileException} it can continue, and misses nothing. All iterators share one position.
 */
public final class Watch implements Iterable<WatchEvent>, AutoCloseable {
    private final Handle handle;
    private final Cleaner.Cleanable cleanable;
    private final CallOptions options;
    private final long timeoutMs;
    /** Fetched, but not yet given to the application. */
    private final Queue<WatchEvent> events = new ArrayDeque<>();
    /** The position after all of `events`. */
    private Bytes fetchedToken;
    private volatile Bytes deliveredToken;

    Watch(Client owner, Bytes prefix, Bytes token, CallOptions options) {
        if (token.size() > 0) {
            new Session().merge(token); // Explains a bad token, which dom_watch_new does not.
        }
        this.options = options;
        timeoutMs = options.timeoutMs;
        fetchedToken = token;
        deliveredToken = token;
        handle = new Handle(owner, client -> Native.watchNew(client, prefix.array(), options.home, token.array()),
                Native::watchFree);
        options.home = null; // The handle has it now.
        cleanable = Native.CLEANER.register(this, handle::close);
    }

    /** Returns the next event, or nothing if none comes in time. Throws if the watch is closed. */
    public synchronized Optional<WatchEvent> poll(Duration timeout) {
        long millis = Arguments.millis("timeout", timeout);
        handle.requireOpen();
        if (events.isEmpty()) {
            fetch(millis);
        }
        return Optional.ofNullable(deliver());
    }

    /**
     * Returns the position from which another watch can resume. It is never past an event that has not been returned.
     * It advances a batch at a time, so the other watch may repeat some that have.
     */
    public Bytes token() {
        return deliveredToken;
    }

    @Override
    public Iterator<WatchEvent> iterator() {
        return new Iterator<>() {
            @Override
            public boolean hasNext() {
                return awaitEvent();
            }

            @Override
            public WatchEvent next() {
                return take();
            }
        };
    }

    @Override
    public void close() {
        cleanable.clean();
    }

    private synchronized boolean awaitEvent() {
        try {
            while (events.isEmpty()) {
                fetch(timeoutMs);
            }
        } catch (DomicileException e) {
            if (!handle.isClosed()) {
                throw e;
            }
        }
        return !handle.isClosed();
    }

    private synchronized WatchEvent take() {
        if (events.isEmpty() && !awaitEvent()) {
            throw new NoSuchElementException("the watch is closed");
        }
        return deliver();
    }

    private WatchEvent deliver() {
        WatchEvent event = events.poll();
        advanceToken();
        return event;
    }

    private void advanceToken() {
        if (events.isEmpty()) {
            deliveredToken = fetchedToken;
        }
    }

    private void fetch(long waitMs) {
        options.timeoutMs = waitMs;
        Reply reply;
        try {
            reply = handle.start(watch -> Native.watchNext(watch, options)).await();
        } catch (DomicileException.NoMemory e) {
            events.add(new WatchEvent.Gap()); // The library may have moved past a reply that the heap could not hold.
            throw e;
        }
        fetchedToken = Bytes.wrap(handle.get(Native::watchToken));
        if (reply.has(Reply.GAP)) {
            events.add(new WatchEvent.Gap());
        }
        for (Row row : reply.rows()) {
            Entry entry = new Entry(reply, row);
            events.add(
                    row.has(Row.GONE) ? new WatchEvent.Delete(entry.key(), row.version()) : new WatchEvent.Put(entry));
        }
        advanceToken();
    }
}
