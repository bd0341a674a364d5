CREATE TABLE author (id serial PRIMARY KEY, name varchar(20) NOT NULL, born text, rank integer DEFAULT 1);
CREATE TABLE book (
  id serial NOT NULL, author integer REFERENCES author ON DELETE CASCADE, title text, pages integer CHECK (pages > 0),
  CONSTRAINT book_key PRIMARY KEY (id), UNIQUE (author, title)
);
CREATE TABLE author (id integer);
CREATE TABLE IF NOT EXISTS author (id integer);
CREATE TABLE twice (a integer, a text);
CREATE TABLE stray (a integer REFERENCES nowhere);
CREATE TABLE stray (a integer REFERENCES author (name));
INSERT INTO author (name, born) VALUES ('a', '1950-01-02'), ('b', NULL), ('gone', NULL);
DELETE FROM author WHERE name = 'gone';
INSERT INTO book (author, title, pages) VALUES (1, 'x', 10), (2, 'y', NULL);
CREATE VIEW titles AS SELECT name, title, pages / 3.0 AS thirds FROM author JOIN book ON book.author = author.id;
CREATE UNIQUE INDEX author_lower ON author (lower(name)) WHERE rank > 0;
CREATE INDEX ON book (title DESC, pages);

-- Each of these copies the parent table. Its children, views, indexes and numbers must stay.
ALTER TABLE author ALTER COLUMN born TYPE date USING born::date;
ALTER TABLE author ADD COLUMN key uuid NOT NULL DEFAULT gen_random_uuid(), ADD made timestamptz DEFAULT now();
SELECT substr(uuidv7()::text, 15, 1), count(DISTINCT uuidv7()) FROM generate_series(1, 3);
SELECT * FROM titles ORDER BY 1;
SELECT born, key IS NOT NULL, made IS NOT NULL FROM author ORDER BY id;
INSERT INTO author (name) VALUES ('c') RETURNING id;
INSERT INTO author (id, name) VALUES (9, 'C');

ALTER TABLE author ALTER id TYPE text USING name;
ALTER TABLE author ALTER born TYPE integer;
ALTER TABLE author ALTER rank TYPE boolean;
ALTER TABLE author ALTER born SET NOT NULL;
ALTER TABLE author ADD note text NOT NULL;
ALTER TABLE author ADD note varchar(5) NOT NULL DEFAULT 'none';
ALTER TABLE author ALTER note DROP DEFAULT, ALTER note TYPE varchar(9), ALTER note DROP NOT NULL;
ALTER TABLE author ALTER note TYPE varchar(2);
ALTER TABLE author ALTER rank SET DEFAULT 5, ALTER rank TYPE bigint;
ALTER TABLE author ADD COLUMN IF NOT EXISTS note text;
INSERT INTO author (id, name) VALUES (10, 'd') RETURNING note, rank;
SELECT note FROM author ORDER BY id;
ALTER TABLE author ADD CONSTRAINT ranked CHECK (rank > 1);
ALTER TABLE author ADD CONSTRAINT ranked CHECK (rank > 0 AND name <> '');
ALTER TABLE author RENAME COLUMN rank TO place;
ALTER TABLE author ALTER place TYPE numeric(5, 1);
UPDATE author SET place = 0;
ALTER TABLE author DROP CONSTRAINT ranked;
ALTER TABLE author DROP CONSTRAINT ranked;
ALTER TABLE author DROP CONSTRAINT IF EXISTS ranked;
ALTER TABLE author ADD UNIQUE (place);
ALTER TABLE book ADD editor integer DEFAULT 99;
ALTER TABLE book ADD CONSTRAINT edited FOREIGN KEY (editor) REFERENCES author (id) DEFERRABLE INITIALLY DEFERRED;
UPDATE book SET editor = 2;
ALTER TABLE book ADD CONSTRAINT edited FOREIGN KEY (editor) REFERENCES author (id) DEFERRABLE INITIALLY DEFERRED;
BEGIN;
UPDATE book SET editor = 77;
SET CONSTRAINTS ALL IMMEDIATE;
ROLLBACK;
ALTER TABLE book RENAME CONSTRAINT edited TO has_editor;
ALTER INDEX book_title_pages_idx RENAME TO by_title;
CREATE TABLE loan (reader text, author integer, title text, number serial, PRIMARY KEY (reader, title));
ALTER TABLE loan ADD FOREIGN KEY (author, title) REFERENCES book (author, title) ON UPDATE CASCADE;
INSERT INTO loan VALUES ('r', 1, 'x') RETURNING number;
INSERT INTO loan VALUES ('r', 1, 'x', 7);

