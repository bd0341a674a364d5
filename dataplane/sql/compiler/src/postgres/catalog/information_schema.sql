CREATE VIEW _named AS
SELECT r.oid, current_database() AS catalog_name, s.name AS schema_name, r.name, kind, persistence, definition
FROM _relations r JOIN _schemas s ON s.oid = namespace;

-- How the standard describes a type. That is the base type for a domain.
CREATE VIEW _described AS
SELECT t.oid, u.oid AS udt, u.name AS udt_name, s.name AS udt_schema, t.modifier AS domain_modifier,
  (CASE WHEN u.category = 'A' THEN 'ARRAY' WHEN u.namespace = 11 THEN u.path ELSE 'USER-DEFINED' END)::varchar
  AS data_type,
  CASE t.kind WHEN 'd' THEN t.name END AS domain_name, CASE t.kind WHEN 'd' THEN own.name END AS domain_schema,
  t.is_required AS is_never_null, t.forms AS default_forms
FROM _types t JOIN _types u ON u.oid = CASE t.kind WHEN 'd' THEN t.base ELSE t.oid END
  JOIN _schemas s ON s.oid = u.namespace JOIN _schemas own ON own.oid = t.namespace;

CREATE VIEW information_schema.schemata AS
SELECT current_database() AS catalog_name, nspname AS schema_name, pg_get_userbyid(nspowner) AS schema_owner,
  NULL::name AS default_character_set_catalog, NULL::name AS default_character_set_schema,
  NULL::name AS default_character_set_name, NULL::varchar AS sql_path
FROM pg_namespace;

CREATE VIEW information_schema.tables AS
SELECT catalog_name AS table_catalog, schema_name AS table_schema, name AS table_name,
  (CASE WHEN persistence = 't' THEN 'LOCAL TEMPORARY' WHEN kind = 'v' THEN 'VIEW' ELSE 'BASE TABLE' END)::varchar
  AS table_type,
  NULL::name AS self_referencing_column_name, NULL::varchar AS reference_generation,
  NULL::name AS user_defined_type_catalog, NULL::name AS user_defined_type_schema, NULL::name AS user_defined_type_name,
  _yes(kind = 'r') AS is_insertable_into, _yes(false) AS is_typed, NULL::varchar AS commit_action
FROM _named WHERE kind IN ('r', 'v');

CREATE VIEW information_schema.views AS
SELECT catalog_name AS table_catalog, schema_name AS table_schema, name AS table_name,
  definition::varchar AS view_definition, 'NONE'::varchar AS check_option, _yes(false) AS is_updatable,
  _yes(false) AS is_insertable_into
FROM _named WHERE kind = 'v';

CREATE VIEW information_schema.view_table_usage AS
SELECT v.catalog_name AS view_catalog, v.schema_name AS view_schema, v.name AS view_name,
  t.catalog_name AS table_catalog, t.schema_name AS table_schema, t.name AS table_name
FROM pg_depend JOIN _named v ON v.oid = objid JOIN _named t ON t.oid = refobjid
WHERE classid = 2618 AND refclassid = 1259 AND deptype = 'n' AND t.kind <> 'S';

CREATE VIEW information_schema.columns AS
SELECT catalog_name AS table_catalog, schema_name AS table_schema, r.name AS table_name, c.name AS column_name,
  number::int4 AS ordinal_position, (CASE generated WHEN '' THEN _form(forms, false) END)::varchar AS column_default,
  _yes(NOT is_required AND NOT is_never_null) AS is_nullable, data_type,
  _pg_char_max_length(udt, greatest(modifier, domain_modifier)) AS character_maximum_length,
  _pg_char_octet_length(udt, greatest(modifier, domain_modifier)) AS character_octet_length,
  _pg_numeric_precision(udt, greatest(modifier, domain_modifier)) AS numeric_precision,
  _pg_numeric_precision_radix(udt, modifier) AS numeric_precision_radix,
  _pg_numeric_scale(udt, greatest(modifier, domain_modifier)) AS numeric_scale,
  _pg_datetime_precision(udt, greatest(modifier, domain_modifier)) AS datetime_precision,
  NULL::varchar AS interval_type, NULL::int4 AS interval_precision, NULL::name AS character_set_catalog,
  NULL::name AS character_set_schema, NULL::name AS character_set_name,
  CASE WHEN collation_oid > 100 THEN catalog_name END AS collation_catalog,
  CASE WHEN collation_oid > 100 THEN 'pg_catalog'::name END AS collation_schema,
  (CASE collation_oid WHEN 950 THEN 'C' WHEN 951 THEN 'POSIX' END)::name AS collation_name,
  CASE WHEN domain_name IS NOT NULL THEN catalog_name END AS domain_catalog, domain_schema, domain_name,
  catalog_name AS udt_catalog, udt_schema, udt_name, NULL::name AS scope_catalog, NULL::name AS scope_schema,
  NULL::name AS scope_name, NULL::int4 AS maximum_cardinality, number::text::name AS dtd_identifier,
  _yes(false) AS is_self_referencing, _yes(identity <> '') AS is_identity,
  (CASE identity WHEN 'a' THEN 'ALWAYS' WHEN 'd' THEN 'BY DEFAULT' END)::varchar AS identity_generation,
  seqstart::varchar AS identity_start, seqincrement::varchar AS identity_increment, seqmax::varchar AS identity_maximum,
  seqmin::varchar AS identity_minimum, _yes(seqcycle) AS identity_cycle,
  (CASE generated WHEN '' THEN 'NEVER' ELSE 'ALWAYS' END)::varchar AS is_generated,
  (CASE WHEN generated <> '' THEN _form(forms, false) END)::varchar AS generation_expression,
  _yes(kind = 'r') AS is_updatable
