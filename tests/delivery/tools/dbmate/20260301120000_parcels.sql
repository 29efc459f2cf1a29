-- migrate:up
CREATE TYPE size AS ENUM ('small');
CREATE TABLE parcels (id int PRIMARY KEY, size size, note text);

-- migrate:down
DROP TABLE parcels;
DROP TYPE size;
