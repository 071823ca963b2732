import java.io.ByteArrayInputStream;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.sql.*;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.util.Arrays;
import java.util.List;

/** SingleStore's JDBC driver. The argument is the URL of the empty database `jdbc`. */
public class SingleStoreDriver extends Checks {
    static String url;

    public static void main(String[] arguments) throws Exception {
        url = arguments[0];
        step("connection", SingleStoreDriver::connection);
        try (Connection connection = DriverManager.getConnection(url)) {
            metadata(connection);
        }
        for (String options : List.of("", "&useServerPrepStmts=true", "&rewriteBatchedStatements=true")) {
            try (Connection connection = DriverManager.getConnection(url + options)) {
                step("types" + options, () -> types(connection));
                step("batches" + options, () -> batches(connection));
                step("transactions" + options, () -> transactions(connection));
            }
        }
        step("statements", SingleStoreDriver::statements);
        step("updatable results", SingleStoreDriver::updatableResults);
        step("cancellation", SingleStoreDriver::cancellation);
        step("pool", SingleStoreDriver::pool);
        finish();
    }

    static void connection() throws Exception {
        try (Connection connection = DriverManager.getConnection(url + "&sessionVariables=sql_select_limit=7")) {
            equal(connection.isValid(60), true);
            equal(query(connection, "SELECT @@sql_select_limit"), "7");
            equal(connection.getCatalog(), "jdbc");
            connection.setCatalog("information_schema");
            equal(query(connection, "SELECT database()"), "information_schema");
            connection.setTransactionIsolation(Connection.TRANSACTION_READ_COMMITTED);
            equal(connection.getTransactionIsolation(), Connection.TRANSACTION_READ_COMMITTED);
        }
    }

    static void metadata(Connection connection) throws Exception {
        execute(connection,
            "CREATE TABLE item (id BIGINT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(20) NOT NULL DEFAULT 'x' COMMENT 'label',"
                + " price DECIMAL(9,2), seen DATETIME(6), stock INT UNSIGNED, KEY by_name (name, price))",
            "CREATE VIEW names AS SELECT name FROM item",
            "CREATE FUNCTION twice(a INT) RETURNS INT DETERMINISTIC RETURN a * 2",
            "CREATE USER clerk IDENTIFIED WITH mysql_native_password BY 'secret'",
            "GRANT INSERT ON item TO clerk", "GRANT SELECT (name) ON item TO clerk");
        DatabaseMetaData meta = connection.getMetaData();
        step("version", () -> equal(meta.getDatabaseMajorVersion() >= 7 && !meta.getDatabaseProductVersion().isEmpty(), true));
        step("user", () -> equal(meta.getUserName(), "root"));
        step("catalogs", () -> equal(List.of(text(meta.getCatalogs()).split(";")).contains("jdbc"), true));
        step("schemas", () -> equal(text(meta.getSchemas()), ""));
        step("tables", () -> equal(text(meta.getTables("jdbc", null, "%", null), "TABLE_NAME", "TABLE_TYPE"), "item,TABLE;names,VIEW"));
        step("views", () -> equal(text(meta.getTables("jdbc", null, "%", new String[] {"VIEW"}), "TABLE_NAME"), "names"));
        step("columns", () -> equal(
            text(meta.getColumns("jdbc", null, "item", "%"), "COLUMN_NAME", "DATA_TYPE", "TYPE_NAME", "COLUMN_SIZE", "IS_NULLABLE", "IS_AUTOINCREMENT"),
            "id,-5,BIGINT,19,NO,YES;name,12,VARCHAR,20,NO,NO;price,3,DECIMAL,9,YES,NO;seen,93,DATETIME,26,YES,NO;stock,4,INT UNSIGNED,10,YES,NO"));
        step("defaults", () -> equal(text(meta.getColumns("jdbc", null, "item", "name"), "COLUMN_DEF", "REMARKS"), "x,label"));
        step("nullability", () -> equal(text(meta.getColumns("jdbc", null, "ITEM", "%"), "NULLABLE"), "0;0;1;1;1"));
        step("primary key", () -> equal(text(meta.getPrimaryKeys("jdbc", null, "item"), "COLUMN_NAME", "KEY_SEQ"), "id,1"));
        step("indexes", () -> equal(text(meta.getIndexInfo("jdbc", null, "item", false, true), "INDEX_NAME", "COLUMN_NAME"),
            "PRIMARY,id;by_name,name;by_name,price"));
        step("row identifier", () -> equal(text(meta.getBestRowIdentifier("jdbc", null, "item", 0, true), "COLUMN_NAME"), "id"));
        step("version columns", () -> equal(text(meta.getVersionColumns("jdbc", null, "item")), ""));
        step("table privileges", () -> equal(text(meta.getTablePrivileges("jdbc", null, "item"), "GRANTEE", "PRIVILEGE"), "'clerk'@'%',INSERT"));
        step("column privileges", () -> equal(text(meta.getColumnPrivileges("jdbc", null, "item", "%"), "COLUMN_NAME", "PRIVILEGE"), "name,SELECT"));
        step("functions", () -> equal(text(meta.getFunctions("jdbc", null, "%"), "FUNCTION_NAME"), "twice"));
        step("function columns", () -> equal(text(meta.getFunctionColumns("jdbc", null, "twice", "%"), "COLUMN_NAME", "DATA_TYPE"), "null,4;a,4"));
        step("procedures", () -> equal(text(meta.getProcedures("jdbc", null, "absent")), ""));
        step("procedure columns", () -> equal(text(meta.getProcedureColumns("jdbc", null, "absent", "%")), ""));
        step("user types", () -> equal(text(meta.getUDTs("jdbc", null, "%", null)), ""));
        step("pseudo columns", () -> equal(text(meta.getPseudoColumns("jdbc", null, "item", "%")), ""));
        step("super tables", () -> equal(text(meta.getSuperTables("jdbc", null, "item")) + text(meta.getSuperTypes("jdbc", null, "%")), ""));
        step("attributes", () -> equal(text(meta.getAttributes("jdbc", null, "%", "%")), ""));
        step("type info", () -> equal(text(meta.getTypeInfo(), "TYPE_NAME").contains("BIGINT"), true));
        step("identifier case", () -> equal(meta.storesUpperCaseIdentifiers() && meta.storesLowerCaseIdentifiers(), false));
        step("user login", () -> {
            try (Connection clerk = DriverManager.getConnection(url.replace("user=root", "user=clerk&password=secret"))) {
                equal(query(clerk, "SELECT count(name) FROM item"), "0");
                equal(fails(SQLException.class, () -> execute(clerk, "DELETE FROM item")).getErrorCode(), 1142);
            }
        });
    }

