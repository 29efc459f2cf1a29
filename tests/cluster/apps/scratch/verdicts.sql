-- Data for migrations that are harmful or harmless. No report may contain the word "canary".
CREATE TABLE orders (id bigserial PRIMARY KEY, note text);
INSERT INTO orders (note) VALUES ('canary');
CREATE TABLE users (id int PRIMARY KEY, email text, name text);
INSERT INTO users SELECT n, 'canary' || n || '@example.org', 'canary number ' || n FROM generate_series(1, 2000) n;
CREATE TABLE prices (id int PRIMARY KEY, amount numeric(10,2), valid timestamptz);
INSERT INTO prices SELECT n, n + 0.49, '2026-05-01 13:14:15+00' FROM generate_series(1, 2000) n;
CREATE TYPE st AS ENUM ('new', 'paid', 'refunded');
CREATE TABLE payments (id int PRIMARY KEY, state st);
INSERT INTO payments SELECT n, (ARRAY['new', 'paid', 'refunded'])[n % 3 + 1]::st FROM generate_series(1, 2000) n;
CREATE TABLE stock (id int PRIMARY KEY, n int);
INSERT INTO stock SELECT n, n FROM generate_series(1, 2000) n;
CREATE VIEW revenue AS SELECT count(*) FROM payments;

-- Types without an equality, in a table without a key.
CREATE TABLE documents AS SELECT '{"b": "canary",   "a": 1}'::json AS body, point(n, n) AS place FROM generate_series(1, 30) n;
CREATE TABLE measures (id int PRIMARY KEY, amount int, ratio real, day date, code char(8), body json);
INSERT INTO measures VALUES (1, 7, 0.1, '2026-05-01', 'canary', '{"b":1,"a":2}'), (2, NULL, NULL, NULL, NULL, NULL);
-- The second partition numbers its columns differently.
CREATE TABLE events (id int, year int, what text, PRIMARY KEY (year, id)) PARTITION BY LIST (year);
CREATE TABLE events_1 PARTITION OF events FOR VALUES IN (1);
CREATE TABLE events_2 (what text, year int NOT NULL, id int NOT NULL);
ALTER TABLE events ATTACH PARTITION events_2 FOR VALUES IN (2);
INSERT INTO events SELECT n, 1 + (n > 20)::int, 'canary' || n FROM generate_series(1, 50) n;
CREATE SCHEMA "Odd ""one""";
CREATE TABLE "Odd ""one"""."%s;--" ("k""ey" text PRIMARY KEY, "ü'%I" text);
INSERT INTO "Odd ""one"""."%s;--" VALUES ('canary', 'canary');
CREATE TABLE posts (id int PRIMARY KEY, title text, updated_at timestamptz);
INSERT INTO posts SELECT n, 'canary', '2026-05-01' FROM generate_series(1, 10) n;
CREATE TABLE alembic_version (version_num varchar(32) PRIMARY KEY);
INSERT INTO alembic_version VALUES ('canary1');
CREATE VIEW names AS SELECT id, title FROM posts;
