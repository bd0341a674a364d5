-- How psql and ORMs see the objects of dump.sql. psql runs this file.
\pset format unaligned

\d
\d person
\d shop."Order"
\d ticket
\d person_id_seq
\d shop."Order_line_seq"
\d+ by_edits
\d by_name
\d glad
\d+ scratch
\di
\ds shop.*
\dv
\dn
\df+ twice
\df shop.*
\df everyone|names|forget|stamp
\sf twice(integer)
\sf twice(text, text)
\sf shop.split
\sf names
\sf forget
\dT mood|year
\dT+ shop.*
\dD+
\dD shop.*
\dd
\dy
\dm
\dp person

-- The versions of extensions are those of another release.
SELECT extname, extnamespace::regnamespace, obj_description(oid, 'pg_extension') FROM pg_extension ORDER BY 1;
SELECT * FROM pg_sequences ORDER BY 1, 2;
SELECT pg_get_serial_sequence('person', 'id'), pg_get_serial_sequence('shop."Order"', 'line'),
  pg_get_serial_sequence('empty', 'a'), pg_get_serial_sequence('shop."Order"', 'number');
SELECT pg_describe_object(classid, objid, objsubid), deptype FROM pg_depend WHERE refobjid = 'mood'::regtype ORDER BY 1;
SELECT 'mood'::regtype, 'shop."Stage"[]'::regtype, to_regtype('nowhere'), 'person'::regtype, pg_typeof(feeling),
  'twice(int)'::regprocedure, 'shop.split'::regproc, to_regproc('twice'), to_regclass('"Order"'), 'test'::regrole
FROM person WHERE id = 1;
SELECT typname, typtype, typcategory, typinput, typbasetype::regtype, typtypmod, typnotnull, typdefault, typelem::regtype
FROM pg_type WHERE typname IN ('mood', '_mood', 'year', 'code', 'person', '_int4') ORDER BY 1;
SELECT proname, prokind, proargtypes[0]::regtype, proargmodes, proargnames, pronargs, pronargdefaults, prorettype::regtype,
  proconfig, pg_get_expr(proargdefaults, 0)
FROM pg_proc WHERE proname IN ('twice', 'split', 'names', 'forget') ORDER BY 1, 3;
SELECT tgname, tgtype, tgfoid::regproc, tgenabled, tgattr, tgargs FROM pg_trigger WHERE NOT tgisinternal ORDER BY 1;
SELECT indexrelid::regclass::text, indkey, indoption, indnkeyatts, pg_get_expr(indexprs, indrelid),
  ARRAY(SELECT opcname || ' ' || opcdefault FROM unnest(indclass) WITH ORDINALITY AS c (class, place)
    JOIN pg_opclass ON oid = class ORDER BY place)
FROM pg_index WHERE indrelid IN ('person'::regclass, 'shop."Order"'::regclass) ORDER BY 1;

-- Rails asks whether `lower` takes a column's type.
SELECT EXISTS (SELECT * FROM pg_proc WHERE proname = 'lower' AND proargtypes = ARRAY[type]::oidvector),
  EXISTS (SELECT * FROM pg_proc JOIN pg_cast ON ARRAY[casttarget]::oidvector = proargtypes
    WHERE proname = 'lower' AND castsource = type)
FROM unnest(ARRAY['character varying'::regtype, 'uuid']) type;

SELECT table_name, column_name, column_default, is_nullable, data_type, character_maximum_length, character_octet_length,
  numeric_precision, numeric_scale, datetime_precision, collation_name, domain_schema, domain_name, udt_schema, udt_name,
  identity_generation, identity_start, identity_increment, identity_maximum, identity_cycle, generation_expression
FROM information_schema.columns WHERE table_schema IN ('public', 'shop') ORDER BY 1, ordinal_position;
SELECT sequence_schema, sequence_name, data_type, numeric_precision, start_value, minimum_value, maximum_value, increment,
  cycle_option