FROM _columns c JOIN _named r ON r.oid = relation JOIN _described t ON t.oid = type
  LEFT JOIN pg_sequence ON seqrelid = sequence AND identity <> ''
WHERE kind <> 'i';

CREATE VIEW information_schema.column_udt_usage AS
SELECT udt_catalog, udt_schema, udt_name, table_catalog, table_schema, table_name, column_name
FROM information_schema.columns;

CREATE VIEW information_schema.column_domain_usage AS
SELECT domain_catalog, domain_schema, domain_name, table_catalog, table_schema, table_name, column_name
FROM information_schema.columns WHERE domain_name IS NOT NULL;

CREATE VIEW information_schema.domains AS
SELECT current_database() AS domain_catalog, domain_schema, domain_name, data_type,
  _pg_char_max_length(udt, domain_modifier) AS character_maximum_length,
  _pg_char_octet_length(udt, domain_modifier) AS character_octet_length, NULL::name AS collation_name,
  _pg_numeric_precision(udt, domain_modifier) AS numeric_precision,
  _pg_numeric_precision_radix(udt, domain_modifier) AS numeric_precision_radix,
  _pg_numeric_scale(udt, domain_modifier) AS numeric_scale,
  _pg_datetime_precision(udt, domain_modifier) AS datetime_precision,
  _form(default_forms, false)::varchar AS domain_default, current_database() AS udt_catalog, udt_schema, udt_name
FROM _described WHERE domain_name IS NOT NULL;

CREATE VIEW information_schema.domain_constraints AS
SELECT current_database() AS constraint_catalog, domain_schema AS constraint_schema, name AS constraint_name,
  current_database() AS domain_catalog, domain_schema, domain_name, _yes(false) AS is_deferrable,
  _yes(false) AS initially_deferred
FROM _constraints c JOIN _described t ON t.oid = c.domain;

CREATE VIEW information_schema.sequences AS
SELECT catalog_name AS sequence_catalog, schema_name AS sequence_schema, name AS sequence_name,
  format_type(seqtypid, -1)::varchar AS data_type, _pg_numeric_precision(seqtypid, -1) AS numeric_precision,
  2 AS numeric_precision_radix, 0 AS numeric_scale, seqstart::varchar AS start_value, seqmin::varchar AS minimum_value,
  seqmax::varchar AS maximum_value, seqincrement::varchar AS increment, _yes(seqcycle) AS cycle_option
FROM pg_sequence JOIN _named ON oid = seqrelid
WHERE seqrelid NOT IN (SELECT objid FROM pg_depend WHERE classid = 1259 AND deptype = 'i');

CREATE VIEW information_schema.routines AS
SELECT current_database() AS specific_catalog, s.name AS specific_schema, (r.name || '_' || r.oid)::name
  AS specific_name,
  current_database() AS routine_catalog, s.name AS routine_schema, r.name AS routine_name,
  (CASE kind WHEN 'p' THEN 'PROCEDURE' ELSE 'FUNCTION' END)::varchar AS routine_type, data_type,
  CASE kind WHEN 'f' THEN current_database() END AS type_udt_catalog, udt_schema AS type_udt_schema,
  udt_name AS type_udt_name, (CASE language WHEN 14 THEN 'SQL' ELSE 'EXTERNAL' END)::varchar AS routine_body,
  body::varchar AS routine_definition, NULL::varchar AS external_name,
  (CASE language WHEN 14 THEN 'SQL' ELSE 'PLPGSQL' END)::varchar AS external_language,
  'GENERAL'::varchar AS parameter_style, _yes(volatility = 'i') AS is_deterministic,
  'MODIFIES'::varchar AS sql_data_access, CASE kind WHEN 'f' THEN _yes(is_strict) END AS is_null_call,
  (CASE WHEN is_definer THEN 'DEFINER' ELSE 'INVOKER' END)::varchar AS security_type
