import com.datastax.oss.driver.api.core.CqlSession;
import com.datastax.oss.driver.api.core.cql.BatchStatement;
import com.datastax.oss.driver.api.core.cql.BatchType;
import com.datastax.oss.driver.api.core.cql.SimpleStatement;

/** Prepares, writes a batch, reads in pages, fails a condition, and reads the schema. */
void main() {
    var keyspace = System.getenv("KEYSPACE");
    var builder = CqlSession.builder()
            .addContactPoint(new InetSocketAddress("127.0.0.1", Integer.parseInt(System.getenv("PORT"))))
            .withLocalDatacenter("datacenter1")
            .withAuthCredentials("me", System.getenv("PASSWORD"));
    try (var session = builder.withKeyspace(keyspace).build()) {
        session.execute("CREATE TABLE events (day text, n int, tags set<text>, PRIMARY KEY (day, n)) WITH CLUSTERING ORDER BY (n DESC)");
        var insert = session.prepare("INSERT INTO events (day, n, tags) VALUES (?, ?, ?)");
        var batch = BatchStatement.builder(BatchType.LOGGED);
        IntStream.range(0, 25).forEach(n -> batch.addStatement(insert.bind("mon", n, Set.of("a"))));
        session.execute(batch.build());
        var select = SimpleStatement.newInstance("SELECT n FROM events WHERE day = :day", Map.<String, Object>of("day", "mon"));
        var rows = session.execute(select.setPageSize(10)).all();
        var again = session.execute("INSERT INTO events (day, n) VALUES (?, ?) IF NOT EXISTS", "mon", 1);
        var table = session.getMetadata().getKeyspace(keyspace).flatMap(found -> found.getTable("events")).orElseThrow();
        IO.println("%d rows from %d, applied %b, %d columns".formatted(rows.size(), rows.getFirst().getInt("n"),
                again.wasApplied(), table.getColumns().size()));
    }
}
