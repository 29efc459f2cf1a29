//! The cold cache in an S3 bucket: who reads it, who writes it, and who holds its credentials.
//!
//! In: the settings, a project and the time. Out: what a client is told, and export grants. IO: none. BuildKit reads and
//! writes the bucket, with temporary credentials that a server has obtained for the project.

pub(crate) mod address;
pub mod expiry;
pub mod generation;
pub mod scope;
pub mod signature;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::Serialize;
use utoipa::ToSchema;

use crate::api::{BuildProject, S3CachePolicy};
use crate::cache_folder;
use crate::cached::CachedPod;
use crate::config::S3;
use crate::key::ProjectKey;
use crate::settings::Settings;
pub use address::{name, url};
use scope::Scope;

/// Keeps the AWS SDK from waiting for a metadata service that daemons cannot reach.
pub const NO_METADATA: (&str, &str) = ("AWS_EC2_METADATA_DISABLED", "true");

/// A project's cache in a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ColdCache {
    /// Always `s3`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The bucket.
    pub bucket: String,
    /// Its region.
    pub region: String,
    /// Its server, addressed in path style. Absent for AWS.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub endpoint_url: String,
    /// The cache's name within the bucket.
    pub name: String,
    /// Present if this build only imports.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_export: bool,
    /// Absent from `/prewarm`, and where daemons share the bucket's key.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required = false, nullable = false)]
    pub scope: Option<Scope>,
}

/// Why a client asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A build begins.
    Build,
    /// A daemon is woken. No build may follow, so this takes no grant.
    Prewarm,
}

/// Whether a build exports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Export {
    /// It does.
    Yes,
    /// It only imports.
    No,
    /// It does if it wins the grant in the project's status.
    IfGranted,
}

/// Whether this daemon may use the bucket. Forks and clones may not.
pub fn is_entitled(key: &ProjectKey) -> bool {
    !key.is_fork() && key.clone_of().is_none()
}

/// The bucket that a daemon uses, if any.
pub fn bucket<'a>(key: &ProjectKey, policy: S3CachePolicy, settings: &'a Settings) -> Option<&'a S3> {
    settings.cold_cache.as_ref().filter(|_| is_entitled(key) && policy != S3CachePolicy::Never)
}

/// The bucket for a call, and whether it exports. A project that cannot be read imports and exports: a spare export
/// costs less than a cold build.
pub fn decide<'a>(
    key: &ProjectKey,
    project: Option<&BuildProject>,
    purpose: Purpose,
    settings: &'a Settings,
    now: Timestamp,
) -> Option<(&'a S3, Export)> {
    let policy = project.map(|project| project.spec.s3_cache_policy).unwrap_or_default();
    let s3 = bucket(key, policy, settings)?;
    let export = match project {
        _ if policy == S3CachePolicy::Always => Export::Yes,
        _ if purpose == Purpose::Prewarm => Export::No,
        _ if s3.cache_export_interval.is_zero() => Export::Yes,
        Some(project) if is_due(project, s3, now) => Export::IfGranted,
        Some(_) => Export::No,
        None => Export::Yes,
    };
    Some((s3, export))
}

/// Whether a pod was started with what the cold cache needs. A busy daemon keeps the environment that it began with.
/// Where a shared key names no Secret, daemons get it in a way that the farm cannot see.
pub fn is_usable_by(pod: &CachedPod, s3: &S3) -> bool {
    // It was started before there was a bucket, and lacks the report that `ColdCache::for_pod` needs.
    if pod.metadata.annotations.prepared_by.is_some() {
        return false;
    }
    let mut secrets = pod.spec.containers.iter().flat_map(|c| &c.env_from).filter_map(|from| from.secret_ref.as_ref());
    !s3.shared_key
        || s3.creds_secret.is_empty()
        || (secrets.any(|secret| secret.name == s3.creds_secret) && !cache_folder::lacks_bucket_key(pod))
}

