-- Prints the names of the input's settings that a session can have here. Any other would end it as it connects.
DO $$
DECLARE
  setting record;
  usable jsonb := '[]';
BEGIN
  FOR setting IN SELECT * FROM jsonb_each_text(current_setting('bko.input')::jsonb) LOOP
    BEGIN
      PERFORM set_config(setting.key, setting.value, true);
      SET LOCAL search_path = pg_catalog, pg_temp;
      usable := usable || to_jsonb(setting.key);
    EXCEPTION WHEN OTHERS THEN NULL;
    END;
  END LOOP;
  PERFORM set_config('bko.output', usable::text, true);
END $$;
SELECT current_setting('bko.output');
