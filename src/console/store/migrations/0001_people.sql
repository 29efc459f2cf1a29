-- A released migration is never edited: the ledger has its checksum.

-- One row. Every change of people, teams, grants and sessions locks it first.
CREATE TABLE workspace (
  id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
  created_at timestamptz NOT NULL DEFAULT now(),
  imported_at timestamptz
);
CREATE UNIQUE INDEX workspace_is_one ON workspace ((true));
INSERT INTO workspace DEFAULT VALUES;

CREATE TABLE people (
  id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
  email text COLLATE "C" NOT NULL UNIQUE CHECK (email = lower(email)),
  name text NOT NULL DEFAULT '',
  password_hash text,
  -- Somebody else who is no owner has set one, and so may have signed in as this person.
  password_is_lent boolean NOT NULL DEFAULT false,
  issuer text,
  subject text,
  -- The provider's, as of the latest sign-in with it.
  groups text[] NOT NULL DEFAULT '{}',
  disabled boolean NOT NULL DEFAULT false,
  created_at timestamptz NOT NULL DEFAULT now(),
  signed_in_at timestamptz,
  UNIQUE (issuer, subject),
  CHECK ((issuer IS NULL) = (subject IS NULL))
);

CREATE TABLE teams (
  id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
  name text COLLATE "C" NOT NULL UNIQUE,
  description text NOT NULL DEFAULT '',
  groups text[] NOT NULL DEFAULT '{}'
);

CREATE TABLE team_members (
  team uuid REFERENCES teams ON DELETE CASCADE,
  person uuid REFERENCES people ON DELETE CASCADE,
  PRIMARY KEY (team, person)
);
CREATE INDEX ON team_members (person);

CREATE VIEW belonging AS
  SELECT person, team FROM team_members
  UNION
  SELECT p.id, t.id FROM people p JOIN teams t ON p.groups && t.groups;

CREATE TABLE grants (
  id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
  person uuid REFERENCES people ON DELETE CASCADE,
  team uuid REFERENCES teams ON DELETE CASCADE,
  holder uuid GENERATED ALWAYS AS (coalesce(person, team)) STORED,
  -- Empty for the whole platform.
  project text COLLATE "C" NOT NULL,
  role text NOT NULL,
  UNIQUE (holder, project),
  CHECK ((person IS NULL) <> (team IS NULL)),
  CHECK (project <> '' AND role IN ('reader', 'user', 'viewer', 'developer', 'admin')
    OR project = '' AND role IN ('platform-viewer', 'platform-admin')
    OR project = '' AND role = 'owner' AND team IS NULL)
);
CREATE INDEX ON grants (project);

CREATE VIEW owners AS
  SELECT email FROM people p JOIN grants g ON g.holder = p.id AND g.project = ''
  WHERE role = 'owner' AND NOT disabled;

CREATE TABLE tokens (
  id uuid PRIMARY KEY,
  hash text NOT NULL UNIQUE,
  person uuid NOT NULL REFERENCES people ON DELETE CASCADE,
  name text NOT NULL,
  ceiling json,
  created_at timestamptz NOT NULL DEFAULT now(),
  expires_at timestamptz NOT NULL,
  used_at timestamptz
);
CREATE INDEX ON tokens (person);

CREATE TABLE sessions (
  id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
  hash text NOT NULL UNIQUE,
  person uuid NOT NULL REFERENCES people ON DELETE CASCADE,
  kind text NOT NULL CHECK (kind IN ('browser', 'command-line', 'edge')),
  host text NOT NULL DEFAULT '',
  parent uuid REFERENCES sessions ON DELETE CASCADE,
  created_at timestamptz NOT NULL DEFAULT now(),
  expires_at timestamptz NOT NULL,
  CHECK ((kind = 'edge') = (host <> '') AND (kind = 'edge') = (parent IS NOT NULL))
);
CREATE INDEX ON sessions (person);
CREATE INDEX ON sessions (parent);

CREATE TABLE device_codes (
  id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
  hash text NOT NULL UNIQUE,
  user_code text NOT NULL UNIQUE,
  name text NOT NULL,
  source text NOT NULL,
  -- One that is decided and has no person is denied.
  decided boolean NOT NULL DEFAULT false,
  person uuid REFERENCES people ON DELETE CASCADE,
  created_at timestamptz NOT NULL DEFAULT now(),
  expires_at timestamptz NOT NULL
);

CREATE TABLE edge_codes (
  id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
  hash text NOT NULL UNIQUE,
  -- Without a foreign key, so that redeeming the code cannot deadlock with the end of this session.
  session uuid NOT NULL,
  expires_at timestamptz NOT NULL
);

CREATE TABLE failed_sign_ins (
  hash text PRIMARY KEY,
  count bigint NOT NULL,
  expires_at timestamptz NOT NULL
);

CREATE TABLE audit (
  id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
  sequence bigint NOT NULL UNIQUE,
  time timestamptz NOT NULL,
  actor text NOT NULL,
  credential text NOT NULL,
  action text NOT NULL,
  object text NOT NULL,
  project text NOT NULL,
  source text NOT NULL,
  outcome text NOT NULL,
  previous text NOT NULL,
  hash text NOT NULL
);
CREATE INDEX ON audit (project, sequence);
CREATE INDEX ON audit (actor, sequence);
CREATE INDEX ON audit (time);

-- One row, for the newest entry. Whoever appends locks it. It also shows when the trail's end is cut off.
CREATE TABLE audit_head (
  one boolean PRIMARY KEY CHECK (one),
  sequence bigint NOT NULL,
  hash text NOT NULL
);
INSERT INTO audit_head VALUES (true, 0, '');
