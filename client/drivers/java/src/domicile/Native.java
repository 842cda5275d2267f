package domicile;

import java.lang.ref.Cleaner;

/**
 * The functions of domicile.h. Pointers are longs, and a returned pointer is 0 if memory ran out. Text is passed as
 * UTF-8 bytes, because JNI's own encoding differs from UTF-8.
 */
final class Native {
    static final int ERASE_PREFIX = 1;
    static final int ERASE_NO_WAIT = 2;
    static final int FEED_EXISTING = 1;
    /** Frees native objects that the application dropped without closing. */
    static final Cleaner CLEANER = Cleaner.create();

    static {
        NativeLoader.load();
    }

    private Native() { }

    static long allocated(long pointer) {
        if (pointer == 0) {
            throw DomicileException.of(Status.NO_MEMORY, "out of native memory or file descriptors");
        }
        return pointer;
    }

    static native boolean retryable(int status);

    /** Returns the call, and stores the new handle in client[0]. */
    static native long connect(ClientBuilder settings, long logQueue, long[] client);
    static native long renew(long client, byte[] ca, byte[] certificate, byte[] key);
    static native void shutdown(long client);
    static native void close(long client);
    /** Fills the arrays, which have the same length, and returns how many statistics there are. */
    static native int stats(long client, String[] names, long[] values);
    static native boolean keysTogether(long client, byte[] first, byte[] second);

    static native long queueNew();
    static native void queueAdd(long queue, long call);
    /** Fills the arrays, which have the same length, and returns the number of completions. */
    static native int queueTake(long queue, long[] calls, int[] logLevels, int timeoutMs);
    static native void queueWake(long queue);
    static native void queueFree(long queue);

    static native boolean callWaitFor(long call, int timeoutMs);
    static native Reply callReply(long call);
    static native void callCancel(long call);
    static native void callFree(long call);

    static native long get(long client, byte[] key, CallOptions options);
    static native long getMany(long client, byte[][] keys, CallOptions options);
    static native long txnRead(long client, byte[][] keys, CallOptions options);
    static native long put(long client, byte[] key, byte[] value, CallOptions options);
    static native long cas(long client, byte[] key, long version, byte[] value, CallOptions options);
    static native long add(long client, byte[] key, long amount, long min, long max, CallOptions options);
    static native long delete(long client, byte[] key, CallOptions options);
    /** dom_subject_list or dom_scan_range. The home in the options is that of the range. */
    static native long list(long client, boolean subjects, byte[] prefix, byte[] start, byte[] end, byte[] cursor,
            int limit, int flags, CallOptions options);
    static native long erase(long client, byte[] key, int flags, CallOptions options);
    /**
     * A null value deletes its key. A negative expiry time leaves the expiry to the options. Each counter has three
     * numbers in additions: the amount and both bounds. Each alias is followed by its subject, and a negative expiry
     * time deletes it. A transaction without writes is only checked, and takes a read's options.
     */
    static native long commit(long client, byte[][] expectedKeys, long[] versions, byte[] ranges, byte[][] writtenKeys,
            byte[][] values, long[] expiriesMs, byte[][] counters, long[] additions, byte[][] aliases,
            long[] aliasExpiriesMs, CallOptions options);
    static native long txnSnapshot(long client, byte[][] keys, byte[] ranges, CallOptions options);
    /** The writes are as in {@link #commit}. */
    static native long txnScan(long client, byte[][] writtenKeys, byte[][] values, long[] expiriesMs, byte[][] counters,
            long[] additions, byte[] prefix, byte[] start, byte[] end, int limit, int flags, CallOptions options);

    static native long subjectGet(long client, byte[] subject, CallOptions options);
    static native long subjectSet(long client, byte[] subject, byte[] policy, CallOptions options);
    static native long subjectSetMany(long client, byte[][] subjects, byte[][] policies, CallOptions options);
    static native long subjectMove(long client, byte[] subject, byte[] policy, CallOptions options);
    static native long subjectErase(long client, byte[] subject, CallOptions options);
    static native long subjectWait(long client, byte[] subject, CallOptions options);
    static native long subjectReceipt(long client, byte[] subject, byte[] home, CallOptions options);
    static native long subjectHold(long client, byte[] subject, byte[] reason, boolean preserve, long untilMs,
            CallOptions options);
    static native long subjectRelease(long client, byte[] subject, long id, CallOptions options);
    static native long subjectHolds(long client, byte[] subject, CallOptions options);
    static native long subjectExport(long client, byte[] subject, byte[] cursor, CallOptions options);

    static native long aliasSet(long client, byte[] alias, byte[] subject, CallOptions options);
    static native long aliasGet(long client, byte[] alias, CallOptions options);
    static native long aliasDelete(long client, byte[] alias, CallOptions options);
    static native long aliasList(long client, byte[] subject, CallOptions options);

    static native long feedCreate(long client, byte[] name, byte[] prefix, int flags, long maxBytes,
            CallOptions options);
    static native long feedDelete(long client, byte[] name, CallOptions options);
    static native long feedList(long client, CallOptions options);
    static native long feedNew(long client, byte[] name);
    static native long feedNext(long feed, CallOptions options);
    static native long feedAck(long feed, CallOptions options);
    static native void feedRewind(long feed);
    static native long feedGeneration(long feed);
    static native void feedFree(long feed);

    static native long sessionNew();
    /** Takes the object, not its pointer, so that it stays reachable during the call. */
    static native Reply sessionImport(Session session, byte[] token);
    /** Returns null if memory ran out. */
    static native byte[] sessionExport(Session session);
    static native void sessionFree(long session);

    static native long watchNew(long client, byte[] prefix, byte[] home, byte[] token);
    static native long watchNext(long watch, CallOptions options);
    static native byte[] watchToken(long watch);
    static native void watchFree(long watch);

    static native long uploadNew(long client, byte[] key, CallOptions options);
    static native void uploadExpect(long upload, long version);
    static native void uploadIdleTimeout(long upload, long timeoutMs);
    static native long uploadWrite(long upload, byte[] data, int size);
    static native long uploadCommit(long upload);
    static native long uploadAbort(long upload);

    static native long downloadNew(long client, byte[] key, CallOptions options);
    static native long downloadRead(long download, long offset, long length);
    static native void downloadFree(long download);
}
