-- A column's type is inferred from its expression. An oid needs the affinity of a CAST, because psql compares
-- it with a string.

CREATE VIEW pg_namespace AS
SELECT CAST(_schema AS INT) AS oid, _schema_name AS nspname, 10 AS nspowner, NULL AS nspacl FROM _pg_schemas;

CREATE VIEW pg_class AS
SELECT CAST(_relation AS INT) AS oid, _relation_name AS relname, CAST(2200 AS INT) AS relnamespace,
  _relation_kind AS relkind, 10 AS relowner, CASE _relation_kind WHEN 'r' THEN 2 WHEN 'i' THEN 403 ELSE 0 END AS relam,
  _relation IN (SELECT _table FROM _pg_keys WHERE _key_kind <> 'f') AS relhasindex,
  _relation_kind <> 'i' AS relhastriggers, false AS relhasrules, false AS relhassubclass, false AS relrowsecurity,
  false AS relforcerowsecurity, false AS relispartition, 0 AS relchecks, 0 AS reltype, 0 AS reloftype,
  0 AS reltablespace, 0 AS reltoastrelid, 0 AS relpages, -1.0 AS reltuples, 'p' AS relpersistence,
  'd' AS relreplident, NULL AS relacl, NULL AS reloptions, NULL AS relpartbound
FROM _pg_relations;

CREATE VIEW pg_attribute AS
SELECT CAST(_table AS INT) AS attrelid, _column AS attname, CAST(_column_type AS INT) AS atttypid,
  CAST(_number AS INT) AS attnum, -1 AS attlen, -1 AS atttypmod, _is_required = 1 AS attnotnull,
  _default IS NOT NULL AS atthasdef, false AS attisdropped, true AS attislocal, '' AS attidentity,
  '' AS attgenerated, 0 AS attcollation, 0 AS attndims, 'p' AS attstorage, '' AS attcompression,
  -1 AS attstattarget, NULL AS attacl
FROM _pg_columns;

CREATE VIEW pg_attrdef AS
SELECT CAST(_table AS INT) AS adrelid, CAST(_number AS INT) AS adnum, _default AS adbin
FROM _pg_columns WHERE _default IS NOT NULL;

CREATE VIEW pg_type AS
SELECT CAST(_type AS INT) AS oid, _type_name AS typname, 11 AS typnamespace, 10 AS typowner,
  CAST(_length AS INT) AS typlen, 'b' AS typtype, 'U' AS typcategory, ',' AS typdelim, 0 AS typrelid, 0 AS typelem,
  0 AS typarray, 0 AS typbasetype, -1 AS typtypmod, 0 AS typcollation, false AS typnotnull, NULL AS typdefault,
  _type_name || 'in' AS typinput
FROM _pg_types;

CREATE VIEW pg_index AS
SELECT CAST(_key AS INT) AS indexrelid, CAST(_table AS INT) AS indrelid, CAST(_width AS INT) AS indnatts,
  CAST(_width AS INT) AS indnkeyatts, _is_unique = 1 AS indisunique, _key_kind = 'p' AS indisprimary,
  false AS indisclustered, true AS indisvalid, true AS indimmediate, false AS indisreplident, _numbers AS indkey,
  false AS indnullsnotdistinct, NULL AS indexprs, NULL AS indpred
FROM _pg_keys WHERE _key_kind <> 'f';

CREATE VIEW pg_constraint AS
SELECT CAST(_key AS INT) AS oid, _key_name AS conname, 2200 AS connamespace, _key_kind AS contype,
  CAST(_table AS INT) AS conrelid, CAST(iif(_key_kind = 'f', 0, _key) AS INT) AS conindid,
  CAST(coalesce((SELECT t._table FROM _pg_tables t WHERE t._table_name = _parent COLLATE NOCASE), 0) AS INT) AS confrelid,
  _numbers AS conkey, 0 AS conparentid, false AS condeferrable, false AS condeferred, true AS convalidated,
  false AS connoinherit, true AS conislocal, 0 AS coninhcount
FROM _pg_keys WHERE _key_kind <> 'c';

