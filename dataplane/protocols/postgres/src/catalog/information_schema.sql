CREATE VIEW "information_schema.schemata" AS
SELECT current_database() AS catalog_name, _schema_name AS schema_name, current_user AS schema_owner
FROM _pg_schemas;

CREATE VIEW "information_schema.tables" AS
SELECT current_database() AS table_catalog, 'public' AS table_schema, _table_name AS table_name,
  iif(_table_kind = 'view', 'VIEW', 'BASE TABLE') AS table_type,
  iif(_table_kind = 'view', 'NO', 'YES') AS is_insertable_into
FROM _pg_tables;

CREATE VIEW "information_schema.views" AS
SELECT current_database() AS table_catalog, 'public' AS table_schema, _table_name AS table_name,
  _table_sql AS view_definition
FROM _pg_tables WHERE _table_kind = 'view';

CREATE VIEW "information_schema.columns" AS
SELECT current_database() AS table_catalog, 'public' AS table_schema, _table_name AS table_name,
  _column AS column_name, CAST(_number AS INT) AS ordinal_position, _default AS column_default,
  iif(_is_required, 'NO', 'YES') AS is_nullable, format_type(_column_type, NULL) AS data_type,
  CAST(NULL AS INT) AS character_maximum_length, CAST(NULL AS INT) AS numeric_precision,
  CAST(NULL AS INT) AS numeric_precision_radix, CAST(NULL AS INT) AS numeric_scale,
  CAST(NULL AS INT) AS datetime_precision, NULL AS collation_name, NULL AS domain_name, 'pg_catalog' AS udt_schema,
  (SELECT _type_name FROM _pg_types WHERE _type = _column_type) AS udt_name, 'NO' AS is_identity,
  iif(_is_generated, 'ALWAYS', 'NEVER') AS is_generated
FROM _pg_columns;

CREATE VIEW "information_schema.table_constraints" AS
SELECT current_database() AS constraint_catalog, 'public' AS constraint_schema, _key_name AS constraint_name,
  current_database() AS table_catalog, 'public' AS table_schema, _table_name AS table_name,
  CASE _key_kind WHEN 'p' THEN 'PRIMARY KEY' WHEN 'u' THEN 'UNIQUE' ELSE 'FOREIGN KEY' END AS constraint_type
FROM _pg_keys WHERE _key_kind <> 'c';

CREATE VIEW "information_schema.key_column_usage" AS
SELECT current_database() AS constraint_catalog, 'public' AS constraint_schema, _key_name AS constraint_name,
  current_database() AS table_catalog, 'public' AS table_schema, _table_name AS table_name,
  _column AS column_name, CAST(_position AS INT) AS ordinal_position
FROM _pg_key_columns WHERE _key_kind <> 'c';

CREATE VIEW "information_schema.constraint_column_usage" AS
SELECT current_database() AS table_catalog, 'public' AS table_schema, coalesce(_parent, _table_name) AS table_name,
  coalesce(_parent_column, _column) AS column_name, current_database() AS constraint_catalog,
  'public' AS constraint_schema, _key_name AS constraint_name
FROM _pg_key_columns WHERE _key_kind <> 'c';
