-- The relations of pg_catalog that have rows. The one role has the oid 10.

CREATE VIEW pg_namespace AS
SELECT oid, name AS nspname, 10::oid AS nspowner, NULL::text[] AS nspacl FROM _schemas;

CREATE VIEW pg_class AS
SELECT oid, name AS relname, namespace AS relnamespace, 0::oid AS reltype, 0::oid AS reloftype, 10::oid AS relowner,
  (CASE kind WHEN 'r' THEN 2 WHEN 'i' THEN 403 ELSE 0 END)::oid AS relam, oid AS relfilenode, 0::oid AS reltablespace,
  0 AS relpages, (-1)::float4 AS reltuples, 0 AS relallvisible, 0::oid AS reltoastrelid, has_index AS relhasindex,
  false AS relisshared, (CASE WHEN is_temporary THEN 't' ELSE 'p' END)::"char" AS relpersistence, kind AS relkind,
  width AS relnatts, checks AS relchecks, kind = 'v' AS relhasrules, kind = 'r' AS relhastriggers,
  false AS relhassubclass, false AS relrowsecurity, false AS relforcerowsecurity, true AS relispopulated,
  (CASE kind WHEN 'r' THEN 'd' ELSE 'n' END)::"char" AS relreplident, false AS relispartition, 0::oid AS relrewrite,
  NULL::text[] AS relacl, NULL::text[] AS reloptions, NULL::text AS relpartbound
FROM _relations;

CREATE VIEW pg_attribute AS
SELECT relation AS attrelid, c.name AS attname, type AS atttypid, -1 AS attstattarget, size AS attlen,
  number AS attnum, (category = 'A')::int AS attndims, -1 AS attcacheoff, modifier AS atttypmod,
  size BETWEEN 1 AND 8 AS attbyval, 'i'::"char" AS attalign,
  (CASE WHEN size < 0 THEN 'x' ELSE 'p' END)::"char" AS attstorage, ''::"char" AS attcompression,
  is_required AS attnotnull, expression IS NOT NULL AS atthasdef, false AS atthasmissing, identity AS attidentity,
  generated AS attgenerated, false AS attisdropped, true AS attislocal, 0 AS attinhcount,
  (is_text::int * 100)::oid AS attcollation, NULL::text[] AS attacl, NULL::text[] AS attoptions,
  NULL::text[] AS attfdwoptions
FROM _columns c JOIN _types t ON t.oid = type;

CREATE VIEW pg_attrdef AS
SELECT (relation::int8 + 999 - number)::oid AS oid, relation AS adrelid, number AS adnum, expression AS adbin
FROM _columns WHERE expression IS NOT NULL;

-- Drivers recognize an array by its input function.
CREATE VIEW _inputs AS
SELECT (oid::int8 + 20000)::oid AS oid, (name || 'in')::name AS name FROM _types WHERE name NOT LIKE '\_%'
UNION ALL SELECT 750::oid, 'array_in';

CREATE VIEW pg_type AS
SELECT oid, name AS typname, 11::oid AS typnamespace, 10::oid AS typowner, size AS typlen,
  size BETWEEN 1 AND 8 AS typbyval, 'b'::"char" AS typtype, category AS typcategory, is_preferred AS typispreferred,
  true AS typisdefined, ','::"char" AS typdelim, 0::oid AS typrelid, element AS typelem, array_type AS typarray,
  (CASE WHEN name LIKE '\_%' THEN 750 ELSE oid::int8 + 20000 END)::regproc AS typinput, 0::regproc AS typoutput,
  0::regproc AS typreceive, 0::regproc AS typsend, 0::regproc AS typmodin, 0::regproc AS typmodout,
  0::regproc AS typanalyze, 'i'::"char" AS typalign, (CASE WHEN size < 0 THEN 'x' ELSE 'p' END)::"char" AS typstorage,
  false AS typnotnull, 0::oid AS typbasetype, -1 AS typtypmod, 0 AS typndims, (is_text::int * 100)::oid AS typcollation,
  NULL::text AS typdefaultbin, NULL::text AS typdefault, NULL::text[] AS typacl
FROM _types;

CREATE VIEW pg_index AS
SELECT oid AS indexrelid, relation AS indrelid, cardinality(keys)::int2 AS indnatts,
  cardinality(keys)::int2 AS indnkeyatts, is_unique AS indisunique, is_primary AS indisprimary,
  false AS indisexclusion, true AS indimmediate, false AS indisclustered, true AS indisvalid, false AS indcheckxmin,
  true AS indisready, true AS indislive, false AS indisreplident, keys AS indkey,
  repeat('0 ', cardinality(keys))::oidvector AS indcollation, repeat('1978 ', cardinality(keys))::oidvector AS indclass,
  options AS indoption, expressions AS indexprs, predicate AS indpred
FROM _indexes;

CREATE VIEW pg_constraint AS
SELECT oid, name AS conname, namespace AS connamespace, kind AS contype, is_deferrable AS condeferrable,
  is_deferred AS condeferred, true AS convalidated, relation AS conrelid, 0::oid AS contypid, index AS conindid,
  0::oid AS conparentid, parent AS confrelid, on_update AS confupdtype, on_delete AS confdeltype,
  (CASE kind WHEN 'f' THEN 's' ELSE ' ' END)::"char" AS confmatchtype, true AS conislocal, 0 AS coninhcount,
  kind <> 'c' AS connoinherit, keys AS conkey, parent_keys AS confkey, NULL::oid[] AS conexclop, expression AS conbin
