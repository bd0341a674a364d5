// goose rebuilds a parent table, and the rows that refer to it must survive.
package clients

import (
	"crypto/rand"
	"database/sql"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/pressly/goose/v3"
	_ "github.com/tursodatabase/libsql-client-go/libsql"
)

const schema = `-- +goose Up
CREATE TABLE author (id INTEGER PRIMARY KEY, name TEXT, age INTEGER);
CREATE TABLE book (id INTEGER PRIMARY KEY, author INTEGER REFERENCES author (id) ON DELETE CASCADE);
CREATE TABLE review (id INTEGER PRIMARY KEY, author INTEGER REFERENCES author (id) ON DELETE SET NULL);
INSERT INTO author VALUES (1, 'Ann', 40), (2, 'Bob', 50);
INSERT INTO book VALUES (10, 1), (11, 2);
INSERT INTO review VALUES (20, 2);
`

const rebuild = `
CREATE TABLE author_new (id INTEGER PRIMARY KEY, name TEXT NOT NULL);
INSERT INTO author_new SELECT id, name FROM author;
DROP TABLE author;
ALTER TABLE author_new RENAME TO author;
`

const children = `SELECT group_concat(id || ':' || ifnull(author, 'null'), ' ' ORDER BY id)
FROM (SELECT * FROM book UNION ALL SELECT * FROM review)`

// openNewDatabase creates a database and opens it with the given URL scheme, "http" or "ws".
func openNewDatabase(t *testing.T, scheme string) *sql.DB {
	server, name := os.Getenv("ORION_URL"), "go-"+strings.ToLower(rand.Text())
	if server == "" {
		t.Fatal("ORION_URL is not set: start these tests with tests/clients/run")
	}
	body := strings.NewReader(fmt.Sprintf(`{"name": %q}`, name))
	reply, err := http.Post(server+"/_orion/v1/databases", "application/json", body)
	if err != nil {
		t.Fatal(err)
	}
	defer reply.Body.Close()
	if reply.StatusCode >= 300 {
		t.Fatalf("creating %s: %s", name, reply.Status)
	}
	db, err := sql.Open("libsql", strings.Replace(server, "http", scheme, 1)+"/"+name+"/")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return db
}

func expect(t *testing.T, db *sql.DB, query, want string) {
	t.Helper()
	var got string
	if err := db.QueryRow(query).Scan(&got); err != nil || got != want {
		t.Fatalf("%s: got %q (error: %v), want %q", query, got, err, want)
	}
}

func TestRebuildKeepsTheChildren(t *testing.T) {
	const up, noTransaction = "-- +goose Up\n", "-- +goose NO TRANSACTION\n"
	const withPragma = "PRAGMA foreign_keys=OFF;" + rebuild + "PRAGMA foreign_keys=ON;\n"
	for name, migration := range map[string]string{
		"in a transaction":                      up + rebuild,
		"in a transaction with the pragma":      up + withPragma,
		"without a transaction":                 noTransaction + up + rebuild,
		"without a transaction with the pragma": noTransaction + up + withPragma,
	} {
		t.Run(name, func(t *testing.T) {
			db := openNewDatabase(t, "http")
			provider, err := goose.NewProvider(goose.DialectTurso, db, fstest.MapFS{
				"1_schema.sql":  {Data: []byte(schema)},
				"2_rebuild.sql": {Data: []byte(migration)},
			})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := provider.Up(t.Context()); err != nil {
				t.Fatal(err)
			}
			expect(t, db, "SELECT group_concat(name) FROM pragma_table_info('author')", "id,name")
			expect(t, db, children, "10:1 11:2 20:2")
			if _, err := db.Exec("DELETE FROM author WHERE id = 2"); err != nil {
				t.Fatal(err)
			}
			expect(t, db, children, "10:1 20:null")
		})
	}
}
