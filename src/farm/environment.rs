//! Hides the variables that hold credentials for the farm or the CI system from builders and other
//! child programs. Pure.
//!
//! Builders need much of the rest: `DOCKER_CONFIG`, `BUILDX_*`, `AWS_*` and `ACTIONS_RUNTIME_TOKEN`
//! for caches, `SSH_AUTH_SOCK`, proxies, and whatever `--secret id=…,env=…` and `--build-arg NAME`
//! name. So this is a denylist.

use std::ffi::OsString;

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
}

impl Surroundings {
    /// Takes the names of the variables that are set.
    pub fn new(names: impl Iterator<Item = OsString>, plain: bool) -> Self {
        Self { hidden: secrets(names), plain }
    }

    /// Applies it to a program that is about to be run.
    pub(super) fn apply(&self, process: &mut tokio::process::Command) {
        for name in &self.hidden {
            process.env_remove(name);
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
}
