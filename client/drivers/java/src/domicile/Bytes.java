package domicile;

import java.io.Serializable;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;

/** An immutable byte string: a key, value or token. The natural order is that of a scan. */
public final class Bytes implements Comparable<Bytes>, Serializable {
    /** The string of length 0. */
    public static final Bytes EMPTY = new Bytes(new byte[0]);
    private static final long serialVersionUID = 1;

    private final byte[] array;

    private Bytes(byte[] array) {
        this.array = array;
    }

    /** Copies an array. */
    public static Bytes of(byte[] array) {
        return new Bytes(array.clone());
    }

    /** Encodes text as UTF-8. An unpaired surrogate is an error, since replacing it would name another key. */
    public static Bytes of(String text) {
        int index = 0;
        while (index < text.length()) {
            int point = text.codePointAt(index);
            if (point >= Character.MIN_SURROGATE && point <= Character.MAX_SURROGATE) {
                throw new IllegalArgumentException("the text has an unpaired surrogate at index " + index);
            }
            index += Character.charCount(point);
        }
        return new Bytes(text.getBytes(StandardCharsets.UTF_8));
    }

    /** Takes over an array from the native library, which passes null for an empty one. */
    static Bytes wrap(byte[] array) {
        return array == null ? EMPTY : new Bytes(array);
    }

    byte[] array() {
        return array;
    }

    /** Returns the number of bytes. */
    public int size() {
        return array.length;
    }

    /** Returns a copy of the bytes. */
    public byte[] toByteArray() {
        return array.clone();
    }

    /** Returns a read-only view of the bytes. */
    public ByteBuffer asByteBuffer() {
        return ByteBuffer.wrap(array).asReadOnlyBuffer();
    }

    /** Decodes the bytes as UTF-8, replacing malformed sequences. */
    @Override
    public String toString() {
        return new String(array, StandardCharsets.UTF_8);
    }

    @Override
    public int compareTo(Bytes other) {
        return Arrays.compareUnsigned(array, other.array);
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof Bytes && Arrays.equals(array, ((Bytes) other).array);
    }

    @Override
    public int hashCode() {
        return Arrays.hashCode(array);
    }
}
