CREATE TABLE `Shop` (
    id BIGINT UNSIGNED AUTO_INCREMENT PRIMARY KEY, `Name` VARCHAR(30) NOT NULL DEFAULT 'it''s' COMMENT 'the ''name''',
    open TINYINT(1) NOT NULL DEFAULT 1, tax DECIMAL(5,2) DEFAULT 1.5, kind ENUM('a', 'B') DEFAULT 'a', body TEXT, doc JSON,
    made TIMESTAMP NULL DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP, fine DATETIME(3) DEFAULT NOW(3),
    raw CHAR(3) COLLATE utf8mb4_0900_bin, bits BIT(2) DEFAULT b'1', parent BIGINT UNSIGNED,
    UNIQUE (raw), KEY two (open, kind DESC), FOREIGN KEY (parent) REFERENCES `Shop` (id) ON DELETE SET NULL
) COMMENT 'all shops';
-- rows
SHOW CREATE TABLE Shop;
-- rows
DESCRIBE Shop;
-- rows
SHOW FULL COLUMNS FROM Shop LIKE 'Na%';
-- rows
SHOW FULL TABLES WHERE Table_type = 'VIEW';
-- rows
SHOW TABLES LIKE 'it%';
SHOW COLUMNS FROM missing;
-- rows
SHOW VARIABLES LIKE 'auto\_increment%';
-- rows
SELECT column_name, ordinal_position, is_nullable, data_type, character_maximum_length, character_octet_length, numeric_precision,
    numeric_scale, datetime_precision, character_set_name, collation_name, column_type, column_key
FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name IN ('item', 'Shop') ORDER BY table_name = 'item', 2;
-- rows
SELECT index_name, non_unique, seq_in_index, column_name, collation, nullable FROM information_schema.statistics
WHERE table_schema = DATABASE() AND table_name = 'Shop' ORDER BY 1, 3;
-- rows
SELECT k.constraint_name, c.constraint_type, k.column_name, k.referenced_table_name, k.referenced_column_name
FROM information_schema.key_column_usage k JOIN information_schema.table_constraints c USING (table_schema, table_name, constraint_name)
WHERE k.table_schema = DATABASE() AND k.table_name = 'Shop' ORDER BY 1;
-- rows
SELECT constraint_name, unique_constraint_name, update_rule, delete_rule FROM information_schema.referential_constraints
WHERE constraint_schema = DATABASE() AND table_name = 'Shop';
CREATE TABLE Shop (a INT);
CREATE TABLE IF NOT EXISTS Shop (a INT);
CREATE TABLE bad (a INT, A INT);
CREATE TABLE bad (a INT, KEY (b));
CREATE TABLE bad (a INT, KEY k (a), KEY k (a));
CREATE TABLE bad (a TEXT, KEY (a));
CREATE TABLE bad (a INT DEFAULT 'x');
CREATE TABLE bad (a INT PRIMARY KEY, b INT PRIMARY KEY);
DROP TABLE bad;
DROP TABLE IF EXISTS bad;
CREATE TABLE t (a INT NOT NULL, b VARCHAR(5), c INT, KEY k (b, c), CHECK (c <> 13));
CREATE TABLE u (a INT, KEY k (a));
INSERT INTO t VALUES (1, '10', 5), (2, 'x', NULL);
ALTER TABLE t ADD PRIMARY KEY (a), ADD COLUMN d VARCHAR(3) NOT NULL AFTER a, ADD e INT DEFAULT 4;
ALTER TABLE t MODIFY a INT NOT NULL AUTO_INCREMENT, AUTO_INCREMENT = 7;
INSERT INTO t (d) VALUES ('new');
ALTER TABLE t MODIFY b INT;
ALTER TABLE t MODIFY d VARCHAR(2) NOT NULL;
ALTER TABLE t CHANGE b `Bee` VARCHAR(9) COLLATE utf8mb4_0900_bin DEFAULT 'z' FIRST;
ALTER TABLE t MODIFY e DECIMAL(4,1) NOT NULL, ALTER COLUMN d SET DEFAULT 'd', ADD UNIQUE INDEX one (d, a);
ALTER TABLE t MODIFY c BIGINT;
INSERT INTO t (c, e) VALUES (13, 1);
ALTER TABLE t DROP CHECK t_chk_1;
ALTER TABLE t DROP COLUMN c, RENAME INDEX one TO uno;
ALTER TABLE t DROP COLUMN missing;
ALTER TABLE t RENAME COLUMN e TO f, COMMENT = 'changed';
SELECT * FROM t ORDER BY a;
SELECT a FROM t WHERE bee = 'X';
-- rows
DESCRIBE t;
ALTER TABLE u ADD CONSTRAINT to_t FOREIGN KEY (a) REFERENCES t (a) ON UPDATE CASCADE;
ALTER TABLE u ADD b INT, ADD CONSTRAINT again FOREIGN KEY (b) REFERENCES t (a);
CREATE INDEX ix_b ON u (b);
CREATE INDEX ix_b ON u (a);
-- rows
SHOW CREATE TABLE u;
ALTER TABLE u DROP FOREIGN KEY again;
DROP INDEX ix_b ON u;
DROP INDEX ix_b ON u;
RENAME TABLE t TO old, u TO t;
CREATE TABLE u LIKE t;
-- rows
SHOW CREATE TABLE t;
-- rows
SHOW CREATE TABLE u;
CREATE TABLE copy AS SELECT id, name, price, day FROM item WHERE id < 3;
SELECT * FROM copy ORDER BY name DESC;
CREATE OR REPLACE ALGORITHM=UNDEFINED SQL SECURITY INVOKER VIEW totals (Flag, total) AS SELECT flag, SUM(price) FROM item GROUP BY flag;
SELECT * FROM totals ORDER BY flag;
DROP VIEW totals;
DROP TABLE old;
DROP TABLE t, old, u, copy;
-- refused
CREATE TABLE bad (a INT ZEROFILL);
-- refused
CREATE TABLE bad (a VARCHAR(5) COLLATE utf8mb4_turkish_ci);
-- refused
CREATE TABLE bad (a TEXT, FULLTEXT KEY (a) WITH PARSER mecab);
-- refused
CREATE TABLE bad (a INT) PARTITION BY HASH (a);
