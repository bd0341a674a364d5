SELECT CRC32('MySQL'), SHA2('a', 256), SHA2('a', 1), TO_BASE64(REPEAT('é', 40)), FROM_BASE64('YQ=='), FROM_BASE64('*');
SELECT CONV('ff', 16, 2), CONV(-1, 10, 16), CONV('-zx!', -36, -10), BIN(5), OCT(64), BIT_COUNT(-1), ASCII(''), ORD('é'), BIT_LENGTH('é');
SELECT CHAR(77, NULL, 256), CHAR(50089 USING utf8mb4), QUOTE('it''s \\'), QUOTE(NULL), INET_ATON('10.0.5.9'), INET_NTOA(167773449);
SELECT FORMAT(-1234567.895, 2), FORMAT(999.5, 0), FORMAT(2.5e0, 0), FORMAT(123456, 1), FORMAT('12x', -1);
SELECT HEX(UUID_TO_BIN('6ccd780c-baba-1026-9564-5b8c656024db', 1)), BIN_TO_UUID(x'1026BABA6CCD780C95645B8C656024DB', 1);
SELECT INSERT('abcdef', 2, 3, 'X'), INSERT('abc', 4, 1, 'X'), INSERT('abc', 2, -1, 'X'), INSERT('abc', 0, 1, NULL), INSERT('abc', 3, 9, 'é');
SELECT ELT(2, 'a', 1), ELT(3, 'a', 'b'), FIELD('B', 'a', NULL, 'b'), FIELD(NULL, NULL), FIELD(2, '1', '2.0'), INTERVAL(5, 1, 5, 9), INTERVAL(NULL, 1);
SELECT FIND_IN_SET('B', 'a,b'), FIND_IN_SET('', ''), FIND_IN_SET('', 'a,'), MAKE_SET(5, 'a', 'b', 'c'), MAKE_SET(3, NULL, 'b'), LOG(2, 8);
WITH RECURSIVE days (day) AS (SELECT DATE '2019-12-20' UNION ALL SELECT day + INTERVAL 3 DAY FROM days WHERE day < '2027-01-20')
SELECT WEEK(day, 0), WEEK(day, 1), WEEK(day, 2), WEEK(day, 3), WEEK(day, 4), WEEK(day, 5), WEEK(day, 6), WEEK(day, 7), YEARWEEK(day),
    YEARWEEK(day, 1), DATE_FORMAT(day, '%U %u %V %v %X %x') FROM days WHERE MONTH(day) IN (1, 12) ORDER BY day;
SELECT TO_DAYS('2024-03-01'), FROM_DAYS(739311), TO_SECONDS('2024-03-01 10:00:00'), MAKEDATE(24, 61), MAKEDATE(2024, 0);
SELECT TIME_TO_SEC('-100:00:01'), SEC_TO_TIME(3661.5), MAKETIME(1, 2, 3), MAKETIME(1, 60, 3), TIME_FORMAT('13:02:03', '%h %i %p'), HOUR('13:02:03');
SELECT TIMEDIFF('2024-03-02 01:00:00', '2024-03-01 23:00:00.5'), ADDTIME('2024-03-01 23:00:00', '1 1:00:00.5'), SUBTIME('10:00:00', '1:30'),
    ADDTIME(TIME '10:00:00', 130), TIMESTAMP('2024-03-01', '10:00:00');
SELECT '2024-01-31' + INTERVAL '1-1' YEAR_MONTH, DATE '2024-03-01' - INTERVAL '1 2:3' DAY_MINUTE, 20240301 + INTERVAL 1.5 SECOND,
    DATE_ADD(CONCAT('2024-03-', '01'), INTERVAL '-1.5' SECOND_MICROSECOND), EXTRACT(DAY_SECOND FROM '2024-03-01 10:02:03');
