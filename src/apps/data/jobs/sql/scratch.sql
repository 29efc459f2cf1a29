-- Prepares the scratch server as its superuser, before anything of the dump is in it. Only names come from the tenant.
\set ON_ERROR_STOP on
CREATE ROLE bko_proof LOGIN BYPASSRLS;
CREATE DATABASE proof OWNER bko_proof;
\connect proof
SELECT format('CREATE ROLE %I', role) FROM jsonb_array_elements_text(:'snapshot'::jsonb -> 'roles') role
WHERE role NOT IN (SELECT rolname FROM pg_roles) \gexec
SELECT CASE WHEN item ->> 1 !~ '^pg_' THEN format('CREATE SCHEMA IF NOT EXISTS %I AUTHORIZATION bko_proof', item ->> 1) END,
  format('CREATE EXTENSION IF NOT EXISTS %I SCHEMA %I', item ->> 0, item ->> 1)
FROM jsonb_array_elements(:'snapshot'::jsonb -> 'extensions') item \gexec
-- A dump has the rows of the tables that configure an extension.
SELECT format('GRANT ALL ON %s TO bko_proof', unnest(extconfig)::regclass) FROM pg_extension \gexec
