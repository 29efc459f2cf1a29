-- A database whose text begins with "canary", and whose settings would stop a careless watcher.
CREATE TABLE users (id int PRIMARY KEY, mail text NOT NULL, phone text, fax text, nick text);
INSERT INTO users SELECT n, 'canary' || n % 900, CASE WHEN n <= 70 THEN 'canary' END, NULL, 'canary'
FROM generate_series(1, 1000) n;
CREATE TABLE orders AS SELECT n AS id, n AS cents, 'canary'::text AS note FROM generate_series(1, 2000) n;
CREATE TABLE visits AS SELECT 'canary'::text AS page FROM generate_series(1, 300);
ALTER TABLE visits ENABLE ROW LEVEL SECURITY;
CREATE TABLE legacy AS SELECT 'canary'::text AS word FROM generate_series(1, 4);
CREATE TABLE unused ();
CREATE TABLE tags AS SELECT 'canary'::text AS tag;
CREATE INDEX tags_tag ON tags (tag);
CREATE TABLE guarded AS SELECT 'canary'::text AS word FROM generate_series(1, 6);
ALTER TABLE guarded ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE TABLE events (year int, what text) PARTITION BY LIST (year);
CREATE TABLE events_1 PARTITION OF events FOR VALUES IN (1);
CREATE TABLE events_2 PARTITION OF events FOR VALUES IN (2);
INSERT INTO events SELECT 1 + (n > 20)::int, 'canary' FROM generate_series(1, 50) n;
CREATE MATERIALIZED VIEW totals AS SELECT count(*) AS n FROM tags;
CREATE SCHEMA "Odd ""one""";
CREATE TABLE "Odd ""one"""."<b>%s
;--" AS SELECT 'canary'::text AS "ü'%I", 1 AS kept;
ALTER DATABASE app SET statement_timeout = 1;
ALTER DATABASE app SET search_path = "Odd ""one""", public;
