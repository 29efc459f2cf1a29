-- The variables of every session of ours. All that we set ends with its transaction, since others may use the same
-- connection after us. A limit that the application has set for its role must not end a backup, and a table whose rows
-- a policy would hide must fail instead of counting fewer.
\set ON_ERROR_STOP on
\set locals 'SET LOCAL search_path = pg_catalog, pg_temp; SET LOCAL row_security = off;'
\set locals :locals ' SET LOCAL max_parallel_workers_per_gather = 0; SET LOCAL statement_timeout = 0;'
\set locals :locals ' SET LOCAL idle_in_transaction_session_timeout = 0;'
-- Only PostgreSQL 17 and later have this one.
\set untimed 'SELECT set_config(name, ''0'', true) FROM pg_settings WHERE name = ''transaction_timeout'''
-- The role whose database it is. The variable owner is empty unless a reader connects in its place.
\set role 'coalesce(nullif(:''owner'', ''''), session_user::text)'
-- The tables whose rows pg_dump writes. Partitions are among them; an extension makes its own again.
-- No variable is filled by the server, since psql would run the commands in it.
\set tables 'FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace'
\set tables :tables ' WHERE c.relkind = ''r'' AND n.nspname !~ ''^pg_'' AND n.nspname <> ''information_schema'''
\set tables :tables ' AND NOT EXISTS (SELECT FROM pg_depend'
\set tables :tables ' WHERE classid = ''pg_class''::regclass AND objid = c.oid AND deptype = ''e'')'
BEGIN;
:locals
:untimed \g /dev/null
