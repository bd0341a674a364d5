SELECT * FROM item ORDER BY id;
SELECT NAME, item.Code, (n), -1, 1 + /* c */ 2, "q", 1.50, DATE '2020-01-01', `id` AS 'My Id' FROM item ORDER BY id;
SELECT 1 /*!40101 + 1 */ /*!99999 + 5 */ AS a, 2--1 AS b # c
FROM DUAL;
SELECT 'a' = 'A', 'a' = 'a ', 'é' = 'E', 'ß' = 'ss', 'a' < 'B', '_' < '1', 'Ω' = 'ω', 'и' < 'й', 'ё' = 'е', 'あ' = 'ア', BINARY 'a' = 'A';
SELECT 1e15, 1e14, 1e-15, 1e-16, 0.1e0 + 0.2e0, 2 / 3, 2 / 3 * 3, 7 DIV 2, -7 % 3, 1 / 0, '3' + '4', '1e2x' + 0, 18446744073709551616;
SELECT 9223372036854775807 + 1;
SELECT stock - 1 FROM item;
SELECT (SELECT id FROM item);
SELECT missing FROM item;
SELECT id FROM item, seen_item;
SELECT name, COUNT(*) FROM item GROUP BY n;
SELEC 1;
SELECT id, name, COUNT(*) FROM item GROUP BY id ORDER BY NULL LIMIT 1;
SELECT flag, ANY_VALUE(flag), COUNT(*) AS n FROM item GROUP BY flag HAVING n > 1 ORDER BY n + 1 DESC;
SELECT id, n * 2 AS twice FROM item HAVING twice > 2 ORDER BY id;
SELECT a.n, b.name, COUNT(*) FROM item a JOIN item b ON b.id = a.n GROUP BY a.n ORDER BY 1;
SELECT a.id, b.name FROM item a LEFT JOIN item b ON b.id = a.n GROUP BY a.id ORDER BY 1;
SELECT b.id, a.n FROM item a LEFT JOIN item b ON b.id = a.n GROUP BY b.id;
SELECT name, COUNT(*) FROM item WHERE id = 2;
SELECT size FROM item ORDER BY size, id;
SELECT DISTINCT size FROM item ORDER BY size DESC;
SELECT name FROM item ORDER BY name;
SELECT id FROM item USE INDEX (name) WHERE name IN ('APPLE', 'Eclair') ORDER BY id LIMIT 18446744073709551615 LOCK IN SHARE MODE;
SELECT id FROM item WHERE id = 1 FOR UPDATE;
SELECT a.id, b.id FROM item a JOIN item b WHERE a.id + b.id = 3 ORDER BY 1;
SELECT * FROM (SELECT id, n, name FROM item) a JOIN (SELECT name, code, id FROM item) b USING (name, id) ORDER BY id;
WITH RECURSIVE up (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM up WHERE i < 4) SELECT SUM(i), AVG(i) * 3, AVG(i / 3) FROM up;
(SELECT id FROM item ORDER BY id DESC LIMIT 1) UNION (SELECT 1.5) ORDER BY 1;
SELECT COUNT(*) FROM (SELECT name FROM item WHERE id = 1 UNION SELECT 'APPLE') both_names;
SELECT DATE_ADD('2024-01-31', INTERVAL 1 MONTH), '2024-01-31 10:00:00' - INTERVAL '90' MINUTE, ADDDATE(DATE '2024-02-28', 2);
SELECT NOW() = CURRENT_TIMESTAMP, CURDATE() = DATE(NOW(6)), UNIX_TIMESTAMP() > 1700000000, LENGTH(UUID()), RAND() < 1;
SELECT JSON_ARRAYAGG(n), JSON_OBJECT('b', 1 = 1, 'a', MAX(price)) FROM item WHERE id = 1;
SELECT doc->'$.a', doc->>'$.a', JSON_TYPE(doc), JSON_VALID(name), JSON_CONTAINS_PATH(doc, 'one', '$.a') FROM item ORDER BY id;
SELECT id FROM item WHERE seen > '2024-03-01T00:00:00.000Z' ORDER BY id;
SELECT name LIKE BINARY 'A%', name LIKE BINARY '__clair', data LIKE 'a_', REGEXP_LIKE(name, '^a', 'c'), REGEXP_LIKE(exact, '^a', 'i'),
    WEEK(day, 3), name = x'6170706c65' FROM item ORDER BY id;
-- refused
SELECT n FROM item ORDER BY doc;
SELECT day + 1 FROM item ORDER BY id;
SELECT size + 0 FROM item ORDER BY id;
-- refused
SELECT * FROM other.item;
SELECT id FROM item WHERE MATCH (note) AGAINST ('first');
