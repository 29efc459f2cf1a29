-- Makes the scratch server like the preview's, as its superuser, before anything of the dump is in it.
\set ON_ERROR_STOP on
CREATE ROLE app LOGIN BYPASSRLS;
CREATE DATABASE app OWNER app;
\connect app
SELECT format('CREATE EXTENSION IF NOT EXISTS %I CASCADE', name) FROM jsonb_array_elements_text(:'extensions') name \gexec
-- A dump has the rows of the tables that configure an extension.
SELECT format('GRANT ALL ON %s TO app', unnest(extconfig)::regclass) FROM pg_extension \gexec
SELECT format('GRANT USAGE ON SCHEMA %s TO app', extnamespace::regnamespace) FROM pg_extension
WHERE NOT has_schema_privilege('app', extnamespace, 'USAGE') \gexec
