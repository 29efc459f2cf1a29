//! Which variables a builder, and any other program that the client runs, does
//! not get: what says to the farm, or to the CI system, who asks. Pure.
//!
//! Builders need much of the rest: `DOCKER_CONFIG`, `BUILDX_*`, `AWS_*` and
//! `ACTIONS_RUNTIME_TOKEN` for caches, `SSH_AUTH_SOCK`, proxies, and whatever
//! `--secret id=…,env=…` and `--build-arg NAME` name. So it is a list of what is
//! taken away.

use std::ffi::OsString;

/// Ours, all of them.
const OWN: &str = "BUILDKIT_OPERATOR_";

/// Identities of CI jobs, and what gives out identities.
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

/// What a program that the client runs gets of the client's environment: all but what is hidden.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Surroundings {
    /// Variables that stay with us.
    pub hidden: Vec<OsString>,
    /// Whether it shall use no colour either.
    pub plain: bool,
}

impl Surroundings {
    /// Of an environment with these variables.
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

/// Whether a variable stays with us.
pub fn is_secret(name: &str) -> bool {
    name.starts_with(OWN) || IDENTITIES.contains(&name)
}

/// Those that stay with us, of all that are set.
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
