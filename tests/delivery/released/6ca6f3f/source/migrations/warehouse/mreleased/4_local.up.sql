SET LOCAL lock_timeout = '2s';
ALTER TABLE runs ADD note text;
CLUSTER runs USING runs_what;
