package domicile;

import java.util.Iterator;
import java.util.NoSuchElementException;
import java.util.Objects;
import java.util.Spliterator;
import java.util.Spliterators;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;

/**
 * The entries with a prefix. Each iterator fetches them a page at a time, and can continue after a
 * {@link DomicileException}. A scan is not a snapshot, and needs no closing.
 */
public final class Scan implements Iterable<Entry> {
    private final Client owner;
    private final Bytes prefix;
    private final Bytes after;
    private final int pageSize;
    private final CallOptions options;

    Scan(Client owner, Bytes prefix, Bytes after, int pageSize, CallOptions options) {
        this.owner = owner;
        this.prefix = prefix;
        this.after = after;
        this.pageSize = pageSize;
        this.options = options;
    }

    /** Returns a scan that starts after this key. */
    public Scan after(Bytes key) {
        return new Scan(owner, prefix, Objects.requireNonNull(key, "key"), pageSize, options);
    }

    /** Returns a scan that fetches at most this many entries at a time. The default is 1,000. */
    public Scan pageSize(int entries) {
        return new Scan(owner, prefix, after, Arguments.positive("pageSize", entries), options);
    }

    /** Returns the entries as a lazy stream. */
    public Stream<Entry> stream() {
        return StreamSupport.stream(spliterator(), false);
    }

    @Override
    public Spliterator<Entry> spliterator() {
        return Spliterators.spliteratorUnknownSize(iterator(), Spliterator.ORDERED | Spliterator.NONNULL);
    }

    @Override
    public Iterator<Entry> iterator() {
        return new Pages();
    }

    private final class Pages implements Iterator<Entry> {
        private Bytes last = after;
        private Reply page;
        private int index;

        @Override
        public boolean hasNext() {
            while (page == null || index == page.rows().length && page.has(Reply.MORE)) {
                page = owner.submit(client -> Native.scan(client, prefix.array(), last.array(), pageSize, options),
                        Reply::orThrow).await();
                index = 0;
            }
            return index < page.rows().length;
        }

        @Override
        public Entry next() {
            if (!hasNext()) {
                throw new NoSuchElementException("the scan has ended");
            }
            Entry entry = new Entry(page, page.rows()[index++]);
            last = entry.key();
            return entry;
        }
    }
}
