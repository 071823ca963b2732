import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;

/** Assertions and named steps. A failed step does not stop the later ones, and fails the program at its end. */
class Checks {
    interface Step {
        void run() throws Exception;
    }

    private static int failures;

    static void step(String name, Step step) {
        try {
            step.run();
        } catch (Exception | AssertionError error) {
            failures++;
            System.out.println("FAIL " + name);
            for (Throwable cause = error; cause != null; cause = cause.getCause()) {
                System.out.println("  " + cause);
            }
            for (StackTraceElement frame : error.getStackTrace()) {
                if (!frame.getClassName().contains(".") && !frame.getClassName().equals("Checks")) {
                    System.out.println("  at " + frame);
                }
            }
        }
    }

    static void finish() {
        System.exit(failures == 0 ? 0 : 1);
    }

    static void equal(Object actual, Object expected) {
        if (!Objects.deepEquals(actual, expected)) {
            throw new AssertionError("got " + actual + ", expected " + expected);
        }
    }

    /** The exception of this class that the step throws, directly or as a cause. */
    static <T extends Throwable> T fails(Class<T> expected, Step step) {
        try {
            step.run();
        } catch (Exception error) {
            for (Throwable cause = error; cause != null; cause = cause.getCause()) {
                if (expected.isInstance(cause)) {
                    return expected.cast(cause);
                }
            }
            throw new AssertionError("expected " + expected.getName(), error);
        }
        throw new AssertionError("expected " + expected.getName());
    }

    /** These columns, or else all, with commas between values and semicolons between rows. Closes the result. */
    static String text(ResultSet result, String... columns) throws SQLException {
        try (result) {
            List<String> rows = new ArrayList<>();
            while (result.next()) {
                List<String> row = new ArrayList<>();
                for (String column : columns) {
                    row.add(result.getString(column));
                }
                for (int i = 1; columns.length == 0 && i <= result.getMetaData().getColumnCount(); i++) {
                    row.add(result.getString(i));
                }
                rows.add(String.join(",", row));
            }
            return String.join(";", rows);
        }
    }

    static String query(Connection connection, String sql) throws SQLException {
        try (Statement statement = connection.createStatement()) {
            return text(statement.executeQuery(sql));
        }
    }

    static void execute(Connection connection, String... statements) throws SQLException {
        try (Statement statement = connection.createStatement()) {
            for (String sql : statements) {
                statement.execute(sql);
            }
        }
    }
}
