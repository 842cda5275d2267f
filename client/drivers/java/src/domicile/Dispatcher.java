package domicile;

import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.util.Queue;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.Executor;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * Runs application code: the continuations of futures, and loggers.
 *
 * <p>Any task may block until a later one has run, so a fixed pool could deadlock, while a thread for each task would
 * start thousands in a burst. Instead, a worker that leaves tasks in the queue first makes sure that one more worker is
 * on its way. Threads therefore accumulate only while tasks block.
 */
final class Dispatcher {
    private static final int IDLE_SECONDS = 2;
    private static final int LOG_BACKLOG = 256;
    private static final Executor WORKERS = new ThreadPoolExecutor(0, Integer.MAX_VALUE, IDLE_SECONDS, TimeUnit.SECONDS,
            new SynchronousQueue<>(), task -> daemon("domicile-worker", task));
    /** One thread keeps lines in order. A logger that falls behind loses lines instead of delaying calls. */
    private static final Executor LOGGING = new ThreadPoolExecutor(0, 1, IDLE_SECONDS, TimeUnit.SECONDS,
            new ArrayBlockingQueue<>(LOG_BACKLOG), task -> daemon("domicile-log", task),
            new ThreadPoolExecutor.DiscardPolicy());

    private final Queue<Runnable> tasks = new ConcurrentLinkedQueue<>();
    private final AtomicBoolean workerOnItsWay = new AtomicBoolean();

    static Thread daemon(String name, Runnable task) {
        Thread thread = new Thread(null, task, name, 0, false);
        thread.setDaemon(true);
        return thread;
    }

    static void log(Logger logger, Level level, String message) {
        LOGGING.execute(() -> logger.log(level, message));
    }

    static void runAlone(Runnable task) {
        WORKERS.execute(task);
    }

    /** Queues a task. Call {@link #wakeWorker} after the last of a batch. */
    void add(Runnable task) {
        tasks.add(task);
    }

    void wakeWorker() {
        if (tasks.isEmpty() || !workerOnItsWay.compareAndSet(false, true)) {
            return;
        }
        try {
            WORKERS.execute(this::work);
        } catch (OutOfMemoryError noThread) {
            workerOnItsWay.set(false); // The tasks stay queued, and the poller tries again.
        }
    }

    private void work() {
        workerOnItsWay.set(false);
        for (Runnable task = tasks.poll(); task != null; task = tasks.poll()) {
            wakeWorker();
            task.run();
        }
    }
}
