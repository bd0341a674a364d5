import java.time.ZonedDateTime;
import org.neo4j.driver.AuthTokens;
import org.neo4j.driver.GraphDatabase;
import org.neo4j.driver.exceptions.ClientException;

/** Writes in a transaction, reads a path and a long result, and violates a constraint. */
void main() {
    var auth = AuthTokens.basic(System.getenv("NEO4J_USERNAME"), System.getenv("NEO4J_PASSWORD"));
    try (var driver = GraphDatabase.driver(System.getenv("NEO4J_URI"), auth); var session = driver.session()) {
        driver.verifyConnectivity();
        session.run("CREATE CONSTRAINT FOR (p:Person) REQUIRE p.name IS UNIQUE").consume();
        driver.executableQuery("CREATE (:Person {name: 'Ada'})-[:KNOWS {since: $since}]->(:Person {name: 'Bob'})")
                .withParameters(Map.of("since", ZonedDateTime.parse("2020-06-01T12:00+02:00[Europe/Paris]")))
                .execute();
        var path = session.executeRead(reader -> reader.run("MATCH p = ()-->() RETURN p").single().get("p").asPath());
        var edge = path.relationships().iterator().next();
        var count = session.run("UNWIND range(1, 2500) AS n RETURN n").list().size();
        try {
            session.run("CREATE (:Person {name: 'Ada'})").consume();
        } catch (ClientException refusal) {
            IO.println("%s %s %s %d %d %s".formatted(path.start().get("name").asString(), edge.type(),
                    path.end().get("name").asString(), edge.get("since").asZonedDateTime().getYear(), count, refusal.code()));
        }
    }
}
