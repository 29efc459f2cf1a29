//! Why a healthy daemon is restarted between builds: `buildkitd` reads its certificates only at
//! startup, and its memory grows with every build.
//!
//! In: the daemons' certificate, a daemon's pod and memory. Out: a [`Recycle`]. No IO.

use bko_core::certificate::LiveCertificate;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use sha2::{Digest, Sha256};

/// Annotation of a daemon's pod: the digest of the certificates that it was started with.
pub const CERTIFICATES: &str = "buildkit-operator.socialgouv.github.io/certificates";

/// A reason that never cuts a build.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recycle {
    /// Its certificate or its trusted CAs have changed.
    Certificates,
    /// It holds more memory than its bound.
    Memory,
}

/// The certificates that a daemon gets if it starts now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificates {
    /// Digest of the certificate and the trusted CAs. The key is no part of it.
    pub digest: String,
    /// A pod that was created earlier cannot have them.
    pub since: Timestamp,
}

impl From<&LiveCertificate> for Certificates {
    fn from(live: &LiveCertificate) -> Self {
        let hash = live.trusted.iter().fold(Sha256::new_with_prefix(&live.der), Digest::chain_update);
        Self { digest: hex::encode(&hash.finalize()[..8]), since: live.not_before }
    }
}

impl Certificates {
    /// Whether a pod started with other certificates, by its annotation [`CERTIFICATES`]. Pods of earlier versions have
    /// none, and are judged by their age.
    pub fn are_newer_than(&self, digest: Option<&String>, created: Option<Timestamp>) -> bool {
        match digest {
            Some(digest) => *digest != self.digest,
            None => created.is_some_and(|created| created < self.since),
        }
    }
}

/// The digest in a StatefulSet's pod template.
pub fn stamped(set: &StatefulSet) -> Option<&str> {
    set.spec.as_ref()?.template.metadata.as_ref()?.annotations.as_ref()?.get(CERTIFICATES).map(String::as_str)
}

/// Writes the digest into the pod template. This restarts a pod that runs.
pub fn stamp(set: &mut StatefulSet, digest: Option<&str>) {
    let Some(spec) = &mut set.spec else { return };
    let annotations = &mut spec.template.metadata.get_or_insert_default().annotations;
    match digest {
        Some(digest) => annotations.get_or_insert_default().insert(CERTIFICATES.to_owned(), digest.to_owned()),
        None => annotations.as_mut().and_then(|all| all.remove(CERTIFICATES)),
    };
}

/// Whether memory that has settled is above the bound, both in bytes.
pub fn for_memory(settled: Option<u64>, bound: Option<u64>) -> Option<Recycle> {
    (settled? > bound?).then_some(Recycle::Memory)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lifecycle::tests::at;

    #[test]
    fn a_pod_is_judged_by_its_digest_and_without_one_by_its_age() {
        let current = Certificates { digest: "new".into(), since: at(100) };
        for (digest, created, stale) in
            [(Some("new"), 0, false), (Some("old"), 200, true), (None, 99, true), (None, 100, false)]
        {
            let digest = digest.map(String::from);
            assert_eq!(current.are_newer_than(digest.as_ref(), Some(at(created))), stale, "{digest:?} {created}");
        }
    }
}
