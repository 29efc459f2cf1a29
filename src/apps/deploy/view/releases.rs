//! Releases in a list, and how two of them differ. Pure.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use bko_apps_core::api::{AppStatus, Process, Reason, Release, ReleasePhase, ReleaseSpec, RestorePoint};
use bko_apps_core::command::as_written;
use bko_apps_core::history::History;
use bko_apps_core::prediction::{Change, DataReturn, Prediction, predict};
use bko_apps_core::validate::RELEASE;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::deploy::ops::cause::Cause;
use crate::deploy::ops::variables::Differences;
use crate::ops::ready;
use crate::projects::ops::kept::original_creation;
use crate::projects::ops::snapshot::Snapshot;

/// A release without its settings.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ReleaseSummary {
    pub(crate) number: u32,
    phase: ReleasePhase,
    reason: Reason,
    /// Such as the subject of a commit.
    subject: Option<String>,
    note: Option<String>,
    actor: Option<String>,
    image: String,
    /// That image as its deploy has written it, with the tag. None if it was built, or if the app has none of its own.
    image_name: Option<String>,
    /// The images, as they are written, that it has and the release that was live before it had not.
    new_images: Vec<String>,
    /// The process types that this rollback has left on their newer image.
    kept_images: Vec<String>,
    /// Whether `image` only repeats that of a process, because every process type has its own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_imageless: bool,
    /// The pinned images of the process types that have their own.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    images: BTreeMap<String, String>,
    /// The images of the process types that have their own, as they are written, with their tags.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    written_images: BTreeMap<String, String>,
    revision: Option<String>,
    /// The first line of the message of that revision's commit.
    commit_subject: Option<String>,
    /// The author of that commit.
    commit_author: Option<String>,
    build: Option<u32>,
    rollback_to: Option<u32>,
    created_at: Option<Time>,
    live_at: Option<Time>,
    /// Whether it has a release command.
    has_command: bool,
    /// Whether its image was deleted to free disk space, so that a rollback to it is refused.
    pub(crate) trimmed: bool,
    /// To what its databases can return, once that has been started.
    restore_points: Vec<RestorePoint>,
    /// Which of `image`, `processes` and `variables` differ from the release that was live before it, if that is kept.
    changed: Option<Vec<String>>,
}

impl ReleaseSummary {
    pub(crate) fn of(release: &Release, now: &Snapshot) -> Self {
        let spec = &release.spec;
        let before = now.live_before(spec.number).map(|live| replaced_by(release, live, now));
        let changed = before.as_deref().map(|Release { spec: old, .. }| {
            let parts = [
                ("image", !old.has_images_of(spec)),
                ("processes", !old.processes.iter().map(named_fields).eq(spec.processes.iter().map(named_fields))),
                ("variables", old.env_hash != spec.env_hash),
            ];
            parts.into_iter().filter_map(|(part, differs)| differs.then_some(part)).map(str::to_owned).collect()
        });
        Self {
            number: spec.number,
            phase: release.phase(),
            reason: spec.reason,
            subject: spec.subject.clone(),
            note: spec.note.clone(),
            actor: spec.actor.clone(),
            image: spec.app_image().reference.clone(),
            image_name: (spec.build.is_none() && !spec.has_only_process_images()).then(|| release.app_image_name()),
            new_images: new_images(before.as_deref(), release),
            kept_images: release.kept_images(),
            is_imageless: spec.has_only_process_images(),
            images: own_images(spec),
            written_images: own_images(spec)
                .into_keys()
                .map(|name| (name.clone(), release.image_name(&name)))
                .collect(),
            revision: spec.revision.clone(),
            commit_subject: release.commit().map(|commit| commit.subject),
            commit_author: release.commit().map(|commit| commit.author),
            build: spec.build,
            rollback_to: spec.rollback_to,
            created_at: original_creation(&release.metadata),
            live_at: release.status.as_ref().and_then(|status| status.live_at.clone()),
            has_command: spec.processes.contains_key(RELEASE),
            trimmed: release.is_trimmed(),
            restore_points: release.restore_points().to_vec(),
            changed,
        }
    }
}

