package domicile;

import java.util.List;
import java.util.Objects;

/** The keys that {@link Transaction#scan} reads or {@link Transaction#deletePrefix} deletes. It is immutable. */
public final class KeyRange {
    final Bytes prefix;
    final Bytes start;
    final Bytes end;
    /** 0: there is none. */
    final int limit;
    /** Those of a dom_range. */
    final int flags;

    private KeyRange(Bytes prefix, Bytes start, Bytes end, int limit, int flags) {
        this.prefix = Objects.requireNonNull(prefix, "prefix");
        this.start = Objects.requireNonNull(start, "start");
        this.end = Objects.requireNonNull(end, "end");
        this.limit = limit;
        this.flags = flags;
    }

    /** Returns all keys with a prefix, which must lie within one subject or hash tag. */
    public static KeyRange of(Bytes prefix) {
        return new KeyRange(prefix, Bytes.EMPTY, Bytes.EMPTY, 0, 0);
    }

    /** Returns all keys with a text prefix. */
    public static KeyRange of(String prefix) {
        return of(Bytes.of(prefix));
    }

    /** Returns a range of this key and greater ones, in either direction. */
    public KeyRange start(Bytes key) {
        return new KeyRange(prefix, key, end, limit, flags);
    }

    /** Returns a range of the keys less than this one, in either direction. */
    public KeyRange end(Bytes key) {
        return new KeyRange(prefix, start, key, limit, flags);
    }

    /** Returns a range of at most this many keys. */
    public KeyRange limit(int keys) {
        return new KeyRange(prefix, start, end, Arguments.positive("limit", keys), flags);
    }

    /** Returns a range from the greatest key down. */
    public KeyRange reverse() {
        return new KeyRange(prefix, start, end, limit, flags | Scan.REVERSE);
    }

    /** Returns a range whose values are read as empty. */
    public KeyRange keysOnly() {
        return new KeyRange(prefix, start, end, limit, flags | Scan.KEYS_ONLY);
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof KeyRange range && fields().equals(range.fields());
    }

    @Override
    public int hashCode() {
        return fields().hashCode();
    }

    private List<Object> fields() {
        return List.of(prefix, start, end, limit, flags);
    }
}
