DROP TABLE parcels;
DROP TYPE size;
