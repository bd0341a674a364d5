CREATE TABLE customers (id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, city TEXT, avatar BLOB);
CREATE TABLE orders (
  id INTEGER PRIMARY KEY,
  customer INTEGER NOT NULL REFERENCES customers(id),
  total REAL DEFAULT 0
);
CREATE INDEX orders_by_customer ON orders (customer, total);
CREATE TRIGGER keep_orders BEFORE DELETE ON orders BEGIN SELECT raise(ABORT, 'no; never'); END;
CREATE VIEW revenue AS SELECT customer, sum(total) AS total FROM orders GROUP BY 1;
CREATE TABLE notes (text);
CREATE TABLE "odd ""<b>&#" ("<i>" DEFAULT '</code>');
INSERT INTO "odd ""<b>&#" DEFAULT VALUES;
INSERT INTO customers VALUES (1, 'Ada', 'London', x'89504e47'), (2, 'Zoë', NULL, NULL), (3, 'Kenji', 'Osaka', NULL);
INSERT INTO orders SELECT value, value % 3 + 1, value * 0.25 FROM generate_series(1, 1500);
