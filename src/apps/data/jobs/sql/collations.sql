-- The collations in use whose library has another version than the database has recorded. Needs PostgreSQL 15.
SELECT to_jsonb(ARRAY(
  SELECT 'default' FROM pg_database
  WHERE CASE WHEN datname = current_database() THEN datcollversion <> pg_database_collation_actual_version(oid) END
  UNION
  SELECT collname::text FROM pg_collation
  WHERE CASE WHEN oid IN (SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_collation'::regclass)
    THEN collversion <> pg_collation_actual_version(oid) END
  ORDER BY 1));
