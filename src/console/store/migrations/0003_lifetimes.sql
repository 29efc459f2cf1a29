-- A released migration is never edited: the ledger has its checksum.

-- The project that each grant and limited token belongs to. The prefix keeps the table out of dumps.
-- A console of 0.3.0 creates it on its own, and uses it until the upgrade has replaced that console.
CREATE TABLE IF NOT EXISTS _bko_lifetimes_v1 (id uuid PRIMARY KEY, incarnation json NOT NULL);
