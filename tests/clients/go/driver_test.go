// libsql-client-go through database/sql, over HTTP and over WebSocket (subprotocol hrana1).
package clients

import (
	"bytes"
	"database/sql"
	"math"
	"strings"
	"sync"
	"testing"
)

func overEachTransport(t *testing.T, test func(*testing.T, *sql.DB)) {
	for _, scheme := range []string{"http", "ws"} {
		t.Run(scheme, func(t *testing.T) { test(t, openNewDatabase(t, scheme)) })
	}
}

type executor interface {
	Exec(query string, args ...any) (sql.Result, error)
}

func exec(t *testing.T, on executor, query string, args ...any) sql.Result {
	t.Helper()
	result, err := on.Exec(query, args...)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func TestValuesComeBackUnchanged(t *testing.T) {
	overEachTransport(t, func(t *testing.T, db *sql.DB) {
		exec(t, db, "CREATE TABLE t (i, f, s, b, n)")
		blob := []byte{0, 255, 128, 1}
		result := exec(t, db, "INSERT INTO t VALUES (?, ?, ?, ?, ?)", int64(math.MinInt64), 0.1, "日本語", blob, nil)
		id, _ := result.LastInsertId()
		if changed, _ := result.RowsAffected(); id != 1 || changed != 1 {
			t.Fatalf("got the rowid %d and %d changed rows, want 1 and 1", id, changed)
		}
		var (
			i int64
			f float64
			s string
			b []byte
			n any
		)
		row := db.QueryRow("SELECT * FROM t WHERE rowid = :id", sql.Named("id", id))
		if err := row.Scan(&i, &f, &s, &b, &n); err != nil {
			t.Fatal(err)
		}
		if i != math.MinInt64 || f != 0.1 || s != "日本語" || !bytes.Equal(b, blob) || n != nil {
			t.Fatalf("got %v, %v, %q, %v, %v", i, f, s, b, n)
		}
	})
}

func TestTransactionsCommitOrRollBack(t *testing.T) {
	overEachTransport(t, func(t *testing.T, db *sql.DB) {
		exec(t, db, "CREATE TABLE t (v UNIQUE)")
		for _, finish := range []func(*sql.Tx) error{(*sql.Tx).Rollback, (*sql.Tx).Commit} {
			tx, err := db.Begin()
			if err != nil {
				t.Fatal(err)
			}
			exec(t, tx, "INSERT INTO t VALUES (1)")
			_, err = tx.Exec("INSERT INTO t VALUES (1)")
			if err == nil || !strings.Contains(err.Error(), "UNIQUE constraint failed: t.v") {
				t.Fatalf("got %v, want a constraint error", err)
			}
			expect(t, db, "SELECT count(*) FROM t", "0")
			if err := finish(tx); err != nil {
				t.Fatal(err)
			}
		}
		expect(t, db, "SELECT count(*) FROM t", "1")
	})
}

func TestConcurrentConnectionsAllWrite(t *testing.T) {
	overEachTransport(t, func(t *testing.T, db *sql.DB) {
		exec(t, db, "CREATE TABLE t AS SELECT 0 AS v")
		var writers sync.WaitGroup
		for range 16 {
			writers.Go(func() {
				for range 10 {
					if _, err := db.Exec("UPDATE t SET v = v + 1"); err != nil {
						t.Error(err)
					}
				}
			})
		}
		writers.Wait()
		expect(t, db, "SELECT v FROM t", "160")
	})
}
