# The bound is stored with the data, so that it also holds for a slot that is left once the log is switched off.
printf '%s\n' "SET password_encryption = 'scram-sha-256'" \
  "DO 'BEGIN IF to_regrole(''bko_log'') IS NULL THEN CREATE ROLE bko_log; END IF; END'" \
  "GRANT pg_read_all_stats TO bko_log" "ALTER ROLE bko_log LOGIN REPLICATION PASSWORD '$LOG_PASSWORD'" \
  "ALTER SYSTEM SET max_slot_wal_keep_size = '$LOG_BOUND'" | alone "$PGDATA"
unset LOG_PASSWORD
echo 'host postgres,replication bko_log all scram-sha-256' >>"$PGHOST/pg_hba.conf"