/// What ran when `release` replaced `live`. A rollback also replaces the images that stayed after a failed release.
fn replaced_by<'a>(release: &Release, live: &'a Release, now: &Snapshot) -> Cow<'a, Release> {
    if release.spec.rollback_to.is_none() {
        return Cow::Borrowed(live);
    }
    let earlier = now.releases.iter().filter(|other| other.spec.number < release.spec.number);
    let spec = History::of(&AppStatus::default(), earlier).running(live);
    Cow::Owned(Release { spec, ..live.clone() })
}

/// The names of the pulled images of `new` that `old` did not run in the same process.
pub(crate) fn new_images(old: Option<&Release>, new: &Release) -> Vec<String> {
    let is_pulled = |it: &Process| it.image.is_some() || (it.build.is_none() && new.spec.build.is_none());
    let is_new =
        |name: &str| old.is_none_or(|old| old.spec.image_of(name).reference != new.spec.image_of(name).reference);
    let processes = new.spec.processes.iter().filter(|(name, process)| is_pulled(process) && is_new(name));
    BTreeSet::from_iter(processes.map(|(name, _)| new.image_name(name))).into_iter().collect()
}

/// Where a rollback goes.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct RollbackQuery {
    /// Default: the release that was live before the live one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<u32>,
    /// Whether processes that have their own image and write to a volume return to their older image too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub images: Option<bool>,
    /// In place of both: code and data return to just before this release's release command or new image.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_before: Option<u32>,
}

/// The release that undoes the last change. After one that did not go live that is the live release, since the change is
/// still asked for.
pub(crate) fn rollback_target(now: &Snapshot) -> Option<u32> {
    let live = now.status.live_release?;
    let is_well = now.status.processes.values().all(|process| process.reason.is_none());
    let waits = matches!(ready(&now.status.conditions).0, "RegistryUnavailable" | "SourceUnavailable");
    if waits || now.status.latest_release > Some(live) || (now.cause.is_some() && is_well) {
        return Some(live);
    }
    now.live_before(live).map(|release| release.spec.number)
}

/// How a release differs from another.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct ReleaseChanges {
    /// None if no release was live before, or if that is no longer kept.
    from: Option<ReleaseSummary>,
    pub(crate) to: ReleaseSummary,
    /// Why `to` did not become live.
    cause: Option<Cause>,
    /// What differs beside variables.
    settings: Vec<Setting>,
    /// None if they are no longer kept.
    variables: Option<Differences>,
    /// The config vars for which the rollback needs the choice `config`. For the changes of a release, that is the
    /// rollback of code and data.
    pub(crate) undone: Vec<String>,
    /// What the rollback keeps, what it loses, and what does not return. Absent for the changes of a release.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) prediction: Option<Prediction>,
}

/// Something that differs. A side is none where it is not set.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "ChangedSetting")]
struct Setting {
    /// Such as `image`, `process worker` or `web.size`.
    name: String,
    from: Option<String>,
    to: Option<String>,
}

impl ReleaseChanges {
    pub(crate) fn new(from: Option<&Release>, to: &Release, variables: Option<Differences>, now: &Snapshot) -> Self {
        let summary = |release| ReleaseSummary::of(release, now);
        let before = from.map(|live| replaced_by(to, live, now));
        let (cause, settings) = (Cause::of_release(to), settings(before.as_deref(), to));
        Self {
            from: from.map(summary),
            to: summary(to),
            cause,
            settings,
            variables,
            undone: Vec::new(),
            prediction: None,
        }
    }

    /// From what really runs to what would run after a rollback.
    pub(crate) fn of_rollback(
        to: &Release,
        images: bool,
        data: Option<&DataReturn>,
        variables: Option<Differences>,
        now: &Snapshot,
    ) -> Self {
        let (history, live) = (History::of(&now.status, &now.releases), now.release(now.status.live_release));
        let content = |of: &Release, images: bool| Release { spec: history.rollback(&of.spec, images), ..of.clone() };
        Self {
            settings: settings(live.map(|live| content(live, false)).as_ref(), &content(to, images)),
            prediction: Some(predict(&now.app, &now.releases, Change::Rollback { to, images, data })),
            ..Self::new(live, to, variables, now)
        }
    }
}