FROM _constraints;

CREATE VIEW pg_sequence AS
SELECT r.oid AS seqrelid, type AS seqtypid, start AS seqstart, 1::int8 AS seqincrement,
  CASE type WHEN 21 THEN 32767 WHEN 23 THEN 2147483647 ELSE 9223372036854775807 END AS seqmax, 1::int8 AS seqmin,
  1::int8 AS seqcache, false AS seqcycle
FROM _relations r JOIN _columns ON relation = owner AND number = owner_column;

-- Only a sequence's dependence on its column is listed.
CREATE VIEW pg_depend AS
SELECT 1259::oid AS classid, r.oid AS objid, 0 AS objsubid, 1259::oid AS refclassid, owner AS refobjid,
  number::int4 AS refobjsubid, (CASE identity WHEN '' THEN 'a' ELSE 'i' END)::"char" AS deptype
FROM _relations r JOIN _columns ON relation = owner AND number = owner_column;

CREATE VIEW pg_tables AS
SELECT s.name AS schemaname, r.name AS tablename, current_user AS tableowner, NULL::name AS tablespace,
  has_index AS hasindexes, false AS hasrules, false AS hastriggers, false AS rowsecurity
FROM _relations r JOIN _schemas s ON s.oid = namespace WHERE kind = 'r';

CREATE VIEW pg_views AS
SELECT s.name AS schemaname, r.name AS viewname, current_user AS viewowner, definition
FROM _relations r JOIN _schemas s ON s.oid = namespace WHERE kind = 'v';

CREATE VIEW pg_indexes AS
SELECT s.name AS schemaname, t.name AS tablename, r.name AS indexname, NULL::name AS tablespace, i.definition AS indexdef
FROM _indexes i JOIN _relations r ON r.oid = i.oid JOIN _relations t ON t.oid = i.relation
  JOIN _schemas s ON s.oid = t.namespace;

-- SQLite keeps no counts of rows or scans.
CREATE VIEW pg_stat_user_tables AS
SELECT r.oid AS relid, s.name AS schemaname, r.name AS relname, NULL::int8 AS seq_scan, NULL::int8 AS idx_scan,
  NULL::int8 AS n_live_tup, NULL::int8 AS n_dead_tup
FROM _relations r JOIN _schemas s ON s.oid = namespace WHERE kind = 'r';

CREATE VIEW pg_statio_all_tables AS
SELECT relid, schemaname, relname FROM pg_stat_user_tables;

CREATE VIEW pg_am AS
SELECT column1::oid AS oid, column2::name AS amname, column3::"char" AS amtype
FROM (VALUES (2, 'heap', 't'), (403, 'btree', 'i')) AS methods;

CREATE VIEW pg_opclass AS
SELECT 1978::oid AS oid, 403::oid AS opcmethod, 'default_ops'::name AS opcname, 11::oid AS opcnamespace,
  0::oid AS opcintype, true AS opcdefault;

CREATE VIEW pg_collation AS
SELECT 100::oid AS oid, 'default'::name AS collname, 11::oid AS collnamespace, 10::oid AS collowner,
  'd'::"char" AS collprovider, true AS collisdeterministic, -1 AS collencoding, ''::name AS collcollate,
  ''::name AS collctype;

CREATE VIEW pg_tablespace AS
SELECT 1663::oid AS oid, 'pg_default'::name AS spcname, 10::oid AS spcowner, NULL::text[] AS spcacl,
  NULL::text[] AS spcoptions;

CREATE VIEW pg_database AS
SELECT 1::oid AS oid, current_database() AS datname, 10::oid AS datdba, 6 AS encoding, 'C'::name AS datcollate,
  'C'::name AS datctype, false AS datistemplate, true AS datallowconn, -1 AS datconnlimit, 13000::oid AS datlastsysoid,
  1663::oid AS dattablespace, NULL::text[] AS datacl;

CREATE VIEW pg_roles AS
SELECT current_user AS rolname, false AS rolsuper, true AS rolinherit, false AS rolcreaterole, false AS rolcreatedb,
  true AS rolcanlogin, false AS rolreplication, -1 AS rolconnlimit, '********' AS rolpassword,
  NULL::timestamptz AS rolvaliduntil, false AS rolbypassrls, NULL::text[] AS rolconfig, 10::oid AS oid;

CREATE VIEW pg_user AS
SELECT rolname AS usename, oid AS usesysid, rolcreatedb AS usecreatedb, rolsuper AS usesuper, rolreplication AS userepl,
  rolbypassrls AS usebypassrls, rolpassword AS passwd, rolvaliduntil AS valuntil, rolconfig AS useconfig
FROM pg_roles;

CREATE VIEW pg_settings AS
SELECT key AS name, value AS setting, NULL::text AS unit, NULL::text AS category, NULL::text AS short_desc,
  'user' AS context, 'string' AS vartype, 'session' AS source, value AS boot_val, value AS reset_val
FROM jsonb_each_text(_session() -> 'settings');
