import java.math.BigDecimal;
import java.sql.*;
import java.time.LocalDateTime;
import java.util.*;

/** Runs Connector/J, which turns TLS on by itself, against the database that the environment names. */
public class Jdbc {
    static List<Object> column(ResultSet rows, String name) throws SQLException {
        var values = new ArrayList<Object>();
        while (rows.next()) values.add(rows.getObject(name));
        return values;
    }

    public static void main(String[] options) throws Exception {
        String database = System.getenv("DATABASE");
        String url = "jdbc:mysql://127.0.0.1:" + System.getenv("PORT") + "/" + database + options[0];
        try (var db = DriverManager.getConnection(url, "me", System.getenv("MYSQL_PWD")); var plain = db.createStatement()) {
            plain.execute("CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(9), ok BIT, price DECIMAL(5,2), at DATETIME(6))");
            plain.execute("CREATE TABLE u (t_id INT, FOREIGN KEY (t_id) REFERENCES t (id))");
            var row = List.of("it's é", true, new BigDecimal("1.50"), LocalDateTime.parse("2024-03-01T10:00:00.5"));
            var insert = db.prepareStatement("INSERT INTO t VALUES (NULL, ?, ?, ?, ?)", Statement.RETURN_GENERATED_KEYS);
            for (int count = 0; count < 2; count++) {
                for (int index = 0; index < row.size(); index++) insert.setObject(index + 1, row.get(index));
                insert.addBatch();
            }
            assert Arrays.equals(insert.executeBatch(), new int[] {1, 1});
            assert column(insert.getGeneratedKeys(), "GENERATED_KEY").toString().equals("[1, 2]");

            db.setAutoCommit(false);
            assert plain.executeUpdate("DELETE FROM t") == 2;
            db.rollback();
            var select = db.prepareStatement("SELECT * FROM t WHERE id = ?");
            select.setInt(1, 2);
            var rows = select.executeQuery();
            assert rows.next() && rows.getObject("id").equals(2);
            for (int index = 0; index < row.size(); index++) assert rows.getObject(index + 2).equals(row.get(index));
            plain.setMaxRows(1);
            assert column(plain.executeQuery("SELECT id FROM t ORDER BY id"), "id").equals(List.of(1));

            var about = db.getMetaData();
            assert column(about.getTables(database, null, "%", new String[] {"TABLE"}), "TABLE_NAME").equals(List.of("t", "u"));
            assert column(about.getColumns(database, null, "t", "%"), "TYPE_NAME").toString().equals("[INT, VARCHAR, BIT, DECIMAL, DATETIME]");
            assert column(about.getPrimaryKeys(database, null, "t"), "COLUMN_NAME").equals(List.of("id"));
            assert column(about.getImportedKeys(database, null, "u"), "PKTABLE_NAME").equals(List.of("t"));
            assert column(about.getIndexInfo(database, null, "u", false, true), "INDEX_NAME").equals(List.of("t_id"));
        }
        System.out.println("done");
    }
}
