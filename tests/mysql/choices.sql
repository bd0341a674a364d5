-- The key whose row an upsert changes.
CREATE TABLE member (id int AUTO_INCREMENT PRIMARY KEY, email varchar(40), login varchar(40) NOT NULL, phone int, n int DEFAULT 0,
  UNIQUE KEY (email), UNIQUE KEY (login), UNIQUE KEY (phone), UNIQUE KEY again (email));
INSERT INTO member (email, login, phone) VALUES ('a', 'a', 1), ('b', 'b', 2), ('c', 'c', 3), ('d', 'd', 4);
INSERT INTO member (email, login, phone) VALUES ('A', 'b', 3) ON DUPLICATE KEY UPDATE n = n + 1;
INSERT INTO member (email, login, phone) VALUES ('A', 'x', 3) ON DUPLICATE KEY UPDATE n = n + 10;
INSERT INTO member (id, email, login, phone) VALUES (4, 'a', 'b', 3) ON DUPLICATE KEY UPDATE n = n + 100;
INSERT INTO member (email, login, phone) VALUES (NULL, 'x', 3) AS new ON DUPLICATE KEY UPDATE n = new.phone;
INSERT INTO member (email, login, phone) VALUES ('b', 'y', 1) ON DUPLICATE KEY UPDATE n = n + 1000;
SELECT * FROM member ORDER BY id;
ALTER TABLE member DROP INDEX again;
ALTER TABLE member RENAME INDEX email TO mail;
INSERT INTO member (email, login, phone) VALUES ('a', 'x', 3) ON DUPLICATE KEY UPDATE n = -1;
SELECT * FROM member ORDER BY id;
ALTER TABLE member MODIFY login varchar(40) NULL;
INSERT INTO member (email, login, phone) VALUES ('a', 'b', 3) ON DUPLICATE KEY UPDATE n = -2;
SELECT * FROM member ORDER BY id;
ALTER TABLE member MODIFY phone int NOT NULL;
ALTER TABLE member MODIFY phone int NULL;
INSERT INTO member (email, login, phone) VALUES ('a', 'b', 3) ON DUPLICATE KEY UPDATE n = -3;
SELECT * FROM member ORDER BY id;
CREATE TABLE pair (a int UNIQUE, b varchar(9), c int, n int, d int UNIQUE, PRIMARY KEY (b, c));
INSERT INTO pair VALUES (1, 'x', 1, 0, 1), (2, 'y', 2, 0, 2);
INSERT INTO pair VALUES (1, 'Y', 2, 5, 1), (1, 'z', 3, 7, 2) ON DUPLICATE KEY UPDATE n = VALUES(n);
INSERT INTO pair SELECT 2, 'q', 4, 0, 1 FROM member WHERE id = 1 ON DUPLICATE KEY UPDATE n = pair.n + 10;
SELECT * FROM pair ORDER BY a;

-- The order of a write.
DELETE FROM pair ORDER BY 1 DESC LIMIT 1;
DELETE FROM pair ORDER BY a, (2);
DELETE FROM pair ORDER BY +1 LIMIT 1;
DELETE FROM pair ORDER BY nothing;
DELETE FROM pair ORDER BY nothing LIMIT 1;
UPDATE pair SET n = 9 ORDER BY 1 DESC LIMIT 1;
UPDATE pair SET n = 9 ORDER BY 1;
UPDATE pair SET n = 9 ORDER BY member.id;
UPDATE pair JOIN member ON id = a SET pair.n = 9 ORDER BY a;
UPDATE pair JOIN member ON id = a SET pair.n = 9 LIMIT 1;
UPDATE pair SET n = n + 1 ORDER BY a + 1 DESC;
SELECT * FROM pair ORDER BY a;
-- rows
SELECT GROUP_CONCAT(login ORDER BY 1 DESC), GROUP_CONCAT(login, n ORDER BY 2, 1) FROM member;
SELECT GROUP_CONCAT(login ORDER BY 2) FROM member;

