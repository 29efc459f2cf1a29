//! Finds or creates a project's seed: the random value from which the folders and keys of all its backups are derived.
//!
//! In: the project's Secrets. Out: the seed, or the write that creates its Secret. IO: none.

use bko_apps_core::api::label;
use bko_base::write::Write;
use bko_workload::fields::MetadataExt as _;
use bko_workload::parts::{metadata, string_map};
use k8s_openapi::api::core::v1::Secret;

use crate::dump::{SEED, SEED_SECRET};
use crate::job_failure::Failure;
use crate::names::MANAGED_BY;

/// Finds the seed, the random value behind a project's backup keys and folders, among the project's Secrets.
pub(crate) fn find(secrets: &[Secret]) -> Result<&[u8], Failure> {
    let secret = secrets.iter().find(|secret| secret.metadata.name() == SEED_SECRET);
    let seed = secret.and_then(|secret| Some(secret.data.as_ref()?.get(SEED)?.0.as_slice()));
    seed.ok_or_else(|| Failure::other(format!("the Secret \"{SEED_SECRET}\" is missing or has no key \"{SEED}\"")))
}

/// Adds the write that makes `random` the seed, unless its Secret exists. Returns whether the Secret existed.
pub(crate) fn ensure(namespace: &str, secrets: &[Secret], random: &str, writes: &mut Vec<Write>) -> bool {
    let exists = secrets.iter().any(|secret| secret.metadata.name() == SEED_SECRET);
    if !exists {
        let app = namespace.strip_prefix("app-").unwrap_or(namespace);
        let metadata = metadata(namespace, SEED_SECRET, &[(label::APP, app), (label::MANAGED_BY, MANAGED_BY)]);
        let secret = super::pod::secret(metadata, string_map(&[(SEED, random)]));
        // With another seed, all backups of the project would be lost.
        writes.push(Write::create(&Secret { immutable: Some(true), ..secret }));
    }
    exists
}