SELECT STR_TO_DATE('1 Mar 24', '%e %b %y'), STR_TO_DATE('03/01/2024 1:02:03 PM', '%m/%d/%Y %r'), STR_TO_DATE('10.5', '%s.%f') IS NULL,
    STR_TO_DATE('x', '%Y-%m-%d'), STR_TO_DATE('2024-02-30', '%Y-%m-%d');
SELECT DATE '2024-03-01' + 0, TIMESTAMP '2024-03-01 10:00:00.50' + 0, -TIME '01:02:03', DATE(240301), DATE('24.3.1'), CAST(20240301100000 AS DATETIME);
SELECT JSON_EXTRACT(j, '$.a[*]'), JSON_EXTRACT(j, '$**.b'), JSON_EXTRACT(j, '$.a[last]', '$.b'), JSON_EXTRACT(j, '$.a[1 to 5]'), JSON_EXTRACT(j, '$.*'),
    JSON_INSERT(j, '$.b', 0, '$.c', 1), JSON_REPLACE(j, '$.b', 0, '$.c', 1), JSON_REMOVE(j, '$.b', '$.a[0]'), JSON_ARRAY_APPEND(j, '$.b', 'x'),
    JSON_MERGE_PATCH(j, '{"a": null, "c": {"d": null}}'), JSON_MERGE_PRESERVE(j, '{"b": 3}', '1'), JSON_DEPTH(j), JSON_QUOTE('"'),
    JSON_OVERLAPS(j, '{"b": 2}'), JSON_OVERLAPS('[[1]]', '1'), 1 MEMBER OF (j->'$.a'), JSON_CONTAINS_PATH(j, 'all', '$.a', '$.c')
