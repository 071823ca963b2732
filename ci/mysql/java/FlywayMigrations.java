import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.util.Arrays;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;
import org.flywaydb.core.Flyway;
import org.flywaydb.core.api.FlywayException;
import org.flywaydb.core.api.configuration.FluentConfiguration;

/** Flyway's commands. The argument is the URL of an empty database. The migrations are written to the current folder. */
public class FlywayMigrations extends Checks {
    static String url;
    static final Path FOLDER = Path.of("").toAbsolutePath();

    public static void main(String[] arguments) throws Exception {
        url = arguments[0];
        write("V1__create", """
            CREATE TABLE author (id BIGINT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(50) NOT NULL) ENGINE=InnoDB;
            CREATE TABLE book (id INT PRIMARY KEY, author_id BIGINT, CONSTRAINT wrote FOREIGN KEY (author_id) REFERENCES author (id));
            CREATE FUNCTION twice(a INT) RETURNS INT DETERMINISTIC RETURN a * 2;
            """);
        write("V2__fill", "INSERT INTO author (name) VALUES ('a;b'), ('c'); -- Two authors.\nINSERT INTO book VALUES (1, NULL);");
        write("V3__alter", "ALTER TABLE book ADD title VARCHAR(20) DEFAULT 'none'; CREATE INDEX by_title ON book (title);");
        write("R__titles", "CREATE OR REPLACE VIEW titles AS SELECT title FROM book;");
        try (Connection connection = DriverManager.getConnection(url)) {
            step("migrate", () -> migrate(connection));
            step("repair", () -> repair(connection));
            step("clean", () -> clean(connection));
            // The SingleStore module takes no lock on a columnstore table.
            if (url.startsWith("jdbc:singlestore")) {
                step("migrate again", () -> equal(configure().load().migrate().migrationsExecuted, 5));
            } else {
                step("concurrent migrators", () -> race(connection));
            }
            step("baseline", () -> baseline(connection));
            step("new schema", () -> newSchema(connection));
        }
        finish();
    }

    static void write(String name, String sql) throws Exception {
        Files.writeString(FOLDER.resolve(name + ".sql"), sql);
    }

    static FluentConfiguration configure() {
        return Flyway.configure().dataSource(url, "root", "").locations("filesystem:" + FOLDER).cleanDisabled(false);
    }

    static String states(Flyway flyway) {
        return Arrays.stream(flyway.info().all()).map(info -> info.getState().name()).collect(Collectors.joining(" "));
    }

    static void migrate(Connection connection) throws Exception {
        Flyway flyway = configure().load();
        equal(states(flyway), "PENDING PENDING PENDING PENDING");
        equal(flyway.migrate().migrationsExecuted, 4);
        equal(states(flyway), "SUCCESS SUCCESS SUCCESS SUCCESS");
        equal(flyway.validateWithResult().validationSuccessful, true);
        equal(flyway.migrate().migrationsExecuted, 0);
        equal(query(connection, "SELECT name, title, twice(2) FROM author, titles ORDER BY name"), "a;b,none,4;c,none,4");
        equal(query(connection, "SELECT DISTINCT installed_by FROM flyway_schema_history"), "root");
    }

    static void repair(Connection connection) throws Exception {
        write("V4__more", "INSERT INTO book (id) VALUES (2); INSERT INTO absent VALUES (1);");
        fails(FlywayException.class, () -> configure().load().migrate());
        equal(states(configure().load()), "SUCCESS SUCCESS SUCCESS SUCCESS FAILED");
        equal(query(connection, "SELECT id FROM book"), "1");
        write("V4__more", "INSERT INTO book (id) VALUES (2);");
        write("V2__fill", "INSERT INTO author (name) VALUES ('a;b'), ('c');\nINSERT INTO book VALUES (1, NULL);");
        Flyway flyway = configure().load();
        equal(flyway.validateWithResult().validationSuccessful, false);
        var repaired = flyway.repair();
        equal(repaired.migrationsRemoved.size() + "," + repaired.migrationsAligned.size(), "1,1");
        equal(flyway.migrate().migrationsExecuted, 1);
        equal(query(connection, "SELECT id FROM book ORDER BY id"), "1;2");
    }

    static void clean(Connection connection) throws Exception {
        configure().load().clean();
        equal(query(connection, "SHOW TABLES"), "");
        equal(query(connection, "SELECT routine_name FROM information_schema.routines WHERE routine_schema = database()"), "");
    }

    static void race(Connection connection) throws Exception {
        var other = CompletableFuture.supplyAsync(() -> configure().load().migrate().migrationsExecuted);
        equal(configure().load().migrate().migrationsExecuted + other.get(), 5);
        equal(query(connection, "SELECT count(*), sum(success), (SELECT count(*) FROM author) FROM flyway_schema_history"), "5,5,2");
    }

    static void baseline(Connection connection) throws Exception {
        execute(connection, "DROP TABLE flyway_schema_history", "DELETE FROM book WHERE id = 2");
        Flyway flyway = configure().baselineVersion("3").load();
        fails(FlywayException.class, flyway::migrate);
        equal(flyway.baseline().successfullyBaselined, true);
        equal(flyway.migrate().migrationsExecuted, 2);
        equal(query(connection, "SELECT version, type FROM flyway_schema_history ORDER BY installed_rank"), "3,BASELINE;4,SQL;null,SQL");
    }

    /** Flyway creates the schema, and therefore drops it too. */
    static void newSchema(Connection connection) throws Exception {
        Flyway flyway = configure().schemas("flyway_own").load();
        equal(flyway.migrate().migrationsExecuted, 5);
        equal(query(connection, "SELECT count(*) FROM flyway_own.titles"), "2");
        flyway.clean();
        equal(query(connection, "SHOW DATABASES LIKE 'flyway_own'"), "");
    }
}
