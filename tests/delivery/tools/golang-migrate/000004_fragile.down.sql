DELETE FROM parcels WHERE id = 2;
DROP INDEX parcels_size;
