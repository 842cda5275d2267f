import domicile.Bytes;
import domicile.Call;
import domicile.Client;
import java.util.ArrayDeque;
import java.util.Arrays;
import java.util.Locale;
import java.util.Optional;
import java.util.Queue;

/** Measures gets of one key. usage: bench native KEY COUNT IN_FLIGHT */
final class Bench {
    /** Enough for the JIT compiler to reach its last tier. */
    private static final int WARM_UP = 20_000;

    private final Client client;
    private final Bytes key;
    private final Optional<Bytes> expected;

    private Bench(Client client, Bytes key) {
        this.client = client;
        this.key = key;
        expected = client.get(key).await();
        if (expected.isEmpty()) {
            throw new IllegalArgumentException("the key is absent: " + key);
        }
    }

    public static void main(String[] args) {
        if (args.length == 2 && args[0].equals("steps")) {
            Steps.takeSteps(args[1]);
            return;
        }
        String positive = "[1-9][0-9]{0,8}";
        if (args.length != 4 || !args[0].equals("native") || !args[2].matches(positive) || !args[3].matches(positive)) {
            System.err.println("usage: bench native KEY COUNT IN_FLIGHT, or bench steps REGION");
            System.exit(2);
        }
        int count = Integer.parseInt(args[2]);
        int inFlight = Integer.parseInt(args[3]);
        try (Client client = Client.connect()) {
            Bench bench = new Bench(client, Bytes.of(args[1]));
            bench.run(Math.min(count, WARM_UP), inFlight);
            long start = System.nanoTime();
            long[] latencies = bench.run(count, inFlight);
            double seconds = (System.nanoTime() - start) / 1e9;
            Arrays.sort(latencies);
            System.out.printf(Locale.ROOT, "{\"gets_per_s\": %.0f, \"p50_us\": %.1f}%n",
                    count / seconds, latencies[count / 2] / 1e3);
        }
    }

    /** Returns each get's latency in nanoseconds. */
    private long[] run(int count, int inFlight) {
        long[] times = new long[count];
        Queue<Call<Optional<Bytes>>> window = new ArrayDeque<>();
        int started = 0;
        for (int ended = 0; ended < count; ended++) {
            while (started < count && window.size() < inFlight) {
                times[started++] = System.nanoTime();
                window.add(client.get(key));
            }
            if (!window.remove().await().equals(expected)) {
                throw new IllegalStateException("a get returned another value");
            }
            times[ended] = System.nanoTime() - times[ended];
        }
        return times;
    }
}
