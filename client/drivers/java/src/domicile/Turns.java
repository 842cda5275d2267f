package domicile;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/** Lets one client's transactions take turns on a key for which they compete. Only their order depends on this. */
final class Turns {
    /** In order of arrival. Its monitor guards the sets too. */
    private final Map<Bytes, Set<Turn>> queues = new HashMap<>();

    /**
     * A transaction's place in a queue. It joins one at most, so no two wait for each other.
     *
     * <p>A function that has a turn and is not reading may be waiting for a nested transaction, on any thread. So one
     * that starts at such a time joins no queue until that function has returned.
     */
    final class Turn implements AutoCloseable {
        private final CountDownLatch ready = new CountDownLatch(1);
        private final long deadline;
        private final List<Transaction> outers = new ArrayList<>();
        private volatile Transaction attempt;
        /** Null until it has joined a queue. */
        private Bytes key;
        /** A read on another thread that outlives the transaction must not queue. */
        private boolean closed;

        /** The deadline is by {@link System#nanoTime}. */
        Turn(long deadline) {
            this.deadline = deadline;
            synchronized (queues) {
                for (Set<Turn> queue : queues.values()) {
                    Transaction holder = queue.iterator().next().attempt;
                    if (holder.isRunning() && !holder.isReading()) {
                        outers.add(holder);
                    }
                }
            }
        }

        void begin(Transaction next) {
            attempt = next;
        }

        /** Waits behind the transactions that already compete for one of the keys. */
        void beforeRead(List<Bytes> keys) {
            synchronized (queues) {
                keys.stream().filter(queues::containsKey).findFirst().ifPresent(this::join);
            }
            await();
        }

        /** Queues for the key of a conflict, and returns whether it had to wait. */
        boolean take(Bytes contended) {
            synchronized (queues) {
                join(contended);
            }
            return await();
        }

        private void join(Bytes contended) {
            boolean nested = outers.stream().anyMatch(Transaction::isRunning);
            if (closed || nested || key != null || contended.equals(Bytes.EMPTY)) {
                return;
            }
            key = contended;
            Set<Turn> queue = queues.computeIfAbsent(key, absent -> new LinkedHashSet<>());
            queue.add(this);
            queue.iterator().next().ready.countDown();
        }

        /** Returns at the turn, the deadline or an interrupt, which the transaction's next call then reports. */
        private boolean await() {
            if (key == null || ready.getCount() == 0) {
                return false;
            }
            try {
                ready.await(deadline - System.nanoTime(), TimeUnit.NANOSECONDS);
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
            }
            return true;
        }

        @Override
        public void close() {
            synchronized (queues) {
                closed = true;
                outers.clear();
                if (key == null) {
                    return;
                }
                Set<Turn> queue = queues.get(key);
                queue.remove(this);
                if (queue.isEmpty()) {
                    queues.remove(key);
                } else {
                    queue.iterator().next().ready.countDown();
                }
            }
        }
    }
}
