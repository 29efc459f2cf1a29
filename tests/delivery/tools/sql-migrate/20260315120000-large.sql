-- +migrate Up notransaction
ALTER TYPE size ADD VALUE 'large';
ALTER TABLE parcels ALTER size SET DEFAULT 'large';

-- +migrate Down
ALTER TABLE parcels ALTER size DROP DEFAULT;
