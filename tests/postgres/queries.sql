-- Names
SELECT "staus" FROM item;
SELECT ID, Item.Name, public.item.n AS "N" FROM ITEM ORDER BY 1;
SELECT "ID" FROM item;
SELECT * FROM "Item";
SELECT n FROM item, part;
SELECT item.id FROM item i;
SELECT 1 FROM item, item;
SELECT n AS id FROM item ORDER BY id, item.id;
SELECT 1 + 1, 'a', NULL, 1::text, count(*), CASE WHEN true THEN 1 END, (SELECT 1 AS one), DATE '2024-01-01';
SELECT * FROM item JOIN part USING (n) ORDER BY id, item, part.price;
SELECT * FROM part NATURAL LEFT JOIN (SELECT id AS item, name FROM item) i ORDER BY 1, 2;
SELECT p.n, i.id, q.n FROM part p, item i RIGHT JOIN part q ON q.n = i.id ORDER BY 1, 2, 3;

-- What SQLite would answer, and PostgreSQL refuses
SELECT name, count(*) FROM item;
SELECT name FROM item GROUP BY n;
SELECT name, count(*) FROM item GROUP BY id ORDER BY id;
SELECT n + 1 FROM item GROUP BY n + 1 ORDER BY 1;
SELECT n + 2 FROM item GROUP BY n + 1;
SELECT (SELECT name) FROM item GROUP BY n;
SELECT id FROM item WHERE count(*) > 1;
SELECT DISTINCT n FROM item ORDER BY id;
SELECT (SELECT id FROM item);
SELECT id FROM item WHERE n;
SELECT id FROM item WHERE name = 1;
SELECT id FROM item WHERE flag = 1;
SELECT id FROM item WHERE id = 'x';
SELECT id FROM item WHERE day = '2023-02-29';
SELECT name + 1 FROM item;
SELECT sum(name) FROM item;
SELECT 1 / 0;
SELECT 2147483647 + id FROM item;
SELECT small * small FROM item;
SELECT 'x'::uuid;
SELECT 1 UNION SELECT 'a'::text;
SELECT 1 LIMIT -1;
SELECT 123.456::numeric(4, 2);

-- Aggregates without rows, or outside the result list
SELECT count(*), sum(n), max(name), array_agg(n), string_agg(name, ','), json_agg(n) FROM item WHERE false;
SELECT 1 FROM item HAVING count(*) > 100;
SELECT 1 FROM item HAVING count(*) > 1;
SELECT 1 FROM item ORDER BY count(*);
SELECT EXISTS (SELECT max(id) FROM item WHERE false);
SELECT count(*) FROM (SELECT max(id) FROM item) m;

-- Literals
SELECT E'a\nb\\', $$it's$$, $x$a$$;b$x$, U&'d\0061t', /* a /* nested */ comment */ -2147483648, 9223372036854775808;
SELECT 1e15::float8, 1e-5::float8, 0.1::real, 123456789::real, 'Infinity'::float8, 1.0 / 3, 1e20, 10 / 4, -7 / 2, -7 % 2;
SELECT round(2.5), round(2.5::float8), 2.5::int, 3.5::float8::int, round(1234.5, -2);
SELECT INTERVAL '1.5 months', INTERVAL '1 day -1 hour', INTERVAL '@ 1 minute ago', INTERVAL '1 2:03:04', '90'::interval;
SELECT '2024-03-01 10:00 PM'::timestamp, '20240301'::date, '2024-03-01 10:00 Europe/Berlin'::timestamptz, 'epoch'::date;
SELECT '{"b": 1, "a": [1.0, 1e2], "b": 2}'::jsonb, '{"b":  1}'::json, '{"a": {"b":  1}}'::json -> 'a';