    static void types(Connection connection) throws Exception {
        Object[] values = {
            true, (short) -300, 7, Long.MIN_VALUE, new BigInteger("18446744073709551615"), 1.5f, 0.1, new BigDecimal("-12345.678"),
            "it's \\ \"ü\" \uD83D\uDE00", new byte[] {0, 39, 92, -1}, LocalDate.of(2024, 2, 29), LocalTime.of(23, 59, 58, 123456000),
            LocalDateTime.of(2024, 2, 29, 1, 2, 3, 456789000), Timestamp.valueOf("2024-03-01 04:05:06.5"), "[1]", "b",
        };
        execute(connection, "DROP TABLE IF EXISTS kinds",
            "CREATE TABLE kinds (a BOOL, b SMALLINT, c INT, d BIGINT, e BIGINT UNSIGNED, f FLOAT, g DOUBLE, h DECIMAL(12,3), i VARCHAR(30),"
                + " j BLOB, k DATE, l TIME(6), m DATETIME(6), n TIMESTAMP(6) NULL, o JSON, p ENUM('a', 'b'))");
        try (PreparedStatement insert = connection.prepareStatement("INSERT INTO kinds VALUES (?" + ", ?".repeat(values.length - 1) + ")")) {
            for (boolean isNull : new boolean[] {false, true}) {
                for (int i = 0; i < values.length; i++) {
                    insert.setObject(i + 1, isNull ? null : values[i]);
                }
                equal(insert.executeUpdate(), 1);
            }
        }
        try (PreparedStatement select = connection.prepareStatement("SELECT * FROM kinds ORDER BY c DESC LIMIT ?")) {
            equal(select.getParameterMetaData().getParameterCount(), 1);
            equal(select.getMetaData().getColumnTypeName(8) + select.getMetaData().getPrecision(8), "DECIMAL12");
            select.setInt(1, 5);
            ResultSet rows = select.executeQuery();
            for (boolean isNull : new boolean[] {false, true}) {
                equal(rows.next(), true);
                for (int i = 0; i < values.length; i++) {
                    equal(rows.getObject(i + 1, values[i].getClass()), isNull ? null : values[i]);
                }
            }
        }
        byte[] large = new byte[300_000];
        Arrays.fill(large, (byte) 0xfe);
        execute(connection, "ALTER TABLE kinds ADD q LONGBLOB");
        try (PreparedStatement update = connection.prepareStatement("UPDATE kinds SET q = ? WHERE c = 7")) {
            update.setBinaryStream(1, new ByteArrayInputStream(large));
            equal(update.executeUpdate(), 1);
        }
        equal(query(connection, "SELECT length(q), hex(right(q, 1)) FROM kinds WHERE c = 7"), "300000,FE");
    }

