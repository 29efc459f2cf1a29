-- One line for each table, and one for the large objects.
SELECT format('SELECT jsonb_build_array(%L::text, %L::text, count(*)) FROM ONLY %s', nspname, relname, c.oid::regclass)
:tables \gexec
SELECT jsonb_build_array('pg_catalog', 'pg_largeobject', count(*)) FROM pg_largeobject_metadata HAVING count(*) > 0;