FROM _routines r JOIN _schemas s ON s.oid = namespace LEFT JOIN _described t ON t.oid = result AND kind = 'f';

CREATE VIEW information_schema.parameters AS
SELECT current_database() AS specific_catalog, s.name AS specific_schema, (r.name || '_' || r.oid)::name
  AS specific_name,
  place::int4 AS ordinal_position,
  (CASE coalesce(modes[place::int4], 'i') WHEN 'i' THEN 'IN' WHEN 'b' THEN 'INOUT' ELSE 'OUT' END)::varchar
    AS parameter_mode,
  _yes(false) AS is_result, _yes(false) AS as_locator, nullif(names[place::int4], '')::name AS parameter_name,
  data_type,
  NULL::int4 AS character_maximum_length, NULL::int4 AS numeric_precision, NULL::int4 AS numeric_scale,
  current_database() AS udt_catalog, udt_schema, udt_name, defaults[place::int4]::varchar AS parameter_default
FROM _routines r JOIN _schemas s ON s.oid = namespace
  CROSS JOIN unnest(coalesce(all_types, ARRAY(SELECT unnest(inputs)))) WITH ORDINALITY AS p (type, place)
  JOIN _described t ON t.oid = p.type;

CREATE VIEW information_schema.triggers AS
SELECT catalog_name AS trigger_catalog, schema_name AS trigger_schema, t.name AS trigger_name,
  column2::varchar AS event_manipulation, catalog_name AS event_object_catalog, schema_name AS event_object_schema,
  r.name AS event_object_table,
  (rank() OVER (PARTITION BY relation, column1, bits & 3 ORDER BY t.name))::int4 AS action_order,
  _form(condition, false)::varchar AS action_condition, action::varchar AS action_statement,
  (CASE bits & 1 WHEN 1 THEN 'ROW' ELSE 'STATEMENT' END)::varchar AS action_orientation,
  (CASE bits & 2 WHEN 2 THEN 'BEFORE' ELSE 'AFTER' END)::varchar AS action_timing,
  NULL::name AS action_reference_old_table, NULL::name AS action_reference_new_table,
  NULL::name AS action_reference_old_row, NULL::name AS action_reference_new_row, NULL::timestamptz AS created
FROM _triggers t JOIN _named r ON r.oid = relation
  JOIN (VALUES (4, 'INSERT'), (8, 'DELETE'), (16, 'UPDATE')) AS events ON bits & column1 <> 0;

CREATE VIEW information_schema.triggered_update_columns AS
SELECT catalog_name AS trigger_catalog, schema_name AS trigger_schema, t.name AS trigger_name,
  catalog_name AS event_object_catalog, schema_name AS event_object_schema, r.name AS event_object_table,
  c.name AS event_object_column
FROM _triggers t JOIN _named r ON r.oid = t.relation JOIN _columns c ON c.relation = r.oid AND number = ANY (keys);

CREATE VIEW information_schema.table_constraints AS
SELECT catalog_name AS constraint_catalog, schema_name AS constraint_schema, c.name AS constraint_name,
  catalog_name AS table_catalog, schema_name AS table_schema, r.name AS table_name,
  (CASE c.kind WHEN 'p' THEN 'PRIMARY KEY' WHEN 'u' THEN 'UNIQUE' WHEN 'f' THEN 'FOREIGN KEY' ELSE 'CHECK' END)::varchar
    AS constraint_type,
  _yes(is_deferrable) AS is_deferrable, _yes(is_deferred) AS initially_deferred, _yes(true) AS enforced,
  CASE c.kind WHEN 'u' THEN _yes(true) END AS nulls_distinct
FROM _constraints c JOIN _named r ON r.oid = relation;

CREATE VIEW information_schema.check_constraints AS
SELECT current_database() AS constraint_catalog, s.name AS constraint_schema, c.name AS constraint_name,
  substr(_form(forms, false), 7)::varchar AS check_clause
FROM _constraints c JOIN _schemas s ON s.oid = namespace WHERE kind = 'c';

CREATE VIEW information_schema.key_column_usage AS
SELECT catalog_name AS constraint_catalog, schema_name AS constraint_schema, c.name AS constraint_name,
  catalog_name AS table_catalog, schema_name AS table_schema, r.name AS table_name, a.name AS column_name,
  k.place::int4 AS ordinal_position,
  (SELECT array_position(i.keys, c.parent_keys[k.place::int4]) + 1 FROM _indexes i WHERE c.kind = 'f'
  AND i.oid = c.index)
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
