-- The server and the slots that still hold their log. The time is taken before the position, and is rounded down.
SELECT jsonb_build_object(
  'system', (SELECT system_identifier FROM pg_control_system()),
  'timeline', ('x' || left(pg_walfile_name(pg_current_wal_flush_lsn()), 8))::bit(32)::bigint,
  'version', current_setting('server_version_num')::int / 10000,
  'segmentBytes', pg_size_bytes(current_setting('wal_segment_size')),
  'second', floor(extract(epoch FROM statement_timestamp()))::bigint,
  'flushed', pg_current_wal_flush_lsn() - '0/0',
  'streams', ARRAY(
    SELECT jsonb_build_array(application_name, write_lsn - '0/0') FROM pg_stat_replication WHERE write_lsn IS NOT NULL),
  'slots', ARRAY(
    SELECT jsonb_build_array(slot_name, restart_lsn - '0/0') FROM pg_replication_slots
    WHERE slot_type = 'physical' AND restart_lsn IS NOT NULL AND wal_status <> 'lost'));
