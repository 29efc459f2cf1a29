-- What an import's session needs to take over the settings of a dump. All of it ends with the session.
-- Its lines are joined, so a comment must have a line of its own. It has no backslash, whose meaning a dump may change.

-- A scope is 1 for the database, 2 for its role, and 3 for that role in the database. The highest one counts.
CREATE TEMP VIEW bko_present AS
  SELECT CASE WHEN setrole = 0 THEN 1 WHEN setdatabase = 0 THEN 2 ELSE 3 END AS scope,
    split_part(item, '=', 1) AS name, substr(item, strpos(item, '=') + 1) AS value
  FROM pg_db_role_setting, unnest(setconfig) item
  WHERE setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
    AND setrole IN (0, (SELECT oid FROM pg_roles WHERE rolname = current_user)) AND (setdatabase, setrole) <> (0, 0);
-- The settings from before the import that the dump has not set again.
CREATE TEMP TABLE bko_earlier AS SELECT scope, name FROM pg_temp.bko_present;
CREATE TEMP TABLE bko_applied (name text);
CREATE TEMP TABLE bko_dropped (name text, why text);

CREATE FUNCTION pg_temp.bko_alter(scope int) RETURNS text LANGUAGE sql AS $$
  SELECT CASE scope WHEN 1 THEN format('ALTER DATABASE %I', current_database())
    WHEN 2 THEN format('ALTER ROLE %I', current_user)
    ELSE format('ALTER ROLE %I IN DATABASE %I', current_user, current_database()) END $$;

-- The search path that a new session of the app gets.
CREATE FUNCTION pg_temp.bko_path() RETURNS text LANGUAGE sql AS $$
  SELECT coalesce((SELECT value FROM pg_temp.bko_present WHERE name = 'search_path' ORDER BY scope DESC LIMIT 1),
    (SELECT boot_val FROM pg_catalog.pg_settings WHERE name = 'search_path')) $$;

-- A dump names the schema of every object, except in the bodies of functions. Checks and indexes run those during the
-- load, so they get the app's path. The other schemas follow it, since few dumps have the path that their source had.
CREATE FUNCTION pg_temp.bko_widen_path() RETURNS text LANGUAGE sql AS $$
  SELECT pg_catalog.set_config('search_path', concat_ws(', ', 'pg_catalog', nullif(pg_temp.bko_path(), ''), (
    SELECT string_agg(quote_ident(nspname), ', ' ORDER BY oid) FROM (
      SELECT oid, nspname FROM pg_catalog.pg_namespace WHERE nspname !~ '^(pg_|information_schema$)' ORDER BY oid LIMIT 100
    ) own)), false) $$;

-- Applies an ALTER DATABASE or an ALTER ROLE of the dump to our database or role, or notes why not.
-- The role that it names stands for ours if that owns something of the dump.
CREATE FUNCTION pg_temp.bko_set(statement text, is_owner boolean) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  gap constant text := '(?:[[:space:]]|--[^' || chr(10) || ']*' || chr(10) || '|/[*](?:[^*]|[*]+[^*/])*[*]+/)';
  word constant text := '(?:"(?:[^"]|"")+"|[^][[:space:]";=.]+)';
  part constant text[] := regexp_match(statement, format(
    '^%1$s*ALTER%1$s+(DATABASE|ROLE|USER)%1$s+(%2$s)(%1$s+IN%1$s+DATABASE%1$s+%2$s)?%1$s+((?:RE)?SET%1$s+'
    || '(TIME%1$s+ZONE|%2$s(?:[.]%2$s)*).*)$', gap, word), 'i');
  setting constant text := CASE WHEN part[5] ~* '^TIME[[:space:]]' THEN 'timezone' ELSE lower(replace(part[5], '"', '')) END;
  target constant int := CASE WHEN upper(part[1]) = 'DATABASE' OR upper(part[2]) = 'ALL' THEN 1
    WHEN part[3] IS NULL THEN 2 ELSE 3 END;
  stale record;
