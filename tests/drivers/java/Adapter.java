import domicile.Aliases;
import domicile.Bytes;
import domicile.Call;
import domicile.Client;
import domicile.ClientBuilder;
import domicile.DomicileException;
import domicile.Download;
import domicile.Entry;
import domicile.EraseMode;
import domicile.Feed;
import domicile.FeedEvent;
import domicile.Feeds;
import domicile.KeyRange;
import domicile.Located;
import domicile.Option;
import domicile.ReadLevel;
import domicile.Scan;
import domicile.Session;
import domicile.Subject;
import domicile.Subjects;
import domicile.Transaction;
import domicile.Upload;
import domicile.Watch;
import domicile.WatchEvent;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.file.Path;
import java.security.MessageDigest;
import java.time.Instant;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;

/** The conformance suite's adapter; see tests/drivers/README.md. Each request has a thread, which cancel interrupts. */
final class Adapter {
    private static final Map<String, Client> CLIENTS = new ConcurrentHashMap<>();
    private static final Map<String, Session> SESSIONS = new ConcurrentHashMap<>();
    private static final Map<String, Watch> WATCHES = new ConcurrentHashMap<>();
    private static final Map<String, Feed> FEEDS = new ConcurrentHashMap<>();
    private static final Map<String, Thread> RUNNING = new ConcurrentHashMap<>();

    private final Request request;
    private final Client client;
    private int attempts;

    private Adapter(Request request) {
        this.request = request;
        client = CLIENTS.get(request.text("client"));
    }

    public static void main(String[] args) {
        new BufferedReader(new InputStreamReader(System.in)).lines().map(Request::new).forEach(request -> {
            Thread thread = new Thread(() -> {
                request.send(new Adapter(request).outcome());
                RUNNING.remove(request.id);
            });
            RUNNING.put(request.id, thread);
            thread.setDaemon(true);
            thread.start();
        });
    }

    private static String typeName(Throwable error) {
        if (error instanceof DomicileException) {
            return error.getClass().getSimpleName().replaceAll("(?<=.)([A-Z])", "_$1").toLowerCase(Locale.ROOT);
        }
        return error instanceof IllegalArgumentException ? "invalid" : "exception";
    }

    private String outcome() {
        try {
            run(request.bytes("key"));
            return "ok";
        } catch (Exception thrown) {
            Throwable error = thrown instanceof IOException ? thrown.getCause() : thrown;
            request.answer("maybe_applied", false).answer("message", Bytes.of(String.valueOf(error.getMessage())));
            if (error instanceof DomicileException failure) {
                request.answer("maybe_applied", failure.maybeApplied());
                failure.receipt().ifPresent(receipt -> request.answer("receipt", Bytes.of(receipt)));
            }
            if (error instanceof DomicileException.Conflict conflict) {
                request.answer("version", conflict.version()).answer("key", conflict.key());
            }
            if (error instanceof DomicileException.Invalid invalid) {
                invalid.key().ifPresent(key -> request.answer("key", key));
            }
            if (error instanceof DomicileException.OutOfBounds refusal) {
                request.answer("counter", Long.toString(refusal.value())).answer("key", refusal.key());
            }
            return typeName(error);
        }
    }

