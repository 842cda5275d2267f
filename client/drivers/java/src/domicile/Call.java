package domicile;

import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.function.Function;

/**
 * An operation in progress. Compose it like any future, or block with {@link #await}. Continuations may block, also on
 * other calls.
 *
 * <p>Only {@link #cancel} and an interrupted {@link #await} stop the operation. {@link #orTimeout} and cancelling a
 * dependent stage do not, so a write may still be applied after them.
 *
 * @param <T> the type of the result
 */
public final class Call<T> extends CompletableFuture<T> {
    private final Function<Reply, T> decoder;
    private final CountDownLatch ended = new CountDownLatch(1);
    private final Object pointerLock = new Object();
    /** The dom_call, or 0 once it has ended. Guarded by pointerLock. */
    private long pointer;
    /** Keeps the client from being collected, and thereby closed, until the call has ended. */
    private Client owner;
    /** Published by the latch. */
    private Reply reply;
    /** A thread is waiting for the reply and will complete this future, which saves waking a worker. */
    private volatile boolean awaited;
    private volatile boolean cancelRequested;

    Call(Client owner, long pointer, Function<Reply, T> decoder) {
        this.owner = owner;
        this.pointer = pointer;
        this.decoder = decoder;
    }

    static <T> Call<T> failed(Reply failure, Function<Reply, T> decoder) {
        Call<T> call = new Call<>(null, 0, decoder);
        call.end(failure);
        call.publish();
        return call;
    }

    /**
     * Waits for the result. Unlike {@link #join}, it throws a {@link DomicileException} without wrapping it.
     *
     * <p>An interrupt cancels the operation and stays set. The outcome is then {@link DomicileException.Cancelled},
     * {@link DomicileException.UnknownOutcome} if a write may have been applied, or the result if that came first.
     */
    public T await() {
        awaitReply();
        if (getNumberOfDependents() > 0) { // Continuations may block until this thread has gone on.
            Dispatcher.runAlone(this::publish);
            return decoder.apply(reply);
        }
        try {
            T result = decoder.apply(reply);
            complete(result);
            return result;
        } catch (RuntimeException | Error e) {
            fail(e);
            throw e;
        }
    }

    /**
     * Ends the operation without waiting for the network.
     *
     * @param mayInterruptIfRunning ignored
     * @return true if the operation certainly had no effect. Otherwise this future now has the operation's result, or
     *     {@link DomicileException.UnknownOutcome} if a write may have been applied.
     */
    @Override
    public boolean cancel(boolean mayInterruptIfRunning) {
        requestCancel();
        awaitReply();
        publish();
        return isCancelled();
    }

    void requestCancel() {
        synchronized (pointerLock) {
            if (pointer != 0) {
                cancelRequested = true;
                Native.callCancel(pointer);
            }
        }
    }

    /** Stores the reply, after which the dom_call may be freed. Runs no continuation. */
    void end(Reply result) {
        synchronized (pointerLock) {
            pointer = 0;
        }
        owner = null;
        reply = result;
        ended.countDown();
    }

    boolean isAwaited() {
        return awaited;
    }

    /** Completes this future, which runs its continuations. Repeating it is harmless. */
    void publish() {
        try {
            complete(decoder.apply(reply));
        } catch (RuntimeException | Error e) {
            fail(e);
        }
    }

    private void fail(Throwable error) {
        boolean cancelled = cancelRequested && reply.status() == Status.CANCELLED && !reply.has(Reply.MAYBE_APPLIED);
        completeExceptionally(cancelled ? new CancellationException(error.getMessage()).initCause(error) : error);
    }

    private void awaitReply() {
        awaited = true;
        boolean interrupted = false;
        while (ended.getCount() > 0) {
            try {
                ended.await();
            } catch (InterruptedException e) {
                interrupted = true;
                requestCancel();
            }
        }
        if (interrupted) {
            Thread.currentThread().interrupt();
        }
    }
}
