# The bound is stored with the data, so that it also holds under a release that knows nothing of the slot.
printf '%s\n' "SET password_encryption = 'scram-sha-256'" \
  "DO 'BEGIN IF to_regrole(''bko_log'') IS NULL THEN CREATE ROLE bko_log; END IF; END'" \
  "GRANT pg_read_all_stats TO bko_log" "ALTER ROLE bko_log LOGIN REPLICATION PASSWORD '$LOG_PASSWORD'" \
  "ALTER SYSTEM SET max_slot_wal_keep_size = '$LOG_BOUND'" | alone "$PGDATA"
unset LOG_PASSWORD
echo 'host postgres,replication bko_log all scram-sha-256' >>"$PGHOST/pg_hba.conf"

# The bound knows nothing of the data. So on a tight disk, a slot that alone holds more than is still free is given up.
while sleep 5; do
  free=$(df -Pk "$PGDATA" | { read -r _ && read -r _ _ _ free _ && echo "$free"; }) || continue
  [ "$free" -lt $((${LOG_BOUND%MB} * 1024)) ] || continue
  printf '%s\n' "SELECT format('SELECT pg_drop_replication_slot(%L)', slot_name), 'CHECKPOINT'
    FROM pg_replication_slots, pg_control_checkpoint() WHERE starts_with(slot_name, 'bko_log_')
    AND redo_lsn - restart_lsn > greatest($free::bigint * 1024, pg_size_bytes('32MB')) \\gexec" |
    psql --no-psqlrc --username=postgres --dbname=postgres || continue
done >/dev/null 2>&1 &