    private void run(Bytes key) throws Exception {
        Bytes value = request.bytes("value");
        switch (request.operation) {
            case "connect" -> connect();
            case "renew" -> (request.has("ca_pem")
                    ? client.renew(pem("ca"), pem("cert"), pem("key")) : client.renew(pem("cert"), pem("key"))).await();
            case "close" -> client.close();
            case "stats" -> client.stats().forEach(request::answer);
            case "cancel" -> Optional.ofNullable(RUNNING.get(request.text("request"))).ifPresent(Thread::interrupt);
            case "get" -> request.answer("value", client.get(key, options()).await());
            case "get_entry" -> getEntry(key);
            case "get_many" -> getMany();
            case "put" -> request.answer("version", client.put(key, value, options()).await().version());
            case "cas" -> request.answer("version",
                    client.compareAndSet(key, request.number("version"), value, options()).await().version());
            case "add" -> add(key);
            case "delete" -> request.answer("existed", client.delete(key, options()).await().isPresent());
            case "scan" -> request.answer("rows",
                    scan().stream().limit(request.number("take", Long.MAX_VALUE)).map(Adapter::row).toList());
            case "subject_page" -> subjectPage();
            case "scan_page" -> scanPage();
            case "subject_export" -> export();
            case "transaction" -> client.transaction(this::steps, options());
            case "session_new" -> SESSIONS.put(request.text("session"),
                    request.has("token") ? new Session(request.bytes("token")) : new Session());
            case "session_merge" -> SESSIONS.get(request.text("session")).merge(request.bytes("token"));
            case "session_token" -> request.answer("token", SESSIONS.get(request.text("session")).token());
            case "watch_open" -> WATCHES.put(request.text("watch"),
                    client.watch(request.bytes("prefix"), request.bytes("token"), options()));
            case "watch_next" -> watchNext(WATCHES.get(request.text("watch")));
            case "watch_close" -> WATCHES.get(request.text("watch")).close();
            case "upload" -> upload(key);
            case "download" -> download(key);
            case "erase" -> erase(key, request.flag("no_wait") ? EraseMode.STARTED : EraseMode.CONFIRMED);
            default -> runOnSubject(client.subjects(), request.bytes("subject"), request.text("to"));
        }
    }

    private void runOnSubject(Subjects subjects, Bytes name, String to) {
        switch (request.operation) {
            case "subject_set" -> subjects.set(name, to, options()).await();
            case "subject_set_many" -> setHomes();
            case "subject_move" -> subjects.move(name, to, options()).await();
            case "subject_erase" -> subjects.erase(name, options()).await();
            case "subject_get" -> describe(subjects.get(name, options()).await()
                    .orElse(new Subject(Subject.State.NONE, Optional.empty(), Optional.empty())));
            case "subject_wait" -> describe(subjects.whenSettled(name, options()).await());
            case "subject_hold" -> request.answer("version", (request.has("until_ms")
                    ? subjects.hold(name, request.text("reason"), request.flag("preserve"),
                            Instant.ofEpochMilli(request.number("until_ms")), options())
                    : subjects.hold(name, request.text("reason"), request.flag("preserve"), options())).await());
            case "subject_release" -> subjects.release(name, request.number("version"), options()).await();
            case "subject_holds" -> request.answer("holds", Bytes.of(subjects.holds(name, options()).await()));
            case "subject_receipt" -> receipt(to.isEmpty()
                    ? subjects.erasureReceipt(name, options()) : subjects.moveReceipt(name, to, options()));
            case "subject_list" -> request.answer("rows", scan().subjects().map(Adapter::located).toList());
            default -> runOnAlias(client.aliases(), request.bytes("alias"), name);
        }
    }

    private void runOnAlias(Aliases aliases, Bytes alias, Bytes subject) {
        switch (request.operation) {
            case "alias_set" -> aliases.set(alias, subject, options()).await();
            case "alias_get" -> request.answer("found", aliases.get(alias, options()).await().map(Adapter::located));
            case "alias_delete" -> request.answer("existed", aliases.delete(alias, options()).await());
            case "alias_list" -> request.answer("rows", aliases.list(subject, options()).await());
            default -> runOnFeed(client.feeds(), request.text("name"));
        }
    }

