import java.math.BigDecimal;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.sql.Timestamp;

/** Prints what JDBC at its defaults sees of a database. tools.py compares the output of two servers. */
public class Jdbc {
    static void print(ResultSet rows, String... columns) throws SQLException {
        int count = 0;
        for (; rows.next(); count++) {
            for (String column : columns) {
                System.out.print(column + "=" + rows.getObject(column) + " ");
            }
            System.out.println();
        }
        if (count == 0) {
            throw new SQLException("no rows for " + String.join(", ", columns));
        }
    }

    public static void main(String[] arguments) throws SQLException {
        try (Connection db = DriverManager.getConnection(arguments[0]); Statement sql = db.createStatement()) {
            sql.execute("CREATE TABLE payer (id serial PRIMARY KEY, name varchar(20) NOT NULL UNIQUE);"
                + "CREATE TABLE payment (payer int REFERENCES payer ON DELETE CASCADE, number int, amount numeric(10, 2),"
                + " at timestamptz, tags text[], PRIMARY KEY (payer, number)); CREATE INDEX ON payment (at DESC)");
            sql.executeUpdate("INSERT INTO payer (name) VALUES ('a'), ('b')", Statement.RETURN_GENERATED_KEYS);
            print(sql.getGeneratedKeys(), "id");

            PreparedStatement insert = db.prepareStatement("INSERT INTO payment VALUES (?, ?, ?, ?, ?)");
            for (int number = 0; number < 8; number++) {
                insert.setInt(1, 1 + number % 2);
                insert.setLong(2, number);
                insert.setBigDecimal(3, new BigDecimal("10.25").multiply(BigDecimal.valueOf(number)));
                insert.setTimestamp(4, new Timestamp(1_700_000_000_500L + number * 3_000_000_000L));
                insert.setArray(5, db.createArrayOf("text", new String[] {"x y", null}));
                insert.addBatch();
            }
            insert.executeBatch();
            // From its fifth run on, the driver prepares the statement and asks for binary results.
            PreparedStatement total = db.prepareStatement(
                "SELECT sum(amount) / 4 AS part, max(at) AS last, count(*) > 3 AS many FROM payment WHERE number <= ?");
            for (int number = 0; number < 8; number++) {
                total.setInt(1, number);
                print(total.executeQuery(), "part", "last", "many");
            }
            db.setAutoCommit(false);
            sql.setFetchSize(3);
            print(sql.executeQuery("SELECT * FROM payment ORDER BY number"), "amount", "at", "tags");
            db.commit();

            DatabaseMetaData about = db.getMetaData();
            print(about.getSchemas(null, "public"), "TABLE_SCHEM");
            print(about.getTables(null, "public", "pay%", new String[] {"TABLE"}), "TABLE_NAME", "TABLE_TYPE");
            print(about.getColumns(null, "public", "pay%", "%"), "TABLE_NAME", "COLUMN_NAME", "DATA_TYPE", "TYPE_NAME",
                "COLUMN_SIZE", "DECIMAL_DIGITS", "IS_NULLABLE", "COLUMN_DEF", "IS_AUTOINCREMENT");
            print(about.getPrimaryKeys(null, "public", "payment"), "COLUMN_NAME", "KEY_SEQ", "PK_NAME");
            print(about.getImportedKeys(null, "public", "payment"), "PKTABLE_NAME", "PKCOLUMN_NAME", "FKCOLUMN_NAME",
                "DELETE_RULE", "FK_NAME", "PK_NAME");
            print(about.getExportedKeys(null, "public", "payer"), "FKTABLE_NAME");
            print(about.getIndexInfo(null, "public", "payment", false, true), "INDEX_NAME", "NON_UNIQUE", "COLUMN_NAME",
                "ORDINAL_POSITION", "ASC_OR_DESC");
            print(about.getBestRowIdentifier(null, "public", "payer", 0, false), "COLUMN_NAME");
            sql.execute("DROP TABLE payment, payer");
            db.commit();
        }
    }
}
