-- Prints the check constraints of the tables, and drops them. Those of heirs and partitions go with their parent's.
\set checks 'FROM pg_constraint k WHERE contype = ''c'' AND coninhcount = 0 AND conrelid IN (SELECT c.oid ' :tables
\set checks :checks ' UNION SELECT partrelid FROM pg_partitioned_table)'
SELECT coalesce(jsonb_agg(jsonb_build_object('relation', conrelid::regclass::text, 'name', conname,
  'definition', pg_get_constraintdef(k.oid), 'comment', obj_description(k.oid, 'pg_constraint'))), '[]') :checks;
SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', conrelid::regclass, conname) :checks \gexec
