-- Adds the input's check constraints, and prints the names of those that hold only for new rows, since old ones fail.
SET LOCAL search_path TO DEFAULT;
DO $$
DECLARE
  wanted record;
  statement text;
  invalid jsonb := '[]';
BEGIN
  FOR wanted IN SELECT * FROM jsonb_to_recordset(current_setting('bko.input')::jsonb)
    AS (relation text, name text, definition text, comment text)
  LOOP
    statement := format('ALTER TABLE %s ADD CONSTRAINT %I %s', wanted.relation, wanted.name, wanted.definition);
    BEGIN
      EXECUTE statement;
    EXCEPTION WHEN OTHERS THEN
      EXECUTE statement || ' NOT VALID';
      invalid := invalid || to_jsonb(wanted.name);
    END;
    EXECUTE format('COMMENT ON CONSTRAINT %I ON %s IS %L', wanted.name, wanted.relation, wanted.comment);
  END LOOP;
  PERFORM set_config('bko.output', invalid::text, true);
END $$;
SELECT current_setting('bko.output');