    private void runOnFeed(Feeds feeds, String name) {
        Feed feed = FEEDS.get(name);
        switch (request.operation) {
            case "feed_create" -> feeds.create(name, request.bytes("prefix"),
                    request.flag("existing") ? Feeds.Start.EXISTING : Feeds.Start.NOW, request.number("max_bytes", 0),
                    options()).await();
            case "feed_delete" -> request.answer("existed", feeds.delete(name, options()).await());
            case "feed_list" -> request.answer("rows", feeds.list(options()).await().stream()
                    .map(info -> Request.item(info.name(), info.prefix(), info.home().orElse(""), info.state(),
                            info.existing(), info.maxBytes(), Bytes.of(info.consumer().orElse("")), info.lagBytes()))
                    .toList());
            case "feed_open" -> FEEDS.put(name, feeds.open(name));
            case "feed_poll" -> poll(feed);
            case "feed_consume" -> consume(feed);
            case "feed_ack" -> feed.ack(options());
            case "feed_close" -> feed.close();
            default -> throw new UnsupportedOperationException(request.operation);
        }
    }

    private void poll(Feed feed) {
        var events = feed.poll(options());
        request.answer("rows", events.stream().map(Adapter::event).toList())
                .answer("origins", events.stream()
                        .map(event -> Request.item(event.subject().orElse(Bytes.of("")), event.position())).toList())
                .answer("generation", feed.generation())
                .answer("caught_up", feed.isCaughtUp());
    }

    private void consume(Feed feed) {
        try {
            feed.consume(batch -> {
                if (batch.events().stream().noneMatch(event -> event.entry().key().equals(request.bytes("key")))) {
                    return;
                }
                if (request.flag("abort")) {
                    throw new java.text.ParseException("the handler failed", 0);
                }
                request.answer("generation", batch.generation());
                feed.close();
            });
        } catch (java.text.ParseException e) {
            request.answer("aborted", 1);
        }
    }

    private Option[] options() {
        return request.fields.keySet().stream().map(this::option).filter(Objects::nonNull).toArray(Option[]::new);
    }

    private Option option(String name) {
        String text = request.text(name);
        return switch (name) {
            case "timeout_ms" -> Option.timeout(request.duration(name));
            case "read" -> Option.read(ReadLevel.valueOf(text.toUpperCase(Locale.ROOT)));
            case "staleness_max_ms" -> Option.maxStaleness(request.duration(name));
            case "session" -> Option.session(SESSIONS.get(text));
            case "policy" -> Option.policy(text);
            case "ttl_ms" -> text.equals("none") ? Option.noExpiry() : Option.ttl(request.duration(name));
            case "expires_at_ms" -> Option.expiresAt(Instant.ofEpochMilli(request.number(name)));
            case "traceparent" -> Option.traceparent(text);
            case "written_for" -> Option.writtenFor(text);
            case "read_for" -> Option.readFor(text);
            case "require_home" -> Option.requireHome(text);
            case "home" -> Option.home(text);
            default -> null;
        };
    }

    private String pem(String kind) {
        return request.bytes(kind + "_pem").toString();
    }

    private void connect() {
        ClientBuilder builder = Client.builder().waitForCluster(request.flag("wait"));
        request.fields.forEach((name, text) -> {
            switch (name) {
                case "endpoints" -> builder.endpoints(text.split(","));
                case "region" -> builder.region(text);
                case "ca_file" -> builder.caFile(Path.of(text));
                case "cert_file" -> builder.certificateFiles(Path.of(text), Path.of(request.text("key_file")));
                case "ca_pem" -> builder.caPem(pem("ca"));
                case "cert_pem" -> builder.certificatePem(pem("cert"), pem("key"));
                case "connect_timeout_ms" -> builder.connectTimeout(request.duration(name));
                case "timeout_ms" -> builder.timeout(request.duration(name));
                case "in_flight_max" -> builder.maxInFlight(Integer.parseInt(text));
                default -> { }
            }
        });
        CLIENTS.put(request.text("client"), builder.connect());
    }

    private static Object valueOf(Entry entry) {
        return entry.isLarge() ? "-" : entry.value();
    }

    private void getEntry(Bytes key) {
        Optional<Entry> found = client.getEntry(key, options()).await();
        request.answer("value", found.map(Entry::value));
        found.ifPresent(entry -> request.answer("version", entry.version())
                .answer("expires_at_ms", entry.expiresAt().map(Instant::toEpochMilli).orElse(0L))
                .answer("staleness_ms", entry.staleness().toMillis())
                .answer("served_by", entry.servedBy()));
    }

