import org.neo4j.dbms.api.DatabaseManagementServiceBuilder;

/** Runs Neo4j with the settings of neo4j.conf in a folder, until the process is ended. */
void main(String[] arguments) throws InterruptedException {
    var home = Path.of(arguments[0]);
    var service = new DatabaseManagementServiceBuilder(home).loadPropertiesFromFile(home.resolve("neo4j.conf")).build();
    Runtime.getRuntime().addShutdownHook(new Thread(service::shutdown));
    Thread.currentThread().join();
}
