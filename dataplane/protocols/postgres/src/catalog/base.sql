-- The views that the others are built on. Their column names start with an underscore, so that they never
-- capture a name in the argument of a function.
--
-- An object's oid is its rowid in sqlite_schema times 1,000, plus 100,000. A table's primary key has the next
-- oid, and its foreign keys follow.

CREATE VIEW _pg_objects AS
SELECT CAST(rowid * 1000 + 100000 AS INT) AS _oid, type AS _kind, name AS _name, tbl_name AS _owner, sql AS _sql
FROM main.sqlite_schema
WHERE tbl_name NOT GLOB 'sqlite_*' AND tbl_name NOT GLOB '_orion_*'
  AND tbl_name NOT IN (SELECT name FROM pragma_table_list WHERE type = 'shadow');

CREATE VIEW _pg_tables AS
SELECT _oid AS _table, _name AS _table_name, _kind AS _table_kind, _sql AS _table_sql
FROM _pg_objects WHERE _kind IN ('table', 'view');

CREATE VIEW _pg_columns AS
SELECT _table, _table_name, c.cid + 1 AS _number, c.name AS _column, c.dflt_value AS _default,
  c."notnull" OR c.pk > 0 AS _is_required, c.hidden > 1 AS _is_generated,
  coalesce((SELECT _type FROM _pg_types WHERE upper(c.type) REGEXP _pattern), 25) AS _column_type
FROM _pg_tables, pragma_table_xinfo(_table_name) c WHERE c.hidden <> 1;

-- One row for each column of a primary key (p), unique constraint (u), foreign key (f) or other index (c).
CREATE VIEW _pg_key_columns AS
SELECT _table + 1 AS _key, _table_name || '_pkey' AS _key_name, 'p' AS _key_kind, _table, _table_name,
  c.pk AS _position, c.name AS _column, c.cid + 1 AS _number, true AS _is_unique, NULL AS _key_sql,
  NULL AS _parent, NULL AS _parent_column, NULL AS _on_update, NULL AS _on_delete
FROM _pg_tables, pragma_table_xinfo(_table_name) c WHERE _table_kind = 'table' AND c.pk > 0
UNION ALL
SELECT _oid, _name, i.origin, _table, _table_name, c.seqno + 1, c.name, max(c.cid + 1, 0), i."unique", _sql,
  NULL, NULL, NULL, NULL
FROM _pg_tables CROSS JOIN pragma_index_list(_table_name) i CROSS JOIN pragma_index_info(i.name) c
  CROSS JOIN _pg_objects
WHERE i.origin <> 'pk' AND _kind = 'index' AND _name = i.name
UNION ALL
SELECT _table + 2 + k.id, _table_name || '_fkey' || (k.id + 1), 'f', _table, _table_name, k.seq + 1, k."from",
  (SELECT cid + 1 FROM pragma_table_xinfo(_table_name) WHERE name = k."from"), false, NULL, k."table",
  coalesce(k."to", (SELECT name FROM pragma_table_xinfo(k."table") WHERE pk = k.seq + 1)), k.on_update, k.on_delete
FROM _pg_tables, pragma_foreign_key_list(_table_name) k;

CREATE VIEW _pg_keys AS
SELECT CAST(_key AS INT) AS _key, _key_name, _key_kind, CAST(_table AS INT) AS _table, _table_name, _is_unique,
  _key_sql, _parent, _on_update, _on_delete, count(*) AS _width,
  json_group_array(_number ORDER BY _position) AS _numbers,
  '(' || group_concat(quote_ident(_column), ', ' ORDER BY _position) || ')' AS _list,
  '(' || group_concat(quote_ident(_parent_column), ', ' ORDER BY _position) || ')' AS _parent_list
FROM _pg_key_columns GROUP BY 1;

CREATE VIEW _pg_relations AS
SELECT _table AS _relation, _table_name AS _relation_name, iif(_table_kind = 'view', 'v', 'r') AS _relation_kind
FROM _pg_tables
UNION ALL
SELECT _key, _key_name, 'i' FROM _pg_keys WHERE _key_kind <> 'f';

CREATE VIEW _pg_schemas AS
SELECT CAST(column1 AS INT) AS _schema, column2 AS _schema_name
FROM (VALUES (11, 'pg_catalog'), (2200, 'public'), (13000, 'information_schema'));

CREATE VIEW _pg_settings AS
SELECT key AS _setting, value AS _value FROM json_each(:session, '$.settings');
