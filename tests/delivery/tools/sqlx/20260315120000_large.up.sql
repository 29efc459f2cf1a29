-- no-transaction
ALTER TYPE size ADD VALUE 'large';
ALTER TABLE parcels ALTER size SET DEFAULT 'large';