CREATE VIEW pg_trigger AS
SELECT CAST(_oid AS INT) AS oid, _name AS tgname, CAST(_table AS INT) AS tgrelid, 'O' AS tgenabled,
  false AS tgisinternal, 0 AS tgparentid, 0 AS tgconstraint
FROM _pg_objects JOIN _pg_tables ON _table_name = _owner COLLATE NOCASE WHERE _kind = 'trigger';

CREATE VIEW pg_tables AS
SELECT 'public' AS schemaname, _table_name AS tablename, current_user AS tableowner, NULL AS tablespace
FROM _pg_tables WHERE _table_kind = 'table';

CREATE VIEW pg_views AS
SELECT 'public' AS schemaname, _table_name AS viewname, current_user AS viewowner, _table_sql AS definition
FROM _pg_tables WHERE _table_kind = 'view';

CREATE VIEW pg_indexes AS
SELECT 'public' AS schemaname, _table_name AS tablename, _key_name AS indexname, NULL AS tablespace,
  pg_get_indexdef(k._key) AS indexdef
FROM _pg_keys k WHERE _key_kind <> 'f';

CREATE VIEW pg_am AS SELECT 2 AS oid, 'sqlite' AS amname UNION ALL SELECT 403, 'btree';

CREATE VIEW pg_database AS
SELECT 1 AS oid, current_database() AS datname, 10 AS datdba, 6 AS encoding, 'C' AS datcollate, 'C' AS datctype,
  false AS datistemplate, true AS datallowconn, -1 AS datconnlimit, 'c' AS datlocprovider,
  NULL AS daticulocale, NULL AS datacl;

CREATE VIEW pg_roles AS
SELECT 10 AS oid, current_user AS rolname, false AS rolsuper, true AS rolinherit, false AS rolcreaterole,
  false AS rolcreatedb, true AS rolcanlogin, false AS rolreplication, false AS rolbypassrls, -1 AS rolconnlimit,
  NULL AS rolvaliduntil;

CREATE VIEW pg_settings AS SELECT _setting AS name, _value AS setting FROM _pg_settings;

-- SQLite has none of the following objects, but clients look for them.

CREATE VIEW pg_collation AS
SELECT NULL AS oid, NULL AS collname LIMIT 0;
CREATE VIEW pg_depend AS
SELECT NULL AS classid, NULL AS objid, NULL AS refclassid, NULL AS refobjid, NULL AS refobjsubid,
  NULL AS deptype LIMIT 0;
CREATE VIEW pg_description AS
SELECT NULL AS objoid, NULL AS classoid, NULL AS objsubid, NULL AS description LIMIT 0;
CREATE VIEW pg_enum AS
SELECT NULL AS oid, NULL AS enumtypid, NULL AS enumsortorder, NULL AS enumlabel LIMIT 0;
CREATE VIEW pg_extension AS
SELECT NULL AS oid, NULL AS extname, NULL AS extnamespace, NULL AS extversion LIMIT 0;
CREATE VIEW pg_inherits AS
SELECT NULL AS inhrelid, NULL AS inhparent, NULL AS inhseqno, NULL AS inhdetachpending LIMIT 0;
CREATE VIEW pg_matviews AS
SELECT NULL AS schemaname, NULL AS matviewname, NULL AS definition LIMIT 0;
CREATE VIEW pg_policy AS
SELECT NULL AS polname, NULL AS polrelid, NULL AS polcmd, NULL AS polpermissive, NULL AS polroles,
  NULL AS polqual, NULL AS polwithcheck LIMIT 0;
CREATE VIEW pg_publication AS
SELECT NULL AS oid, NULL AS pubname, NULL AS puballtables LIMIT 0;
CREATE VIEW pg_publication_rel AS
SELECT NULL AS prpubid, NULL AS prrelid LIMIT 0;
CREATE VIEW pg_range AS
SELECT NULL AS rngtypid, NULL AS rngsubtype, NULL AS rngmultitypid LIMIT 0;
CREATE VIEW pg_statistic_ext AS
SELECT NULL AS oid, NULL AS stxrelid, NULL AS stxname, NULL AS stxnamespace, NULL AS stxkind,
  NULL AS stxstattarget LIMIT 0;
