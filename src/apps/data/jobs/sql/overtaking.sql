-- Prints how many transactions have committed here that the input, a snapshot of the source, did not see.
SELECT count(*) FROM (SELECT (current_setting('bko.input')::jsonb #>> '{}')::pg_snapshot) source(snapshot), LATERAL (
  SELECT pg_snapshot_xip(snapshot) UNION ALL
  SELECT generate_series(
    pg_snapshot_xmax(snapshot)::text::bigint, pg_snapshot_xmax(pg_current_snapshot())::text::bigint - 1)::text::xid8
) unseen(id) WHERE pg_xact_status(id) = 'committed';
