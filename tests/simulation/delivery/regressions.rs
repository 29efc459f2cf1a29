//! Faults of the controller of packages, each with a history that is known to expose it.

use bko_simulation::Regression;

pub(super) const REGRESSIONS: &[Regression] = &[
    ("plot::bad_successors", 0, "prunes before the new workload is ready"),
    ("plot::bad_successors", 0, "takes a recorded Job for a working one"),
    ("plot::blind_leader", 0, "believes its cache that a Job is gone"),
    ("plot::busy_schedule", 0, "deletes a CronJob with its running Job"),
    ("plot::late_deletion", 0, "deletes whatever version it finds"),
    ("plot::late_job", 0, "releases any Job of the recorded name"),
    ("plot::late_job", 0, "keeps a second Job of a revision"),
    ("plot::moved_tag", 0, "writes workloads before the status"),
    ("plot::moved_tag", 0, "reads the tag again after a restart"),
    ("plot::other_cell", 0, "forgets the cell that it leaves"),
    ("plot::other_cell", 0, "leaves a late object in another cell"),
    ("plot::outage", 0, "keeps a resolution for the next generation"),
    ("plot::outage", 0, "gives up after the fifth failure"),
    ("plot::queued_runs", 0, "does not wait for the run before"),
    ("plot::queued_runs", 0, "replaces a run under Forbid"),
    ("plot::removed_job", 0, "forgets a run whose Job is gone"),
    ("plot::removed_job", 0, "starts a Job before it is recorded"),
    ("plot::removed_job", 0, "never closes the run of a removed Job"),
    ("plot::requested_run", 0, "serves a request again for a new spec"),
    ("plot::restart", 0, "writes a CronJob that is as desired"),
    ("plot::rollback", 0, "tries a rolled back revision again"),
    ("plot::rotation", 0, "takes a new password for a new revision"),
    ("plot::rotation", 0, "deletes the Secret of a running Job"),
    ("plot::rotation", 0, "sleeps through a rotation"),
    ("plot::stale_leader", 0, "acts on an old spec without asking"),
    ("plot::two_resolutions", 0, "prefers its own resolution to the recorded one"),
];