fn settings(from: Option<&Release>, to: &Release) -> Vec<Setting> {
    let (old, new) = (from.map(|from| from.spec.clone()).unwrap_or_default(), &to.spec);
    let is_same = old.app_image().reference == new.app_image().reference;
    let image = |release: &Release| {
        let reference = &release.spec.app_image().reference;
        // Another tag of the same digest is no change.
        let tagged = reference.split_once('@').filter(|_| !is_same);
        let tagged = tagged.map(|(_, digest)| format!("{}@{digest}", release.app_image_name()));
        (!release.spec.has_only_process_images()).then(|| tagged.unwrap_or_else(|| reference.clone()))
    };
    let (old_images, new_images) = (own_images(&old), own_images(new));
    let mut all = vec![
        Setting { name: "image".into(), from: from.and_then(image), to: image(to) },
        Setting { name: "revision".into(), from: old.revision, to: new.revision.clone() },
    ];
    for name in BTreeSet::from_iter(old.processes.keys().chain(new.processes.keys())) {
        match (old.processes.get(name), new.processes.get(name)) {
            (Some(was), Some(is)) => {
                let (from, to) = (old_images.get(name).cloned(), new_images.get(name).cloned());
                all.push(Setting { name: format!("{name}.pinnedImage"), from, to });
                let (was, is) = (fields(was), fields(is));
                all.extend(BTreeSet::from_iter(was.keys().chain(is.keys())).into_iter().map(|field| Setting {
                    name: format!("{name}.{field}"),
                    from: was.get(field).cloned(),
                    to: is.get(field).cloned(),
                }));
            }
            (was, is) => {
                all.push(Setting { name: format!("process {name}"), from: was.map(command), to: is.map(command) })
            }
        }
    }
    all.retain(|setting| setting.from != setting.to);
    all.iter_mut().for_each(hide_values);
    all
}

/// Viewers see these changes, and people put tokens even into variables and files that are not secret.
fn hide_values(setting: &mut Setting) {
    let mut keys = setting.name.split('.').skip(1).skip_while(|key| *key == "build");
    if matches!(keys.next(), Some("env" | "files")) {
        setting.from = setting.from.take().map(|_| "(hidden)".to_owned());
        setting.to = setting.to.take().map(|_| "(a new value)".to_owned());
    }
}

fn own_images(release: &ReleaseSpec) -> BTreeMap<String, String> {
    let names = release.processes.iter().filter(|(_, process)| process.has_own_image());
    names.map(|(name, _)| (name.clone(), release.image_of(name).reference.clone())).collect()
}

/// What a process type runs.
pub(crate) fn command(process: &Process) -> String {
    let line = as_written(&[&process.command[..], &process.args[..]].concat());
    if line.is_empty() { "the image's command".into() } else { line }
}

fn named_fields<'a>((name, process): (&'a String, &Process)) -> (&'a String, BTreeMap<String, String>) {
    (name, fields(process))
}

