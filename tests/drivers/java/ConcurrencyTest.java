import domicile.Bytes;
import domicile.Call;
import domicile.Client;
import domicile.DomicileException;
import domicile.Download;
import domicile.Option;
import domicile.Session;
import domicile.Upload;
import domicile.Watch;
import domicile.WatchEvent;
import domicile.WriteResult;
import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.Phaser;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.IntStream;
import java.util.stream.Stream;

/** Continuations, cancellation, closing and garbage collection. */
final class ConcurrencyTest {
    private ConcurrencyTest() { }

    public static void main(String[] args) throws Exception {
        Check.runTests(ConcurrencyTest.class);
        exitWithCallsInFlight();
    }

    private static void exitWithCallsInFlight() {
        Client client = Check.builder().connect();
        Check.inThread(() -> {
            while (true) {
                Check.builder().connect().close();
            }
        });
        IntStream.range(0, 5000).forEach(i -> client.get("absent"));
    }

    static void testContinuationsMayBlockAndJoin(Client client, Bytes key) throws Exception {
        int count = 100;
        Phaser allRunning = new Phaser(count);
        client.put(key, key).await();
        var stages = Check.withNodePaused(() -> Stream.generate(() -> client.get(key).thenApply(value -> {
            allRunning.arriveAndAwaitAdvance();
            return client.get(key).thenApply(Optional::orElseThrow).join();
        })).limit(count).toList());
        for (Future<Bytes> stage : stages) {
            Check.equal(key, Check.result(stage));
        }
    }

    static void testAwaitDoesNotRunContinuations(Client client, Bytes key) throws Exception {
        Semaphore returned = new Semaphore(0);
        Check.result(Check.withNodePaused(() -> {
            Call<?> call = client.get(key);
            Future<Void> stage = call.thenRun(returned::acquireUninterruptibly);
            Check.inThread(() -> {
                call.await();
                returned.release();
                return null;
            });
            return stage;
        }));
    }

    static void testContinuationMayClose(Client client, Bytes key) throws Exception {
        Check.result(Check.withNodePaused(() -> client.get(key).thenRun(client::close)));
        Check.fails(DomicileException.Closed.class, client.get(key)::await);
    }

    static void testBurstWaitsForRoom(Client client, Bytes key) {
        client.put(key, key).await();
        Stream.generate(() -> client.get(key)).limit(20_000).toList()
                .forEach(call -> Check.equal(Optional.of(key), call.join()));
    }

    static void testCancelTellsWhetherAWriteMayApply(Client other, Bytes key) throws Exception {
        try (Client client = Check.builder().maxInFlight(1).connect()) {
            Call<WriteResult> done = client.put(key, key);
            done.await();
            Check.that(!done.cancel(true), "a finished call cannot be cancelled");
            Check.withNodePaused(() -> {
                Call<WriteResult> sent = client.put(key, key);
                Call<WriteResult> waiting = client.put("unsent", "");
                Check.that(waiting.cancel(true), "a write in the backlog is cancelled");
                Check.fails(CancellationException.class, waiting::join);
                Check.that(!sent.cancel(true) && sent.isDone(), "a sent write ends without counting as cancelled");
                Check.equal(true, Check.fails(DomicileException.UnknownOutcome.class, sent::await).maybeApplied());
                return null;
            });
            Check.equal(Optional.empty(), other.get("unsent").await());
        }
    }

    static void testInterruptCancelsAndStaysSet(Client client, Bytes key) throws Exception {
        Check.that(Check.withNodePaused(() -> {
            Thread.currentThread().interrupt();
            Check.fails(DomicileException.Cancelled.class, client.get(key)::await);
            Check.fails(DomicileException.Cancelled.class, Check.builder()::connect);
            return Thread.interrupted();
        }), "the interrupt stays set");
    }

    static void testCloseRacesWithCalls(Client client, Bytes key) throws Exception {
        CountDownLatch busy = new CountDownLatch(200);
        Callable<?> user = () -> Check.fails(DomicileException.Closed.class, () -> {
            while (true) {
                client.get(key).cancel(true);
                client.watch(key).close();
                client.upload(key).close();
                client.get(key).await();
                busy.countDown();
            }
        });
        Callable<?> closer = () -> {
            busy.await();
            client.close();
            return null;
        };
        for (Future<?> thread : Stream.of(user, user, user, closer, closer).map(Check::inThread).toList()) {
            Check.result(thread);
        }
    }

    static void testObjectsOutliveTheirClient(Client client, Bytes key) throws Exception {
        client.put(key, key).await();
        try (Watch watch = client.watch(key); Upload upload = client.upload(key); Download in = client.download(key)) {
            upload.write(new byte[2 << 20]);
            client.close();
            Check.fails(DomicileException.Closed.class, watch.iterator()::hasNext);
            Check.fails(DomicileException.Closed.class, upload::commit);
            Check.equal(DomicileException.Closed.class, Check.fails(IOException.class, in::read).getCause().getClass());
            Check.fails(DomicileException.Closed.class, client::stats);
        }
    }

    static void testCloseEndsABlockedWatch(Client client, Bytes key) throws Exception {
        Watch watch = client.watch(key, Option.timeout(Duration.ofHours(1)));
        Check.equal(new WatchEvent.Gap(), watch.iterator().next());
        FutureTask<Boolean> hasNext = new FutureTask<>(watch.iterator()::hasNext);
        Thread reader = new Thread(hasNext);
        reader.start();
        Check.eventually("the reader waits", () -> reader.getState() == Thread.State.WAITING);
        watch.close();
        watch.close();
        Check.equal(false, Check.result(hasNext));
    }

    static void testDroppedClientFinishesItsCallsAndCloses(Client other, Bytes key) throws Exception {
        AtomicReference<Client> dropped = new AtomicReference<>(Check.builder().connect());
        dropped.get().watch(key).iterator().next();
        dropped.get().upload(key).write(new byte[2 << 20]);
        Call<WriteResult> put = Check.withNodePaused(() -> {
            Call<WriteResult> call = dropped.getAndSet(null).put(key, key, Option.session(new Session()));
            for (int i = 0; i < 3; i++) {
                System.gc();
            }
            return call;
        });
        Check.eventually("the dropped client closes", () -> {
            System.gc();
            return Check.threadsNamed("domicile-poller") == 1;
        });
        Check.equal(put.await().version(), other.getEntry(key).await().orElseThrow().version());
    }
}
