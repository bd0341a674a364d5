import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import mysql from "mysql2/promise";

const { PORT, DATABASE, MYSQL_PWD, CA } = process.env;
const login = { user: "me", password: MYSQL_PWD, database: DATABASE };
const db = await mysql.createConnection({ host: "127.0.0.1", port: Number(PORT), ssl: { ca: readFileSync(CA) }, ...login });

await db.query("CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(20), n INT, price DECIMAL(5,2), at DATETIME(3), doc JSON, data BLOB)");
const row = { name: "it's é", n: 3, price: "1.50", at: new Date(1709287200500), doc: { a: [1] }, data: Buffer.from([0, 255]) };
const values = Object.values({ ...row, doc: JSON.stringify(row.doc) });
for (const [index, method] of ["query", "execute"].entries()) {
    const [inserted] = await db[method]("INSERT INTO t VALUES (NULL, ?, ?, ?, ?, ?, ?)", values);
    assert.equal(inserted.insertId, index + 1);
    const [rows] = await db[method]("SELECT * FROM t WHERE id = ? AND at = ?", [index + 1, row.at]);
    assert.deepEqual(rows, [{ id: index + 1, ...row }]);
}
await db.beginTransaction();
const [updated] = await db.execute("UPDATE t SET n = id + ?", [1]);
assert.deepEqual([updated.affectedRows, updated.changedRows], [2, 1]);
await db.rollback();
await assert.rejects(db.query("INSERT INTO t (id) VALUES (1)"), { code: "ER_DUP_ENTRY" });
await assert.rejects(db.query("DELETE FROM t; SELECT 1"), { code: "ER_PARSE_ERROR" });
await db.changeUser(login);
assert.deepEqual((await db.query("SELECT SUM(n) AS sum FROM t"))[0], [{ sum: "6" }]);
await db.end();
console.log("done");
