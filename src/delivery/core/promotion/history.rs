//! What the past of a place proves, and where a rollback leads.
//!
//! In: Git's log and the status of a `PackageDeployment`, both newest first; times in seconds since 1970. IO: none.

use std::time::Duration;

use crate::api::{HISTORY, PackageDeployment, PackageDeploymentStatus, Run, RunStatus};
use crate::tree::Pin;

/// A commit that changed a `values.yaml`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Merged {
    /// What the file pinned afterwards.
    pub pin: Option<Pin>,
    /// When.
    pub time: i64,
}

/// How long a digest has been pinned. One that was replaced at once does not grow older by waiting.
pub fn age_in_git(log: &[Merged], digest: &str, now: i64) -> Option<Duration> {
    let (mut until, mut age) = (now, None);
    for Merged { pin, time } in log {
        if pin.as_ref().and_then(|pin| pin.digest.as_deref()) == Some(digest) {
            *age.get_or_insert_default() += between(*time, until);
        }
        until = until.min(*time);
    }
    age
}

/// How long ago a digest first completed a run or became ready.
pub fn age_in_cluster(status: &PackageDeploymentStatus, digest: &str, now: i64) -> Option<Duration> {
    let runs = status.history.iter().filter(|run| run.digest == digest);
    let succeeded = runs.clone().filter(|run| run.status == RunStatus::Succeeded);
    let first = succeeded.filter_map(|run| Some(run.completion_time.as_ref()?.0)).min()?;
    // A frequent schedule pushes its first run out of the history, and would never grow old enough.
    let has_forgotten = runs.filter(|run| run.status != RunStatus::Failed).count() >= HISTORY;
    let resolved = status.resolved.as_ref().filter(|resolved| has_forgotten && resolved.digest == digest);
    let since = resolved.and_then(|resolved| resolved.at.as_ref()).map_or(first, |at| at.0.min(first));
    Some(between(since.as_second(), now))
}

fn between(from: i64, to: i64) -> Duration {
    Duration::from_secs(to.saturating_sub(from).try_into().unwrap_or(0))
}

/// What an object in a cluster asks for.
pub fn pin_of(object: &PackageDeployment) -> Pin {
    let package = &object.spec.package;
    Pin { version: package.version.clone(), digest: package.digest.clone().filter(|digest| !digest.is_empty()) }
}

/// What has been at a place.
#[derive(Clone, Debug, Default)]
pub struct Past {
    /// From Git.
    pub log: Vec<Merged>,
    /// From the cluster.
    pub runs: Vec<Run>,
}

impl Past {
    /// The latest pin with this version and digest, where they are given.
    pub fn named(&self, version: Option<&str>, digest: Option<&str>) -> Option<Pin> {
        let mut pins = self.merged().into_iter().chain(self.ran());
        pins.find(|pin| {
            version.is_none_or(|version| pin.version == version)
                && (digest.is_none() || pin.digest.as_deref() == digest)
        })
    }

    /// The last pin before `current` that completed; else the last of which no run is known.
    ///
    /// What a rollback has left is skipped, so a second rollback goes further back.
    pub fn before(&self, current: &Pin) -> Option<Pin> {
        let merged = self.merged();
        // A shallow clone knows the present only.
        let pins = if merged.iter().any(|pin| pin != current) { merged } else { self.ran() };
        let mut path: Vec<&Pin> = Vec::new();
        for pin in pins.iter().rev().chain([current]) {
            path.truncate(path.iter().position(|earlier| *earlier == pin).unwrap_or(path.len()));
            path.push(pin);
        }
        let mut earlier =
            path.into_iter().rev().skip(1).filter(|pin| pin.digest.is_some() || pin.version != current.version);
        earlier
            .clone()
            .find(|pin| self.has_completed(pin))
            .or_else(|| earlier.find(|pin| !self.ran().contains(pin)))
            .cloned()
    }

    /// Whether the cluster knows of a good run.
    pub fn has_completed(&self, pin: &Pin) -> bool {
        self.runs.iter().any(|run| run.status == RunStatus::Succeeded && pin.digest.as_ref() == Some(&run.digest))
    }

    fn merged(&self) -> Vec<Pin> {
        self.log.iter().filter_map(|merged| merged.pin.clone()).collect()
    }

    fn ran(&self) -> Vec<Pin> {
        self.runs.iter().map(|run| Pin { version: run.version.clone(), digest: Some(run.digest.clone()) }).collect()
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;
    use crate::api::Resolved;

    fn pin(name: char) -> Pin {
        Pin { version: name.into(), digest: Some(name.into()) }
    }

    fn at(second: i64) -> Option<Time> {
        Some(Time(jiff::Timestamp::from_second(second).unwrap()))
    }

    /// A letter is a digest. They are oldest first, a second apart from 10 on. A capital is a failed run.
    fn past(merged: &str, ran: &str) -> Past {
        let run = |(index, letter): (usize, char)| Run {
            digest: letter.to_ascii_lowercase().into(),
            version: letter.to_ascii_lowercase().into(),
            status: if letter.is_lowercase() { RunStatus::Succeeded } else { RunStatus::Failed },
            completion_time: at(10 + index as i64),
            ..Run::default()
        };
        let log =
            merged.char_indices().rev().map(|(index, name)| Merged { pin: Some(pin(name)), time: 10 + index as i64 });
        Past { log: log.collect(), runs: ran.char_indices().rev().map(run).collect() }
    }

    #[test]
    fn a_rollback_leads_to_what_worked() {
        for (merged, ran, current, want) in [
            ("abc", "", 'c', Some('b')),
            ("abc", "aBC", 'c', Some('a')),
            ("abc", "aC", 'c', Some('a')),
            ("abc", "BCCC", 'c', Some('a')),
            ("abcb", "abc", 'b', Some('a')),
            ("abac", "abC", 'c', Some('a')),
            ("c", "abC", 'c', Some('b')),
            ("", "aB", 'c', Some('a')),
            ("ab", "AB", 'b', None),
            ("aba", "ab", 'a', None),
        ] {
            assert_eq!(past(merged, ran).before(&pin(current)), want.map(pin), "{merged} {ran}");
        }
    }

    #[test]
    fn a_digest_ages_while_it_is_pinned() {
        let age = |digest| age_in_git(&past("aab", "").log, digest, 100).map(|age| age.as_secs());
        assert_eq!(["a", "b", "c"].map(age), [Some(2), Some(88), None]);
    }

    #[test]
    fn a_digest_ages_from_its_first_good_run() {
        for (ran, want) in [("bA", None), ("Aaa", Some(89)), ("aaaaaaaaaa", Some(100)), ("AAAAAAAAAa", Some(81))] {
            let resolved = Some(Resolved { digest: "a".into(), at: at(0), ..Resolved::default() });
            let status = PackageDeploymentStatus { history: past("", ran).runs, resolved, ..Default::default() };
            assert_eq!(age_in_cluster(&status, "a", 100).map(|age| age.as_secs()), want, "{ran}");
        }
    }
}
