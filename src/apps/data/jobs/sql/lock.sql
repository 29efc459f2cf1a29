-- The locks come before the snapshot: to an older snapshot, a table that was truncated or rewritten looks empty, to
-- pg_dump and to the count alike. While we wait for one, ours keep changes of the schema waiting.
SELECT 'COMMIT', 'BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY', :'locals', 'SET LOCAL lock_timeout = ''60s''',
  'LOCK TABLE ' || string_agg('ONLY ' || c.oid::regclass, ', ') || ' IN ACCESS SHARE MODE' :tables \gexec
