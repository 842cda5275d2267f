package domicile;

import java.io.IOException;
import java.io.OutputStream;
import java.lang.ref.Cleaner;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.TimeUnit;
import java.util.function.LongConsumer;

/**
 * A value that is being written. Only {@link #commit} stores it: closing or dropping the stream discards it, and so
 * does a failed write. An {@link IOException} has a {@link DomicileException} as its cause.
 *
 * <p>To add a compressor, a writer or any other buffer, wrap {@link #stream} instead of the upload itself.
 */
public final class Upload extends OutputStream {
    private static final int BUFFER_SIZE = 64 * 1024;
    private static final long IDLE_TIMEOUT_MAX_MS = TimeUnit.HOURS.toMillis(24);

    private final Handle handle;
    private final Cleaner.Cleanable cleanable;
    private final ByteBuffer buffer = ByteBuffer.allocate(BUFFER_SIZE);
    private boolean started;
    private int openViews;

    Upload(Client owner, Bytes key, CallOptions options) {
        handle = new Handle(owner, client -> Native.uploadNew(client, key.array(), options),
                upload -> Native.callFree(Native.uploadAbort(upload)));
        cleanable = Native.CLEANER.register(this, handle::close);
    }

    /** Makes the commit fail unless the key then has this version (0: absent). Call it before the first write. */
    public Upload expect(long version) {
        return configure(upload -> Native.uploadExpect(upload, version));
    }

    /** Sets how long the cluster keeps an idle upload; 10 minutes by default. Call it before the first write. */
    public Upload idleTimeout(Duration timeout) {
        long millis = Arguments.millis("idleTimeout", timeout, IDLE_TIMEOUT_MAX_MS);
        return configure(upload -> Native.uploadIdleTimeout(upload, millis));
    }

    /**
     * Returns a view whose {@code close()} neither discards nor commits. {@link #commit} fails until the view is
     * closed, because a wrapper may still hold the end of the value.
     */
    public synchronized OutputStream stream() {
        openViews++;
        return new View();
    }

    @Override
    public synchronized void write(int value) throws IOException {
        makeRoom();
        buffer.put((byte) value);
    }

    @Override
    public synchronized void write(byte[] data, int offset, int length) throws IOException {
        Objects.checkFromIndexSize(offset, length, data.length);
        int done = 0;
        while (done < length) {
            makeRoom();
            int count = Math.min(length - done, buffer.remaining());
            buffer.put(data, offset + done, count);
            done += count;
        }
    }

    /** Replaces the key's value atomically, and closes the stream. Waits and fails as {@link Call#await} does. */
    public synchronized WriteResult commit() {
        try {
            if (openViews > 0) {
                throw new IllegalStateException("close the upload's stream() before the commit");
            }
            if (buffer.position() > 0) {
                send();
            }
            return handle.finish(Native::uploadCommit).await().toWriteResult();
        } finally {
            close();
        }
    }

    /** Discards the value unless it was committed. Any thread may call it. */
    @Override
    public void close() {
        cleanable.clean();
    }

    private synchronized Upload configure(LongConsumer setter) {
        if (started) {
            throw new IllegalStateException("an upload cannot be configured after its first write");
        }
        handle.set(setter);
        return this;
    }

    private void makeRoom() throws IOException {
        started = true;
        try {
            handle.requireOpen();
            if (!buffer.hasRemaining()) {
                send();
            }
        } catch (DomicileException e) {
            close();
            throw new IOException(e.getMessage(), e);
        }
    }

    private void send() {
        handle.start(upload -> Native.uploadWrite(upload, buffer.array(), buffer.position())).await();
        buffer.clear();
    }

    private final class View extends OutputStream {
        private volatile boolean closed;

        @Override
        public void write(int value) throws IOException {
            write(new byte[] {(byte) value});
        }

        @Override
        public void write(byte[] data, int offset, int length) throws IOException {
            if (closed) {
                throw new IOException(DomicileException.of(Status.CLOSED, "the stream is closed"));
            }
            Upload.this.write(data, offset, length);
        }

        @Override
        public void close() {
            synchronized (Upload.this) {
                if (!closed) {
                    closed = true;
                    openViews--;
                }
            }
        }
    }
}
