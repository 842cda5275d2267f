package domicile;

import java.util.Arrays;
import java.util.Iterator;
import java.util.List;
import java.util.Optional;
import java.util.Spliterator;
import java.util.function.Consumer;
import java.util.stream.Stream;

/**
 * The entries with a prefix. Each iterator fetches them a page at a time, and can continue after a
 * {@link DomicileException}. A scan is immutable, is not a snapshot, and needs no closing.
 */
public final class Scan implements Iterable<Entry> {
    static final int REVERSE = 1;
    static final int KEYS_ONLY = 2;
    private static final int INDEX = 4;
    private static final int PAGE_SIZE = 1000;

    private final Client owner;
    private final byte[] prefix;
    private final CallOptions options;
    private final Range range;

    /** Part of a scan. The cursor continues it on any client, and is empty at its end. It contains keys. */
    public record Page(List<Entry> entries, Optional<String> cursor) { }

    /** The same for a list of subjects. */
    public record SubjectPage(List<Located> subjects, Optional<String> cursor) { }

    /** Never changes once a scan has it. */
    private static final class Range implements Cloneable {
        byte[] start;
        byte[] afterSuccessor;
        byte[] end;
        byte[] cursor;
        int flags;
        int pageSize = PAGE_SIZE;
        long limit = Long.MAX_VALUE;

        Range copy() {
            try {
                return (Range) clone();
            } catch (CloneNotSupportedException e) {
                throw new AssertionError(e);
            }
        }

        byte[] first() {
            return Arrays.compareUnsigned(start, afterSuccessor) > 0 ? start : afterSuccessor;
        }
    }

    Scan(Client owner, Bytes prefix, CallOptions options) {
        this(owner, prefix.array(), options, new Range());
    }

    private Scan(Client owner, byte[] prefix, CallOptions options, Range range) {
        this.owner = owner;
        this.prefix = prefix;
        this.options = options;
        this.range = range;
    }

    /** Returns a scan of the keys greater than this one. */
    public Scan after(Bytes key) {
        return with(next -> next.afterSuccessor = key.size() == 0 ? null : Arrays.copyOf(key.array(), key.size() + 1));
    }

    /** Returns a scan of this key and greater ones, in either direction. */
    public Scan start(Bytes key) {
        return with(next -> next.start = key.array());
    }

    /** Returns a scan of the keys less than this one, in either direction. */
    public Scan end(Bytes key) {
        return with(next -> next.end = key.array());
    }

    /** Returns a scan from the greatest key down. */
    public Scan reverse() {
        return with(next -> next.flags |= REVERSE);
    }

    /** Returns a scan whose values are empty. */
    public Scan keysOnly() {
        return with(next -> next.flags |= KEYS_ONLY);
    }

    /**
     * Returns a scan that sends its prefix and bounds to the policy of {@link Option#home}. They must name no subject
     * before their first opening brace.
     */
    public Scan index() {
        return with(next -> next.flags |= INDEX);
    }

    /** Returns a scan of at most this many entries in all. */
    public Scan limit(int entries) {
        return with(next -> next.limit = Arguments.positive("limit", entries));
    }

    /** Returns a scan that continues after a page with the same prefix, home and direction. */
    public Scan cursor(String cursor) {
        return with(next -> next.cursor = Arguments.text("cursor", cursor));
    }

    /** Returns a scan that fetches at most this many entries at a time. The default is 1,000. */
    public Scan pageSize(int entries) {
        return with(next -> next.pageSize = Arguments.positive("pageSize", entries));
    }

    /**
     * Fetches the first entries, and a cursor that continues after them. The argument replaces {@link #limit}. A page
     * of at most 1,000 and {@link #pageSize} entries shows each shard at one instant, and may be short although more
     * follow.
     */
    public Page page(int limit) {
        Pages pages = limit(limit).pages(false);
        List<Entry> entries = pages.onePage(range.pageSize);
        return new Page(entries, Reply.optionalText(pages.cursor));
    }

    /** Like {@link #page}, for {@link #subjects}. */
    public SubjectPage subjectPage(int limit) {
        Pages pages = limit(limit).pages(true);
        List<Located> subjects = pages.onePage(range.pageSize).stream().map(Scan::located).toList();
        return new SubjectPage(subjects, Reply.optionalText(pages.cursor));
    }

    /** Returns the entries as a lazy stream. */
    public Stream<Entry> stream() {
        return pages(false).stream();
    }

    /** Returns the subjects with keys or aliases, by name, as a lazy stream. The prefix is a subject binding's. */
    public Stream<Located> subjects() {
        return pages(true).stream().map(Scan::located);
    }

    @Override
    public Spliterator<Entry> spliterator() {
        return stream().spliterator();
    }

    @Override
    public Iterator<Entry> iterator() {
        return pages(false);
    }

    private static Located located(Entry row) {
        return new Located(row.key(), row.value().toString());
    }

    private Scan with(Consumer<Range> change) {
        Range next = range.copy();
        change.accept(next);
        return new Scan(owner, prefix, options, next);
    }

    private Pages pages(boolean subjects) {
        return new Pages(range.cursor, range.limit) {
            @Override
            Reply fetch() {
                return owner.submit(client -> Native.list(client, subjects, prefix, range.first(), range.end, cursor,
                        (int) Math.min(left, range.pageSize), range.flags, options), Reply::orThrow).await();
            }
        };
    }
}
