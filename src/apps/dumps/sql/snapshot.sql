-- The locks come before the snapshot: to an older snapshot, a table that was truncated or rewritten looks empty, to
-- pg_dump and to the count alike. While we wait for one, ours keep changes of the schema waiting.
SELECT 'COMMIT', 'BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY', :'locals', 'SET LOCAL lock_timeout = ''60s''',
  'LOCK TABLE ' || string_agg('ONLY ' || c.oid::regclass, ', ') || ' IN ACCESS SHARE MODE' :tables \gexec
:untimed \g /dev/null
SELECT jsonb_build_object(
  'id', pg_export_snapshot(),
  'extensions', ARRAY(
    SELECT jsonb_build_array(extname, nspname) FROM pg_extension e JOIN pg_namespace n ON n.oid = extnamespace
    ORDER BY e.oid),
  'roles', ARRAY(SELECT rolname FROM pg_roles WHERE oid IN (SELECT unnest(polroles) FROM pg_policy)));
