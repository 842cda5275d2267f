package domicile;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;

/** A subject's keys. It joins the rows that follow a large value's first row into that value. */
final class Export extends Pages {
    private static final int ARRAY_MAX = Integer.MAX_VALUE - 8;

    private final Client owner;
    private final byte[] subject;
    private final CallOptions options;
    /** The row that the next rows continue, or null. */
    private Row large;
    private ByteBuffer content;

    Export(Client owner, Bytes subject, CallOptions options) {
        super(null, Long.MAX_VALUE);
        this.owner = owner;
        this.subject = subject.array();
        this.options = options;
    }

    @Override
    Reply fetch() {
        return owner.submit(client -> Native.subjectExport(client, subject, cursor, options), Reply::orThrow).await();
    }

    @Override
    List<Entry> decode(Reply reply) {
        List<Entry> entries = new ArrayList<>();
        for (Row row : reply.rows()) {
            if (row.has(Row.LARGE)) {
                begin(row);
            } else if (large == null) {
                entries.add(new Entry(reply, row));
            } else if (!content.put(row.value()).hasRemaining()) {
                entries.add(new Entry(reply, large.withValue(content.array())));
                large = null;
                content = null;
            }
        }
        return entries;
    }

    private void begin(Row row) {
        if (row.size() > ARRAY_MAX) {
            throw DomicileException.of(Status.TOO_LARGE, "a value exceeds 2 GiB; use `domctl subject export`");
        }
        content = ByteBuffer.allocate((int) row.size());
        large = row;
    }
}
