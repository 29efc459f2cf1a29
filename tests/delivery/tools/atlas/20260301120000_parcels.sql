-- atlas:txtar

-- migration.sql --
CREATE TYPE size AS ENUM ('small');
CREATE TABLE parcels (id int PRIMARY KEY, size size, note text);

-- down.sql --
DROP TABLE parcels;
DROP TYPE size;
