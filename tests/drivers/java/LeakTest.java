import domicile.Bytes;
import domicile.Client;
import domicile.DomicileException;
import domicile.Option;
import domicile.Session;
import domicile.Upload;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/** A million calls must leak nothing. Needs a fixed, pre-touched heap, so that only native memory changes the RSS. */
final class LeakTest {
    private static final int ROUNDS = 50;
    private static final int GETS = 20_000;
    private static final int WINDOW = 500;
    /** A leak of the smallest allocation in every get would be four times this. */
    private static final long NATIVE_SLACK_KIB = 8 * 1024;
    private static final long HEAP_SLACK_KIB = 1024;
    private static final Bytes KEY = Bytes.of("leak/key");
    /** Native objects copy their key, so this one makes a leak of the rarer ones exceed the slack. */
    private static final Bytes LONG_KEY = Bytes.of("k".repeat(4096));

    private record Usage(long nativeKib, long heapKib, int descriptors, int threads) { }

    private LeakTest() { }

    public static void main(String[] args) throws Exception {
        try (Client client = Check.builder().connect()) {
            client.put(KEY, KEY).await();
            Usage before = usageAfter(client, 3);
            Usage after = usageAfter(client, ROUNDS);
            System.out.println("| before: " + before + "\n| after:  " + after);
            Check.that(after.nativeKib - before.nativeKib < NATIVE_SLACK_KIB, "native memory does not grow");
            Check.that(after.heapKib - before.heapKib < HEAP_SLACK_KIB, "the heap does not grow");
            Check.eventually("descriptors are closed", () -> usage().descriptors <= before.descriptors);
            Check.eventually("threads end", () -> usage().threads <= before.threads);
        }
    }

    private static Usage usageAfter(Client client, int rounds) throws Exception {
        for (int round = 0; round < rounds; round++) {
            for (int i = 0; i < GETS; i += WINDOW) {
                Stream.generate(() -> client.get(KEY)).limit(WINDOW).toList()
                        .forEach(call -> Check.equal(KEY, call.join().orElseThrow()));
            }
            for (int i = 0; i < 60; i++) {
                readAndFail(client);
            }
            connectAndWrite();
            System.gc();
        }
        Check.eventually("idle workers end", () -> Check.threadsNamed("domicile-") == 1);
        return usage();
    }

    private static void readAndFail(Client client) {
        client.watch(LONG_KEY).close();
        client.upload(LONG_KEY).close();
        client.get(LONG_KEY, Option.session(new Session(new Session().token()))).cancel(true);
        Check.fails(DomicileException.NotFound.class, () -> client.download(LONG_KEY));
        Check.fails(DomicileException.PolicyMismatch.class, client.put(KEY, LONG_KEY, Option.policy("other"))::await);
        Check.fails(DomicileException.Invalid.class, client.subjects().get(LONG_KEY)::await);
        Check.fails(DomicileException.Invalid.class, () -> new Session(LONG_KEY));
        Check.equal(List.of(Optional.empty()), client.getMany(List.of(LONG_KEY)).await());
    }

    private static void connectAndWrite() throws IOException {
        Check.fails(DomicileException.class, Check.builder().certificatePem("bad", "bad")::connect);
        try (Client client = Check.builder().connect(); Upload upload = client.upload(KEY)) {
            upload.write(KEY.toByteArray());
            upload.commit();
            client.transaction(txn -> {
                txn.put(KEY, txn.get(KEY).orElseThrow());
                return null;
            });
            Check.equal(1L, client.scan(KEY).stream().count());
            // These two are left to the garbage collector.
            client.watch(KEY).poll(Duration.ofMillis(1));
            Check.equal(KEY, Bytes.of(client.download(KEY).readAllBytes()));
        }
    }

    private static Usage usage() throws IOException {
        System.gc();
        long heap = Runtime.getRuntime().totalMemory() - Runtime.getRuntime().freeMemory();
        String resident = Files.readString(Path.of("/proc/self/status")).replaceAll("(?s).*RssAnon:\\s*(\\d+).*", "$1");
        return new Usage(Long.parseLong(resident), heap / 1024, Check.list("/proc/self/fd").size(),
                Check.list("/proc/self/task").size());
    }
}
