-- A released migration is never edited: the ledger has its checksum.

-- The columns are named as the fields of an entry are. Earlier entries have no token, so their hashes stay valid.
ALTER TABLE audit
  ADD COLUMN "tokenId" text NOT NULL DEFAULT '',
  ADD COLUMN "tokenName" text NOT NULL DEFAULT '';

-- What has signed in, by its own claim, and from which address.
ALTER TABLE sessions
  ADD COLUMN device text NOT NULL DEFAULT '',
  ADD COLUMN source text NOT NULL DEFAULT '';

-- An administrator chose the password, and the person has not replaced it yet.
ALTER TABLE people ADD COLUMN password_is_assigned boolean NOT NULL DEFAULT false;
