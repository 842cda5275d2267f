package domicile;

import java.lang.System.Logger;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Objects;

/**
 * The settings of a {@link Client}. Endpoints and credentials that are not given come from the environment variables
 * that {@code domctl dev} and {@code domctl demo} set. A builder is not thread-safe.
 */
public final class ClientBuilder {
    private static final long DEFAULT_TIMEOUT_MS = 10_000;

    private Logger logger = System.getLogger("domicile");
    // The fields of dom_connect_options, which jni/arguments.c reads by name.
    private byte[] endpoints;
    private byte[] region;
    private byte[] caFile;
    private byte[] certFile;
    private byte[] keyFile;
    private byte[] caPem;
    private byte[] certPem;
    private byte[] keyPem;
    private long connectTimeoutMs;
    private long timeoutMs = DEFAULT_TIMEOUT_MS;
    private long inFlightMax;
    private boolean waitForCluster;

    ClientBuilder() { }

    /** Sets the seed nodes, each as {@code host:port}. The client learns the others from them. */
    public ClientBuilder endpoints(String... addresses) {
        endpoints = Arguments.text("endpoints", String.join(",", List.of(addresses)));
        return this;
    }

    /** Refuses to connect unless the certificate is for this region. */
    public ClientBuilder region(String name) {
        region = Arguments.text("region", name);
        return this;
    }

    /** Names the PEM file with the cluster's CAs, which is read again when it changes. */
    public ClientBuilder caFile(Path file) {
        caFile = Arguments.text("caFile", file.toString());
        return this;
    }

    /** Names the PEM files with the client's certificate and private key, which are read again when they change. */
    public ClientBuilder certificateFiles(Path certificate, Path key) {
        certFile = Arguments.text("certificate", certificate.toString());
        keyFile = Arguments.text("key", key.toString());
        return this;
    }

    /** Gives the CAs as PEM text instead of a file. */
    public ClientBuilder caPem(String pem) {
        caPem = Arguments.text("caPem", pem);
        return this;
    }

    /** Gives the certificate and private key as PEM text. Replace them with {@link Client#renew(String, String)}. */
    public ClientBuilder certificatePem(String certificate, String key) {
        certPem = Arguments.text("certificate", certificate);
        keyPem = Arguments.text("key", key);
        return this;
    }

    /** Limits the time to connect. The default is 3 s. */
    public ClientBuilder connectTimeout(Duration timeout) {
        connectTimeoutMs = Arguments.millis("connectTimeout", timeout);
        return this;
    }

    /** Keeps trying until the connect timeout, instead of failing once every endpoint has been tried. */
    public ClientBuilder waitForCluster(boolean wait) {
        waitForCluster = wait;
        return this;
    }

    /** Sets the timeout of operations. The default is 10 s. */
    public ClientBuilder timeout(Duration timeout) {
        timeoutMs = Arguments.millis("timeout", timeout);
        return this;
    }

    /** Limits the calls that are sent at a time; others wait in the client. The default is 4,096. */
    public ClientBuilder maxInFlight(int calls) {
        inFlightMax = Arguments.positive("maxInFlight", calls);
        return this;
    }

    /** Replaces the logger named {@code domicile}. Log lines never contain keys or values. */
    public ClientBuilder logger(Logger destination) {
        logger = Objects.requireNonNull(destination, "logger");
        return this;
    }

    /** Connects, and waits as {@link Call#await} does. */
    public Client connect() {
        return connectAsync().await();
    }

    /** Starts to connect. */
    public Call<Client> connectAsync() {
        Connection connection = new Connection(logger);
        Client client = new Client(connection, timeoutMs);
        return client.submit(none -> connection.connect(this), reply -> {
            if (reply.status() != Status.OK) {
                client.close();
                throw DomicileException.of(reply);
            }
            return client;
        });
    }
}
