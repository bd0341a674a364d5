-- The relations of pg_catalog that are queries of those in relations.txt. The client's role has the oid 10.

CREATE VIEW pg_namespace AS
SELECT oid, name AS nspname, (CASE oid WHEN 2200 THEN 6171 ELSE 10 END)::oid AS nspowner,
  CASE oid WHEN 2200 THEN ARRAY['pg_database_owner=UC/pg_database_owner', '=U/pg_database_owner'] END AS nspacl
FROM _schemas;

CREATE VIEW pg_class AS
SELECT oid, name AS relname, namespace AS relnamespace, row_type AS reltype, 0::oid AS reloftype, 10::oid AS relowner,
  method AS relam, oid AS relfilenode, 0::oid AS reltablespace, 0 AS relpages, (-1)::float4 AS reltuples,
  0 AS relallvisible, 0::oid AS reltoastrelid, has_index AS relhasindex, false AS relisshared,
  persistence AS relpersistence, kind AS relkind, width AS relnatts, checks AS relchecks, kind = 'v' AS relhasrules,
  has_triggers AS relhastriggers, false AS relhassubclass, false AS relrowsecurity, false AS relforcerowsecurity,
  true AS relispopulated, replica_identity AS relreplident, false AS relispartition,
  0::oid AS relrewrite, 0::oid AS relfrozenxid, 0::oid AS relminmxid, NULL::text[] AS relacl, options AS reloptions,
  NULL::text AS relpartbound
FROM _relations;

CREATE VIEW pg_attribute AS
SELECT c.relation AS attrelid, c.name AS attname, type AS atttypid, statistics AS attstattarget, size AS attlen,
  number AS attnum, (category = 'A')::int AS attndims, -1 AS attcacheoff, c.modifier AS atttypmod,
  size BETWEEN 1 AND 8 AS attbyval, 'i'::"char" AS attalign, c.storage AS attstorage, ''::"char" AS attcompression,
  c.is_required AS attnotnull, c.forms IS NOT NULL AS atthasdef, false AS atthasmissing, identity AS attidentity,
  generated AS attgenerated, false AS attisdropped, true AS attislocal, 0 AS attinhcount,
  c.collation_oid AS attcollation, NULL::text[] AS attacl, NULL::text[] AS attoptions, NULL::text[] AS attfdwoptions,
  NULL::text[] AS attmissingval
FROM _columns c JOIN _types t ON t.oid = type;

CREATE VIEW pg_attrdef AS
SELECT (relation::int8 + 999 - number)::oid AS oid, relation AS adrelid, number AS adnum, forms AS adbin
FROM _columns WHERE forms IS NOT NULL;

CREATE VIEW pg_type AS
SELECT oid, name AS typname, namespace AS typnamespace, 10::oid AS typowner, size AS typlen,
  size BETWEEN 1 AND 8 AS typbyval, kind AS typtype, category AS typcategory, is_preferred AS typispreferred,
  true AS typisdefined, ','::"char" AS typdelim, relation AS typrelid, 0::regproc AS typsubscript, element AS typelem,
  array_type AS typarray, input::regproc AS typinput, 0::regproc AS typoutput, 0::regproc AS typreceive,
  0::regproc AS typsend, 0::regproc AS typmodin, 0::regproc AS typmodout, 0::regproc AS typanalyze,
  'i'::"char" AS typalign, storage AS typstorage, is_required AS typnotnull, base AS typbasetype, modifier AS typtypmod,
  0 AS typndims, collation_oid AS typcollation, forms AS typdefaultbin, _form(forms, false) AS typdefault,
  NULL::text[] AS typacl
FROM _types;

CREATE VIEW pg_index AS
SELECT oid AS indexrelid, relation AS indrelid, cardinality(keys)::int2 AS indnatts,
  cardinality(options)::int2 AS indnkeyatts, is_unique AS indisunique, false AS indnullsnotdistinct,
  is_primary AS indisprimary, false AS indisexclusion, true AS indimmediate, is_clustered AS indisclustered, true
  AS indisvalid,
  false AS indcheckxmin, true AS indisready, true AS indislive, is_replica_identity AS indisreplident, keys AS indkey,
  collations AS indcollation, classes AS indclass, options AS indoption,
  expressions AS indexprs, predicate AS indpred
FROM _indexes;

CREATE VIEW pg_constraint AS
SELECT oid, name AS conname, namespace AS connamespace, kind AS contype, is_deferrable AS condeferrable,
  is_deferred AS condeferred, is_valid AS convalidated, relation AS conrelid, domain AS contypid, index AS conindid,
  0::oid AS conparentid, parent AS confrelid, on_update AS confupdtype, on_delete AS confdeltype,
  (CASE kind WHEN 'f' THEN 's' ELSE ' ' END)::"char" AS confmatchtype, true AS conislocal, 0 AS coninhcount,
  kind <> 'c' AS connoinherit, keys AS conkey, parent_keys AS confkey, NULL::int2[] AS confdelsetcols,
  NULL::oid[] AS conexclop, expression AS conbin
