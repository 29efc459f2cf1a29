-- A released migration is never edited: the ledger has its checksum.

-- What each form of the dashboard has done, so that its repeat does nothing. The prefix keeps the table out of dumps.
CREATE TABLE _bko_receipts (
  hash text PRIMARY KEY,
  -- Empty while the form's action runs.
  receipt text NOT NULL,
  expires_at timestamptz NOT NULL
);
