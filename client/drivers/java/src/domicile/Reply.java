package domicile;

import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.function.Function;

/** A copy of a dom_result, made by jni/replies.c. Text is UTF-8, and empty byte arrays are null. */
record Reply(int status, int flags, long version, long stalenessMs, int subjectState,
        byte[] message, byte[] servedBy, byte[] home, byte[] destination, byte[] receipt, byte[] cursor,
        byte[] condition, Row[] rows) {
    static final int MORE = 1;
    static final int GAP = 2;
    static final int DEGRADED = 4;
    static final int MAYBE_APPLIED = 8;
    static final int SNAPSHOT = 16;

    static Reply failure(int status, int flags, String message) {
        return new Reply(status, flags, 0, 0, 0, Bytes.of(message).array(), null, null, null, null, null, null,
                new Row[0]);
    }

    static String text(byte[] utf8) {
        return Bytes.wrap(utf8).toString();
    }

    static Optional<String> optionalText(byte[] utf8) {
        return Optional.ofNullable(utf8).map(Reply::text);
    }

    boolean has(int flag) {
        return (flags & flag) != 0;
    }

    Reply orThrow() {
        if (status != Status.OK) {
            throw DomicileException.of(this);
        }
        return this;
    }

    /** For operations to which an absent key is no error. */
    Optional<Reply> ifFound() {
        return status == Status.NOT_FOUND ? Optional.empty() : Optional.of(orThrow());
    }

    <T> List<T> mapRows(Function<Row, T> decoder) {
        return Arrays.stream(orThrow().rows).map(decoder).toList();
    }

    Void toVoid() {
        orThrow();
        return null;
    }

    Optional<Bytes> toValue() {
        return ifFound().map(found -> Bytes.wrap(rows[0].value()));
    }

    Optional<Entry> toEntry() {
        if (status == Status.TOO_LARGE && rows.length > 0) {
            return Optional.of(new Entry(this, rows[0]));
        }
        return ifFound().map(found -> new Entry(this, rows[0]));
    }

    List<Optional<Entry>> toEntries() {
        return mapRows(row -> row.version() == 0 ? Optional.empty() : Optional.of(new Entry(this, row)));
    }

    WriteResult toWriteResult() {
        return new WriteResult(orThrow().version, has(DEGRADED), text(servedBy));
    }

    long counter() {
        return Long.parseLong(text(rows[0].value()));
    }

    String toReceipt() {
        return text(orThrow().receipt);
    }

    Subject toSubject() {
        return new Subject(Subject.State.values()[orThrow().subjectState], optionalText(home),
                optionalText(destination));
    }
}
