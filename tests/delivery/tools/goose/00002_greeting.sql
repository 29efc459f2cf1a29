-- +goose Up
-- +goose StatementBegin
INSERT INTO parcels VALUES (1, 'small', 'Dear ${customer}')
-- +goose StatementEnd
COMMENT ON TABLE parcels IS 'greeted';

-- +goose Down
DELETE FROM parcels;