    private void getMany() {
        List<Bytes> keys = request.list("keys").stream().map(Request::unhex).toList();
        request.answer("rows", client.getMany(keys, options()).await().stream()
                .map(row -> Request.item(row.map(Adapter::valueOf), row.map(Entry::version).orElse(0L))).toList());
    }

    private static String row(Entry entry) {
        return Request.item(entry.key(), valueOf(entry), entry.version());
    }

    private static String located(Located found) {
        return Request.item(found.subject(), found.home());
    }

    private static String event(FeedEvent event) {
        Object value = event.kind() == FeedEvent.Kind.PUT ? valueOf(event.entry()) : "-";
        return Request.item(event.kind(), event.home(), event.entry().key(), value, event.entry().version());
    }

    private Scan scan() {
        Scan scan = client.scan(request.bytes("prefix"), options());
        for (String name : request.fields.keySet()) {
            scan = switch (name) {
                case "start" -> scan.start(request.bytes(name));
                case "end" -> scan.end(request.bytes(name));
                case "after" -> scan.after(request.bytes(name));
                case "reverse" -> request.flag(name) ? scan.reverse() : scan;
                case "keys_only" -> request.flag(name) ? scan.keysOnly() : scan;
                case "index" -> request.flag(name) ? scan.index() : scan;
                case "limit" -> scan.limit(Integer.parseInt(request.text(name)));
                case "cursor" -> scan.cursor(request.text(name));
                case "page_size" -> scan.pageSize(Integer.parseInt(request.text(name)));
                default -> scan;
            };
        }
        return scan;
    }

    private void add(Bytes key) {
        long amount = Long.parseLong(request.text("amount"));
        Call<Long> sum = request.has("max")
                ? client.add(key, amount, request.number("min"), request.number("max"), options())
                : client.add(key, amount, options());
        request.answer("counter", sum.await().toString());
    }

    private void scanPage() {
        Scan.Page page = scan().page(Integer.parseInt(request.text("limit")));
        request.answer("rows", page.entries().stream().map(Adapter::row).toList())
                .answer("cursor", page.cursor().orElse(""));
    }

    private void subjectPage() {
        Scan.SubjectPage page = scan().subjectPage(Integer.parseInt(request.text("limit")));
        request.answer("rows", page.subjects().stream().map(Adapter::located).toList())
                .answer("cursor", page.cursor().orElse(""));
    }

    private void export() throws Exception {
        MessageDigest sha256 = MessageDigest.getInstance("SHA-256");
        request.answer("rows", client.subjects().export(request.bytes("subject"), options())
                .map(row -> Request.item(row.key(), Bytes.of(sha256.digest(row.value().toByteArray())), row.version()))
                .toList());
    }

    private static void addStep(Transaction txn, Bytes key, long[] numbers) {
        if (numbers.length == 1) {
            txn.add(key, numbers[0]);
        } else {
            txn.add(key, numbers[0], numbers[1], numbers[2]);
        }
    }

    private static KeyRange range(String[] parts) {
        KeyRange range = KeyRange.of(Request.unhex(parts[1]))
                .start(Request.unhex(parts[2])).end(Request.unhex(parts[3]));
        range = parts[4].equals("0") ? range : range.limit(Integer.parseInt(parts[4]));
        range = parts[5].equals("1") ? range.reverse() : range;
        return parts[6].equals("1") ? range.keysOnly() : range;
    }