-- The collation by which texts are compared.
CREATE TABLE word (ci varchar(9), bin varchar(9) COLLATE utf8mb4_bin, doc json);
INSERT INTO word VALUES ('ann', 'ann', '{"a": "Ann"}');
CREATE VIEW word_view AS SELECT ci, doc->>'$.a' AS a, 'ann' AS literal, upper(bin) AS upper FROM word;
SET @word = 'ANN';
-- rows
SELECT ci = doc->>'$.a', bin = doc->>'$.a', 'ann' = doc->>'$.a', @word = doc->>'$.a', @word = bin, lower('ANN') = doc->>'$.a',
  CAST('ann' AS CHAR) = doc->>'$.a', CONVERT('ann' USING utf8mb4) = doc->>'$.a', ci <=> JSON_UNQUOTE(JSON_EXTRACT(doc, '$.a')),
  ci = doc->>'$.a' COLLATE utf8mb4_bin, concat(ci, '') = doc->>'$.a', concat(ci, doc->>'$.a') = 'annann',
  ci = trim(doc->>'$.a'), coalesce(doc->>'$.a', ci) = 'ann', coalesce(doc->>'$.a', 'x') = ci, ci LIKE doc->>'$.a',
  doc->>'$.a' LIKE ci, ci REGEXP doc->>'$.a', locate(doc->>'$.a', ci), locate(ci, doc->>'$.a'), strcmp(ci, doc->>'$.a'),
  doc->>'$.a' COLLATE utf8mb4_0900_ai_ci = 'ann', nullif(ci, doc->>'$.a'),
  ci = JSON_UNQUOTE(upper(bin)), concat(doc->'$.a') = concat('"', ci, '"'), (ci, 1) = (doc->>'$.a', 1) FROM word;
-- rows
SELECT ci IN (doc->>'$.a', 'x'), doc->>'$.a' IN (ci, 'x'), 'ANN' IN (doc->>'$.a', concat(ci, 'x')), 'ANN' IN (bin, ci),
  'ANN' BETWEEN ci AND bin, doc->>'$.a' BETWEEN 'ann' AND ci, CASE doc->>'$.a' WHEN ci THEN 1 END,
  CASE 'ANN' WHEN ci THEN 1 WHEN bin THEN 2 END, ci IN (SELECT doc->>'$.a' FROM word), doc->>'$.a' IN (SELECT ci FROM word),
  ci = (SELECT max(doc->>'$.a') FROM word), ci = ANY (SELECT doc->>'$.a' FROM word) FROM word;
-- rows
SELECT a = ci, a = 'ann', a = literal, upper = ci FROM word_view;
-- rows
SELECT a = ci, a = 'ann' FROM (SELECT doc->>'$.a' AS a, ci FROM word) AS derived;
-- rows
SELECT count(*) FROM (SELECT doc->>'$.a' FROM word UNION SELECT ci FROM word) AS both_texts;
CREATE TABLE word_copy AS SELECT ci, doc->>'$.a' AS a FROM word;
-- rows
SELECT a = ci FROM word_copy;
DELETE FROM word WHERE ci <> doc->>'$.a';

-- A variable takes effect, or is refused.
SET group_concat_max_len = 5;
-- rows
SELECT GROUP_CONCAT(login ORDER BY id), GROUP_CONCAT('éé' SEPARATOR '') FROM member;
UPDATE word SET ci = (SELECT GROUP_CONCAT(login) FROM member);
SET group_concat_max_len = DEFAULT, sql_mode = concat(@@sql_mode, ',NO_UNSIGNED_SUBTRACTION');
-- rows
SELECT CAST(id AS UNSIGNED) - 2 FROM member ORDER BY id;
SET sql_mode = DEFAULT, sql_select_limit = 0;
-- rows
SELECT @@autocommit;
SET sql_select_limit = DEFAULT, sql_notes = 0;
DROP TABLE IF EXISTS nothing;
-- rows
SHOW WARNINGS;
SET foreign_key_checks = 0, nothing = 1;
-- rows
SELECT @@foreign_key_checks;
SET @@transaction_read_only = 1;
START TRANSACTION;
DELETE FROM word_copy;
COMMIT;
DELETE FROM word_copy;
-- refused
SET NAMES binary;
-- refused
DELETE /*+ SET_VAR(foreign_key_checks = OFF) */ FROM word;
