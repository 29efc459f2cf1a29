-- +goose Up
CREATE TYPE size AS ENUM ('small');
CREATE TABLE parcels (id int PRIMARY KEY, size size, note text);

-- +goose Down
DROP TABLE parcels;
DROP TYPE size;