    private Void steps(Transaction txn) {
        List<Optional<Bytes>> reads = new ArrayList<>();
        request.answer("attempts", ++attempts).answer("reads", reads);
        for (String step : request.list("steps")) {
            String[] parts = step.split(":", -1);
            Bytes key = parts.length > 1 ? Request.unhex(parts[1]) : null;
            switch (parts[0]) {
                case "get" -> reads.add(txn.get(key));
                case "get_many" -> reads.addAll(txn.getMany(Stream.of(parts).skip(1).map(Request::unhex).toList()));
                case "put" -> txn.put(key, Request.unhex(parts[2]));
                case "delete" -> txn.delete(key);
                case "keep" -> txn.putKeepTtl(key, Request.unhex(parts[2]));
                case "alias_set" -> txn.setAlias(key, Request.unhex(parts[2]),
                        parts.length > 3 ? Instant.ofEpochMilli(Long.parseLong(parts[3])) : Instant.MAX);
                case "alias_delete" -> txn.deleteAlias(key, Request.unhex(parts[2]));
                case "expect" -> txn.expect(key, Long.parseUnsignedLong(parts[2]));
                case "add" -> addStep(txn, key, Stream.of(parts).skip(2).mapToLong(Long::parseLong).toArray());
                case "scan" -> txn.scan(range(parts)).forEach(entry -> reads.add(Optional.of(
                        Request.unhex(Request.encode(entry.key()) + "3d" + Request.encode(entry.value())))));
                case "delete_prefix" -> reads.add(Optional.of(Bytes.of("" + txn.deletePrefix(range(parts)))));
                case "append" -> {
                    reads.add(txn.get(key));
                    txn.put(key, Request.unhex(Request.encode(txn.get(key).orElse(Bytes.EMPTY)) + parts[2]));
                }
                case "contend" -> client.put(key, Request.unhex(parts[2])).await();
                case "interfere" -> {
                    if (attempts == 1) {
                        client.put(key, Request.unhex(parts[2])).await();
                    }
                }
                default -> throw new UnsupportedOperationException(step);
            }
        }
        return null;
    }

    private void watchNext(Watch watch) {
        WatchEvent event = watch.iterator().next();
        request.answer("token", watch.token());
        if (event instanceof WatchEvent.Put put) {
            request.answer("event", "put").answer("key", put.entry().key()).answer("version", put.entry().version())
                    .answer("value", valueOf(put.entry()));
        } else if (event instanceof WatchEvent.Delete delete) {
            request.answer("event", "gone").answer("key", delete.key()).answer("version", delete.version());
        } else {
            request.answer("event", "gap");
        }
    }

    private void upload(Bytes key) throws IOException {
        byte[] chunk = request.bytes("chunk").toByteArray();
        try (Upload upload = client.upload(key, options())) {
            if (request.has("version")) {
                upload.expect(request.number("version"));
            }
            for (long i = 0; i < request.number("count"); i++) {
                upload.write(chunk);
            }
            if (!request.flag("abort")) {
                request.answer("version", upload.commit().version());
            }
        }
    }

    private void download(Bytes key) throws Exception {
        long length = request.number("length", Long.MAX_VALUE);
        try (Download download = client.download(key, request.number("offset", 0), length, options())) {
            byte[] data = download.readAllBytes();
            request.answer("size", data.length)
                    .answer("sha256", Bytes.of(MessageDigest.getInstance("SHA-256").digest(data)));
        }
    }

    private void erase(Bytes key, EraseMode mode) {
        receipt(request.flag("prefix") ? client.erasePrefix(key, mode, options()) : client.erase(key, mode, options()));
    }

    private void receipt(Call<String> call) {
        request.answer("receipt", Bytes.of(call.await()));
    }

    private void setHomes() {
        Map<Bytes, String> homes = new LinkedHashMap<>();
        request.list("rows").forEach(row -> homes.put(Request.unhex(row.split(":")[0]), row.split(":")[1]));
        Map<Bytes, DomicileException> failures = client.subjects().setMany(homes, options()).await();
        request.answer("rows",
                homes.keySet().stream().map(failures::get).map(e -> e == null ? "ok" : typeName(e)).toList());
    }

    private void describe(Subject subject) {
        request.answer("state", subject.state())
                .answer("home", subject.home().orElse("")).answer("destination", subject.destination().orElse(""));
    }
}
