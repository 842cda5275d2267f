package domicile;

import java.time.Instant;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;

/** Operations on subjects. A subject is given by its name, such as {@code cust/42}, or by any of its keys. */
public final class Subjects {
    private static final Subject NO_HOME = new Subject(Subject.State.NONE, Optional.empty(), Optional.empty());

    private final Client owner;

    Subjects(Client owner) {
        this.owner = owner;
    }

    /** Looks up a subject. The result is empty if it has no home. */
    public Call<Optional<Subject>> get(Bytes subject, Option... options) {
        return owner.submit(client -> Native.subjectGet(client, subject.array(), CallOptions.orNull(options)),
                reply -> reply.ifFound().map(Reply::toSubject));
    }

    /** Gives a subject its first home. Fails with {@link DomicileException.Conflict} if it has another. */
    public Call<Subject> set(Bytes subject, String policy, Option... options) {
        byte[] home = Arguments.text("policy", policy);
        return owner.submit(client -> Native.subjectSet(client, subject.array(), home, CallOptions.orNull(options)),
                Reply::toSubject);
    }

    /** Gives up to 10,000 subjects their first homes. The result has those that failed, each with its error. */
    public Call<Map<Bytes, DomicileException>> setMany(Map<Bytes, String> homes, Option... options) {
        List<Bytes> subjects = List.copyOf(homes.keySet());
        byte[][] names = Arguments.arrays(subjects);
        byte[][] policies =
                subjects.stream().map(subject -> Arguments.text("policy", homes.get(subject))).toArray(byte[][]::new);
        return owner.submit(client -> Native.subjectSetMany(client, names, policies, CallOptions.orNull(options)),
                reply -> failures(subjects, reply.orThrow().rows()));
    }

    /** Queues a move, which the cluster finishes without the caller. */
    public Call<Subject> move(Bytes subject, String policy, Option... options) {
        byte[] home = Arguments.text("policy", policy);
        return owner.submit(client -> Native.subjectMove(client, subject.array(), home, CallOptions.orNull(options)),
                Reply::toSubject);
    }

    /** Queues an erasure, which the cluster finishes without the caller. Without a home, the state is NONE. */
    public Call<Subject> erase(Bytes subject, Option... options) {
        return owner.submit(client -> Native.subjectErase(client, subject.array(), CallOptions.orNull(options)),
                reply -> reply.ifFound().map(Reply::toSubject).orElse(NO_HOME));
    }

    /** Completes when no move or erasure is in progress, and the former home has deleted its keys. */
    public Call<Subject> whenSettled(Bytes subject, Option... options) {
        return owner.submit(client -> Native.subjectWait(client, subject.array(), CallOptions.orNull(options)),
                Reply::toSubject);
    }

    /** Waits for a move to this policy, and then erases the former homes' copies as {@link Client#erase} does. */
    public Call<String> moveReceipt(Bytes subject, String policy, Option... options) {
        return receipt(subject, Arguments.text("policy", policy), options);
    }

    /** Waits for an erasure, and then removes the subject's bytes from disk as {@link Client#erase} does. */
    public Call<String> erasureReceipt(Bytes subject, Option... options) {
        return receipt(subject, null, options);
    }

    /** Places a legal hold, which defers erasures, and returns its ID. With {@code preserve}, no key can change. */
    public Call<Long> hold(Bytes subject, String reason, boolean preserve, Option... options) {
        return placeHold(subject, reason, preserve, 0, options);
    }

    /** Places a legal hold that ends by itself. */
    public Call<Long> hold(Bytes subject, String reason, boolean preserve, Instant until, Option... options) {
        return placeHold(subject, reason, preserve, Arguments.expiryMillis(until), options);
    }

    /** Releases a legal hold. Fails with {@link DomicileException.NotFound} if the subject has none with this ID. */
    public Call<Void> release(Bytes subject, long id, Option... options) {
        return owner.submit(client -> Native.subjectRelease(client, subject.array(), id, CallOptions.orNull(options)),
                Reply::toVoid);
    }

    /** Returns the subject's legal holds and deferred erasures as JSON. */
    public Call<String> holds(Bytes subject, Option... options) {
        return owner.submit(client -> Native.subjectHolds(client, subject.array(), CallOptions.orNull(options)),
                reply -> Reply.text(reply.orThrow().rows()[0].value()));
    }

    /** Returns the subjects of a binding that have keys or aliases. For a part, see {@link Scan#subjectPage}. */
    public Stream<Located> list(Bytes prefix, Option... options) {
        return owner.scan(prefix, options).subjects();
    }

    /**
     * Returns all of a subject's keys as of one instant, as a lazy stream. Each value is whole in memory, up to 2 GiB.
     * After a {@link DomicileException.Conflict}, start again.
     */
    public Stream<Entry> export(Bytes subject, Option... options) {
        return new Export(owner, subject, CallOptions.orNull(options)).stream();
    }

    private Call<Long> placeHold(Bytes subject, String reason, boolean preserve, long untilMs, Option... options) {
        byte[] text = Arguments.text("reason", reason);
        return owner.submit(
                client -> Native.subjectHold(client, subject.array(), text, preserve, untilMs,
                        CallOptions.orNull(options)),
                reply -> reply.orThrow().version());
    }

    private Call<String> receipt(Bytes subject, byte[] home, Option... options) {
        return owner.submit(client -> Native.subjectReceipt(client, subject.array(), home, CallOptions.orNull(options)),
                Reply::toReceipt);
    }

    private static Map<Bytes, DomicileException> failures(List<Bytes> subjects, Row[] rows) {
        Map<Bytes, DomicileException> failures = new LinkedHashMap<>();
        for (int i = 0; i < rows.length; i++) {
            if (rows[i].status() != Status.OK) {
                failures.put(subjects.get(i), rows[i].error());
            }
        }
        return failures;
    }
}
