-- The relations, functions and forms with which Grafana, Metabase and DBeaver list tables and columns.

-- Grafana reads the search path through two functions in FROM, and splits a table's name with parse_ident().
SELECT trim(path[place]) FROM string_to_array('a, b', ',') path,
  generate_series(array_lower(path, 1), array_upper(path, 1)) AS place ORDER BY 1;
SELECT quote_ident(table_name) FROM information_schema.tables WHERE quote_ident(table_schema) IN (
  SELECT trim(part[n]) FROM generate_series(1, 2) n, string_to_array(current_setting('search_path'), ',') part) ORDER BY 1;
SELECT column_name::text, data_type::text FROM information_schema.columns
WHERE table_name = (parse_ident('Public . "part"'))[2] ORDER BY ordinal_position;
SELECT parse_ident('"a""b".C$1.é'), array_length(parse_ident('item'), 1);
SELECT parse_ident('a.');
SELECT parse_ident('1a');
SELECT floor(extract(epoch FROM at) / 300) * 300 AS "time", avg(price) FROM item
WHERE at BETWEEN '2024-01-01T00:00:00Z' AND '2025-01-01T00:00:00.5Z' GROUP BY 1 ORDER BY 1;

-- Metabase asks for privileges, comments and keys.
SELECT tablename FROM pg_tables WHERE schemaname !~ '^pg_|^information'
  AND has_table_privilege(current_user, format('%I.%I', schemaname, tablename), 'select') ORDER BY 1;
SELECT c.table_name, c.column_name, format('%s', udt_name), k.column_name IS NOT NULL, is_identity <> 'NO',
  col_description(format('%I.%I', c.table_schema, c.table_name)::regclass::oid, c.ordinal_position)
FROM information_schema.columns c LEFT JOIN (information_schema.table_constraints t
  JOIN information_schema.key_column_usage k ON k.constraint_name = t.constraint_name AND constraint_type = 'PRIMARY KEY')
  ON (k.table_name, k.column_name) = (c.table_name, c.column_name)
WHERE c.table_schema = 'public' ORDER BY 1, 2;
SELECT conrelid::regclass::text, child.attname, confrelid::regclass::text, parent.attname FROM pg_constraint
  JOIN pg_attribute child ON child.attrelid = conrelid AND child.attnum = ANY (conkey)
  JOIN pg_attribute parent ON parent.attrelid = confrelid AND parent.attnum = ANY (confkey)
WHERE contype = 'f'::char AND connamespace = 'public'::regnamespace;
SELECT pg_get_indexdef(indexrelid, (information_schema._pg_expandarray(indkey)).n, false) FROM pg_index
WHERE indrelid = 'item'::regclass AND pg_get_expr(indpred, indrelid) IS NULL ORDER BY 1;
SELECT typname FROM pg_type WHERE oid IN (SELECT enumtypid FROM pg_enum);

-- DBeaver joins each relation with its description, and looks for objects that cannot exist here.
SELECT relname, relkind, description, pg_get_partkeydef(c.oid), pg_get_expr(relpartbound, c.oid) FROM pg_class c
  LEFT JOIN pg_description ON objoid = c.oid AND classoid = 'pg_class'::regclass
WHERE relnamespace = 'public'::regnamespace ORDER BY 1;
SELECT attname, atttypid, attnotnull, pg_get_expr(adbin, adrelid, true), objid FROM pg_attribute
  LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)
  LEFT JOIN pg_depend ON (refobjid, refobjsubid) = (attrelid, attnum) AND deptype = 'i' AND classid = refclassid
WHERE attrelid = 'item'::regclass AND attnum > 0 ORDER BY attnum;
SELECT policyname FROM pg_policies WHERE tablename = 'item';
SELECT pg_get_ruledef(oid) FROM pg_rewrite WHERE ev_class = 'item'::regclass;
SELECT unnest(extconfig) FROM pg_extension;

-- TypeORM quotes the names of types and gives a table's database. Sequelize finds comments through the statistics.
SELECT '"pg_catalog"."int4"'::regtype, '"pg_catalog"."_text"'::regtype,
  ('"' || current_database() || '"."public"."part"')::regclass::text;
SELECT relname FROM pg_statio_all_tables WHERE schemaname = 'public' ORDER BY 1;