/// Takes this interval's export, unless another build has it.
pub fn grant(project: &mut BuildProject, settings: &Settings, now: Timestamp) -> bool {
    let due = settings.cold_cache.as_ref().is_some_and(|s3| is_due(project, s3, now));
    if due {
        project.status.get_or_insert_default().last_cache_export_grant = Some(Time(now));
    }
    due
}

/// The distance counts in both directions, so that a grant from a clock far ahead does not stop exports.
fn is_due(project: &BuildProject, s3: &S3, now: Timestamp) -> bool {
    let last = project.status.as_ref().and_then(|status| status.last_cache_export_grant.as_ref());
    last.is_none_or(|last| now.duration_since(last.0).unsigned_abs() >= s3.cache_export_interval)
}

impl ColdCache {
    /// The cache of a project.
    pub fn new(s3: &S3, key: &ProjectKey, exports: bool) -> Self {
        Self {
            kind: "s3".to_owned(),
            bucket: s3.bucket.clone(),
            region: s3.region.clone(),
            endpoint_url: s3.endpoint.clone(),
            name: key.to_string(),
            skip_export: !exports,
            scope: None,
        }
    }

    /// The cache for this pod. On a volume with the setgid bit, the plain name may hold layers with that bit, from a
    /// daemon that was not prepared. An import would bring them back, and each export would renew them.
    #[must_use]
    pub fn for_pod(mut self, pod: Option<&CachedPod>) -> Self {
        if pod.is_some_and(cache_folder::has_setgid_volume) {
            self.name.push_str(".2");
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::config::FarmConfig;

    const KEY: &str = "p41bd34a2227aca39";

    fn settings() -> Settings {
        Settings::from(&"s3: {bucket: b, cacheExportInterval: 100s}".parse::<FarmConfig>().unwrap())
    }

    #[test]
    fn one_export_is_granted_per_interval() {
        let spec = bko_base::json::from_value(&json!({"key": KEY, "repo": "a/b/c", "arch": "amd64"})).unwrap();
        let mut project = BuildProject::new(KEY, spec);
        for (second, want) in [(1000, true), (1000, false), (990, false), (1099, false), (1100, true), (5, true)] {
            assert_eq!(grant(&mut project, &settings(), Timestamp::from_second(second).unwrap()), want, "{second}");
        }
    }

    #[test]
    fn an_unread_project_fails_open_but_never_for_forks_or_clones() {
        let (key, settings): (ProjectKey, _) = (KEY.parse().unwrap(), settings());
        let export = |key| decide(&key, None, Purpose::Build, &settings, Timestamp::UNIX_EPOCH).map(|found| found.1);
        let keys = [key.fork(), key.fork_of(7.try_into().unwrap()), key.clone_number(1), key];
        assert_eq!(keys.map(export), [None, None, None, Some(Export::Yes)]);
    }

    #[test]
    fn a_pod_without_a_report_of_its_volume_gets_no_cold_cache() {
        let s3 = settings().cold_cache.unwrap();
        assert!(s3.creds_secret.is_empty() && is_usable_by(&CachedPod::default(), &s3));
        let pod = json!({"metadata": {"annotations": {cache_folder::PREPARED_BY: "buildkitd"}}});
        assert!(!is_usable_by(&bko_base::json::from_value(&pod).unwrap(), &s3));
    }

    #[test]
    fn names_and_urls_cannot_carry_options_or_passwords() {
        for good in ["", "https://s3.example.com/", "http://10.0.0.1:9000", "http://[::1]:9000", "https://a.test/s3"] {
            assert!(url(good).is_ok(), "{good}");
        }
        for bad in ["s3.example.com", "https://u:p@a.test", "https://a.test/,name=x", "https://a.test?x", "http://"] {
            assert!(url(bad).is_err(), "{bad}");
        }
        assert!(name("cold-cache").is_ok() && name("a,name=x").is_err() && name("").is_err());
    }
}
