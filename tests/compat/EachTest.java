import domicile.Bytes;
import domicile.Client;
import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.Comparator;

/** Runs the tests of a release's classes like its Check.runTests, but goes on after a failure. */
final class EachTest {
    private EachTest() { }

    public static void main(String[] suites) throws Exception {
        int count = 0;
        for (String suite : suites) {
            Method[] methods = Class.forName(suite).getDeclaredMethods();
            Arrays.sort(methods, Comparator.comparing(Method::getName));
            for (Method test : methods) {
                if (test.getName().startsWith("test")) {
                    run(test);
                    count++;
                }
            }
        }
        System.out.println("Ran " + count);
        System.exit(0); // A test that failed may have left threads behind.
    }

    private static void run(Method test) {
        try (Client client = Check.builder().connect()) {
            Check.result(Check.inThread(() -> test.invoke(null, client, Bytes.of(test.getName() + "/"))));
        } catch (Exception e) {
            System.out.println("FAIL " + test.getName());
            e.printStackTrace(System.out);
        }
    }
}
