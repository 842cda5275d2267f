package domicile;

import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;

/** Loads the native library from the jar, through a temporary file that only this user can write. */
final class NativeLoader {
    private NativeLoader() { }

    // Java 24 and later warn about System.load unless the application enables native access.
    @SuppressWarnings("restricted")
    static void load() {
        String platform = System.getProperty("os.name") + "-" + System.getProperty("os.arch");
        Path folder = Path.of(System.getProperty("domicile.tmpdir", System.getProperty("java.io.tmpdir")));
        try (InputStream library = NativeLoader.class.getResourceAsStream(platform + "/libdomicile_jni.so")) {
            if (library == null) {
                throw new UnsatisfiedLinkError(
                        "this Domicile jar has no native library for " + platform + "; build one with make drivers");
            }
            Path file = Files.createTempFile(folder, "libdomicile_jni", ".so");
            try {
                Files.write(file, library.readAllBytes());
                System.load(file.toAbsolutePath().toString());
            } finally {
                Files.delete(file);
            }
        } catch (IOException e) {
            throw new LinkageError("cannot unpack Domicile's native library into " + folder
                    + "; name another directory with -Ddomicile.tmpdir", e);
        }
    }
}