FROM _constraints;

CREATE VIEW pg_proc AS
SELECT oid, name AS proname, namespace AS pronamespace, 10::oid AS proowner, language AS prolang, cost AS procost,
  estimate AS prorows, 0::oid AS provariadic, 0::regproc AS prosupport, kind AS prokind, is_definer AS prosecdef,
  is_leakproof AS proleakproof, is_strict AS proisstrict, is_set AS proretset, volatility AS provolatile,
  parallel AS proparallel, cardinality(inputs)::int2 AS pronargs,
  cardinality(array_remove(defaults, NULL))::int2 AS pronargdefaults, result AS prorettype, inputs AS proargtypes,
  all_types AS proallargtypes, modes AS proargmodes, names AS proargnames,
  _only_form(nullif(array_to_string(defaults, ', '), '')) AS proargdefaults, NULL::oid[] AS protrftypes, body AS prosrc,
  NULL::text AS probin, NULL::text AS prosqlbody, settings AS proconfig, NULL::text[] AS proacl
FROM _routines
UNION ALL
SELECT oid, name, 11::oid, 10::oid, 12::oid, 1::float4, 0::float4, 0::oid, 0::regproc, kind, false, false, false,
  is_set,
  volatility, 's', cardinality(inputs)::int2, 0::int2, result, inputs, NULL, NULL, NULL, NULL, NULL, name::text, NULL,
  NULL, NULL, NULL
FROM _built_ins;

-- What `regproc` and `regprocedure` need.
CREATE VIEW _functions AS
SELECT r.oid, r.name, s.name AS schema_name, path, is_visible, inputs FROM _routines r
  JOIN _schemas s ON s.oid = namespace
UNION ALL SELECT oid, name, 'pg_catalog', name::text, true, inputs FROM _built_ins;

CREATE VIEW pg_language AS
SELECT column1::oid AS oid, column2::name AS lanname, 10::oid AS lanowner, column2 = 'plpgsql' AS lanispl,
  column1 > 12 AS lanpltrusted, 0::oid AS lanplcallfoid, 0::oid AS laninline, 0::oid AS lanvalidator,
  NULL::text[] AS lanacl
FROM (VALUES (12, 'internal'), (14, 'sql'), (13002, 'plpgsql')) AS languages;

CREATE VIEW pg_trigger AS
SELECT oid, relation AS tgrelid, 0::oid AS tgparentid, name AS tgname, routine AS tgfoid, bits AS tgtype,
  (CASE WHEN is_enabled THEN 'O' ELSE 'D' END)::"char" AS tgenabled, false AS tgisinternal, 0::oid AS tgconstrrelid,
  0::oid AS tgconstrindid, 0::oid AS tgconstraint, false AS tgdeferrable, false AS tginitdeferred,
  cardinality(arguments)::int2 AS tgnargs, keys AS tgattr,
  decode(array_to_string(ARRAY(SELECT encode(convert_to(word, 'UTF8'), 'hex') || '00' FROM unnest(arguments) word), ''),
    'hex') AS tgargs,
  condition AS tgqual, NULL::name AS tgoldtable, NULL::name AS tgnewtable
FROM _triggers;

CREATE VIEW pg_rewrite AS
SELECT oid, '_RETURN'::name AS rulename, oid AS ev_class, '1'::"char" AS ev_type, 'O'::"char" AS ev_enabled,
  true AS is_instead
FROM _relations WHERE definition IS NOT NULL;

CREATE VIEW pg_extension AS
SELECT oid, name AS extname, 10::oid AS extowner, namespace AS extnamespace, name <> 'plpgsql' AS extrelocatable,
  version AS extversion, NULL::oid[] AS extconfig, NULL::text[] AS extcondition
FROM _extensions WHERE namespace IS NOT NULL;

CREATE VIEW pg_available_extensions AS
SELECT name, version AS default_version, CASE WHEN namespace IS NOT NULL THEN version END AS installed_version, comment
FROM _extensions;

CREATE VIEW pg_available_extension_versions AS
SELECT name, version, namespace IS NOT NULL AS installed, false AS superuser, true AS trusted,
  name <> 'plpgsql' AS relocatable, NULL::name AS schema, NULL::name[] AS requires, comment
FROM _extensions;

