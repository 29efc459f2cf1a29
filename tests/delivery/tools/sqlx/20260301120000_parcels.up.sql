CREATE TYPE size AS ENUM ('small');
CREATE TABLE parcels (id int PRIMARY KEY, size size, note text);
