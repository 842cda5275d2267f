import domicile.Bytes;
import domicile.Client;
import domicile.ClientBuilder;
import java.io.IOException;
import java.lang.reflect.Method;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Comparator;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;

/** Assertions, and a runner for the static methods of a class whose names start with "test". */
final class Check {
    /** Long enough for an overloaded machine. */
    static final Duration LIMIT = Duration.ofSeconds(120);

    interface Action {
        void run() throws Exception;
    }

    private Check() { }

    static ClientBuilder builder() {
        return Client.builder().connectTimeout(LIMIT).timeout(LIMIT);
    }

    /** Gives each test a client, and a key of its own. */
    static void runTests(Class<?> suite) throws Exception {
        List<Method> tests = Stream.of(suite.getDeclaredMethods()).filter(test -> test.getName().startsWith("test"))
                .sorted(Comparator.comparing(Method::getName)).toList();
        that(!tests.isEmpty(), "the class has tests");
        for (Method test : tests) {
            System.out.println(test.getName());
            try (Client client = builder().connect()) {
                result(inThread(() -> test.invoke(null, client, Bytes.of(test.getName() + "/"))));
            }
        }
    }

    static void that(boolean condition, String claim) {
        if (!condition) {
            throw new AssertionError("expected that " + claim);
        }
    }

    static void equal(Object expected, Object actual) {
        if (!expected.equals(actual)) {
            throw new AssertionError("expected " + expected + ", got " + actual);
        }
    }

    static <T extends Exception> T fails(Class<T> type, Action action) {
        try {
            action.run();
        } catch (Exception e) {
            if (type.isInstance(e)) {
                return type.cast(e);
            }
            throw new AssertionError("expected " + type, e);
        }
        throw new AssertionError("expected " + type);
    }

    static void eventually(String claim, Callable<Boolean> condition) throws Exception {
        long start = System.nanoTime();
        while (!condition.call()) {
            that(System.nanoTime() - start < LIMIT.toNanos(), claim);
            Thread.sleep(50);
        }
    }

    static <T> Future<T> inThread(Callable<T> body) {
        FutureTask<T> task = new FutureTask<>(body);
        Thread thread = new Thread(task);
        thread.setDaemon(true);
        thread.start();
        return task;
    }

    static <T> T result(Future<T> future) throws Exception {
        return future.get(LIMIT.toSeconds(), TimeUnit.SECONDS);
    }

    static List<Path> list(String folder) throws IOException {
        try (Stream<Path> files = Files.list(Path.of(folder))) {
            return files.toList();
        }
    }

    static long threadsNamed(String prefix) {
        return Thread.getAllStackTraces().keySet().stream().filter(each -> each.getName().startsWith(prefix)).count();
    }

    /** Runs code while the test's node is stopped, so that no call can get its reply. */
    static <T> T withNodePaused(Callable<T> body) throws Exception {
        String pid = Files.readString(Path.of(System.getenv("DEMO_DIR"), "local-n1/pid")).strip();
        signal("STOP", pid);
        try {
            for (Path thread : list("/proc/" + pid + "/task")) {
                eventually("the node stops", () -> isStopped(thread));
            }
            return body.call();
        } finally {
            signal("CONT", pid);
        }
    }

    private static boolean isStopped(Path thread) {
        try {
            return Files.readString(thread.resolve("stat")).contains(") T ");
        } catch (IOException e) {
            return Files.notExists(thread);
        }
    }

    private static void signal(String name, String pid) throws Exception {
        equal(0, new ProcessBuilder("sh", "-c", "kill -" + name + " " + pid).start().waitFor());
    }
}
