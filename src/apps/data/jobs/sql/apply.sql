-- Stores each setting of the input, and prints the names of those that need a superuser. No error leaves the block,
-- since its message would quote the value.
DO $$
DECLARE
  setting record;
  target text;
  forbidden jsonb := '[]';
BEGIN
  FOR setting IN
    SELECT * FROM jsonb_to_recordset(current_setting('bko.input')::jsonb) AS (scope text, name text, value text)
  LOOP
    target := CASE setting.scope
      WHEN 'database' THEN format('DATABASE %I', current_database())
      WHEN 'role' THEN format('ROLE %I', current_user)
      ELSE format('ROLE %I IN DATABASE %I', current_user, current_database()) END;
    BEGIN
      IF setting.name = 'search_path' THEN
        -- As a literal, the whole list would become the name of one schema.
        target := format('ALTER %s SET search_path FROM CURRENT', target);
        PERFORM set_config('search_path', setting.value, true);
        EXECUTE target;
        SET LOCAL search_path = pg_catalog, pg_temp;
      ELSE
        EXECUTE format('ALTER %s SET %s TO %L', target,
          (SELECT string_agg(quote_ident(part), '.') FROM unnest(string_to_array(setting.name, '.')) part),
          setting.value);
      END IF;
    EXCEPTION
      WHEN insufficient_privilege THEN forbidden := forbidden || to_jsonb(setting.name);
      WHEN OTHERS THEN NULL;
    END;
  END LOOP;
  PERFORM set_config('bko.output', forbidden::text, true);
END $$;
SELECT current_setting('bko.output');
