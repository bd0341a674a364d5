// Writes in a transaction, reads a path and a long result, and violates a constraint.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/neo4j/neo4j-go-driver/v6/neo4j"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	ctx, auth := context.Background(), neo4j.BasicAuth(os.Getenv("NEO4J_USERNAME"), os.Getenv("NEO4J_PASSWORD"), "")
	driver := must(neo4j.NewDriver(os.Getenv("NEO4J_URI"), auth))
	defer driver.Close(ctx)
	must(0, driver.VerifyConnectivity(ctx))
	run := func(query string) (*neo4j.EagerResult, error) {
		since := time.Date(2020, 6, 1, 12, 0, 0, 0, time.UTC)
		return neo4j.ExecuteQuery(ctx, driver, query, map[string]any{"since": since}, neo4j.EagerResultTransformer)
	}
	must(run("CREATE CONSTRAINT FOR (p:Person) REQUIRE p.name IS UNIQUE"))
	must(run("CREATE (:Person {name: 'Ada'})-[:KNOWS {since: $since}]->(:Person {name: 'Bob'})"))
	path := must(run("MATCH p = ()-->() RETURN p")).Records[0].Values[0].(neo4j.Path)
	edge, count := path.Relationships[0], len(must(run("UNWIND range(1, 2500) AS n RETURN n")).Records)
	_, err := run("CREATE (:Person {name: 'Ada'})")
	refusal, _ := errors.AsType[*neo4j.Neo4jError](err)
	year := edge.Props["since"].(time.Time).Year()
	fmt.Println(path.Nodes[0].Props["name"], edge.Type, path.Nodes[1].Props["name"], year, count, refusal.Code)
}