FROM information_schema.sequences ORDER BY 1, 2;
SELECT domain_name, data_type, character_maximum_length, domain_default, udt_name FROM information_schema.domains
WHERE domain_schema IN ('public', 'shop') ORDER BY 1;
SELECT routine_name, routine_type, r.data_type, external_language, is_deterministic, security_type, ordinal_position,
  parameter_mode, parameter_name, p.data_type, p.udt_name, parameter_default
FROM information_schema.routines r LEFT JOIN information_schema.parameters p USING (specific_name)
WHERE routine_name IN ('twice', 'split', 'names', 'forget', 'stamp', 'everyone') ORDER BY 1, 3, ordinal_position;
SELECT trigger_name, event_manipulation, event_object_table, action_order, action_condition, action_statement,
  action_orientation, action_timing
FROM information_schema.triggers ORDER BY 1, 2;
SELECT view_name, table_name FROM information_schema.view_table_usage WHERE view_schema IN ('public', 'shop') ORDER BY 1, 2;

-- A name has its schema unless the search path finds it.
SET search_path = shop;
\d "Order"
\dT
SELECT current_schema, current_schemas(true), 'public.person'::regclass, '"Order"'::regclass, 'public.citext'::regtype;
RESET search_path;

-- Expressions are shown with the conversions that PostgreSQL adds.
CREATE TABLE shown (
  i integer DEFAULT '0', j bigint DEFAULT -1, k smallint DEFAULT 1 + 2, n numeric(6, 2) DEFAULT 0.50, m numeric DEFAULT '3',
  f float8 DEFAULT 1.5, b boolean DEFAULT 'f', v varchar(9) DEFAULT 'it''s', c char(2) DEFAULT 'x', t text DEFAULT '' || 'a',
  d date DEFAULT current_date, s timestamp DEFAULT (NOW() AT TIME ZONE 'utc'), z timestamptz DEFAULT current_timestamp(3),
  w interval DEFAULT interval '90 minutes', a text[] DEFAULT ARRAY[]::TEXT[], e integer[] DEFAULT '{1, 2}',
  o jsonb DEFAULT '{"a":1}', u uuid DEFAULT GEN_RANDOM_UUID(), y year, l varchar(5) DEFAULT CAST('a' AS VARCHAR(5)),
  x timestamp DEFAULT now() + '1 day', g mood,
  CHECK (v IN ('a', 'b')), CHECK (i NOT IN (1, 2) OR j IN (3)), CHECK (t IN ('a', 'b') AND n BETWEEN 0 AND 9.5),
  CHECK (length(TRIM(v)) > 0), CHECK (v LIKE 'a%' AND NOT c ~ '^x' AND t NOT ILIKE 'b'), CHECK (f > 0 AND f <= n),
  CHECK ((i + j) * 2 - (k - 1) / 3 <> -i), CHECK (b IS NOT TRUE OR (v IS NULL) = (t IS NOT NULL)), CHECK (y > 1950),
  CHECK (d < s AND d >= '2020-01-01'), CHECK (coalesce(n, 0) < 5 AND nullif(v, '') IS DISTINCT FROM t), CHECK (c <> ''),
  CHECK (o ->> 'a' = v || 'x' AND o ? 'b'), CHECK (i = ANY (e) AND v <> ALL (ARRAY['p', 'q'])), CHECK (g IN ('sad', 'happy')),
  CHECK (NOT (b OR i > 0) AND (j > 0 OR k > 0)), CHECK (t::integer > 0 AND (i + 1)::text <> v), CHECK (NOT b)
);
CREATE INDEX ON shown (lower(v), (o ->> 'a'), (t::varchar), coalesce(i, 0) DESC) WHERE v = 'a' AND z IS NULL;
CREATE INDEX ON shown USING gin (to_tsvector('english', coalesce(v, '') || ' ' || t));
CREATE UNIQUE INDEX ON shown (i) WHERE b;
\d shown
SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = 'shown'::regclass ORDER BY adnum;
SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'shown'::regclass AND contype = 'c' ORDER BY conname;
SELECT indexdef FROM pg_indexes WHERE tablename = 'shown' ORDER BY indexname;
