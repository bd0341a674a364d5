-- `$1` is the first argument, and `:session` is the connection's state as JSON. A parameter marked DEFAULT is
-- optional and unused. A body uses each argument at most once, or nested calls would grow exponentially.

CREATE FUNCTION version() RETURNS text AS
'PostgreSQL ' || current_setting('server_version') || ' on SQLite ' || sqlite_version();
CREATE FUNCTION current_setting(name, missing_ok DEFAULT) RETURNS text AS
SELECT _value FROM _pg_settings WHERE _setting = lower($1);
CREATE FUNCTION current_database() RETURNS text AS :session ->> 'database';
CREATE FUNCTION current_catalog() RETURNS text AS current_database();
CREATE FUNCTION current_schema() RETURNS text AS 'public';
CREATE FUNCTION current_schemas(implicit) RETURNS text AS iif($1, '["pg_catalog","public"]', '["public"]');
CREATE FUNCTION current_user() RETURNS text AS :session ->> '$.settings.session_authorization';
CREATE FUNCTION session_user() RETURNS text AS current_user;
CREATE FUNCTION pg_backend_pid() RETURNS bigint AS :session ->> 'pid';
-- Every node accepts writes.
CREATE FUNCTION pg_is_in_recovery() RETURNS boolean AS false;
-- Pools call this to reset a connection. The connection releases its locks itself.
CREATE FUNCTION pg_advisory_unlock_all() RETURNS text AS NULL;
-- The insert may have run on another SQLite connection. The quotes select SQLite's own function.
CREATE FUNCTION last_insert_rowid() RETURNS bigint AS
coalesce(nullif("last_insert_rowid"(), 0), :session ->> 'rowid');

CREATE FUNCTION quote_ident(name) RETURNS text AS
SELECT iif(_text GLOB '*[^a-z0-9_]*' OR _text GLOB '[0-9]*', format('"%w"', _text), _text) FROM (SELECT $1 AS _text);
CREATE FUNCTION unnest(array) RETURNS SETOF any AS $1;
CREATE FUNCTION array_to_string(array, separator) RETURNS text AS
SELECT group_concat(_item, $2) FROM (SELECT value AS _item FROM json_each($1));
CREATE FUNCTION array_length(array, dimension) RETURNS bigint AS json_array_length($1);

CREATE FUNCTION to_regclass(name) RETURNS bigint AS
SELECT _relation FROM _pg_relations
WHERE lower(replace($1, '"', '')) IN (_relation || '', lower(_relation_name), 'public.' || lower(_relation_name));
CREATE FUNCTION regclassout(oid) RETURNS text AS
SELECT quote_ident(_relation_name) FROM _pg_relations WHERE _relation = $1 + 0;
CREATE FUNCTION to_regtype(name) RETURNS bigint AS SELECT _type FROM _pg_types WHERE $1 IN (_type_name, _sql_name);
CREATE FUNCTION regtypeout(oid) RETURNS text AS SELECT _sql_name FROM _pg_types WHERE _type = $1 + 0;
CREATE FUNCTION to_regnamespace(name) RETURNS bigint AS SELECT _schema FROM _pg_schemas WHERE _schema_name = $1;
CREATE FUNCTION regnamespaceout(oid) RETURNS text AS SELECT _schema_name FROM _pg_schemas WHERE _schema = $1;
CREATE FUNCTION format_type(oid, modifier) RETURNS text AS regtypeout($1);

CREATE FUNCTION pg_get_userbyid(oid) RETURNS text AS current_user;
CREATE FUNCTION pg_encoding_to_char(encoding) RETURNS text AS 'UTF8';
CREATE FUNCTION pg_get_expr(expression, oid, pretty DEFAULT) RETURNS text AS $1;
CREATE FUNCTION pg_get_viewdef(oid, pretty DEFAULT) RETURNS text AS SELECT _sql FROM _pg_objects WHERE _oid = $1;
CREATE FUNCTION pg_get_triggerdef(oid, pretty DEFAULT) RETURNS text AS SELECT _sql FROM _pg_objects WHERE _oid = $1;
CREATE FUNCTION pg_get_indexdef(oid, number DEFAULT, pretty DEFAULT) RETURNS text AS
SELECT format('CREATE %sINDEX %s ON %s USING btree %s', iif(_is_unique, 'UNIQUE ', ''), quote_ident(_key_name),
  quote_ident(_table_name), coalesce(substr(_key_sql, instr(_key_sql, '(')), _list))
FROM _pg_keys WHERE _key = $1;
CREATE FUNCTION pg_get_constraintdef(oid, pretty DEFAULT) RETURNS text AS
SELECT CASE _key_kind WHEN 'p' THEN 'PRIMARY KEY ' || _list WHEN 'u' THEN 'UNIQUE ' || _list
  ELSE concat('FOREIGN KEY ', _list, ' REFERENCES ', quote_ident(_parent), _parent_list,
    ' ON UPDATE ' || nullif(_on_update, 'NO ACTION'), ' ON DELETE ' || nullif(_on_delete, 'NO ACTION')) END
FROM _pg_keys WHERE _key = $1;

-- There is one schema, and a token gives access to all of it.
CREATE FUNCTION pg_table_is_visible(oid) RETURNS boolean AS true;
CREATE FUNCTION pg_type_is_visible(oid) RETURNS boolean AS true;

-- SQLite has no comments, partitions, publications or extended statistics, and no cheap size of a table.
CREATE FUNCTION obj_description(oid, catalog DEFAULT) RETURNS text AS NULL;
CREATE FUNCTION col_description(oid, number) RETURNS text AS NULL;
CREATE FUNCTION pg_partition_ancestors(oid) RETURNS SETOF bigint AS NULL;
CREATE FUNCTION pg_relation_is_publishable(oid) RETURNS boolean AS false;
CREATE FUNCTION pg_get_statisticsobjdef_columns(oid) RETURNS text AS NULL;
CREATE FUNCTION pg_table_size(oid) RETURNS bigint AS NULL;
CREATE FUNCTION pg_size_pretty(bytes) RETURNS text AS $1 || ' bytes';
