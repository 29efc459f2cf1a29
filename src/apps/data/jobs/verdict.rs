//! What has come of a proof. `prove` leaves it for `upload` in the scratch folder, the only one that it can write.

use anyhow::Context as _;
use bko_apps_data_core::job_failure::{Failure, Reason};
use bko_backup::Digest;
use serde::{Deserialize, Serialize};

use crate::job::{Job, LONGEST_CAUSE};

const FILE: &str = "verdict.json";
const MORE_SPACE: &str = "raise spec.backups.diskSpace, or free disk space on the nodes";
pub(crate) const OTHER_IMAGE: &str =
    "ask an administrator to set the value apps.addons.images.scratch to an image that includes it";
const CHECK_IMAGE: &str = "ask an administrator to check the image in the value apps.addons.images.scratch";
const NEEDS_SUPERUSER: &str = "only a superuser can create that object, so drop it if the app does not need it";
/// What PostgreSQL says when its disk is full.
const DISK_FULL: [&str; 3] = ["No space left", "could not extend file", "could not write to"];
/// Hints for the errors of PostgreSQL and the kubelet. The first whose words are in the message applies.
const HINTS: [(&str, &str); 8] = [
    ("OOMKilled", "verification is limited to 2 GiB of memory, so check this dump with `pg restore`"),
    ("collation", OTHER_IMAGE),
    ("permission denied", NEEDS_SUPERUSER),
    ("must be superuser", NEEDS_SUPERUSER),
    ("must be owner", NEEDS_SUPERUSER),
    ("violates", "some rows violate a constraint, so fix them or the constraint"),
    ("could not create unique index", "some rows violate a unique index, so fix them and run REINDEX"),
    ("does not exist", "if a function refers to it without its schema, run `ALTER FUNCTION … SET search_path = …`"),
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
                let failure = Failure::from_error(error.as_ref());
                let hint = hint(&failure).to_owned();
                let unproved = failure.truncate(LONGEST_CAUSE).hint(hint).to_string();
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
            let failure = Failure::decode(cause).context("the first Job was terminated during verification");
            return Self::new(digest.clone(), Err(failure.into()));
        }
        let found = std::fs::read(job.scratch.join(FILE)).ok().and_then(|text| bko_base::json::from_slice(&text).ok());
        found.filter(|verdict: &Self| verdict.digest == *digest).unwrap_or_else(|| {
            let unproved = Failure::other("verification produced no result, which happens when the disk is full")
                .hint(MORE_SPACE)
                .to_string();
            Self { digest: digest.clone(), unproved: Some(unproved), warning: None, has_replayed_earlier: false }
        })
    }
}

/// How to fix a failed verification.
fn hint(failure: &Failure) -> &str {
    let mentions = |words: &str| failure.message.contains(words);
    match (failure.reason, &failure.hint) {
        (Reason::DiskSpace, Some(hint)) => hint.as_str(),
        (Reason::DiskSpace | Reason::Evicted, _) => MORE_SPACE,
        _ if DISK_FULL.into_iter().any(mentions) => MORE_SPACE,
        (_, Some(hint)) => hint.as_str(),
        (Reason::ImageUnavailable | Reason::CannotStart, None) => CHECK_IMAGE,
        _ => HINTS.iter().find(|(words, _)| mentions(words)).map_or("fix that, and back up again", |(_, hint)| hint),
    }
}
