//! Warns when one client certificate opens the daemons of several repositories. Pure.

use std::collections::BTreeSet;

use bko_core::preflight::Finding;

use super::{check, risks};
use crate::api::BuildProject;
use crate::config::DataPath;
use crate::key::Repo;

/// How the repositories of apps begin. Their builds never hold the shared certificate.
const APPS: &str = "apps/app-";

/// The warning, if there is cause for one. The targets, architectures, forks and clones of a repository count once.
pub fn finding(data_path: DataPath, projects: &[BuildProject]) -> Option<Finding> {
    if data_path == DataPath::Project {
        return None;
    }
    // A project that was adopted or written by hand may spell its repository differently, or have none.
    let repositories: BTreeSet<String> = projects
        .iter()
        .filter_map(|project| Repo::normalize(&project.spec.repo).ok())
        .filter(|repo| !repo.as_str().starts_with(APPS))
        .map(|repo| format!("\"{}\"", repo.as_str()))
        .collect();
    if repositories.len() < 2 {
        return None;
    }
    let names = risks::some_of(&repositories.into_iter().collect::<Vec<_>>());
    Some(check::CLIENT_CERTIFICATE.warn(
        format!(
            "several repositories share one client certificate, so a job of one can read and write the caches of \
             the others: {names}"
        ),
        "unset identity.dataPath, and let CI jobs present their identities instead of the shared token: \
         docs/farm/identity.md has the steps",
    ))
}

#[cfg(test)]
mod tests {
    use bko_core::preflight::CheckStatus;
    use serde_json::json;

    use super::*;

    fn projects(repositories: &[&str]) -> Vec<BuildProject> {
        let project = |repo: &&str| {
            let spec = bko_base::json::from_value(&json!({"key": "pa", "repo": repo, "arch": "amd64"})).unwrap();
            BuildProject::new("pa", spec)
        };
        repositories.iter().map(project).collect()
    }

    #[test]
    fn two_repositories_are_named_unless_each_daemon_has_its_own_certificate() {
        let two = projects(&["github.com/acme/shop", "github.com/acme/blog", "github.com/acme/shop"]);
        let found = finding(DataPath::Shared, &two).unwrap();
        assert_eq!(found.verdict, CheckStatus::Warn);
        assert!(found.message.ends_with(": \"github.com/acme/blog\", \"github.com/acme/shop\""), "{found}");
        assert_eq!(finding(DataPath::Project, &two), None);
    }

    #[test]
    fn other_spellings_and_the_builds_of_apps_are_no_further_repositories() {
        let apps = ["apps/app-shop/build-web", "apps/app-blog/build-web"];
        let one = projects(&["github.com/acme/shop", "https://github.com/acme/shop.git", "", apps[0], apps[1]]);
        assert_eq!(finding(DataPath::Shared, &one), None);
        assert_eq!(finding(DataPath::Shared, &[]), None);
    }
}
