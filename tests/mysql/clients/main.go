// Runs Go's MySQL driver against the database that the environment names.
package main

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/go-sql-driver/mysql"
)

func must[T any](value T, err error) T {
	check(err == nil, err)
	return value
}

func check(holds bool, seen ...any) {
	if !holds {
		panic(fmt.Sprint(seen...))
	}
}

func main() {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(os.Getenv("CA"))))
	check(mysql.RegisterTLSConfig("own", &tls.Config{RootCAs: roots}) == nil)
	db := must(sql.Open("mysql", os.ExpandEnv("me:$MYSQL_PWD@tcp(127.0.0.1:$PORT)/$DATABASE?tls=own")))

	must(db.Exec("CREATE TABLE t (id BIGINT AUTO_INCREMENT PRIMARY KEY, name TEXT, ok BOOL, at DATETIME(1), data LONGBLOB)"))
	when, data := time.Date(2024, 3, 1, 10, 0, 0, 5e8, time.UTC), bytes.Repeat([]byte{0, 255}, 1<<20)
	inserted := must(db.Exec("INSERT INTO t VALUES (?, ?, ?, ?, ?)", 0, "é", true, when, data))
	check(must(inserted.LastInsertId()) == 1)

	transaction := must(db.Begin())
	check(must(must(transaction.Exec("DELETE FROM t WHERE ok = ?", true)).RowsAffected()) == 1)
	check(transaction.Rollback() == nil)

	var name, at string
	var ok bool
	var stored []byte
	err := db.QueryRow("SELECT name, ok, at, data FROM t WHERE id = ? LIMIT ?", 1, 5).Scan(&name, &ok, &at, &stored)
	check(err == nil && name == "é" && ok && at == "2024-03-01 10:00:00.5" && bytes.Equal(stored, data), err, name, at)

	var failure *mysql.MySQLError
	_, err = db.Exec("INSERT INTO t (id) VALUES (?)", 1)
	check(errors.As(err, &failure) && failure.Number == 1062, err)
	fmt.Println("done")
}