/// Its settings as text, by names such as `resources.limits.memory`. The number of instances is the App's affair.
fn fields(process: &Process) -> BTreeMap<String, String> {
    let (mut all, mut rest) = (BTreeMap::new(), vec![(String::new(), json!(process))]);
    while let Some((name, value)) = rest.pop() {
        match value {
            Value::Object(fields) if !fields.is_empty() || name.is_empty() => {
                rest.extend(fields.into_iter().map(|(key, value)| (format!("{name}.{key}"), value)));
            }
            _ if name == ".replicas" => {}
            _ if name == ".command" => drop(all.insert("command".into(), as_written(&process.command))),
            Value::String(text) => drop(all.insert(name[1..].to_owned(), text)),
            other => drop(all.insert(name[1..].to_owned(), other.to_string())),
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use kube::ResourceExt as _;

    use super::*;
    use crate::api::view::snapshot;
    use crate::ops::not_ready_for;

    fn release(number: u32, was_live: bool, image: &str, processes: Value) -> Value {
        let spec = json!({"number": number, "image": {"reference": image}, "processes": processes});
        json!({"spec": spec, "status": {"liveAt": was_live.then_some("2026-01-01T00:00:00Z")}})
    }

    #[test]
    fn a_release_is_held_against_the_one_that_was_live_and_not_a_failed_one() {
        let small = json!({"web": {"resources": {"limits": {"memory": "128Mi"}}, "port": 80}, "old": {}});
        let large = json!({
            "web": {"resources": {"limits": {"memory": "1Gi"}}, "port": 80, "replicas": 2},
            "worker": {"command": ["bin/work"], "args": ["-v"]},
        });
        let releases = [release(3, true, "a", large), release(2, false, "b", json!({})), release(1, true, "a", small)];
        let now = snapshot(json!({"releases": releases}));
        let changes = ReleaseChanges::new(now.live_before(3), &now.releases[0], None, &now);
        assert_eq!(changes.to.changed, Some(vec!["processes".to_owned()]));
        let want = json!([
            {"name": "process old", "from": "the image's command", "to": null},
            {"name": "web.resources.limits.memory", "from": "128Mi", "to": "1Gi"},
            {"name": "process worker", "from": null, "to": "bin/work -v"},
        ]);
        assert_eq!(json!(changes.settings), want);
    }

    #[test]
    fn a_release_shows_the_tag_and_the_command_that_its_author_wrote() {
        let script = "trap 'trap \"\" TERM; kill -TERM 0; wait $!; exit $?' TERM INT QUIT; (eval) & wait $!";
        let releases = [2, 1].map(|number| {
            let web = json!({"command": ["/bin/sh", "-c", script, "sh", format!("date; serve {number}")]});
            release(number, true, &format!("shop@sha256:{number}"), json!({"web": web}))
        });
        let mut now = snapshot(json!({"releases": releases}));
        now.releases[0].annotations_mut().insert(bko_apps_core::api::annotation::IMAGE_NAME.into(), "shop:1.4".into());
        let changes = ReleaseChanges::new(now.live_before(2), &now.releases[0], None, &now);
        let want = json!([
            {"name": "image", "from": "shop@sha256:1", "to": "shop:1.4@sha256:2"},
            {"name": "web.command", "from": "date; serve 1", "to": "date; serve 2"},
        ]);
        assert_eq!((json!(changes.settings), changes.to.new_images), (want, vec!["shop:1.4".to_owned()]));
    }

    #[test]
    fn a_rollback_shows_no_change_of_an_image_that_stays() {
        let releases = [2, 1].map(|number| {
            let db = json!({"image": format!("db:{number}"), "volumes": [{"name": "data", "path": "/data"}]});
            let mut release = release(number, true, &format!("db@{number}"), json!({"db": db}));
            release["spec"]["resolved"] = json!({"db": {"pinned": {"image": {"reference": format!("db@{number}")}}}});
            release
        });
        let now = snapshot(json!({"status": {"liveRelease": 2, "targetRelease": 2}, "releases": releases}));
        let found = |images: bool| {
            let changes = ReleaseChanges::of_rollback(&now.releases[1], images, None, None, &now);
            let names = Vec::from_iter(changes.settings.into_iter().map(|setting| setting.name));
            json!([names, changes.prediction.unwrap().kept_images])
        };
        assert_eq!([found(false), found(true)], [json!([[], ["db"]]), json!([["db.pinnedImage", "db.image"], []])]);
    }

    #[test]
    fn a_rollback_that_replaces_the_kept_image_of_a_failed_release_has_changed_the_image() {
        let mut releases = [(3, 1), (2, 2), (1, 1)].map(|(number, tag)| {
            let db = json!({"image": format!("db:{tag}"), "volumes": [{"name": "data", "path": "/data"}]});
            let mut release = release(number, number != 2, &format!("db@{tag}"), json!({"db": db}));
            release["spec"]["resolved"] = json!({"db": {"pinned": {"image": {"reference": format!("db@{tag}")}}}});
            release
        });
        releases[0]["spec"]["rollbackTo"] = json!(1);
        releases[1]["status"]["phase"] = json!("RolledBack");
        let now = snapshot(json!({"status": {"liveRelease": 3, "targetRelease": 3}, "releases": releases}));
        let changes = ReleaseChanges::new(now.live_before(3), &now.releases[0], None, &now);
        let names = Vec::from_iter(changes.settings.iter().map(|setting| setting.name.as_str()));
        assert_eq!(names, ["db.pinnedImage", "db.image"]);
        assert_eq!(changes.to.changed.unwrap(), ["image", "processes"]);
        assert_eq!(changes.to.new_images, ["db:1"]);
    }

    #[test]
    fn a_summary_says_whether_its_release_is_trimmed() {
        let releases = [2, 1].map(|number| release(number, true, "a", json!({})));
        let now = snapshot(json!({"releases": releases}));
        let mut old = now.releases[1].clone();
        old.annotations_mut().insert(bko_apps_core::api::annotation::TRIMMED.into(), "true".into());
        assert_eq!([&now.releases[0], &old].map(|one| ReleaseSummary::of(one, &now).trimmed), [false, true]);
    }

    #[test]
    fn after_a_failed_release_the_way_back_is_to_the_live_one() {
        let releases = [(4, false), (3, true), (2, false), (1, true)].map(|(n, live)| release(n, live, "a", json!({})));
        let target = |live: Option<u32>, latest: u32| {
            let status = json!({"liveRelease": live, "latestRelease": latest});
            rollback_target(&snapshot(json!({"status": status, "releases": releases})))
        };
        assert_eq!([target(Some(3), 4), target(Some(3), 3)], [Some(3), Some(1)]);
        assert_eq!([target(Some(1), 1), target(None, 1)], [None, None]);
    }

    #[test]
    fn a_bad_image_leads_back_to_the_live_release_and_a_crashing_one_to_that_before() {
        let target = |web: Value| {
            let status = json!({"liveRelease": 2, "latestRelease": 2, "processes": {"web": web}});
            let releases = [2, 1].map(|number| release(number, true, "a", json!({})));
            let now = snapshot(json!({"status": status, "releases": releases}));
            rollback_target(&Snapshot { cause: Some(Cause::default()), ..now })
        };
        assert_eq!([target(json!({"ready": 1})), target(json!({"reason": "CrashLoop"}))], [Some(2), Some(1)]);
    }

    #[test]
    fn a_deploy_that_waits_for_its_registry_or_repository_is_undone_by_the_live_release() {
        let target = |reason: &str| {
            let ready = not_ready_for(reason, "");
            let status = json!({"liveRelease": 2, "latestRelease": 2, "conditions": [ready]});
            let releases = [2, 1].map(|number| release(number, true, "a", json!({})));
            rollback_target(&snapshot(json!({"status": status, "releases": releases})))
        };
        assert_eq!(["RegistryUnavailable", "SourceUnavailable", "Running"].map(target), [Some(2), Some(2), Some(1)]);
    }

    #[test]
    fn a_list_and_a_release_agree_that_a_number_of_instances_is_no_change() {
        let releases = [2, 1].map(|number| release(number, true, "a", json!({"web": {"replicas": number}})));
        let now = snapshot(json!({"releases": releases}));
        let changes = ReleaseChanges::new(now.live_before(2), &now.releases[0], None, &now);
        assert_eq!((changes.to.changed, changes.settings.len()), (Some(Vec::new()), 0));
    }

    #[test]
    fn the_changes_of_a_stack_name_variables_and_files_without_their_text() {
        let releases = [2, 1].map(|number| {
            let text = format!("canary {number}");
            let db = json!({"image": "mongo", "env": {"A": text}, "files": [{"path": "/a", "content": text}]});
            release(number, true, &format!("mongo@{number}"), json!({"db": db}))
        });
        let now = snapshot(json!({"releases": releases}));
        let changes = ReleaseChanges::new(now.live_before(2), &now.releases[0], None, &now);
        let names = Vec::from_iter(changes.settings.iter().map(|setting| setting.name.as_str()));
        assert_eq!(names, ["db.pinnedImage", "db.env.A", "db.files"]);
        assert!(!json!(changes).to_string().contains("canary"));
    }
}
