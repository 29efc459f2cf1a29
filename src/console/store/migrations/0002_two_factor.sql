-- A released migration is never edited: the ledger has its checksum.

ALTER TABLE workspace ADD COLUMN requires_two_factor boolean NOT NULL DEFAULT false;

ALTER TABLE people
  -- In Base32. It is not encrypted, so a dump also works in an installation that has other keys.
  ADD COLUMN totp_key text,
  ADD COLUMN totp_enabled_at timestamptz,
  -- The latest time step whose code was accepted. Only later steps are accepted again.
  ADD COLUMN totp_last_step bigint NOT NULL DEFAULT 0,
  -- The SHA-256 of each unused recovery code.
  ADD COLUMN recovery_codes text[] NOT NULL DEFAULT '{}';

-- A key that awaits its first code. Only the session that asked for it can read or confirm it.
ALTER TABLE sessions
  ADD COLUMN pending_totp_key text,
  ADD COLUMN pending_totp_expires_at timestamptz;
