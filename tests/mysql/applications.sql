SELECT GET_LOCK('a', 0), GET_LOCK('A', 1.5) AS again, IS_FREE_LOCK('a'), IS_FREE_LOCK('b'), IS_USED_LOCK('b');
SELECT RELEASE_LOCK('a'), RELEASE_LOCK('b');
SELECT IF(GET_LOCK('c', 0), 'mine', NULL) AS acquired;
SELECT COALESCE(RELEASE_LOCK('d'), -1) = -1;
SELECT RELEASE_ALL_LOCKS();
SELECT GET_LOCK('', 0);
SELECT GET_LOCK(REPEAT('a', 65), 0);
SELECT N'é' = 'É', _utf8mb4'a', _latin1'b', _binary'1' + 1, 0x31 + 1;
CREATE TABLE spelled (
    a TEXT(50), b TEXT(1000), c TEXT(70000), d BLOB(255), e BLOB(2147483648), f VARCHAR(9) COLLATE utf8mb4_0900_as_cs,
    g VARCHAR(9) CHARACTER SET latin1 COLLATE latin1_general_cs, h VARCHAR(9) CHARACTER SET binary, i SET('x', 'y', 'z') DEFAULT 'z,x',
    j NATIONAL VARCHAR(3) COLLATE utf8mb3_bin, k INT4, UNIQUE KEY start (b(3)) COMMENT 'a prefix'
);
-- rows
SHOW CREATE TABLE spelled;
INSERT INTO spelled (b, f, g, h, i) VALUES ('abcd', 'Ab', 'Ab', 'Ab', 'Y,x,y'), ('abd', 'ab', 'ab', 'ab', 4), ('b', '', '', '', '');
INSERT INTO spelled (b) VALUES ('ABCE');
INSERT INTO spelled (i) VALUES ('w');
SELECT f = 'ab', g = 'ab', h = 'ab', i, i + 0, FIND_IN_SET('y', i) FROM spelled ORDER BY i;
CREATE TABLE priced (id INT, f FLOAT(5,2), d DOUBLE(8,3) DEFAULT 1.5, name VARCHAR(9), UNIQUE KEY ((TRIM(name)), id), KEY cost ((id * 2) DESC));
INSERT INTO priced VALUES (1, 1.1, 0.1, 'a'), (2, 2.346, 0.2, 'b'), (3, -999.99, DEFAULT, NULL);
INSERT INTO priced (f) VALUES (1000);
INSERT INTO priced (id, name) VALUES (1, ' A');
INSERT INTO priced (id, name) VALUES (2, 'b ') ON DUPLICATE KEY UPDATE name = 'c';
SELECT *, f + d, f * 2, d / 3, -f, d * 1e0, CONCAT(f), COALESCE(d, 0), ROUND(d, 1), f = 1.1, d + 0.2 = 0.3, PI() FROM priced ORDER BY id;
SELECT SUM(d), AVG(d), MAX(f), SUM(f) FROM priced;
-- rows
SELECT column_type, column_default, numeric_precision, numeric_scale FROM information_schema.columns
WHERE table_schema = DATABASE() AND table_name = 'priced' ORDER BY ordinal_position;
-- rows
SELECT index_name, column_name, collation FROM information_schema.statistics
WHERE table_schema = DATABASE() AND table_name = 'priced' ORDER BY index_name, seq_in_index;
-- refused
ALTER TABLE priced DROP name;
CREATE TABLE prefixed (a INT, b TEXT, c VARCHAR(9), UNIQUE KEY k (a, b(2), c(3)));
ALTER TABLE prefixed DROP a, RENAME COLUMN c TO d;
-- rows
SHOW CREATE TABLE prefixed;
CREATE TABLE older (a VARCHAR(9), b NCHAR(2), c VARCHAR(9) COLLATE utf8_unicode_ci, d TINYINT(1) UNSIGNED) CHARSET=utf8 ROW_FORMAT=COMPACT;
-- rows
SHOW FULL COLUMNS FROM older;
ALTER TABLE older CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_unicode_ci;
ALTER TABLE older ADD (e INT AS (d + 1), f INT AS (d + 2) STORED);
-- rows
SHOW FULL COLUMNS FROM older;
CREATE VIEW one AS SELECT 1 AS n;
ALTER VIEW one AS SELECT 2 AS n;
ALTER VIEW two AS SELECT 2 AS n;
SELECT n FROM one;
SET NAMES utf8mb4 COLLATE utf8mb4_bin;
SELECT 'a' = 'A', LOWER('A') LIKE 'A', CAST('a' AS CHAR) = 'A', (SELECT COUNT(*) FROM spelled WHERE b = 'ABD');
SET NAMES utf8mb4;
CREATE TABLE source (id INT AUTO_INCREMENT PRIMARY KEY, kind ENUM('b', 'a') NOT NULL DEFAULT 'a', price DECIMAL(5,2) DEFAULT 1, at DATE);
INSERT INTO source () VALUES (), ();
CREATE TABLE copied AS SELECT *, 'abc' AS word, 1 AS one FROM source;
-- rows
SHOW COLUMNS FROM copied;
CREATE TABLE extended (n INT AUTO_INCREMENT PRIMARY KEY, price INT) ENGINE=InnoDB SELECT kind, price FROM source;
SELECT * FROM extended;
CREATE TABLE article (id INT PRIMARY KEY, title VARCHAR(40), body TEXT, FULLTEXT KEY words (title, body));
INSERT INTO article VALUES (1, 'Yellow window', 'the garden is green'), (2, 'Green gardens', NULL), (3, 'Blue', 'a green window');
CREATE FULLTEXT INDEX titles ON article (title);
-- rows
SHOW CREATE TABLE article;
SELECT id FROM article WHERE MATCH (title, body) AGAINST ('garden blue the') ORDER BY id;
SELECT id FROM article WHERE MATCH (title, body) AGAINST ('+green -blue +gard*' IN BOOLEAN MODE) ORDER BY id;
SELECT id FROM article WHERE MATCH (title, body) AGAINST ('"green window"' IN BOOLEAN MODE) ORDER BY id;
SELECT id FROM article WHERE MATCH (title) AGAINST (CONCAT('win', 'dow')) ORDER BY id;
SELECT id FROM article WHERE MATCH (body) AGAINST ('green');
SET @text = CONCAT('SELECT title FROM article WHERE id = ', '?'), @id = 3;
PREPARE named FROM @text;
EXECUTE named USING @id;
EXECUTE named;
DEALLOCATE PREPARE named;
EXECUTE named USING @id;
SELECT id, title INTO @id, @title FROM article WHERE id = 1;
SELECT id FROM article WHERE id = 9 INTO @id;
SELECT id INTO @id FROM article;
SELECT id, id INTO @id FROM article LIMIT 1;
SELECT @id, @title;
DO 1 + 1;
CREATE TABLE draft (id INT, at DATETIME NOT NULL DEFAULT '0000-00-00 00:00:00');
SET sql_mode = 'NO_ENGINE_SUBSTITUTION';
CREATE TABLE draft (id INT, at DATETIME NOT NULL DEFAULT '0000-00-00 00:00:00', day DATE NOT NULL, text TEXT NOT NULL);
INSERT INTO draft (id) VALUES (1);
INSERT INTO draft VALUES (2, '2024-03-01 10:00:00', '0000-00-00', 'b'), (3, '0000-00-00 00:00:00', '2024-03-01', 'a');
SELECT * FROM draft ORDER BY at, id;
SELECT id, YEAR(at), DATE(at) FROM draft WHERE at = '0000-00-00 00:00:00' OR day > '0000-00-00' ORDER BY id;
SELECT SQL_CALC_FOUND_ROWS id FROM draft ORDER BY id LIMIT 1;
SELECT FOUND_ROWS();
SELECT DISTINCT id FROM draft ORDER BY text;
UPDATE draft AS a, article AS b SET a.text = b.title WHERE a.id = b.id AND b.id > 1;
DELETE a.*, b FROM draft AS a, article AS b WHERE a.id = 2 AND b.id > 1;
SELECT * FROM draft LEFT JOIN (article, source) ON article.id = draft.id AND source.id = 1 ORDER BY draft.id;
SELECT * FROM article RIGHT JOIN draft USING (id) ORDER BY id;
SET sql_mode = DEFAULT;
INSERT INTO draft VALUES (4, '0000-00-00 00:00:00', '2024-03-01', '');
