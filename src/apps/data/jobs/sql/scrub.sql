-- Runs the input, and prints null or its error. Within EXECUTE it can neither roll back nor give psql a command.
DO $$
DECLARE
  script text := current_setting('bko.input')::jsonb #>> '{}';
  outcome text := 'null';
BEGIN
  BEGIN
    SET LOCAL search_path TO DEFAULT;
    EXECUTE script;
    SET CONSTRAINTS ALL IMMEDIATE;
  EXCEPTION WHEN OTHERS OR QUERY_CANCELED OR ASSERT_FAILURE THEN
    outcome := jsonb_build_array(SQLSTATE, SQLERRM);
  END;
  PERFORM pg_catalog.set_config('bko.output', outcome, true);
END $$;
SELECT pg_catalog.current_setting('bko.output');
