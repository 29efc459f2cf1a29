-- A released migration is never edited: the ledger has its checksum.

-- Allows the role deployer in a project.
ALTER TABLE grants DROP CONSTRAINT grants_check1;
ALTER TABLE grants ADD CONSTRAINT grants_check1
  CHECK (project <> '' AND role IN ('reader', 'user', 'viewer', 'deployer', 'developer', 'admin')
    OR project = '' AND role IN ('platform-viewer', 'platform-admin')
    OR project = '' AND role = 'owner' AND team IS NULL);
