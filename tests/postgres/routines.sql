CREATE TABLE stock (id serial PRIMARY KEY, name text NOT NULL UNIQUE, amount numeric(8, 2) DEFAULT 0, version int DEFAULT 0);
CREATE TABLE audit (n serial PRIMARY KEY, what text);
INSERT INTO stock (name, amount) VALUES ('nut', 1.5), ('bolt', 2), ('screw', NULL);
CREATE FUNCTION add(a int, b int DEFAULT 1) RETURNS int LANGUAGE sql IMMUTABLE STRICT AS 'SELECT a + $2';
CREATE FUNCTION add(a text, b text) RETURNS text LANGUAGE sql RETURN a || b;
SELECT add(1), add(1, 2), add(b => 5, a => 1), add(NULL::int), add('x', 'y');
SELECT add(true);
CREATE FUNCTION add(a int, b int) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE INDEX ON stock (add(id));
SELECT name FROM stock WHERE add(id) = 3;
CREATE FUNCTION total() RETURNS numeric STABLE LANGUAGE sql AS $$ SELECT sum(amount) FROM stock $$;
CREATE FUNCTION names(text) RETURNS SETOF text LANGUAGE sql AS $$ SELECT name FROM stock WHERE name > $1 ORDER BY 1 $$;
CREATE FUNCTION above(least_amount numeric) RETURNS SETOF stock LANGUAGE sql AS $$ SELECT * FROM stock WHERE amount > least_amount $$;
CREATE FUNCTION squares(n int) RETURNS TABLE (i int, square bigint) AS $$
BEGIN
  FOR k IN 1..n LOOP
    CONTINUE WHEN k = 2;
    i := k; square := k * k;
    RETURN NEXT;
  END LOOP;
  RETURN QUERY SELECT 0, 0::bigint;
END $$ LANGUAGE plpgsql;
SELECT total(), names('bolt');
SELECT * FROM above(1.6);
SELECT s.name, q.* FROM stock s, squares(s.id) q ORDER BY 1, 2;
CREATE FUNCTION split(IN whole text, OUT head text, OUT size int) AS $$
BEGIN head := left(whole, 1); size = length(whole); END $$ LANGUAGE plpgsql;
SELECT * FROM split('word');
CREATE FUNCTION factorial_of(n int) RETURNS bigint AS $$
BEGIN
  IF n <= 1 THEN RETURN 1; ELSIF n > 20 THEN RAISE EXCEPTION 'too large: %', n USING ERRCODE = '22003', HINT = 'use numeric'; END IF;
  RETURN n * factorial_of(n - 1);
END $$ LANGUAGE plpgsql IMMUTABLE;
SELECT factorial_of(10);
SELECT factorial_of(21);
CREATE FUNCTION describe(wanted text) RETURNS text AS $$
DECLARE
  item stock%ROWTYPE; kind text; one record; sum_of stock.amount%TYPE := 0; word text; turns CONSTANT int := 3; k int = 0;
BEGIN
  SELECT * INTO item FROM stock WHERE name = wanted;
  IF NOT FOUND THEN RETURN 'none'; END IF;
  CASE WHEN item.amount IS NULL THEN kind := 'unknown'; ELSE kind := 'known'; END CASE;
  FOR one IN SELECT amount FROM stock WHERE amount IS NOT NULL LOOP sum_of := sum_of + one.amount; END LOOP;
  FOREACH word IN ARRAY ARRAY['a', 'b'] LOOP kind := kind || word; END LOOP;
  <<counting>> WHILE true LOOP k := k + 1; EXIT counting WHEN k >= turns; END LOOP counting;
  RAISE NOTICE '% is %, 100%%', item.name, item.amount;
  RETURN format('%s %s %s %s', item.name, kind, sum_of, k);
END $$ LANGUAGE plpgsql;
SELECT describe('nut'), describe('screw'), describe('x');
CREATE FUNCTION safe_int(t text) RETURNS int AS $$
BEGIN RETURN t::int; EXCEPTION WHEN invalid_text_representation THEN RETURN -1; END $$ LANGUAGE plpgsql;
SELECT safe_int(v) FROM unnest(ARRAY['1', 'x']) v;
CREATE FUNCTION find_or_add(wanted text) RETURNS int AS $$
DECLARE result int;
BEGIN
  INSERT INTO audit (what) VALUES ('try ' || wanted);
  INSERT INTO stock (id, name) VALUES (100 + length(wanted), wanted) RETURNING id INTO result;
  RETURN result;
EXCEPTION WHEN unique_violation THEN
  SELECT id INTO STRICT result FROM stock WHERE name = wanted;
  RETURN -result;
END $$ LANGUAGE plpgsql;
SELECT find_or_add('washer');
SELECT find_or_add('nut');
SELECT what FROM audit ORDER BY n;
DELETE FROM stock WHERE name = 'washer';
CREATE FUNCTION twice(int, OUT int) AS $$ DECLARE n ALIAS FOR $1; result ALIAS FOR $2; BEGIN result := 2 * n; END $$ LANGUAGE plpgsql;
SELECT twice(2);
DROP FUNCTION twice;
CREATE FUNCTION no_end() RETURNS int AS $$ BEGIN NULL; END $$ LANGUAGE plpgsql;
SELECT no_end();
CREATE FUNCTION broken() RETURNS int AS $$ BEGIN IF true RETURN 1; END $$ LANGUAGE plpgsql;
DO $$
DECLARE n int;
BEGIN
  IF NOT EXISTS (SELECT FROM information_schema.columns WHERE table_name = 'stock' AND column_name = 'note') THEN
    ALTER TABLE stock ADD note text;
  END IF;
  EXECUTE format('UPDATE %I SET note = $1 WHERE id < $2', 'stock') USING 'old', 3;
  GET DIAGNOSTICS n = ROW_COUNT;
  RAISE WARNING 'changed %', n;
  PERFORM 1 FROM stock WHERE id = 99;
  ASSERT NOT FOUND;
