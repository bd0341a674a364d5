CREATE TABLE account (
    id INT UNSIGNED NOT NULL AUTO_INCREMENT, email VARCHAR(20) NOT NULL, visits INT NOT NULL DEFAULT 0, total DECIMAL(6,2) DEFAULT 1.5,
    kind ENUM('a', 'B') NOT NULL, changed TIMESTAMP(6) NOT NULL DEFAULT '2020-01-01 00:00:00' ON UPDATE CURRENT_TIMESTAMP(6),
    PRIMARY KEY (id), UNIQUE KEY by_email (email), CONSTRAINT few CHECK (visits < 1000)
) ENGINE=InnoDB AUTO_INCREMENT=10 DEFAULT CHARSET=utf8mb4;
INSERT INTO account (email) VALUES ('ann@x');
INSERT INTO account (email) VALUES ('bob@x'), ('cy@x'), ('di@x');
SELECT LAST_INSERT_ID(), ROW_COUNT();
INSERT INTO account (id, email) VALUES (20, 'e@x');
SELECT LAST_INSERT_ID();
INSERT INTO account (id, email) VALUES (0, 'f@x');
INSERT INTO account SET email = 'g@x', total = '2.555', kind = 'b', visits = 2.5;
INSERT INTO account (id, email) VALUES (5, 'h@x'), (6, 'i@x');
INSERT INTO account (id, email) VALUES (30, 'ANN@X');
INSERT INTO account (id, email) VALUES (30, 'änn@x');
INSERT INTO account (id, email) VALUES (30, NULL);
INSERT INTO account (id) VALUES (30);
INSERT INTO account (id, email) VALUES (30, 'a very long address for this column');
INSERT INTO account (id, email) VALUES (-1, 'x');
INSERT INTO account (id, email, total) VALUES (30, 'x', 10000);
INSERT INTO account (id, email, visits) VALUES (30, 'x', 'many');
INSERT INTO account (id, email, visits) VALUES (30, 'x', 1000);
INSERT INTO account (id, email, visits) VALUES (30, 'x', 1 / 0);
INSERT INTO account (id, email, kind) VALUES (30, 'x', 'c');
INSERT INTO account (id, email, changed) VALUES (30, 'x', '2024-02-30');
INSERT INTO account (id, email, changed) VALUES (30, 'x', '2040-01-01');
INSERT INTO account VALUES (30, 'x');
INSERT INTO account (id, missing) VALUES (30, 'x');
INSERT INTO missing VALUES (1);
SELECT * FROM account ORDER BY id;
UPDATE account SET visits = 0;
UPDATE account SET visits = visits WHERE id < 12;
SELECT id FROM account WHERE changed > '2020-01-01' ORDER BY id;
UPDATE account SET visits = visits + 1, total = visits * 2 WHERE email LIKE 'A%';
UPDATE account SET email = 'Bob@x' WHERE email = 'BOB@X';
UPDATE account SET visits = 7 ORDER BY email DESC LIMIT 2;
UPDATE account SET visits = visits + 1 WHERE email = 0;
UPDATE account SET email = NULL;
UPDATE account SET total = DEFAULT, kind = 2 WHERE id > 12;
UPDATE account a JOIN item i ON i.id = a.id SET a.visits = i.n + 100 WHERE i.n > 0;
UPDATE account SET visits = (SELECT MAX(n) FROM item) WHERE id = 20;
SELECT id, email, visits, total, kind, changed > '2020-01-01' FROM account ORDER BY id;
INSERT INTO account (id, email) VALUES (40, 'ann@x') ON DUPLICATE KEY UPDATE visits = visits + 1;
INSERT INTO account (id, email, visits) VALUES (40, 'ann@x', 2) ON DUPLICATE KEY UPDATE visits = VALUES(visits);
INSERT INTO account (id, email, visits) VALUES (40, 'ann@x', 5), (41, 'new@x', 1) AS new ON DUPLICATE KEY UPDATE visits = account.visits + new.visits;
INSERT INTO account (email) VALUES ('newer@x') ON DUPLICATE KEY UPDATE visits = 9;
INSERT IGNORE INTO account (id, email) VALUES (50, 'ann@x');
INSERT IGNORE INTO account (id, email) VALUES (51, 'ann@x'), (52, 'other@x');
REPLACE INTO account (id, email) VALUES (52, 'replaced@x');
REPLACE INTO account (email, visits) VALUES ('replaced@x', 3);
INSERT INTO account (id, email) VALUES (60, 'j@x'), (NULL, 'k@x'), (7, 'l@x');
SELECT LAST_INSERT_ID();
DELETE FROM account WHERE id > 55 ORDER BY id DESC LIMIT 1;
DELETE a FROM account a LEFT JOIN item i ON i.id = a.id WHERE i.n < 0;
DELETE FROM account WHERE email = 'G@X';
SELECT id, email, visits, total, kind FROM account ORDER BY kind DESC, id;
TRUNCATE account;
INSERT INTO account (email) SELECT name FROM item WHERE name IS NOT NULL ORDER BY id;
SELECT id, email FROM account ORDER BY email;
CREATE TABLE child (id INT PRIMARY KEY, account_id INT UNSIGNED, FOREIGN KEY (account_id) REFERENCES account (id) ON DELETE CASCADE);
CREATE TABLE toy (id INT PRIMARY KEY, child_id INT, CONSTRAINT owner FOREIGN KEY (child_id) REFERENCES child (id));
INSERT INTO child VALUES (1, 1), (2, 2), (3, NULL);
INSERT INTO child VALUES (4, 99);
INSERT INTO child VALUES (NULL, 1);
INSERT INTO toy VALUES (1, 2);
UPDATE toy SET child_id = 9;
DELETE FROM child WHERE id = 2;
DELETE FROM account WHERE id = 1;
TRUNCATE child;
DROP TABLE child;
SET FOREIGN_KEY_CHECKS = 0;
INSERT INTO toy VALUES (2, 77);
DELETE FROM account WHERE id = 2;
SET FOREIGN_KEY_CHECKS = 1;
INSERT INTO toy VALUES (3, 77);
SELECT * FROM child ORDER BY id;
BEGIN;
INSERT INTO child VALUES (10, NULL);
INSERT INTO child VALUES (11, NULL), (10, NULL);
SAVEPOINT one;
INSERT INTO child VALUES (12, NULL);
ROLLBACK TO SAVEPOINT one;
ROLLBACK TO SAVEPOINT other;
COMMIT;
START TRANSACTION;
DELETE FROM child WHERE id > 2;
ROLLBACK;
START TRANSACTION READ ONLY;
DELETE FROM child WHERE id > 2;
COMMIT;
SET autocommit = 0;
INSERT INTO child VALUES (13, NULL);
CREATE TABLE commits (a INT);
INSERT INTO child VALUES (14, NULL);
ROLLBACK;
INSERT INTO child VALUES (15, NULL);
SET autocommit = 1;
ROLLBACK;
SELECT * FROM child ORDER BY id;
CREATE TABLE kinds (
    a TINYINT, b SMALLINT UNSIGNED, c MEDIUMINT, d BIGINT UNSIGNED, e FLOAT, f DOUBLE, g BIT(9), h YEAR, i CHAR(3), j BINARY(3),
    k BLOB, l MEDIUMTEXT, m DATE, n DATETIME, o TIME(2), p JSON, q INT AS (a * 2) STORED
);
INSERT INTO kinds VALUES (-128, 65535, '12', 9223372036854775807, 1234567.8, 1e-20, b'100000001', 2024, 'a  ', 'a', _binary'\0\'', 'a\nb\%\a',
    '2024-03-01 10:00:00', '2024-03-01 10:00:00.5', '10:00:00.125', '{"b": 1.50, "aa": [ ], "b": "é"}', DEFAULT);
INSERT INTO kinds (a, g, i, k, l, n) VALUES (1.5e0, 5, 12, 0xFFFE, 1.50, '2024-03-01T10:00:00+02:00');
INSERT INTO kinds () VALUES ();
INSERT INTO kinds (a) VALUES (128);
INSERT INTO kinds (j) VALUES ('abcd');
INSERT INTO kinds (p) VALUES ('{');
INSERT INTO kinds (q) VALUES (1);
INSERT INTO kinds (l) VALUES (x'ff');
SELECT * FROM kinds ORDER BY a;
SET @one = 1, @name := 'Apple', @most = (SELECT MAX(price) FROM item);
SELECT id FROM item WHERE id = @one AND name = @name AND @missing IS NULL;
-- rows
SELECT @one, @name, @most + 1, @missing, DATABASE() IS NULL, @@autocommit, @@SESSION.foreign_key_checks;
SELECT @@missing;
SET sql_select_limit = 2;
SELECT id FROM item ORDER BY id;
SET sql_select_limit = DEFAULT;
-- refused
LOAD DATA LOCAL INFILE 'rows.csv' INTO TABLE kinds;
-- refused
REPLACE INTO child VALUES (2, NULL);
-- refused
SELECT id INTO @one FROM item LIMIT 1;
