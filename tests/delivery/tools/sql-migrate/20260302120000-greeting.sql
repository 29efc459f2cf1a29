-- +migrate Up
INSERT INTO parcels VALUES (1, 'small', 'Dear ${customer}');

-- +migrate Down
DELETE FROM parcels;