FROM (SELECT CAST('{"a": [1, {"b": 5}], "b": 2}' AS JSON) AS j) AS one;
SELECT JSON_SET('{}', '$.*', 1);
CREATE TABLE sample (id INT PRIMARY KEY, n INT DEFAULT 7, d DECIMAL(4,1), word VARCHAR(9));
INSERT INTO sample VALUES (1, 3, 1.5, 'a'), (2, 3, 1.5, 'A'), (3, 6, 2, 'NULL'), (4, NULL, NULL, 'b');
SELECT VARIANCE(n), VAR_SAMP(d), STD(n), STDDEV_SAMP(n), SUM(DISTINCT d), AVG(DISTINCT d), COUNT(DISTINCT n, word), JSON_OBJECTAGG(word, n) FROM sample;
SELECT CAST(BIT_AND(n) AS CHAR), CAST(BIT_OR(n) AS CHAR), CAST(BIT_XOR(n) AS CHAR) FROM sample GROUP BY id > 3 ORDER BY id > 3;
SELECT DEFAULT(n), (id, (n, d)) = (1, (3, 1.5)) FROM (sample) ORDER BY id;
SELECT id FROM sample UNION SELECT n FROM sample ORDER BY -id;
SELECT CONCAT(IF(id = 1, d, 3)), CONCAT(IF(id = 1, d, 3) * 2), CONCAT(-CASE WHEN id = 1 THEN d ELSE 3 END) FROM sample ORDER BY id;
SELECT CONCAT(SUM(IF(id = 9, d, 0))), GROUP_CONCAT(IF(id = 9, d, 0)), JSON_ARRAY(MAX(n = 3), IF(1, TRUE, FALSE), 1 = 1) FROM sample ORDER BY id;
SELECT CASE j WHEN 'null' THEN 'none' WHEN TRUE THEN 'yes' ELSE 'no' END
FROM (SELECT CAST('null' AS JSON) AS j UNION ALL SELECT CAST('true' AS JSON) UNION ALL SELECT CAST('false' AS JSON)) AS three;
SELECT JSON_CONTAINS('[[1, 2]]', '1'), JSON_CONTAINS('[1, 2]', '[[1]]'), SUBSTRING_INDEX('key:::value', '::', -1), TRIM(LEADING FROM ' a ');
SELECT n & ~1, -n >> 60, (-1 ^ n) & 255, 1 REGEXP NULL, DATE(word), CAST(word AS TIME) FROM sample ORDER BY id;
SELECT id AS own, (SELECT COUNT(*) FROM sample WHERE id < own), (n, d) = (SELECT n, d FROM sample WHERE id = 1) FROM sample ORDER BY 'a', id;
SELECT DISTINCT n FROM sample ORDER BY 1 - n;
SELECT a.id, c.id FROM sample AS a JOIN sample AS b RIGHT JOIN sample AS c ON a.id = b.id AND a.id = c.n ORDER BY 2;
SELECT SQL_CALC_FOUND_ROWS id FROM sample UNION SELECT 9 ORDER BY 1 LIMIT 1;
SELECT FOUND_ROWS();
INSERT INTO sample (id, word) SELECT * FROM (SELECT 1 AS id, 'new' AS text) AS given ON DUPLICATE KEY UPDATE word = given.text;
SELECT * FROM sample ORDER BY id;
SELECT CONCAT(ROUND(1.555, id)), TRUNCATE(155, -id), SUBSTRING(x'414243', id - 3, 2), CAST('1.1' AS FLOAT) FROM sample ORDER BY id;
SELECT TIME_TO_SEC(TIMEDIFF('2024-03-01 00:00:00', '2024-03-03 00:00:01'));
SELECT '9' BETWEEN '10' AND 20, '9' BETWEEN 1 AND '10', CASE '1.0' WHEN '1' THEN 'same' WHEN 2 THEN 'two' END;
SHOW TABLES LIKE 'sam%';
-- refused
INSERT INTO sample SET id = 9, n = id;
CREATE TABLE vintage (id INT, made YEAR);
INSERT INTO vintage VALUES (1, 24), (2, '99'), (3, 0);
SELECT * FROM vintage WHERE made = 24 OR made = 0 ORDER BY id;
-- refused
SELECT DAYNAME('2024-03-01') + 0;
-- refused
SELECT n FROM sample GROUP BY n WITH ROLLUP;
-- refused
SELECT @n := 1;
-- refused
SELECT SEC_TO_TIME(100000);
SELECT ST_AsText(POINT(1, 2.5)), ST_X(POINT(1, 2)), ST_SRID(POINT(1, 2)), ST_GeometryType(ST_GeomFromText('LINESTRING(0 0,1 1)')),
    HEX(ST_AsBinary(POINT(1, 2))), ST_Distance(POINT(0, 0), POINT(3, 4)), ST_Area(ST_GeomFromText('POLYGON((0 0,2 0,2 2,0 0))'));
SELECT ST_AsText(ST_GeomFromText('POINT(52.5 13.4)', 4326)), ST_X(ST_GeomFromText('POINT(52.5 13.4)', 4326)),
    ST_Longitude(ST_GeomFromText('POINT(52.5 13.4)', 4326)), ST_Latitude(ST_SRID(POINT(13.4, 52.5), 4326)),
    ST_AsText(ST_GeomFromGeoJSON('{"type": "Point", "coordinates": [13.4, 52.5]}')), ST_AsGeoJSON(ST_GeomFromText('POINT(52.5 13.4)', 4326));
SELECT ROUND(ST_Distance_Sphere(POINT(13.4, 52.5), POINT(2.35, 48.85))),
    ROUND(ST_Distance(ST_GeomFromText('POINT(52.5 13.4)', 4326), ST_GeomFromText('POINT(48.85 2.35)', 4326)), -2);
SELECT ST_Contains(ST_GeomFromText('POLYGON((0 0,2 0,2 2,0 0))'), POINT(1.5, 1)), ST_Intersects(POINT(1, 1), POINT(1, 2)),
    ST_AsText(ST_Centroid(ST_GeomFromText('LINESTRING(0 0,2 2)'))), ST_Length(POINT(1, 1)), ST_AsText(NULL);