-- Rows as JSON
SELECT to_json(p), row_to_json(p), to_jsonb(p) FROM part p ORDER BY item, n;
SELECT jsonb_agg(p ORDER BY n) FROM (SELECT n, price FROM part WHERE n > 1 AND price > 0) p;
SELECT to_jsonb(i) FROM part LEFT JOIN item i ON i.id = part.n ORDER BY part.item, part.n;
SELECT json_agg(p ORDER BY item, n) FROM part p;
SELECT json_object_agg(id, name ORDER BY id) FROM item;
SELECT e.* FROM item, jsonb_each(doc) e WHERE id = 1;
SELECT value FROM jsonb_array_elements_text('[1, "a", null]');
SELECT jsonb_agg(e), array_agg(e::text), count(to_jsonb(e)) FROM jsonb_array_elements('[1, {"a": 2}]') e;
SELECT e, e->>'a', e.value FROM jsonb_array_elements('[{"a": 1}, {"a": 2}]') e WHERE e->>'a' <> '2';
SELECT jsonb_agg(t) FROM jsonb_array_elements_text('["a", "b"]') t(x) WHERE t = 'a';
SELECT to_jsonb(e) FROM jsonb_array_elements('[1]') WITH ORDINALITY e;
SELECT '[1, 2]'::jsonb->-1, '[1, 2]'::jsonb->>-2;

-- Sets and recursion
SELECT * FROM generate_series(1, 10, 4);
SELECT g::date FROM generate_series('2024-01-31'::date, '2024-04-30', '1 month') g;
SELECT id, unnest(numbers), unnest(tags) FROM item WHERE id = 1;
SELECT * FROM unnest(ARRAY[1.5, 2], ARRAY['a']) WITH ORDINALITY;
SELECT generate_series(3, 1, -1);
WITH RECURSIVE t (n) AS (VALUES (1) UNION ALL SELECT n + 1 FROM t WHERE n < 5) SELECT sum(n) FROM t;
WITH RECURSIVE t AS (SELECT id, n, name AS path FROM item WHERE id = 5
  UNION SELECT i.id, i.n, path || '/' || i.name FROM t JOIN item i ON i.id = t.n) SELECT * FROM t ORDER BY id;
WITH item AS (SELECT 1 AS id) SELECT * FROM item;
(SELECT id FROM item ORDER BY id DESC LIMIT 2) UNION ALL (SELECT 1.5) ORDER BY 1 LIMIT 2;
SELECT 1 UNION SELECT 2 INTERSECT SELECT 3;
VALUES (1, 'a'), (2.5, NULL) ORDER BY 1 DESC;
SELECT id, sum(n) OVER w, rank() OVER (w ORDER BY id) FROM item WINDOW w AS (PARTITION BY flag) ORDER BY id;
SELECT count(DISTINCT r), count(*) FROM (SELECT random() AS r FROM item) s WHERE r = r;

-- The connection
SELECT now() = current_timestamp, current_date = now()::date, current_schema, pg_typeof(1.5);
SELECT set_config('TimeZone', 'Asia/Tokyo', false);
SELECT at, current_setting('TimeZone') FROM item WHERE id = 1;
BEGIN;
SET TIME ZONE -3;
SELECT at FROM item WHERE id = 1;
ROLLBACK;
SHOW TimeZone;
SET TIME ZONE 'UTC';
SELECT current_setting('nothing.here');

-- Cursors
DECLARE c CURSOR FOR SELECT 1;
BEGIN;
DECLARE c NO SCROLL CURSOR FOR SELECT id FROM item ORDER BY id;
DECLARE h CURSOR WITH HOLD FOR SELECT price FROM item ORDER BY id;
FETCH 2 FROM c;
MOVE FORWARD 3 IN c;
FETCH ALL c;
FETCH NEXT FROM c;
COMMIT;
FETCH c;
FETCH h;
CLOSE h;

-- The text of a float that lies on a tie, or whose shortest text lies midway between two floats.
SELECT 0.5::float8 / 16777216, -2.2 - 1e15::float8, 16777216 + 16777216 * 1e10::float8, 1e23::float8, 5e-324::float8,
  -1e22::float8, 33554448::real, 1048576.25::real, 100000000000000.125::float8, 0.1::float8 + 0.2::float8;
SET statment_timeout = 1;
SET lock_timeout = 'soon';
SET array_nulls = true;
SET session_replication_role = local;
RESET session_replication_role;
SHOW session_replication_role;
