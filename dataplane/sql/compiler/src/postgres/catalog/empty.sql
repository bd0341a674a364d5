-- The kinds of objects that PostgreSQL's dialect cannot create here. Tools look for them all the same.

CREATE VIEW pg_auth_members AS
SELECT NULL::oid AS roleid, NULL::oid AS member, NULL::oid AS grantor, NULL::bool AS admin_option WHERE false;

CREATE VIEW pg_description AS
SELECT NULL::oid AS objoid, NULL::oid AS classoid, NULL::int4 AS objsubid, NULL::text AS description WHERE false;

CREATE VIEW pg_shdescription AS
SELECT NULL::oid AS objoid, NULL::oid AS classoid, NULL::text AS description WHERE false;

CREATE VIEW pg_enum AS
SELECT NULL::oid AS oid, NULL::oid AS enumtypid, NULL::float4 AS enumsortorder, NULL::name AS enumlabel WHERE false;

CREATE VIEW pg_event_trigger AS
SELECT NULL::oid AS oid, NULL::name AS evtname, NULL::name AS evtevent WHERE false;

CREATE VIEW pg_extension AS
SELECT NULL::oid AS oid, NULL::name AS extname, NULL::oid AS extowner, NULL::oid AS extnamespace,
  NULL::bool AS extrelocatable, NULL::text AS extversion, NULL::oid[] AS extconfig WHERE false;

CREATE VIEW pg_available_extensions AS
SELECT NULL::name AS name, NULL::text AS default_version, NULL::text AS installed_version, NULL::text AS comment
  WHERE false;

CREATE VIEW pg_conversion AS
SELECT NULL::oid AS oid, NULL::name AS conname, NULL::int4 AS conforencoding, NULL::int4 AS contoencoding WHERE false;

CREATE VIEW pg_foreign_table AS
SELECT NULL::oid AS ftrelid, NULL::oid AS ftserver, NULL::text[] AS ftoptions WHERE false;

CREATE VIEW pg_inherits AS
SELECT NULL::oid AS inhrelid, NULL::oid AS inhparent, NULL::int4 AS inhseqno, NULL::bool AS inhdetachpending
  WHERE false;

CREATE VIEW pg_language AS
SELECT NULL::oid AS oid, NULL::name AS lanname WHERE false;

CREATE VIEW pg_matviews AS
SELECT NULL::name AS schemaname, NULL::name AS matviewname, NULL::name AS matviewowner, NULL::name AS tablespace,
  NULL::bool AS hasindexes, NULL::bool AS ispopulated, NULL::text AS definition WHERE false;

CREATE VIEW pg_partitioned_table AS
SELECT NULL::oid AS partrelid, NULL::"char" AS partstrat, NULL::int2 AS partnatts, NULL::int2vector AS partattrs
  WHERE false;

CREATE VIEW pg_policy AS
SELECT NULL::oid AS oid, NULL::name AS polname, NULL::oid AS polrelid, NULL::"char" AS polcmd,
  NULL::bool AS polpermissive, NULL::oid[] AS polroles, NULL::text AS polqual, NULL::text AS polwithcheck WHERE false;

CREATE VIEW pg_policies AS
SELECT NULL::name AS schemaname, NULL::name AS tablename, NULL::name AS policyname, NULL::text AS permissive,
  NULL::name[] AS roles, NULL::text AS cmd, NULL::text AS qual, NULL::text AS with_check WHERE false;

CREATE VIEW pg_proc AS
SELECT NULL::oid AS oid, NULL::name AS proname, NULL::oid AS pronamespace, NULL::oid AS proowner,
  NULL::oid AS prolang, NULL::"char" AS prokind, NULL::bool AS prosecdef, NULL::bool AS proretset,
  NULL::"char" AS provolatile, NULL::int2 AS pronargs, NULL::oid AS prorettype, NULL::oidvector AS proargtypes,
  NULL::oid[] AS proallargtypes, NULL::"char"[] AS proargmodes, NULL::text[] AS proargnames, NULL::text AS prosrc
  WHERE false;

CREATE VIEW pg_publication AS
SELECT NULL::oid AS oid, NULL::name AS pubname, NULL::bool AS puballtables WHERE false;

CREATE VIEW pg_publication_rel AS
SELECT NULL::oid AS oid, NULL::oid AS prpubid, NULL::oid AS prrelid WHERE false;

CREATE VIEW pg_range AS
SELECT NULL::oid AS rngtypid, NULL::oid AS rngsubtype, NULL::oid AS rngmultitypid WHERE false;

CREATE VIEW pg_rewrite AS
SELECT NULL::oid AS oid, NULL::name AS rulename, NULL::oid AS ev_class, NULL::"char" AS ev_type,
  NULL::"char" AS ev_enabled WHERE false;

CREATE VIEW pg_statistic_ext AS
SELECT NULL::oid AS oid, NULL::oid AS stxrelid, NULL::name AS stxname, NULL::oid AS stxnamespace,
  NULL::int4 AS stxstattarget, NULL::int2vector AS stxkeys, NULL::"char"[] AS stxkind WHERE false;

CREATE VIEW pg_trigger AS
SELECT NULL::oid AS oid, NULL::oid AS tgrelid, NULL::oid AS tgparentid, NULL::name AS tgname, NULL::oid AS tgfoid,
  NULL::int2 AS tgtype, NULL::"char" AS tgenabled, NULL::bool AS tgisinternal, NULL::oid AS tgconstraint WHERE false;

CREATE VIEW information_schema.routines AS
SELECT NULL::name AS specific_schema, NULL::name AS specific_name, NULL::name AS routine_schema,
  NULL::name AS routine_name, NULL::varchar AS routine_type WHERE false;

CREATE VIEW information_schema.triggers AS
SELECT NULL::name AS trigger_schema, NULL::name AS trigger_name, NULL::varchar AS event_manipulation,
  NULL::name AS event_object_schema, NULL::name AS event_object_table WHERE false;
