CREATE TABLE owner (id INT PRIMARY KEY);
CREATE TABLE pet (owner INT, FOREIGN KEY (owner) REFERENCES owner (id));
CREATE TEMPORARY TABLE scratch (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(9), UNIQUE KEY (name));
CREATE TEMPORARY TABLE scratch (id INT);
CREATE TEMPORARY TABLE IF NOT EXISTS scratch (id INT);
INSERT INTO scratch (name) VALUES ('Ann'), ('Bob');
INSERT INTO scratch (name) VALUES ('ANN');
SELECT * FROM scratch ORDER BY id;
SELECT count(*) FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name = 'scratch';
ALTER TABLE scratch ADD age INT NOT NULL DEFAULT 3;
-- A rollback undoes the rows, and keeps the table.
BEGIN;
DELETE FROM scratch;
ROLLBACK;
SELECT * FROM scratch ORDER BY id;
-- The checks of foreign keys come back.
SET foreign_key_checks = 0;
INSERT INTO pet VALUES (1);
SET foreign_key_checks = 1;
INSERT INTO pet VALUES (2);
CREATE TEMPORARY TABLE twin LIKE scratch;
CREATE TEMPORARY TABLE names AS SELECT name FROM scratch WHERE id = 2;
SELECT * FROM names;
CREATE TABLE lasting LIKE scratch;
SELECT count(*) FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name = 'lasting';
DROP TEMPORARY TABLE owner;
DROP TEMPORARY TABLE IF EXISTS owner;
-- refused
CREATE TEMPORARY TABLE owner (id INT);
-- refused
CREATE VIEW fleeting AS SELECT * FROM scratch;
DROP TABLE twin;
TRUNCATE names;
SELECT * FROM scratch ORDER BY id;
DROP TEMPORARY TABLE names, scratch;
SELECT * FROM scratch;
-- Neither CREATE nor DROP commits.
BEGIN;
INSERT INTO owner VALUES (5);
CREATE TEMPORARY TABLE ids (id BIGINT NOT NULL, PRIMARY KEY (id));
INSERT INTO ids SELECT id FROM owner;
SELECT * FROM ids;
DROP TEMPORARY TABLE ids;
SELECT * FROM owner;
ROLLBACK;
SELECT * FROM owner;
SELECT * FROM ids;