    static void batches(Connection connection) throws Exception {
        execute(connection, "DROP TABLE IF EXISTS batch", "CREATE TABLE batch (id BIGINT AUTO_INCREMENT PRIMARY KEY, n INT UNIQUE)");
        try (PreparedStatement insert = connection.prepareStatement("INSERT INTO batch (n) VALUES (?)", Statement.RETURN_GENERATED_KEYS)) {
            insert.setInt(1, 0);
            insert.executeUpdate();
            equal(text(insert.getGeneratedKeys()), query(connection, "SELECT id FROM batch"));
            for (int n = 1; n <= 20; n++) {
                insert.setInt(1, n);
                insert.addBatch();
            }
            equal(insert.executeBatch().length, 20);
            equal(text(insert.getGeneratedKeys()), query(connection, "SELECT id FROM batch WHERE n > 0 ORDER BY n"));
            insert.addBatch();
            equal(fails(BatchUpdateException.class, insert::executeBatch).getErrorCode(), 1062);
        }
        try (PreparedStatement update = connection.prepareStatement("UPDATE batch SET n = n + 100 WHERE n < ?")) {
            for (int n : new int[] {2, 5}) {
                update.setInt(1, n);
                update.addBatch();
            }
            equal(Arrays.toString(update.executeBatch()), "[2, 3]");
        }
        equal(query(connection, "SELECT count(*), sum(n) FROM batch"), "21,710");
    }

    static void transactions(Connection connection) throws Exception {
        execute(connection, "DROP TABLE IF EXISTS ledger", "CREATE TABLE ledger (id INT PRIMARY KEY)");
        connection.setAutoCommit(false);
        try (Connection other = DriverManager.getConnection(url)) {
            execute(connection, "INSERT INTO ledger VALUES (1)");
            connection.rollback();
            execute(connection, "INSERT INTO ledger VALUES (2)");
            fails(SQLIntegrityConstraintViolationException.class, () -> execute(connection, "INSERT INTO ledger VALUES (2)"));
            equal(query(other, "SELECT * FROM ledger"), "");
            connection.commit();
            equal(query(other, "SELECT * FROM ledger"), "2");
        } finally {
            connection.setAutoCommit(true);
        }
    }

    static void statements() throws Exception {
        try (Connection connection = DriverManager.getConnection(url + "&allowMultiQueries=true&allowLocalInfile=true");
                Statement statement = connection.createStatement()) {
            statement.execute("CREATE TABLE loaded (n INT)");
            statement.unwrap(com.singlestore.jdbc.Statement.class).setNextLocalInfileInputStream(new ByteArrayInputStream("1\n2\n3\n".getBytes()));
            equal(statement.executeUpdate("LOAD DATA LOCAL INFILE 'stream' INTO TABLE loaded"), 3);
            statement.execute("SELECT 1; SELECT {fn ucase('a')}, {d '2024-02-29'}");
            equal(statement.getMoreResults(), true);
            equal(text(statement.getResultSet()), "A,2024-02-29");
            statement.setFetchSize(1);
            statement.setMaxRows(2);
            equal(text(statement.executeQuery("SELECT n FROM loaded ORDER BY n")), "1;2");
            statement.setMaxRows(0);
            equal(text(statement.executeQuery("SELECT n FROM loaded ORDER BY n")), "1;2;3");
        }
    }

    static void updatableResults() throws Exception {
        try (Connection connection = DriverManager.getConnection(url);
                Statement statement = connection.createStatement(ResultSet.TYPE_SCROLL_INSENSITIVE, ResultSet.CONCUR_UPDATABLE)) {
            ResultSet rows = statement.executeQuery("SELECT id, n FROM batch WHERE n = 20");
            rows.next();
            rows.updateInt("n", -1);
            rows.updateRow();
            equal(query(connection, "SELECT min(n) FROM batch"), "-1");
        }
    }

    static void cancellation() throws Exception {
        try (Connection connection = DriverManager.getConnection(url); Statement statement = connection.createStatement()) {
            statement.setQueryTimeout(1);
            fails(SQLTimeoutException.class, () -> statement.executeQuery("SELECT n FROM loaded WHERE sleep(30) = 0"));
            equal(query(connection, "SELECT 1"), "1");
        }
    }

    static void pool() throws Exception {
        try (var pool = new com.singlestore.jdbc.SingleStorePoolDataSource(url + "&maxPoolSize=1&useResetConnection=true&registerJmxPool=false")) {
            try (Connection connection = pool.getConnection()) {
                connection.setAutoCommit(false);
                execute(connection, "DELETE FROM loaded");
            }
            try (Connection connection = pool.getConnection()) {
                equal(query(connection, "SELECT count(*), @@autocommit FROM loaded"), "3,1");
            }
        }
    }
}
