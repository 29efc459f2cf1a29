-- A database whose answers depend on more than its rows. It is loaded as the user app into the database app.
CREATE SCHEMA ext;
CREATE EXTENSION citext SCHEMA ext;
ALTER DATABASE app SET search_path = "$user", public, ext;
-- Berlin's rules, spelled out, since the tests' image of PostgreSQL has no files of time zones.
ALTER DATABASE app SET TimeZone = 'CET-1CEST,M3.5.0,M10.5.0/3';
ALTER DATABASE app SET DateStyle = 'ISO, DMY';
SET search_path = "$user", public, ext;

CREATE TABLE users (id serial PRIMARY KEY, email citext UNIQUE NOT NULL, joined timestamptz NOT NULL);
INSERT INTO users (email, joined) VALUES
  ('Someone@Example.org', '2026-01-31 23:30:00+00'),
  ('other@example.org', '2026-06-30 22:30:00+00'),
  ('THIRD@EXAMPLE.ORG', '2026-07-01 12:00:00+00');

-- is_phone calls digits without its schema, and runs for each row that is loaded.
CREATE FUNCTION digits(t text) RETURNS text LANGUAGE sql IMMUTABLE AS $$ SELECT regexp_replace(t, '\D', '', 'g') $$;
CREATE FUNCTION is_phone(t text) RETURNS boolean LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN RETURN length(digits(t)) >= 6; END $$;
CREATE TABLE contacts (user_id int REFERENCES users, phone text CHECK (is_phone(phone)));
INSERT INTO contacts VALUES (1, '555-0100'), (3, '(555) 0199');
