//! The commits that a promotion brings: as the forge tells them, or else as the other app has released them. Shell.

use bko_apps_core::api::{App, Reason, Release, ReleaseSpec};
use bko_base::printable;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{digest, has_same_image};
use crate::ops::context::{Context, Outcome};
use crate::projects::ops::inspect;
use crate::repositories::ops::credentials::Asker;
use crate::repositories::ops::webhook;

/// What one app has and the other has not.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Commits {
    /// The newest first, and at most 100.
    pub(crate) commits: Vec<Commit>,
    /// How many there are.
    pub(crate) total: usize,
    /// Who has told them.
    pub(crate) commits_from: Witness,
    /// Whether all that runs here is among the ancestors of what comes, if that is known.
    pub(crate) is_forward: Option<bool>,
}

/// One of them.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "PromotedCommit")]
pub(crate) struct Commit {
    /// Its hash. For a release without a revision, the digest of its image.
    pub(crate) id: String,
    /// It may be empty.
    pub(crate) subject: String,
    /// For a release that has not recorded its commit, who has deployed it.
    pub(crate) author: String,
}

/// Who knows of commits.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "CommitsFrom")]
pub(crate) enum Witness {
    /// The forge that the other app is connected to. It knows all.
    Forge,
    /// The kept releases of the other app. They know only those that were deployed.
    Releases,
}

const MOST: usize = 100;

impl Commit {
    fn new(id: &str, subject: &str, author: &str) -> Self {
        let [id, subject, author] = [id, subject, author].map(|text| printable::line(text, 200));
        Self { id, subject, author }
    }
}

/// From `old`, which runs here, to `new`, which `app` runs. A forge that does not answer is a warning.
pub(super) async fn between(
    ctx: &Context,
    app: &App,
    old: Option<&ReleaseSpec>,
    new: &ReleaseSpec,
    asker: Asker,
    warnings: &mut Vec<String>,
) -> Outcome<Commits> {
    if let Some((base, head)) = old.and_then(hash).zip(hash(new)).filter(|(base, head)| base != head) {
        match compare(ctx, app, base, head, asker).await {
            Ok(Some(commits)) => return Ok(commits),
            Ok(None) => {}
            Err(failure) => warnings
                .push(format!("cannot get the list of commits from the Git server: {}", failure.into_problem().error)),
        }
    }
    Ok(released(&inspect::releases(ctx).await?, old, new.number))
}

/// The revision of an archive is its uploader's word, and may be any text.
fn hash(release: &ReleaseSpec) -> Option<&str> {
    let is_hash = |text: &&str| [40, 64].contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    release.revision.as_deref().filter(is_hash)
}

async fn compare(ctx: &Context, app: &App, base: &str, head: &str, asker: Asker) -> Outcome<Option<Commits>> {
    let Some(repository) = webhook::forge(ctx, app, asker).await? else { return Ok(None) };
    Ok(repository.compare(base, head).await?.map(|found| Commits {
        commits: found.commits.iter().map(|one| Commit::new(&one.id, &one.subject, &one.author)).collect(),
        total: found.total,
        commits_from: Witness::Forge,
        is_forward: Some(found.is_forward),
    }))
}

/// One image may stay the same while others change.
fn has_same_code(old: &ReleaseSpec, new: &ReleaseSpec) -> bool {
    digest(old.app_image()) == digest(new.app_image())
        && new.built_images().all(|(name, _)| has_same_image(old, new, name))
}

/// Walks back from release `next` until it meets `old`. `releases` has the newest first.
fn released(releases: &[Release], old: Option<&ReleaseSpec>, mut next: u32) -> Commits {
    let (mut commits, mut is_forward) = (Vec::<Commit>::new(), None);
    for release @ Release { spec, status, .. } in releases {
        let was_live = status.as_ref().is_some_and(|status| status.live_at.is_some());
        if spec.number > next || (spec.number < next && !was_live) {
            continue;
        }
        if old.is_some_and(|old| has_same_code(old, spec) || (hash(old).is_some() && hash(old) == hash(spec))) {
            is_forward = Some(true);
            break;
        }
        // What lies between a rollback and its goal was taken back.
        if let Some(goal) = spec.rollback_to {
            next = goal;
        }
        let id = spec.revision.as_deref().unwrap_or_else(|| digest(spec.app_image()).trim_start_matches("sha256:"));
        let told = |text: &Option<String>| text.clone().filter(|_| spec.reason == Reason::Deploy).unwrap_or_default();
        let commit = match release.commit() {
            Some(recorded) => Commit::new(id, &recorded.subject, &recorded.author),
            None => Commit::new(id, &told(&spec.subject), &told(&spec.actor)),
        };
        // The oldest release of a commit is the one that tells of it.
        commits.pop_if(|newer| newer.id == commit.id);
        commits.push(commit);
    }
    let total = commits.len();
    commits.truncate(MOST);
    Commits { commits, total, commits_from: Witness::Releases, is_forward }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[expect(clippy::disallowed_fields, reason = "a fixture sets the image")]
    fn release(number: u32, commit: &str, reason: Reason, was_live: bool) -> Release {
        let mut release = Release::default();
        let spec = &mut release.spec;
        (spec.number, spec.reason, spec.subject) = (number, reason, Some(format!("v{number}")));
        (spec.revision, spec.image.reference) = (Some(commit.repeat(40)), format!("staging@sha256:{commit}"));
        let status = json!({"liveAt": was_live.then_some("2026-01-01T00:00:00Z")});
        Release { status: bko_base::json::from_value(&status).unwrap(), ..release }
    }

    #[test]
    fn a_release_that_has_recorded_its_commit_gives_the_author_and_not_the_deployer() {
        let mut only = release(1, "a", Reason::Config, true);
        only.spec.actor = Some("deployer".into());
        let recorded = bko_apps_core::api::Commit::new(&"a".repeat(40), "Add a cart", "author");
        bko_apps_core::api::Commit::write(Some(&recorded), &mut only.metadata);
        let found = released(&[only], None, 1).commits;
        assert_eq!((found[0].subject.as_str(), found[0].author.as_str()), ("Add a cart", "author"));
    }

    #[test]
    fn the_releases_tell_each_commit_once_and_none_that_failed_or_was_taken_back() {
        let mut releases = vec![
            release(8, "f", Reason::Deploy, false),
            release(7, "e", Reason::Config, true),
            release(6, "e", Reason::Deploy, true),
            release(5, "b", Reason::Rollback, true),
            release(4, "d", Reason::Deploy, true),
            release(3, "b", Reason::Deploy, true),
            release(2, "c", Reason::Deploy, false),
            release(1, "a", Reason::Deploy, true),
        ];
        releases[3].spec.rollback_to = Some(3);
        let brings = |commit: Option<&str>| {
            let old = commit.map(|commit| release(1, commit, Reason::Deploy, true).spec);
            let found = released(&releases, old.as_ref(), 7);
            let each = found.commits.iter().map(|one| format!("{} {}", &one.id[..1], one.subject));
            (Vec::from_iter(each).join(", "), found.is_forward)
        };
        assert_eq!(brings(Some("a")), ("e v6, b v3".into(), Some(true)));
        assert_eq!(brings(Some("e")), (String::new(), Some(true)));
        assert_eq!(brings(Some("d")), ("e v6, b v3, a v1".into(), None));
        assert_eq!(brings(None), ("e v6, b v3, a v1".into(), None));
    }
}
