-- What lies beside the rows and decides what a query answers. ALTER ROLE ALL counts as a setting of the database.
SELECT jsonb_build_object(
  'role', r.rolname,
  'hasOwnSchema', EXISTS (SELECT FROM pg_namespace WHERE nspname = r.rolname),
  'settings', ARRAY(
    SELECT DISTINCT ON (scope, name) jsonb_build_object('scope', scope, 'name', name, 'value', value)
    FROM pg_db_role_setting, unnest(setconfig) entry, split_part(entry, '=', 1) name,
      substr(entry, length(name) + 2) value,
      concat(CASE WHEN setrole = 0 THEN 'database' WHEN setdatabase = 0 THEN 'role' ELSE 'roleInDatabase' END) scope
    WHERE setdatabase IN (0, d.oid) AND setrole IN (0, r.oid)
    ORDER BY scope, name, setdatabase DESC),
  'server', jsonb_build_object(
    'encoding', pg_encoding_to_char(d.encoding),
    'collation', coalesce(to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticulocale', d.datcollate::text),
    'character classes', d.datctype
  ) || (
    SELECT coalesce(jsonb_object_agg(name, reset_val), '{}') FROM pg_settings
    WHERE name IN ('TimeZone', 'DateStyle') AND source IN ('default', 'configuration file', 'command line')))
FROM pg_database d, pg_roles r WHERE d.datname = current_database() AND r.rolname = :role;
