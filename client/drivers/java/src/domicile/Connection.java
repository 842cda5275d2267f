package domicile;

import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import java.util.concurrent.locks.LockSupport;
import java.util.concurrent.locks.ReadWriteLock;
import java.util.concurrent.locks.ReentrantReadWriteLock;
import java.util.function.Function;
import java.util.function.LongFunction;
import java.util.function.LongUnaryOperator;

/**
 * Owns a dom_client, its completion queue, and the thread that polls the queue. The poller runs no application code,
 * so any thread may wait for it.
 */
final class Connection {
    private static final int BATCH = 256;
    private static final int POLL_MS = 1000;
    private static final long FULL_HEAP_PAUSE_NS = 10_000_000;
    /** Indexed by enum dom_log_level. */
    private static final Level[] LOG_LEVELS = {Level.OFF, Level.DEBUG, Level.INFO, Level.WARNING, Level.ERROR};
    private static final Reply CLOSED = Reply.failure(Status.CLOSED, 0, "the client is closed");
    private static final Reply NOT_STARTED = Reply.failure(Status.NO_MEMORY, 0, "out of native memory");

    private final Logger logger;
    private final Dispatcher dispatcher = new Dispatcher();
    /** Calls that are in the queue, by their dom_call. */
    private final Map<Long, Call<?>> pending = new ConcurrentHashMap<>();
    /** Shared while a thread uses the client or adds to the queue; exclusive to set `closed`. */
    private final ReadWriteLock lock = new ReentrantReadWriteLock();
    /** Lets one thread at a time wait in the library, where a virtual thread would block its carrier. */
    private final Semaphore directWait = new Semaphore(1);
    private final long queue = Native.allocated(Native.queueNew());
    private final CompletableFuture<Void> poller;
    private volatile long client;
    private volatile boolean closed;

    Connection(Logger logger) {
        this.logger = logger;
        try {
            poller = CompletableFuture.runAsync(this::poll, task -> Dispatcher.daemon("domicile-poller", task).start());
        } catch (OutOfMemoryError noThread) {
            Native.queueFree(queue);
            throw noThread;
        }
    }

    /** Creates the dom_client, and returns the dom_call that connects it. Must be the first operation submitted. */
    long connect(ClientBuilder settings) {
        long[] created = new long[1];
        long call = Native.connect(settings, queue, created);
        client = created[0];
        return call;
    }

    /** Starts an operation, which maps the dom_client to a dom_call. */
    <T> Call<T> submit(Client owner, LongUnaryOperator operation, Function<Reply, T> decoder) {
        lock.readLock().lock();
        try {
            long pointer = closed ? 0 : operation.applyAsLong(client);
            if (pointer != 0) {
                Call<T> call = new Call<>(owner, pointer, directWait, decoder);
                pending.put(pointer, call);
                Native.queueAdd(queue, pointer);
                return call;
            }
        } finally {
            lock.readLock().unlock();
        }
        return Call.failed(closed ? CLOSED : NOT_STARTED, decoder);
    }

    /** Applies a function that does not block to the dom_client. */
    <T> T use(LongFunction<T> function) {
        lock.readLock().lock();
        try {
            if (closed) {
                throw DomicileException.of(CLOSED);
            }
            return function.apply(client);
        } finally {
            lock.readLock().unlock();
        }
    }

    synchronized void close() {
        if (closed) {
            return;
        }
        lock.writeLock().lock();
        closed = true;
        lock.writeLock().unlock();
        if (client != 0) {
            Native.shutdown(client);
        }
        Native.queueWake(queue);
        poller.join();
        Native.close(client);
        Native.queueFree(queue);
    }

    private void poll() {
        long[] calls = new long[BATCH];
        int[] logLevels = new int[BATCH];
        while (!closed || !pending.isEmpty()) {
            int count = Native.queueTake(queue, calls, logLevels, POLL_MS);
            for (int i = 0; i < count; i++) {
                if (logLevels[i] == 0) {
                    deliver(calls[i]);
                } else {
                    log(calls[i], LOG_LEVELS[logLevels[i]]);
                    Native.callFree(calls[i]);
                }
            }
            dispatcher.wakeWorker();
        }
    }

    /** Outwaits a full heap, because every later call would hang if the poller died. */
    private void deliver(long pointer) {
        while (true) {
            try {
                handOver(pointer);
                return;
            } catch (OutOfMemoryError e) {
                LockSupport.parkNanos(FULL_HEAP_PAUSE_NS);
            }
        }
    }

    /** May be repeated if it throws. */
    private void handOver(Long pointer) {
        Call<?> call = pending.get(pointer);
        call.readReply();
        if (!call.isAwaited()) {
            dispatcher.add(call::publish);
        }
        pending.remove(pointer);
        call.release();
    }

    private void log(long line, Level level) {
        try {
            Dispatcher.log(logger, level, Reply.text(Native.callReply(line).message()));
        } catch (OutOfMemoryError ignored) {
            // Lose the line rather than the poller.
        }
    }
}
