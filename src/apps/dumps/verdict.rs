//! What has come of a proof. `prove` leaves it for `upload` in the scratch folder, the only one that it can write.

use anyhow::{Context as _, anyhow};
use bko_backup::Digest;
use bko_base::printable;
use serde::{Deserialize, Serialize};

use crate::job::{Job, LONGEST_CAUSE};

const FILE: &str = "verdict.json";
const MORE_SPACE: &str = "raise spec.backups.diskSpace, or free disk space on the nodes";
const OTHER_IMAGE: &str = "an administrator names an image that has it in the value apps.addons.images.scratch";
const MEND_IMAGE: &str = "an administrator checks the image in the value apps.addons.images.scratch";
const NEEDS_SUPERUSER: &str = "only a superuser can make that object, so drop it if the app does not need it";
/// The first whose words are in the cause is the one.
const REMEDIES: [(&str, &str); 16] = [
    ("OOMKilled", "a proof has 2 GiB of memory, so check this dump with `pg restore`"),
    ("was evicted", MORE_SPACE),
    ("its pod cannot run", MEND_IMAGE),
    ("No space left", MORE_SPACE),
    ("could not extend file", MORE_SPACE),
    ("could not write to", MORE_SPACE),
    ("needs more than", MORE_SPACE),
    ("cannot hold this database", OTHER_IMAGE),
    ("collation", OTHER_IMAGE),
    ("does not take the settings", "reset them, or name another image in the value apps.addons.images.scratch"),
    ("permission denied", NEEDS_SUPERUSER),
    ("must be superuser", NEEDS_SUPERUSER),
    ("must be owner", NEEDS_SUPERUSER),
    ("violates", "rows break a constraint, so fix them or the constraint"),
    ("could not create unique index", "rows break a unique index, so fix them and run REINDEX"),
    ("does not exist", "if a function names it without its schema, run `ALTER FUNCTION … SET search_path = …`"),
];

#[derive(Deserialize, Serialize)]
pub(crate) struct Verdict {
    /// Of the dump that it is about.
    digest: Digest,
    /// Why the proof has failed, and the remedy.
    pub(crate) unproved: Option<String>,
    /// What a restore will leave out.
    pub(crate) warning: Option<String>,
    /// Of a base: whether the one before it was replayed up to the same point.
    pub(crate) has_replayed_earlier: bool,
}

impl Verdict {
    /// `proof` has the warning of a proof that has succeeded.
    pub(crate) fn new(digest: Digest, proof: anyhow::Result<Option<String>>) -> Self {
        match proof {
            Ok(warning) => Self { digest, unproved: None, warning, has_replayed_earlier: false },
            Err(error) => {
                let cause = format!("{error:#}");
                let remedy = REMEDIES.iter().find(|(words, _)| cause.contains(words));
                let remedy = remedy.map_or("fix that, and back up again", |(_, remedy)| remedy);
                let unproved = format!("{}; hint: {remedy}", printable::line(&cause, LONGEST_CAUSE));
                Self { digest, unproved: Some(unproved), warning: None, has_replayed_earlier: false }
            }
        }
    }

    pub(crate) fn write(&self, job: &Job<'_>) -> anyhow::Result<()> {
        std::fs::write(job.scratch.join(FILE), serde_json::to_vec(self)?).context("cannot write to the Job's disk")
    }

    /// Without a verdict on this very dump, it is unproved.
    pub(crate) fn read(job: &Job<'_>, digest: &Digest) -> Self {
        if let Some(cause) = &job.order.lost_proof {
            return Self::new(digest.clone(), Err(anyhow!("the proof has ended the first Job: {cause}")));
        }
        let found = std::fs::read(job.scratch.join(FILE)).ok().and_then(|text| serde_json::from_slice(&text).ok());
        found.filter(|verdict: &Self| verdict.digest == *digest).unwrap_or_else(|| {
            let unproved = format!("the proof has left no result, as on a full disk; hint: {MORE_SPACE}");
            Self { digest: digest.clone(), unproved: Some(unproved), warning: None, has_replayed_earlier: false }
        })
    }
}
