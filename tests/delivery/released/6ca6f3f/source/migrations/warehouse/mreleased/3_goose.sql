-- +goose NO TRANSACTION
-- +goose Up
INSERT INTO runs VALUES ('up');
CREATE TABLE dropped ();

-- +goose Down
DROP TABLE dropped;
