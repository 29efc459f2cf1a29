//! Hides the variables that hold credentials for the farm or the CI system from builders and other
//! child programs. Pure.
//!
//! Builders need much of the rest: `DOCKER_CONFIG`, `BUILDX_*`, `AWS_*` and `ACTIONS_RUNTIME_TOKEN`
//! for caches, `SSH_AUTH_SOCK`, proxies, and whatever `--secret id=…,env=…` and `--build-arg NAME`
//! name. So this is a denylist.

use std::ffi::OsString;
use std::path::PathBuf;

use bko_farm_core::cold_cache::NO_METADATA;

/// The prefix of our own variables, which are all hidden.
const OWN: &str = "BUILDKIT_OPERATOR_";

/// Variables that hold the identity of a CI job, or that can request one.
const IDENTITIES: [&str; 9] = [
    "ACTIONS_ID_TOKEN_REQUEST_TOKEN",
    "ACTIONS_ID_TOKEN_REQUEST_URL",
    "CI_JOB_JWT",
    "CI_JOB_JWT_V1",
    "CI_JOB_JWT_V2",
    "CIRCLE_OIDC_TOKEN",
    "CIRCLE_OIDC_TOKEN_V2",
    "BITBUCKET_STEP_OIDC_TOKEN",
    "SYSTEM_OIDCREQUESTURI",
];

/// The environment of a child program: the client's own, without the hidden variables.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Surroundings {
    /// Variables that child programs do not get.
    pub hidden: Vec<OsString>,
    /// Whether to turn off colour in the child too.
    pub plain: bool,
    /// Whether the client's own environment says if the cloud's metadata service may be asked.
    decided: bool,
    /// Whether the child is told not to ask it.
    no_metadata: bool,
    /// The folder in which buildx keeps its builders, instead of the user's.
    buildx_config: Option<PathBuf>,
}

impl Surroundings {
    /// Takes the names of the variables that are set.
    pub fn new(names: impl Iterator<Item = OsString>, plain: bool) -> Self {
        let names: Vec<OsString> = names.collect();
        let decided = names.iter().any(|name| name == NO_METADATA.0);
        Self { hidden: secrets(names.into_iter()), plain, decided, no_metadata: false, buildx_config: None }
    }

    /// For a build with the cold cache. buildx looks for AWS credentials for each S3 cache, at last
    /// at the metadata service, and would send those of the runner to a daemon that needs none.
    pub(super) fn without_metadata(&self) -> Self {
        Self { no_metadata: !self.decided, ..self.clone() }
    }

    /// For a buildx that must leave the user's configuration alone.
    pub(super) fn with_buildx_config(&self, folder: PathBuf) -> Self {
        Self { buildx_config: Some(folder), ..self.clone() }
    }

    /// Applies it to a program that is about to be run.
    pub(super) fn apply(&self, process: &mut tokio::process::Command) {
        for name in &self.hidden {
            process.env_remove(name);
        }
        if self.no_metadata {
            process.env(NO_METADATA.0, NO_METADATA.1);
        }
        if let Some(folder) = &self.buildx_config {
            // The user's choice of a builder may name one that this folder lacks.
            process.env("BUILDX_CONFIG", folder).env_remove("BUILDX_BUILDER");
        }
        if self.plain {
            process.env("NO_COLOR", "1");
        }
    }
}

/// Whether a variable is hidden from child programs.
pub fn is_secret(name: &str) -> bool {
    name.starts_with(OWN) || IDENTITIES.contains(&name)
}

/// Picks the variables to hide.
pub fn secrets(names: impl Iterator<Item = OsString>) -> Vec<OsString> {
    names.filter(|name| name.to_str().is_some_and(is_secret)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn builders_get_all_but_what_says_who_asks() {
        let names = ["BUILDKIT_OPERATOR_TOKEN", "BUILDKIT_OPERATOR_WHATEVER_COMES", "ACTIONS_ID_TOKEN_REQUEST_URL"];
        let kept = ["PATH", "DOCKER_CONFIG", "BUILDX_CONFIG", "AWS_SECRET_ACCESS_KEY", "ACTIONS_RUNTIME_TOKEN"];
        let kept = kept.iter().chain(&["SSH_AUTH_SOCK", "BUILDKIT_HOST", "BUILDKIT_PROGRESS", "CI_JOB_TOKEN"]);
        let found = secrets(names.iter().chain(kept).map(OsString::from));
        assert_eq!(found, names.map(OsString::from));
    }

    #[test]
    fn a_builder_is_kept_from_the_metadata_service_unless_the_user_has_decided() {
        let told = |surroundings: Surroundings| {
            let mut process = tokio::process::Command::new("true");
            surroundings.apply(&mut process);
            process
                .as_std()
                .get_envs()
                .any(|(name, value)| name == NO_METADATA.0 && value.is_some_and(|it| it == "true"))
        };
        let with = |name: &str| Surroundings::new([OsString::from(name)].into_iter(), false);
        assert!(told(with("HOME").without_metadata()));
        assert!(!told(with("HOME")) && !told(with(NO_METADATA.0).without_metadata()));
    }
}
