// Prepares, writes a batch, reads in pages, fails a condition, and reads the schema.
package main

import (
	"fmt"
	"os"

	gocql "github.com/apache/cassandra-gocql-driver/v2"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	cluster := gocql.NewCluster("127.0.0.1:" + os.Getenv("PORT"))
	cluster.Keyspace = os.Getenv("KEYSPACE")
	cluster.Authenticator = gocql.PasswordAuthenticator{Username: "me", Password: os.Getenv("PASSWORD")}
	session := must(cluster.CreateSession())
	defer session.Close()
	must(0, session.Query("CREATE TABLE events (day text, n int, tags set<text>, PRIMARY KEY (day, n)) WITH CLUSTERING ORDER BY (n DESC)").Exec())
	insert, batch := "INSERT INTO events (day, n, tags) VALUES (?, ?, ?)", session.Batch(gocql.LoggedBatch)
	for n := range 25 {
		batch.Query(insert, "mon", n, []string{"a"})
	}
	must(0, batch.Exec())
	rows := must(session.Query("SELECT n FROM events WHERE day = ?", "mon").PageSize(10).Iter().SliceMap())
	applied := must(session.Query(insert+" IF NOT EXISTS", "mon", 1, []string{"b"}).MapScanCAS(map[string]any{}))
	columns := must(session.Query("SELECT column_name FROM system_schema.columns WHERE keyspace_name = ?", cluster.Keyspace).Iter().SliceMap())
	must(session.KeyspaceMetadata(cluster.Keyspace))
	fmt.Printf("%d rows from %d, applied %t, %d columns\n", len(rows), rows[0]["n"], applied, len(columns))
}
