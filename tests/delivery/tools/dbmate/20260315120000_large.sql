-- migrate:up transaction:false
ALTER TYPE size ADD VALUE 'large';
ALTER TABLE parcels ALTER size SET DEFAULT 'large';

-- migrate:down
ALTER TABLE parcels ALTER size DROP DEFAULT;
