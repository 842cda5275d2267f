import domicile.Bytes;
import java.time.Duration;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** A request of the adapter protocol, and the fields of its reply. */
final class Request {
    final String id;
    final String operation;
    final Map<String, String> fields = new HashMap<>();
    private final Map<String, Object> reply = new LinkedHashMap<>();

    Request(String line) {
        String[] words = line.split(" ");
        id = words[0];
        operation = words[1];
        for (int i = 2; i < words.length; i++) {
            String[] pair = words[i].split("=", 2);
            fields.put(pair[0], pair[1]);
        }
    }

    static Bytes unhex(String text) {
        return Bytes.of(HexFormat.of().parseHex(text));
    }

    static String encode(Object value) {
        if (value instanceof Bytes bytes) {
            return HexFormat.of().formatHex(bytes.toByteArray());
        } else if (value instanceof Long number) {
            return Long.toUnsignedString(number);
        } else if (value instanceof Boolean flag) {
            return flag ? "1" : "0";
        } else if (value instanceof Enum<?> constant) {
            return constant.name().toLowerCase(Locale.ROOT);
        } else if (value instanceof Optional<?> optional) {
            return optional.map(Request::encode).orElse("-");
        } else if (value instanceof List<?> list) {
            return list.stream().map(Request::encode).collect(Collectors.joining(","));
        }
        return value.toString();
    }

    static String item(Object... parts) {
        return Stream.of(parts).map(Request::encode).collect(Collectors.joining(":"));
    }

    boolean has(String name) {
        return fields.containsKey(name);
    }

    String text(String name) {
        return fields.getOrDefault(name, "");
    }

    Bytes bytes(String name) {
        return unhex(text(name));
    }

    boolean flag(String name) {
        return text(name).equals("1");
    }

    long number(String name) {
        return Long.parseUnsignedLong(text(name));
    }

    long number(String name, long fallback) {
        return has(name) ? number(name) : fallback;
    }

    Duration duration(String name) {
        return Duration.ofMillis(number(name));
    }

    List<String> list(String name) {
        return text(name).isEmpty() ? List.of() : List.of(text(name).split(",", -1));
    }

    Request answer(String name, Object value) {
        reply.put(name, value);
        return this;
    }

    void send(String status) {
        StringBuilder line = new StringBuilder(id + " " + status);
        reply.forEach((name, value) -> line.append(' ').append(name).append('=').append(encode(value)));
        System.out.println(line);
    }
}
