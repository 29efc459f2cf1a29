//! Identifies a requested discard, so that any replica of the console can report its progress. Pure.

use std::fmt;

use bko_farm_core::api::{BuildProject, Discard, DiscardReason, DiscardScope};
use bko_farm_core::discard::{self, Progress};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;

/// Written as `SCOPE.MICROSECONDS.UID`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Handle {
    scope: DiscardScope,
    since: Timestamp,
    /// A build may create a removed project again, under the same key.
    uid: String,
}

impl Handle {
    pub(super) fn new(project: &BuildProject, discard: &Discard) -> Self {
        Self { scope: discard.scope, since: discard.since.0, uid: project.metadata.uid.clone().unwrap_or_default() }
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let (scope, rest) = text.split_once('.')?;
        let (since, uid) = rest.split_once('.')?;
        let scope = match scope {
            "cache" => DiscardScope::Cache,
            "project" => DiscardScope::Project,
            _ => return None,
        };
        Some(Self { scope, since: Timestamp::from_microsecond(since.parse().ok()?).ok()?, uid: uid.to_owned() })
    }

    /// `current` is the project that has the key now.
    pub(super) fn progress(&self, current: Option<&BuildProject>) -> Progress {
        let is_same = |project: &&BuildProject| project.metadata.uid.as_ref() == Some(&self.uid);
        let Some(project) = current.filter(is_same) else { return Progress::Finished };
        let asked = Discard {
            scope: self.scope,
            reason: DiscardReason::Requested,
            since: MicroTime(self.since),
            committed: false,
            waiting_for: String::new(),
        };
        discard::progress(project, &asked, Some(project))
    }
}

impl fmt::Display for Handle {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scope = match self.scope {
            DiscardScope::Cache => "cache",
            DiscardScope::Project => "project",
        };
        write!(out, "{scope}.{}.{}", self.since.as_microsecond(), self.uid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::project;

    #[test]
    fn a_request_that_an_older_controller_dropped_has_not_finished() {
        let mut project = project("p1", &[], None);
        project.metadata.uid = Some("first".into());
        let now = Timestamp::from_microsecond(1_800_000_000_000_007).unwrap();
        let (asked, _) = discard::request_patch(&project, DiscardScope::Project, now);
        let handle = Handle::parse(&Handle::new(&project, &asked).to_string()).unwrap();
        assert_eq!(handle.progress(Some(&project)), Progress::Dropped);
        project.status.as_mut().unwrap().discard = Some(asked);
        assert!(matches!(handle.progress(Some(&project)), Progress::Waiting(_)));
        project.metadata.uid = Some("second".into());
        assert_eq!([handle.progress(Some(&project)), handle.progress(None)], [Progress::Finished, Progress::Finished]);
        assert_eq!(Handle::parse("cache.soon.first"), None);
    }
}