-- The catalog
SELECT table_name, table_type FROM information_schema.tables WHERE table_schema = 'public' ORDER BY 1;
SELECT table_name, column_name, ordinal_position, column_default, is_nullable, data_type, character_maximum_length,
  numeric_precision, numeric_scale, datetime_precision, udt_name, is_identity
FROM information_schema.columns WHERE table_schema = 'public' ORDER BY 1, 3;
SELECT conrelid::regclass, conname, contype, conkey, confkey, confdeltype, condeferred,
  CASE WHEN contype <> 'c' THEN pg_get_constraintdef(oid) END
FROM pg_constraint WHERE connamespace = 'public'::regnamespace AND contype <> 'n' ORDER BY conname;
SELECT tablename, indexname, indexdef FROM pg_indexes WHERE schemaname = 'public' AND indexname <> 'author_lower' ORDER BY 2;
SELECT indexrelid::regclass::text, indkey, indisunique, indisprimary, indoption FROM pg_index
WHERE indrelid IN ('author'::regclass, 'public.book'::regclass) ORDER BY 1;
SELECT constraint_name, column_name, ordinal_position, position_in_unique_constraint
FROM information_schema.key_column_usage WHERE table_schema = 'public' ORDER BY 1, 3;
SELECT constraint_name, unique_constraint_name, update_rule, delete_rule FROM information_schema.referential_constraints ORDER BY 1;
SELECT attname, format_type(atttypid, atttypmod), atttypid::regtype, attnotnull FROM pg_attribute
WHERE attrelid = 'item'::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attnum;
SELECT to_regclass('nowhere'), pg_get_serial_sequence('book', 'id');
SELECT 'nowhere'::regclass;

-- What depends on a dropped object
DROP TABLE author;
ALTER TABLE book DROP COLUMN pages;
ALTER TABLE book DROP COLUMN pages CASCADE;
SELECT * FROM titles;
ALTER TABLE book DROP CONSTRAINT book_author_title_key;
DROP INDEX book_author_title_key;
ALTER TABLE book DROP CONSTRAINT book_key, DROP COLUMN editor;
ALTER TABLE author RENAME TO writer;
DROP TABLE writer CASCADE;
SELECT * FROM book ORDER BY id;
ALTER TABLE book DROP id;
ALTER TABLE book ADD id bigserial PRIMARY KEY;
SELECT * FROM book ORDER BY id;
DROP TABLE IF EXISTS book, loan, nowhere;

-- A change that is rolled back
BEGIN;
CREATE TABLE brief (n integer);
INSERT INTO brief VALUES (7) RETURNING n / 2;
ROLLBACK;
CREATE TABLE brief (n numeric(3, 1));
INSERT INTO brief VALUES (7) RETURNING n / 2;
CREATE TEMP TABLE scratch (id serial, at timestamp(0));
INSERT INTO scratch (at) VALUES ('2024-03-01 10:00:00.6') RETURNING *;
ALTER TABLE scratch ALTER at TYPE date;
SELECT * FROM scratch;
DROP TABLE scratch;

-- Schemas
CREATE TABLE audit.entry (id serial PRIMARY KEY);
CREATE SCHEMA IF NOT EXISTS audit;
CREATE TABLE audit.brief (id serial PRIMARY KEY, note text UNIQUE);
INSERT INTO audit.brief (note) VALUES ('x') RETURNING brief.id;
SELECT table_schema, table_name FROM information_schema.tables WHERE table_name = 'brief' ORDER BY 1;
SELECT indexdef FROM pg_indexes WHERE schemaname = 'audit' ORDER BY 1;
DROP SCHEMA audit;
DROP SCHEMA audit CASCADE;
SELECT * FROM brief;

-- An identity restarts at its own start, and migrations rename a sequence after its table.
CREATE TABLE ticket (id int GENERATED BY DEFAULT AS IDENTITY (START WITH 1000), note text);
ALTER TABLE ticket ALTER id TYPE bigint;
TRUNCATE ticket RESTART IDENTITY;
INSERT INTO ticket (note) VALUES ('a') RETURNING id;
SELECT identity_start, seqstart FROM information_schema.columns, pg_sequence
WHERE table_name = 'ticket' AND column_name = 'id' AND seqrelid = 'ticket_id_seq'::regclass;
ALTER TABLE ticket RENAME TO voucher;
ALTER SEQUENCE ticket_id_seq RENAME TO voucher_id_seq;
SELECT setval('voucher_id_seq', 2000);
SELECT id FROM voucher FOR NO KEY UPDATE;
SELECT id FROM voucher FOR KEY SHARE OF voucher NOWAIT;
DROP TABLE voucher;
