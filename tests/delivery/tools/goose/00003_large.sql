-- +goose NO TRANSACTION
-- +goose Up
ALTER TYPE size ADD VALUE 'large';
ALTER TABLE parcels ALTER size SET DEFAULT 'large';

-- +goose Down
ALTER TABLE parcels ALTER size DROP DEFAULT;
