package domicile;

import java.io.IOException;
import java.io.InputStream;
import java.lang.ref.Cleaner;
import java.nio.ByteBuffer;
import java.time.Instant;
import java.util.Objects;
import java.util.Optional;

/**
 * One version of a value, verified by its checksums. An {@link IOException} has a {@link DomicileException} as its
 * cause. A failed read may be repeated, except after a {@link DomicileException.Conflict}: the value was replaced.
 */
public final class Download extends InputStream {
    private final Handle handle;
    private final Cleaner.Cleanable cleanable;
    private final Entry metadata;
    /** The offset at which the range ends; at most the value's size. */
    private final long end;
    /** The offset of the first byte after `piece`; at most `end`. */
    private long next;
    private ByteBuffer piece = Bytes.EMPTY.asByteBuffer();

    Download(Client owner, Bytes key, long offset, long length, CallOptions options) {
        if (offset < 0 || length < 0) {
            throw new IllegalArgumentException("offset and length must not be negative");
        }
        handle = new Handle(owner, client -> Native.downloadNew(client, key.array(), options), Native::downloadFree);
        cleanable = Native.CLEANER.register(this, handle::close);
        try {
            Reply reply = fetch(0, 0);
            metadata = new Entry(reply, reply.rows()[0]);
            if (offset > size()) {
                throw DomicileException.of(Status.INVALID, "the offset is past the end of the value");
            }
        } catch (DomicileException e) {
            close();
            throw e;
        }
        next = offset;
        end = next + Math.min(length, size() - next);
    }

    /** Returns the size of the whole value in bytes. */
    public long size() {
        return metadata.size();
    }

    /** Returns the value's version, an unsigned number. */
    public long version() {
        return metadata.version();
    }

    /** Returns when the value expires, if it does. */
    public Optional<Instant> expiresAt() {
        return metadata.expiresAt();
    }

    @Override
    public synchronized int read() throws IOException {
        return fill() ? Byte.toUnsignedInt(piece.get()) : -1;
    }

    @Override
    public synchronized int read(byte[] target, int offset, int length) throws IOException {
        Objects.checkFromIndexSize(offset, length, target.length);
        if (length > 0 && !fill()) {
            return -1;
        }
        int count = Math.min(length, piece.remaining());
        piece.get(target, offset, count);
        return count;
    }

    /** Skips bytes without fetching them. */
    @Override
    public synchronized long skip(long count) {
        long skipped = Math.max(0, Math.min(count, piece.remaining() + end - next));
        int buffered = (int) Math.min(skipped, piece.remaining());
        piece.position(piece.position() + buffered);
        next += skipped - buffered;
        return skipped;
    }

    @Override
    public synchronized int available() {
        return piece.remaining();
    }

    /** Any thread may call it, which fails a read in progress. */
    @Override
    public void close() {
        cleanable.clean();
    }

    /** Returns false at the end of the range. */
    private boolean fill() throws IOException {
        try {
            handle.requireOpen();
            if (!piece.hasRemaining() && next < end) {
                piece = ByteBuffer.wrap(fetch(next, end - next).rows()[0].value());
                next += piece.remaining();
            }
            return piece.hasRemaining();
        } catch (DomicileException e) {
            throw new IOException(e.getMessage(), e);
        }
    }

    private Reply fetch(long offset, long length) {
        return handle.start(download -> Native.downloadRead(download, offset, length)).await();
    }
}
