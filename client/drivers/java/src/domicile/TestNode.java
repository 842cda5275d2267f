package domicile;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;

/** A throwaway node on loopback for an application's tests, run by the {@code domctl} on the PATH. */
public final class TestNode implements AutoCloseable {
    private static final List<String> VARIABLES =
            List.of("DOMCTL_ENDPOINT", "DOMCTL_CERTS", "DOMCTL_AS_REGION", "REDIS_URL");

    private final Path folder;
    private final Map<String, String> environment = new HashMap<>();
    private Process domctl;

    private TestNode(Path folder) {
        this.folder = folder;
    }

    /** Starts an empty node with one policy for all keys. */
    public static TestNode start() {
        return startWith(List.of());
    }

    /** Starts an empty node with the application's policy file. Its placement and residency rules are left out. */
    public static TestNode start(Path policies) {
        return startWith(List.of("--policies", policies.toString()));
    }

    private static TestNode startWith(List<String> flags) {
        try {
            TestNode node = new TestNode(Files.createTempDirectory("domicile-test-"));
            try {
                node.run(flags);
            } catch (IOException e) {
                node.close();
                throw e;
            }
            return node;
        } catch (IOException e) {
            throw new UncheckedIOException("cannot start a test node: " + e.getMessage(), e);
        }
    }

    private void run(List<String> flags) throws IOException {
        List<String> command = new ArrayList<>(List.of("domctl", "dev", folder.resolve("node").toString()));
        command.addAll(flags);
        // The shell waits for the end of its input, so the node also stops if this process is killed.
        command.addAll(List.of("--", "sh", "-c", "printenv " + String.join(" ", VARIABLES) + " && read -r line"));
        Path log = folder.resolve("log");
        domctl = new ProcessBuilder(command).redirectError(log.toFile()).start();
        try (BufferedReader output = domctl.inputReader()) {
            for (String name : VARIABLES) {
                String value = output.readLine();
                if (value == null) {
                    throw new IOException(Files.readString(log));
                }
                environment.put(name, value);
                // A client prefers a variable such as DOMCTL_ENDPOINT_EU_WEST_1, which may name a real cluster.
                System.getenv().keySet().stream().filter(inherited -> inherited.startsWith(name + "_"))
                        .forEach(inherited -> environment.put(inherited, value));
            }
        }
    }

    /** Returns the variables that make a child process use this node. */
    public Map<String, String> environment() {
        return Map.copyOf(environment);
    }

    /** Returns a builder with this node's address and credentials. */
    public ClientBuilder builder() {
        Path certs = Path.of(environment.get("DOMCTL_CERTS"));
        return Client.builder().endpoints(environment.get("DOMCTL_ENDPOINT")).caFile(certs.resolve("cas.pem"))
                .certificateFiles(certs.resolve("client-local.crt"), certs.resolve("client-local.key"));
    }

    /** Connects to this node. */
    public Client connect() {
        return builder().connect();
    }

    /** Stops the node and deletes its data. It may be repeated. */
    @Override
    public void close() {
        if (domctl != null) {
            domctl.destroy();
            domctl.onExit().join();
        }
        try (Stream<Path> files = Files.exists(folder) ? Files.walk(folder) : Stream.empty()) {
            for (Path file : files.sorted(Comparator.reverseOrder()).toList()) {
                Files.delete(file);
            }
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }
}
