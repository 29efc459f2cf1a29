SET lock_timeout = '2s';
INSERT INTO parcels (id, note) VALUES (2, $${"fragile": true}$$);
CREATE INDEX parcels_size ON parcels (size);