END $$;
DO $$ BEGIN CREATE TABLE stock (a int); EXCEPTION WHEN duplicate_table THEN RAISE NOTICE '% %', SQLSTATE, SQLERRM; END $$;
DO $$ BEGIN DELETE FROM stock; RAISE 'stop'; END $$;
SELECT * FROM stock ORDER BY id;
CREATE PROCEDURE restock(extra numeric) LANGUAGE plpgsql AS $$ BEGIN UPDATE stock SET amount = amount + extra; END $$;
CALL restock(0.25);
CREATE FUNCTION tidy() RETURNS trigger AS $$
BEGIN
  IF NEW.name = 'skip' THEN RETURN NULL; END IF;
  IF NEW.amount < 0 THEN RAISE EXCEPTION 'negative amount of %', NEW.name USING ERRCODE = 'check_violation'; END IF;
  NEW.name := lower(coalesce(NEW.name, TG_ARGV[0]));
  IF TG_OP = 'UPDATE' THEN NEW.version = OLD.version + 1; END IF;
  RETURN NEW;
END $$ LANGUAGE plpgsql;
CREATE FUNCTION log() RETURNS trigger AS $$
BEGIN
  IF TG_LEVEL = 'STATEMENT' THEN
    INSERT INTO audit (what) VALUES (TG_WHEN || ' ' || TG_OP);
  ELSE
    INSERT INTO audit (what) VALUES (concat_ws(' ', TG_NAME, TG_TABLE_NAME, TG_OP, row_to_json(OLD), to_jsonb(NEW)));
    PERFORM pg_notify('stock', TG_OP);
  END IF;
  RETURN NULL;
END $$ LANGUAGE plpgsql;
CREATE TRIGGER tidy BEFORE INSERT OR UPDATE ON stock FOR EACH ROW EXECUTE FUNCTION tidy('Nameless');
CREATE TRIGGER added AFTER INSERT OR DELETE ON stock FOR EACH ROW EXECUTE PROCEDURE log();
CREATE TRIGGER changed AFTER UPDATE OF amount ON stock FOR EACH ROW WHEN (OLD.amount IS DISTINCT FROM NEW.amount) EXECUTE FUNCTION log();
CREATE TRIGGER whole BEFORE UPDATE OR TRUNCATE ON stock EXECUTE FUNCTION log();
CREATE TRIGGER tidy BEFORE INSERT ON stock FOR EACH ROW EXECUTE FUNCTION tidy();
SELECT tidy();
TRUNCATE audit;
INSERT INTO stock (id, name, amount) VALUES (201, 'NAIL', 1), (202, 'skip', 1), (203, NULL, 2) RETURNING *;
INSERT INTO stock (id, name, amount) VALUES (204, 'pin', -1);
INSERT INTO stock (id, name) VALUES (205, 'NUT') ON CONFLICT (name) DO UPDATE SET amount = 9 RETURNING *;
UPDATE stock SET amount = 2.25 WHERE id = 2 RETURNING *;
UPDATE stock SET name = 'Bolt2' WHERE id = 2 RETURNING *;
DELETE FROM stock WHERE id = 203;
ALTER TABLE stock DISABLE TRIGGER added;
ALTER TABLE stock ALTER note TYPE varchar(9), ADD extra int;
INSERT INTO stock (id, name) VALUES (206, 'QUIET') RETURNING name;
ALTER TABLE stock ENABLE TRIGGER added;
ALTER TABLE stock RENAME TO goods;
DELETE FROM goods WHERE id = 206;
TRUNCATE goods;
SELECT what FROM audit ORDER BY n;
DROP FUNCTION log();
DROP FUNCTION log() CASCADE;
DROP TRIGGER tidy ON goods;
DROP TRIGGER IF EXISTS tidy ON goods;
INSERT INTO goods (id, name) VALUES (1, 'A'), (2, 'B'), (3, 'C');
WITH gone AS (DELETE FROM goods WHERE id > 1 RETURNING name), noted AS (INSERT INTO audit (what) SELECT name FROM gone RETURNING what)
  SELECT * FROM noted ORDER BY 1;
WITH made AS (INSERT INTO goods (id, name) VALUES (5, 'E') RETURNING id) INSERT INTO audit (what) SELECT id::text FROM made RETURNING what;
PREPARE pick (int) AS SELECT name, $1 + 1 FROM goods WHERE id = $1;
EXECUTE pick(5);
EXECUTE pick;
DEALLOCATE pick;
EXECUTE pick(5);
DROP TABLE goods, audit CASCADE;
DROP FUNCTION add(int, int), add(text, text), total, names, squares, split, factorial_of, describe, safe_int, find_or_add, no_end, tidy;
DROP PROCEDURE restock;
