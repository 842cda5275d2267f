package domicile;

import java.util.function.LongConsumer;
import java.util.function.LongFunction;
import java.util.function.LongUnaryOperator;

/**
 * Owns a dom_watch, dom_feed, dom_upload or dom_download. These have one call at a time, which the owner ensures. Any
 * thread may close the handle, and thereby cancel that call.
 */
final class Handle {
    private final Client client;
    private final LongConsumer destructor;
    /** 0 once closed. */
    private long pointer;
    private Call<Reply> lastCall;

    /** The constructor function maps the dom_client to the new object. */
    Handle(Client client, LongUnaryOperator constructor, LongConsumer destructor) {
        this.client = client;
        this.destructor = destructor;
        pointer = Native.allocated(client.use(constructor::applyAsLong));
    }

    synchronized boolean isClosed() {
        return pointer == 0;
    }

    synchronized <T> T get(LongFunction<T> function) {
        return function.apply(requireOpen());
    }

    synchronized void set(LongConsumer function) {
        function.accept(requireOpen());
    }

    synchronized Call<Reply> start(LongUnaryOperator operation) {
        lastCall = client.submit(unused -> operation.applyAsLong(requireOpen()), Reply::orThrow);
        return lastCall;
    }

    /** Starts an operation that frees the object. */
    synchronized Call<Reply> finish(LongUnaryOperator operation) {
        return start(object -> {
            pointer = 0;
            return operation.applyAsLong(object);
        });
    }

    synchronized void close() {
        if (lastCall != null) {
            lastCall.requestCancel();
        }
        if (pointer != 0) {
            destructor.accept(pointer);
            pointer = 0;
        }
    }

    synchronized long requireOpen() {
        if (pointer == 0) {
            throw DomicileException.of(Status.CLOSED, "the stream, watch or feed is closed");
        }
        return pointer;
    }
}
