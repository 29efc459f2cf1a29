-- The app's tables and views, each with the query that counts its rows, and if $1 also the values of its columns.
SELECT c.oid, coalesce(pg_partition_root(c.oid)::oid, c.oid) AS root, c.relfilenode, c.relkind IN ('v', 'm') AS is_view,
  CASE WHEN n.nspname = 'public' THEN '' ELSE n.nspname::text || '.' END || c.relname::text AS name,
  ARRAY(SELECT indexrelid FROM pg_index WHERE indrelid = c.oid) AS indexes,
  coalesce(a.numbers, '{}') AS numbers, coalesce(a.names, '{}') AS names,
  CASE WHEN c.relkind = 'r' THEN
    format('SELECT count(*), ARRAY[%s]::bigint[] FROM ONLY %s', CASE WHEN $1 THEN a.counts END, c.oid::regclass)
  END AS counting,
  CASE WHEN c.relkind <> 'v' AND NOT c.relispartition THEN format('ANALYZE %s', c.oid::regclass) END AS analysing
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace, LATERAL (
  SELECT array_agg(attnum ORDER BY attnum) AS numbers, array_agg(attname::text ORDER BY attnum) AS names,
    string_agg(CASE WHEN attnotnull OR attgenerated = 'v' THEN 'count(*)' ELSE format('count(%I)', attname) END,
      ', ' ORDER BY attnum) AS counts
  FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped) a
WHERE c.relkind IN ('r', 'p', 'v', 'm') AND n.nspname !~ '^pg_' AND n.nspname <> 'information_schema'