CREATE VIEW pg_sequences AS
SELECT s.name AS schemaname, r.name AS sequencename, current_user AS sequenceowner, seqtypid::regtype AS data_type,
  seqstart AS start_value, seqmin AS min_value, seqmax AS max_value, seqincrement AS increment_by, seqcycle AS cycle,
  seqcache AS cache_size, pg_sequence_last_value(quote_ident(s.name) || '.' || quote_ident(r.name)) AS last_value
FROM pg_sequence JOIN _relations r ON r.oid = seqrelid JOIN _schemas s ON s.oid = namespace;

CREATE VIEW pg_tables AS
SELECT s.name AS schemaname, r.name AS tablename, current_user AS tableowner, NULL::name AS tablespace,
  has_index AS hasindexes, false AS hasrules, has_triggers AS hastriggers, false AS rowsecurity
FROM _relations r JOIN _schemas s ON s.oid = namespace WHERE kind = 'r';

CREATE VIEW pg_views AS
SELECT s.name AS schemaname, r.name AS viewname, current_user AS viewowner, definition
FROM _relations r JOIN _schemas s ON s.oid = namespace WHERE kind = 'v';

CREATE VIEW pg_indexes AS
SELECT s.name AS schemaname, t.name AS tablename, r.name AS indexname, NULL::name AS tablespace,
  _form(i.forms, false) AS indexdef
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
SELECT column1::oid AS oid, column2::name AS amname, 0::regproc AS amhandler, column3::"char" AS amtype
FROM (VALUES (2, 'heap', 't'), (403, 'btree', 'i'), (405, 'hash', 'i'), (783, 'gist', 'i'), (2742, 'gin', 'i'),
  (3580, 'brin', 'i'), (4000, 'spgist', 'i'), (9008, 'ivfflat', 'i'), (9009, 'hnsw', 'i')) AS methods;

CREATE VIEW pg_opclass AS
SELECT oid, method AS opcmethod, name AS opcname, 11::oid AS opcnamespace, 10::oid AS opcowner, 0::oid AS opcfamily,
  type AS opcintype, is_default AS opcdefault, 0::oid AS opckeytype
FROM _classes;

CREATE VIEW pg_collation AS
SELECT column1::oid AS oid, column2::name AS collname, 11::oid AS collnamespace, 10::oid AS collowner,
  column3::"char" AS collprovider, true AS collisdeterministic, -1 AS collencoding, column4::name AS collcollate,
  column4::name AS collctype, NULL::text AS colliculocale, NULL::text AS collversion
FROM (VALUES (100, 'default', 'd', ''), (950, 'C', 'c', 'C'), (951, 'POSIX', 'c', 'POSIX')) AS collations;

CREATE VIEW pg_tablespace AS
SELECT 1663::oid AS oid, 'pg_default'::name AS spcname, 10::oid AS spcowner, NULL::text[] AS spcacl,
  NULL::text[] AS spcoptions;

CREATE VIEW pg_database AS
SELECT 1::oid AS oid, current_database() AS datname, 10::oid AS datdba, 6 AS encoding, 'C'::name AS datcollate,
  'C'::name AS datctype, false AS datistemplate, true AS datallowconn, -1 AS datconnlimit, 13000::oid AS datlastsysoid,
  0::oid AS datfrozenxid, 0::oid AS datminmxid, 1663::oid AS dattablespace, 'c'::"char" AS datlocprovider,
  NULL::text AS daticulocale, NULL::text AS datcollversion, NULL::text[] AS datacl;

CREATE VIEW pg_roles AS
SELECT pg_get_userbyid(column1) AS rolname, false AS rolsuper, true AS rolinherit, false AS rolcreaterole,
  false AS rolcreatedb, column1 = 10 AS rolcanlogin, false AS rolreplication, -1 AS rolconnlimit,
  '********' AS rolpassword, NULL::timestamptz AS rolvaliduntil, false AS rolbypassrls, NULL::text[] AS rolconfig,
  column1::oid AS oid
FROM (VALUES (10), (6171)) AS roles;

CREATE VIEW pg_user AS
SELECT rolname AS usename, oid AS usesysid, rolcreatedb AS usecreatedb, rolsuper AS usesuper, rolreplication AS userepl,
  rolbypassrls AS usebypassrls, rolpassword AS passwd, rolvaliduntil AS valuntil, rolconfig AS useconfig
FROM pg_roles WHERE rolcanlogin;

CREATE VIEW pg_settings AS
SELECT key AS name, value AS setting, NULL::text AS unit, NULL::text AS category, NULL::text AS short_desc,
  'user' AS context, 'string' AS vartype, 'session' AS source, value AS boot_val, value AS reset_val
FROM jsonb_each_text(_session() -> 'settings');
