package domicile;

import java.util.ArrayList;
import java.util.Collections;
import java.util.Iterator;
import java.util.List;
import java.util.NoSuchElementException;
import java.util.Spliterator;
import java.util.Spliterators;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;

/** Iterates over a listing that pages with a cursor. It can continue after a request has failed. */
abstract class Pages implements Iterator<Entry> {
    /** The most rows that one shard returns to a request. */
    private static final int REPLY_ROWS_MAX = 1000;

    /** Behind the last page fetched; null after the final one. */
    byte[] cursor;
    /** Entries that may still be fetched. */
    long left;
    private Iterator<Entry> page = Collections.emptyIterator();

    Pages(byte[] cursor, long limit) {
        this.cursor = cursor;
        left = limit;
    }

    abstract Reply fetch();

    List<Entry> decode(Reply reply) {
        return reply.mapRows(row -> new Entry(reply, row));
    }

    Stream<Entry> stream() {
        return StreamSupport.stream(
                Spliterators.spliteratorUnknownSize(this, Spliterator.ORDERED | Spliterator.NONNULL), false);
    }

    /** A page that fits one request is one reply, since the next would be of a later instant. */
    List<Entry> onePage(int pageSize) {
        boolean oneReply = left <= Math.min(pageSize, REPLY_ROWS_MAX);
        List<Entry> entries = new ArrayList<>();
        do {
            entries.addAll(advance());
        } while (left > 0 && !oneReply);
        return Collections.unmodifiableList(entries);
    }

    private List<Entry> advance() {
        Reply reply = fetch();
        List<Entry> entries = decode(reply);
        cursor = reply.cursor();
        left = cursor == null ? 0 : left - entries.size();
        return entries;
    }

    @Override
    public boolean hasNext() {
        while (!page.hasNext() && left > 0) {
            page = advance().iterator();
        }
        return page.hasNext();
    }

    @Override
    public Entry next() {
        if (!hasNext()) {
            throw new NoSuchElementException("the listing has ended");
        }
        return page.next();
    }
}
