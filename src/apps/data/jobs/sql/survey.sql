-- The app's tables and views, each with the query that counts its rows and the values of its columns.
WITH RECURSIVE base_types (oid, base) AS (
  SELECT oid, oid FROM pg_type WHERE typtype <> 'd'
  UNION ALL SELECT d.oid, b.base FROM pg_type d JOIN base_types b ON b.oid = d.typbasetype
), columns AS (
  SELECT attrelid, array_agg(attnum ORDER BY attnum) AS numbers, array_agg(attname::text ORDER BY attnum) AS names,
    array_agg(format_type(atttypid, atttypmod) ORDER BY attnum) AS types,
    array_agg(base ORDER BY attnum) AS base_types, array_agg(attgenerated <> '' ORDER BY attnum) AS generated,
    string_agg(CASE WHEN attnotnull OR attgenerated = 'v' THEN 'count(*)' ELSE format('count(%I)', attname) END,
      ', ' ORDER BY attnum) AS counts
  FROM pg_attribute JOIN base_types ON base_types.oid = atttypid WHERE attnum > 0 AND NOT attisdropped GROUP BY attrelid
)
SELECT c.oid, coalesce(pg_partition_root(c.oid)::oid, c.oid) AS root, c.relfilenode, c.relkind IN ('v', 'm') AS is_view,
  CASE WHEN n.nspname = 'public' THEN '' ELSE n.nspname::text || '.' END || c.relname::text AS name,
  format('%I.%I', n.nspname, c.relname) AS sql_name,
  ARRAY(SELECT indexrelid FROM pg_index WHERE indrelid = c.oid) AS indexes,
  coalesce(a.numbers, '{}') AS numbers, coalesce(a.names, '{}') AS names, coalesce(a.types, '{}') AS types,
  coalesce(a.base_types, '{}') AS base_types, coalesce(a.generated, '{}') AS generated,
  -- The primary key, or else a unique index that is as good as one.
  coalesce((
    SELECT k.numbers FROM pg_index i, LATERAL (SELECT (i.indkey::int2[])[0:i.indnkeyatts - 1] AS numbers) k
    WHERE i.indrelid = c.oid AND i.indisunique AND i.indisvalid AND i.indpred IS NULL AND i.indexprs IS NULL
      AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attnum = ANY (k.numbers) AND NOT attnotnull)
    ORDER BY i.indisprimary DESC, i.indexrelid LIMIT 1), '{}') AS key,
  pg_stat_get_tuples_updated(c.oid) + pg_stat_get_tuples_deleted(c.oid) AS writes,
  CASE WHEN c.relkind = 'r' THEN
    format('SELECT count(*), ARRAY[%s]::bigint[], count(*) FILTER (WHERE xmax <> ''0'') FROM ONLY %s',
      a.counts, c.oid::regclass)
  END AS counting,
  CASE WHEN c.relkind <> 'v' AND NOT c.relispartition THEN format('ANALYZE %s', c.oid::regclass) END AS analysing
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace LEFT JOIN columns a ON a.attrelid = c.oid
WHERE c.relkind IN ('r', 'p', 'v', 'm') AND n.nspname !~ '^pg_' AND n.nspname <> 'information_schema'
