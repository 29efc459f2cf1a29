-- Follows lock.sql. It takes the snapshot, and the position of the log as soon after it as can be.
SELECT jsonb_build_object('position', pg_current_wal_insert_lsn() - '0/0', 'snapshot', pg_current_snapshot()::text);
:untimed \g /dev/null
