package domicile;

import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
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
    /** Bounds how long a waiting thread ignores an interrupt. */
    private static final int DIRECT_WAIT_MS = 1;
    private static final Reply REPLY_LOST =
            Reply.failure(Status.NO_MEMORY, Reply.MAYBE_APPLIED, "the JVM has no room for the reply");

    private final Function<Reply, T> decoder;
    private final CountDownLatch ended = new CountDownLatch(1);
    private final Semaphore directWait;
    /** The dom_call. Valid while it has users. */
    private final long pointer;
    /** The poller until it has delivered the call, and each thread between retain and release. */
    private final AtomicInteger users;
    private final AtomicBoolean replyClaimed = new AtomicBoolean();
    /** Keeps the client from being collected, and thereby closed, until the call has ended. */
    private Client owner;
    /** Published by the latch. */
    private Reply reply;
    /** A thread is waiting for the reply and will complete this future, which saves waking a worker. */
    private volatile boolean awaited;
    private volatile boolean cancelRequested;

    Call(Client owner, long pointer, Semaphore directWait, Function<Reply, T> decoder) {
        this.owner = owner;
        this.pointer = pointer;
        this.directWait = directWait;
        this.decoder = decoder;
        users = new AtomicInteger(pointer == 0 ? 0 : 1);
    }

    static <T> Call<T> failed(Reply failure, Function<Reply, T> decoder) {
        Call<T> call = new Call<>(null, 0, null, decoder);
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
        if (retain()) {
            cancelRequested = true;
            Native.callCancel(pointer);
            release();
        }
    }

    /** Stores the reply of the ended dom_call, unless another of its users does. Runs no continuation. */
    void readReply() {
        if (replyClaimed.getAndSet(true)) {
            return;
        }
        try {
            end(Native.callReply(pointer));
        } catch (OutOfMemoryError | StackOverflowError e) {
            end(REPLY_LOST);
        }
    }

    void release() {
        if (users.decrementAndGet() == 0) {
            Native.callFree(pointer);
        }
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

    /** Returns false if the dom_call has been freed. */
    private boolean retain() {
        return users.getAndUpdate(count -> count == 0 ? 0 : count + 1) > 0;
    }

    private void end(Reply result) {
        owner = null;
        reply = result;
        ended.countDown();
    }

    /** Has the library wake this thread for a quick reply, which is one wake-up sooner than through the poller. */
    private void waitDirectly() {
        if (Thread.currentThread().isInterrupted() || !retain()) {
            return;
        }
        if (directWait.tryAcquire()) {
            boolean done = Native.callWaitFor(pointer, DIRECT_WAIT_MS);
            directWait.release();
            if (done) {
                readReply();
            }
        }
        release();
    }

    private void awaitReply() {
        awaited = true;
        waitDirectly();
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
