// Migrates, validates, repairs and cleans a database with Flyway: Migrations.java URL FOLDER

import module java.sql;
import org.flywaydb.core.Flyway;

String ask(String url, String sql) throws SQLException {
    try (var connection = DriverManager.getConnection(url); var rows = connection.createStatement().executeQuery(sql)) {
        rows.next();
        return rows.getString(1);
    }
}

void main(String[] arguments) throws SQLException {
    var url = arguments[0];
    var settings = Flyway.configure().dataSource(url, null, null).locations("filesystem:" + arguments[1]);
    assert settings.target("1").load().migrate().migrationsExecuted == 2;
    var flyway = settings.target("latest").cleanDisabled(false).load();
    assert flyway.info().pending().length == 1;
    assert flyway.migrate().migrationsExecuted == 1;
    assert flyway.migrate().migrationsExecuted == 0;
    flyway.validate();
    assert flyway.repair().migrationsRemoved.isEmpty();
    assert flyway.info().current().getVersion().getVersion().equals("2");
    assert ask(url, "SELECT name FROM rich_accounts").equals("Ann");
    assert ask(url, "SELECT amount FROM changes").equals("90.50");

    flyway.clean();
    assert flyway.info().applied().length == 0;
    assert flyway.migrate().migrationsExecuted == 3;
}
