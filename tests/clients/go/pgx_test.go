// pgx, at the leader and at the followers.
package clients

import (
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"net/http"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func atEachMember(t *testing.T, schema string, test func(*testing.T, *pgx.Conn)) {
	for member, address := range strings.Split(os.Getenv("ORION_POSTGRES"), " ") {
		for _, mode := range []string{"cache_statement", "exec", "simple_protocol"} {
			t.Run(fmt.Sprint(member, "/", mode), func(t *testing.T) {
				name := "go-" + strings.ToLower(rand.Text())
				body := strings.NewReader(fmt.Sprintf(`{"name": %q}`, name))
				reply, err := http.Post(os.Getenv("ORION_GROUP_URL")+"/_orion/v1/databases", "application/json", body)
				check(t, err)
				check(t, reply.Body.Close())
				db, err := pgx.Connect(t.Context(), "postgresql://test@"+address+"/"+name+"?default_query_exec_mode="+mode)
				check(t, err)
				defer db.Close(t.Context())
				check(t, db.Ping(t.Context()))
				_, err = db.Exec(t.Context(), schema)
				check(t, err)
				test(t, db)
			})
		}
	}
}

func TestPgxValuesComeBackUnchanged(t *testing.T) {
	type row struct {
		I  int64
		F  float64
		S  string
		B  []byte
		Ok bool
		At time.Time
		N  *int
	}
	schema := "CREATE TABLE t (i INTEGER, f REAL, s TEXT, b BLOB, ok BOOLEAN, at TIMESTAMP, n INT)"
	atEachMember(t, schema, func(t *testing.T, db *pgx.Conn) {
		want := row{math.MinInt64, 0.1, "it's 日本語", []byte{0, 255}, true, time.UnixMicro(1e15 + 1).UTC(), nil}
		insert := "INSERT INTO t VALUES ($1, $2, $3, $4, $5, $6, $7)"
		_, err := db.Exec(t.Context(), insert, want.I, want.F, want.S, want.B, want.Ok, want.At, want.N)
		check(t, err)
		rows, _ := db.Query(t.Context(), "SELECT * FROM t WHERE i < $2 AND s = $1 LIMIT $3", want.S, 0, 5)
		got, err := pgx.CollectExactlyOneRow(rows, pgx.RowToStructByName[row])
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %v, %v, want %v", got, err, want)
		}
		computed := "SELECT count(*) + $1, coalesce(sum(f), 0), EXISTS (SELECT 1 FROM t WHERE NOT ok) FROM t"
		check(t, db.QueryRow(t.Context(), computed, 2).Scan(&got.I, &got.F, &got.Ok))
		if got.I != 3 || got.F != 0.1 || got.Ok {
			t.Fatalf("got %v", got)
		}
	})
}

func TestPgxTransactionsAndBatchesAreAtomic(t *testing.T) {
	atEachMember(t, "CREATE TABLE t (v INTEGER UNIQUE)", func(t *testing.T, db *pgx.Conn) {
		const insert = "INSERT INTO t VALUES ($1)"
		for value, outcome := range []error{errors.New("roll back"), nil} {
			err := pgx.BeginFunc(t.Context(), db, func(tx pgx.Tx) error {
				_, err := tx.Exec(t.Context(), insert, value)
				check(t, err)
				return outcome
			})
			if err != outcome {
				t.Fatal(err)
			}
		}
		send := func(values ...int) error {
			var batch pgx.Batch
			for _, value := range values {
				batch.Queue(insert, value)
			}
			return db.SendBatch(t.Context(), &batch).Close()
		}
		check(t, send(2, 3))
		var failure *pgconn.PgError
		if err := send(4, 3, 5); !errors.As(err, &failure) || failure.Code != "23505" {
			t.Fatalf("got %v, want a unique violation", err)
		}
		rows, _ := db.Query(t.Context(), "SELECT v FROM t ORDER BY v")
		if got, err := pgx.CollectRows(rows, pgx.RowTo[int]); err != nil || !reflect.DeepEqual(got, []int{1, 2, 3}) {
			t.Fatalf("got %v, %v", got, err)
		}
	})
}
