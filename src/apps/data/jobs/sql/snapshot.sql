-- Follows lock.sql.
:untimed \g /dev/null
SELECT jsonb_build_object(
  'id', pg_export_snapshot(),
  'extensions', ARRAY(
    SELECT jsonb_build_array(extname, nspname) FROM pg_extension e JOIN pg_namespace n ON n.oid = extnamespace
    ORDER BY e.oid),
  'roles', ARRAY(SELECT rolname FROM pg_roles WHERE oid IN (SELECT unnest(polroles) FROM pg_policy)));
