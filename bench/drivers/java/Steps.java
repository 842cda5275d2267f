import domicile.Bytes;
import domicile.Client;
import domicile.Option;
import domicile.Transaction;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Optional;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.function.Consumer;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** Takes the steps of bench/bench-round-trips through the Java driver. See bench/README.md. */
final class Steps {
    private final String region;
    private Client client;

    private Steps(String region) {
        this.region = region;
        client = Client.builder().region(region).connect();
    }

    static void takeSteps(String region) {
        Steps steps = new Steps(region);
        Scanner lines = new Scanner(System.in, StandardCharsets.UTF_8);
        try {
            while (lines.hasNextLine()) {
                List<String> words = List.of(lines.nextLine().split(" "));
                List<Bytes> rest = words.stream().skip(1).map(Bytes::of).toList();
                System.out.println(words.get(0).equals("pay")
                        ? steps.pay(Integer.parseInt(words.get(1)), rest.get(1), rest.subList(2, rest.size()))
                        : timed(() -> steps.take(words.get(0), rest)));
            }
        } finally {
            steps.client.close();
        }
    }

    /** Returns how many milliseconds the action took. */
    private static String timed(Runnable action) {
        long start = System.nanoTime();
        action.run();
        return Double.toString((System.nanoTime() - start) / 1e6);
    }

    private void transact(Consumer<Transaction> body, Option... options) {
        client.transaction(txn -> {
            body.accept(txn);
            return null;
        }, options);
    }

    private String payFrom(Bytes payer, Bytes shop, int count) {
        Runnable payment = () -> transact(txn -> {
            txn.add(payer, -1, 0, Long.MAX_VALUE);
            txn.add(shop, 1);
        });
        return Stream.generate(() -> timed(payment)).limit(count).collect(Collectors.joining(" "));
    }

    private String pay(int count, Bytes shop, List<Bytes> payers) {
        ExecutorService pool = Executors.newFixedThreadPool(payers.size());
        try {
            List<CompletableFuture<String>> latencies = payers.stream()
                    .map(payer -> CompletableFuture.supplyAsync(() -> payFrom(payer, shop, count), pool)).toList();
            return latencies.stream().map(CompletableFuture::join).collect(Collectors.joining(" "));
        } finally {
            pool.shutdown();
        }
    }

    private static void transfer(Transaction txn, List<Bytes> keys) {
        List<Long> balances = txn.getMany(keys).stream().map(v -> Long.valueOf(v.orElseThrow().toString())).toList();
        txn.put(keys.get(0), Bytes.of(Long.toString(balances.get(0) - 1)));
        txn.put(keys.get(1), Bytes.of(Long.toString(balances.get(1) + 1)));
    }

    private void take(String name, List<Bytes> words) {
        switch (name) {
            case "connect" -> {
                client.close();
                client = Client.builder().region(region).connect();
            }
            case "get" -> client.get(words.get(0)).await().orElseThrow();
            case "put" -> client.put(words.get(0), Bytes.of("x")).await();
            case "transfer" -> transact(txn -> transfer(txn, words));
            case "read" -> transact(txn -> txn.getMany(words).forEach(Optional::orElseThrow));
            case "signup" -> transact(txn -> {
                txn.put(words.get(1) + "/name", "x");
                txn.setAlias(words.get(0), words.get(1));
            }, Option.requireHome(words.get(2).toString()));
            case "login" -> {
                Bytes subject = client.aliases().get(words.get(0)).await().orElseThrow().subject();
                client.get(Bytes.of(subject + "/name")).await().orElseThrow();
            }
            default -> throw new IllegalArgumentException("there is no step " + name);
        }
    }
}
