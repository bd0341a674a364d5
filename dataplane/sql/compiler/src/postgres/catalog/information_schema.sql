CREATE VIEW _named AS
SELECT r.oid, current_database() AS catalog_name, s.name AS schema_name, r.name, kind, is_temporary, definition
FROM _relations r JOIN _schemas s ON s.oid = namespace;

CREATE VIEW information_schema.schemata AS
SELECT current_database() AS catalog_name, name AS schema_name, current_user AS schema_owner,
  NULL::name AS default_character_set_catalog, NULL::name AS default_character_set_schema,
  NULL::name AS default_character_set_name, NULL::varchar AS sql_path
FROM _schemas;

CREATE VIEW information_schema.tables AS
SELECT catalog_name AS table_catalog, schema_name AS table_schema, name AS table_name,
  (CASE WHEN is_temporary THEN 'LOCAL TEMPORARY' WHEN kind = 'v' THEN 'VIEW' ELSE 'BASE TABLE' END)::varchar AS table_type,
  NULL::name AS self_referencing_column_name, NULL::varchar AS reference_generation,
  NULL::name AS user_defined_type_catalog, NULL::name AS user_defined_type_schema, NULL::name AS user_defined_type_name,
  _yes(kind = 'r') AS is_insertable_into, _yes(false) AS is_typed, NULL::varchar AS commit_action
FROM _named WHERE kind IN ('r', 'v');

CREATE VIEW information_schema.views AS
SELECT catalog_name AS table_catalog, schema_name AS table_schema, name AS table_name,
  definition::varchar AS view_definition, 'NONE'::varchar AS check_option, _yes(false) AS is_updatable,
  _yes(false) AS is_insertable_into
FROM _named WHERE kind = 'v';

CREATE VIEW information_schema.columns AS
SELECT catalog_name AS table_catalog, schema_name AS table_schema, r.name AS table_name, c.name AS column_name,
  number::int4 AS ordinal_position, (CASE generated WHEN '' THEN expression END)::varchar AS column_default,
  _yes(NOT is_required) AS is_nullable,
  (CASE category WHEN 'A' THEN 'ARRAY' ELSE format_type(type, -1) END)::varchar AS data_type,
  _pg_char_max_length(type, modifier) AS character_maximum_length,
  CASE WHEN type IN (25, 1042, 1043) THEN coalesce(_pg_char_max_length(type, modifier), 1073741824) END
    AS character_octet_length,
  _pg_numeric_precision(type, modifier) AS numeric_precision,
  CASE WHEN type = 1700 THEN 10 WHEN type IN (20, 21, 23, 700, 701) THEN 2 END AS numeric_precision_radix,
  _pg_numeric_scale(type, modifier) AS numeric_scale, _pg_datetime_precision(type, modifier) AS datetime_precision,
  NULL::varchar AS interval_type, NULL::int4 AS interval_precision, NULL::name AS character_set_name,
  NULL::name AS collation_catalog, NULL::name AS collation_schema, NULL::name AS collation_name,
  NULL::name AS domain_catalog, NULL::name AS domain_schema, NULL::name AS domain_name, catalog_name AS udt_catalog,
  'pg_catalog'::name AS udt_schema, t.name AS udt_name, number::text::name AS dtd_identifier,
  _yes(false) AS is_self_referencing, _yes(identity <> '') AS is_identity,
  (CASE identity WHEN 'a' THEN 'ALWAYS' WHEN 'd' THEN 'BY DEFAULT' END)::varchar AS identity_generation,
  (CASE WHEN identity <> '' THEN c.start END)::varchar AS identity_start,
  (CASE WHEN identity <> '' THEN '1' END)::varchar AS identity_increment, NULL::varchar AS identity_maximum,
  (CASE WHEN identity <> '' THEN '1' END)::varchar AS identity_minimum, _yes(false) AS identity_cycle,
  (CASE generated WHEN '' THEN 'NEVER' ELSE 'ALWAYS' END)::varchar AS is_generated,
  (CASE generated WHEN 's' THEN expression END)::varchar AS generation_expression, _yes(kind = 'r') AS is_updatable
