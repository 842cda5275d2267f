package domicile;

import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Objects;

/** Converts arguments for the C library, and rejects those that it would misread. */
final class Arguments {
    private static final long UINT32_MAX = 0xffff_ffffL;
    private static final long ROUND_UP_NANOS = 999_999;

    private Arguments() { }

    /** Rounds up, because 0 would select the default. */
    static long millis(String name, Duration duration, long max) {
        if (duration.isNegative() || duration.isZero() || duration.compareTo(Duration.ofMillis(max)) > 0) {
            throw new IllegalArgumentException(name + " must be positive and at most " + max + " ms: " + duration);
        }
        return duration.plusNanos(ROUND_UP_NANOS).toMillis();
    }

    static long millis(String name, Duration duration) {
        return millis(name, duration, UINT32_MAX);
    }

    static long expiryMillis(Instant time) {
        if (!time.isAfter(Instant.EPOCH) || time.isAfter(Instant.ofEpochMilli(Long.MAX_VALUE))) {
            throw new IllegalArgumentException("the expiry time is out of range: " + time);
        }
        return time.plusNanos(ROUND_UP_NANOS).toEpochMilli();
    }

    static int positive(String name, int number) {
        if (number <= 0) {
            throw new IllegalArgumentException(name + " must be positive: " + number);
        }
        return number;
    }

    /** Encodes a C string. An empty or truncated one could switch off a residency check. */
    static byte[] text(String name, String text) {
        if (Objects.requireNonNull(text, name).isEmpty() || text.indexOf('\0') >= 0) {
            throw new IllegalArgumentException(name + " must not be empty or contain a NUL character");
        }
        return Bytes.of(text).array();
    }

    static byte[][] arrays(List<Bytes> keys) {
        return keys.stream().map(Bytes::array).toArray(byte[][]::new);
    }
}
