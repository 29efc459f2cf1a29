-- migrate:up
SET lock_timeout = '2s';
INSERT INTO parcels (id, note) VALUES (2, $${"fragile": true}$$);
CREATE INDEX parcels_size ON parcels (size);

-- migrate:down
DELETE FROM parcels WHERE id = 2;
DROP INDEX parcels_size;
