CREATE SCHEMA "my ext";
CREATE EXTENSION pg_trgm SCHEMA "my ext";
CREATE SCHEMA "Odd; schema";
CREATE TABLE "Odd; schema"."it's a ""table"" \q
:tables é" (id serial PRIMARY KEY, note text);
INSERT INTO "Odd; schema"."it's a ""table"" \q
:tables é" (note) VALUES ('one'), (E'two\nlines'), (NULL);
CREATE TABLE items (id int PRIMARY KEY, name text);
CREATE INDEX ON items USING gin (name "my ext".gin_trgm_ops);
COMMENT ON TABLE items IS 'what is sold';
INSERT INTO items SELECT n, md5(n::text) FROM generate_series(1, 5000) n;
CREATE TABLE parts (n int) PARTITION BY RANGE (n);
CREATE TABLE low PARTITION OF parts FOR VALUES FROM (0) TO (10);
CREATE TABLE high PARTITION OF parts DEFAULT;
INSERT INTO parts SELECT generate_series(1, 30);
CREATE TABLE heirs () INHERITS (items);
INSERT INTO heirs VALUES (0, 'heir');
CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM items;
CREATE UNLOGGED TABLE guarded AS SELECT generate_series(1, 7) AS n;
CREATE POLICY few ON guarded USING (n < 3);
ALTER TABLE guarded ENABLE ROW LEVEL SECURITY;
SELECT lo_from_bytea(0, 'a large object');
ALTER TABLE guarded FORCE ROW LEVEL SECURITY;
