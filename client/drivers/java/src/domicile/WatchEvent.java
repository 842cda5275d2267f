package domicile;

/** What a {@link Watch} reports: a {@link Put}, {@link Delete} or {@link Gap}. */
public interface WatchEvent {
    /** A key was written. */
    record Put(Entry entry) implements WatchEvent { }

    /** A key was deleted, or has expired. */
    record Delete(Bytes key, long version) implements WatchEvent { }

    /** Changes may have been missed. Read the prefix again, then apply only events with newer versions. */
    record Gap() implements WatchEvent { }
}
