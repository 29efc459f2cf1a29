-- migrate:up
INSERT INTO parcels VALUES (1, 'small', 'Dear ${customer}');

-- migrate:down
DELETE FROM parcels;