FROM _columns c JOIN _named r ON r.oid = relation JOIN _types t ON t.oid = type;

CREATE VIEW information_schema.sequences AS
SELECT catalog_name AS sequence_catalog, schema_name AS sequence_schema, name AS sequence_name,
  format_type(seqtypid, -1)::varchar AS data_type, '1'::varchar AS start_value, '1'::varchar AS minimum_value,
  seqmax::varchar AS maximum_value, '1'::varchar AS increment, _yes(false) AS cycle_option
FROM pg_sequence JOIN _named ON oid = seqrelid JOIN pg_depend ON objid = seqrelid WHERE deptype = 'a';

CREATE VIEW information_schema.table_constraints AS
SELECT catalog_name AS constraint_catalog, schema_name AS constraint_schema, c.name AS constraint_name,
  catalog_name AS table_catalog, schema_name AS table_schema, r.name AS table_name,
  (CASE c.kind WHEN 'p' THEN 'PRIMARY KEY' WHEN 'u' THEN 'UNIQUE' WHEN 'f' THEN 'FOREIGN KEY' ELSE 'CHECK' END)::varchar
    AS constraint_type,
  _yes(is_deferrable) AS is_deferrable, _yes(is_deferred) AS initially_deferred, _yes(true) AS enforced
FROM _constraints c JOIN _named r ON r.oid = relation;

CREATE VIEW information_schema.check_constraints AS
SELECT catalog_name AS constraint_catalog, schema_name AS constraint_schema, c.name AS constraint_name,
  substr(c.definition, 7)::varchar AS check_clause
FROM _constraints c JOIN _named r ON r.oid = relation WHERE c.kind = 'c';

CREATE VIEW information_schema.key_column_usage AS
SELECT catalog_name AS constraint_catalog, schema_name AS constraint_schema, c.name AS constraint_name,
  catalog_name AS table_catalog, schema_name AS table_schema, r.name AS table_name, a.name AS column_name,
  k.place::int4 AS ordinal_position,
  (SELECT array_position(i.keys, c.parent_keys[k.place::int4]) + 1 FROM _indexes i WHERE c.kind = 'f' AND i.oid = c.index)
    AS position_in_unique_constraint
FROM _constraints c JOIN _named r ON r.oid = c.relation CROSS JOIN unnest(c.keys) WITH ORDINALITY AS k (number, place)
  JOIN _columns a ON a.relation = c.relation AND a.number = k.number
WHERE c.kind <> 'c';

CREATE VIEW information_schema.constraint_column_usage AS
SELECT catalog_name AS table_catalog, schema_name AS table_schema, r.name AS table_name, a.name AS column_name,
  catalog_name AS constraint_catalog, s.name AS constraint_schema, c.name AS constraint_name
FROM _constraints c JOIN _schemas s ON s.oid = c.namespace
  JOIN _named r ON r.oid = CASE c.kind WHEN 'f' THEN c.parent ELSE c.relation END
  JOIN _columns a ON a.relation = r.oid AND a.number = ANY (coalesce(c.parent_keys, c.keys));

CREATE VIEW information_schema.referential_constraints AS
SELECT r.catalog_name AS constraint_catalog, r.schema_name AS constraint_schema, c.name AS constraint_name,
  i.catalog_name AS unique_constraint_catalog, i.schema_name AS unique_constraint_schema,
  i.name AS unique_constraint_name, 'NONE'::varchar AS match_option, _action(on_update) AS update_rule,
  _action(on_delete) AS delete_rule
FROM _constraints c JOIN _named r ON r.oid = relation LEFT JOIN _named i ON i.oid = c.index WHERE c.kind = 'f';