BEGIN
  IF part IS NULL THEN
    RAISE 'this setting cannot be read' USING HINT = 'write it as ALTER DATABASE app SET name TO value';
  ELSIF target > 1 AND NOT is_owner AND lower(replace(part[2], '"', ''))
    NOT IN (current_user, 'current_user', 'current_role', 'session_user') THEN
    INSERT INTO pg_temp.bko_dropped VALUES (setting, format('it is of the role %s, which owns nothing in the dump', part[2]));
  ELSIF setting IN ('role', 'session', 'session_authorization', 'tablespace', 'default_tablespace', 'temp_tablespaces') THEN
    INSERT INTO pg_temp.bko_dropped VALUES (setting, 'roles and tablespaces are not imported');
  ELSIF setting = 'default_transaction_read_only' THEN
    INSERT INTO pg_temp.bko_dropped VALUES (setting, 'a source is often made read-only for its last dump');
  ELSE
    BEGIN
      EXECUTE pg_temp.bko_alter(target) || ' ' || part[4];
      INSERT INTO pg_temp.bko_applied SELECT setting WHERE part[4] ~* '^SET';
      -- An earlier setting in a higher scope would hide this one.
      FOR stale IN DELETE FROM pg_temp.bko_earlier WHERE lower(name) = setting AND scope >= target RETURNING * LOOP
        CONTINUE WHEN stale.scope = target;
        EXECUTE format('%s RESET %I', pg_temp.bko_alter(stale.scope), stale.name);
      END LOOP;
    EXCEPTION WHEN insufficient_privilege OR undefined_object OR invalid_parameter_value OR cant_change_runtime_param
      OR invalid_name OR feature_not_supported THEN
      INSERT INTO pg_temp.bko_dropped VALUES (setting, SQLERRM);
    END;
  END IF;
END $$;

-- The same for all that `pg_restore --create` writes about the database. `owners` has those of the tables, one a line.
CREATE FUNCTION pg_temp.bko_set_all(script text, owners text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  word constant text := '(?:"(?:[^"]|"")+"|[^[:space:]";]+)';
  owner constant text := substring(script FROM format('ALTER DATABASE %1$s OWNER TO (%1$s);', word));
  part text[];
BEGIN
  FOR part IN SELECT regexp_matches(script, format(
    '^(ALTER (?:DATABASE|ROLE) (%1$s)(?: IN DATABASE %1$s)? (SET )?(?:[^;''"]|''[^'']*''|"[^"]*")*);', word), 'gw')
  LOOP
    IF part[3] IS NOT NULL THEN
      PERFORM pg_temp.bko_set(part[1], part[2] IS NOT DISTINCT FROM owner
        OR btrim(part[2], '"') = ANY (string_to_array(owners, chr(10))));
    ELSIF part[1] ~ 'CONNECTION LIMIT = [0-9]+$' THEN
      INSERT INTO pg_temp.bko_dropped VALUES ('CONNECTION LIMIT', 'the size of the database decides that');
    END IF;
  END LOOP;
END $$;

-- What the user must know, as objects of JSON. It has no value of a setting but the path, since one may be a secret.
CREATE FUNCTION pg_temp.bko_report(is_replaced boolean) RETURNS SETOF jsonb LANGUAGE plpgsql AS $$
DECLARE
  path constant text := pg_temp.bko_path();
  loading constant text := current_setting('search_path');
  highest constant int := coalesce((SELECT max(scope) FROM pg_temp.bko_present WHERE name = 'search_path'), 1);
BEGIN
  RETURN QUERY SELECT jsonb_build_object('notice', format(
    'Applied the dump''s settings: %s. An app that runs gets them when it connects again, as after `app restart`',
    string_agg(DISTINCT name, ', '))) FROM pg_temp.bko_applied HAVING count(*) > 0;
  RETURN QUERY SELECT jsonb_build_object('warning', format('the dump''s setting %s is left out: %s', name, why))
    FROM pg_temp.bko_dropped;
  RETURN QUERY SELECT jsonb_build_object('warning', format(
    'the setting %s is not the dump''s, and stays from before; to remove it, run in `app pg psql`: %s RESET %I',
    name, pg_temp.bko_alter(scope), name))
    FROM pg_temp.bko_earlier JOIN pg_temp.bko_present USING (scope, name) WHERE is_replaced ORDER BY scope, name;
  PERFORM set_config('search_path', path, true);
  RETURN QUERY SELECT jsonb_build_object('warning', format(
    'the search path lacks the schema of %s, so queries may fail or compare values in another way; '
    || 'to fix that, run in `app pg psql`: %s SET search_path = %s, %s',
    string_agg(format('the extension %s (%I)', extname, nspname), ', ' ORDER BY extname),
    pg_temp.bko_alter(highest), path, string_agg(DISTINCT quote_ident(nspname), ', ')))
    FROM pg_catalog.pg_extension JOIN pg_catalog.pg_namespace own ON own.oid = extnamespace
    WHERE nspname <> ALL (current_schemas(true)) HAVING count(*) > 0;
  PERFORM set_config('search_path', loading, true);
END $$;
