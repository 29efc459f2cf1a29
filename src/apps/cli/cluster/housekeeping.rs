//! `cluster housekeeping`: lists what only a person may delete or rebuild. It changes nothing. Shell.

use std::collections::BTreeSet;

use bko_apps_core::api::{Build, Release, ReleasePhase};
use bko_apps_core::{preview, project};
use bko_backup_cluster::{Installation, InstallationArgs};
use bko_base::clock::Clock;
use bko_base::error::{Code, Failure, Reason, because, one_line};
use bko_base::{printable, table};
use bko_engine::cli::{Global, Output, OutputArgs, block_on, connect, report};
use clap::Args;
use jiff::{SignedDuration, Timestamp};
use kube::Api;
use kube::api::{ListParams, ObjectMeta};
use serde::Serialize;
use serde_json::json;

use crate::cluster_backup::orphans::{self, Orphan};
use crate::data::ops::safety::Objects;
use crate::ops::{Outcome, ask};
use crate::projects::ops::kept::original_creation;

/// From this age on, a build probably lacks security fixes of its base images.
const OLD_BUILD: SignedDuration = SignedDuration::from_hours(90 * 24);

#[derive(Args)]
pub(crate) struct HousekeepingArgs {
    #[command(flatten)]
    installation: InstallationArgs,
    #[command(flatten)]
    output: OutputArgs,
}

/// Something that waits for a person's decision.
#[derive(Serialize)]
struct Item {
    kind: &'static str,
    app: String,
    description: String,
    action: String,
}

pub(super) fn run(args: &HousekeepingArgs, global: &Global) -> Outcome {
    block_on(Box::pin(list(args, global)))
}

async fn list(args: &HousekeepingArgs, global: &Global) -> Outcome {
    let client = connect::connect(global).await?;
    let installed = Installation::installed(&client, global, &args.installation).await?;
    let absent = || {
        because(Reason::NotFound, "nothing is installed in this cluster").hint("run `bko-install cluster init` first")
    };
    let (installation, _) = installed.ok_or_else(absent)?;
    let (objects, all) = (Objects::read(&client, None).await?, ListParams::default());
    let mut items = kept_projects(&objects);
    items.extend(unattached_databases(&objects));
    if !objects.apps.is_empty() {
        let releases = ask("list releases", Api::<Release>::all(client.clone()).list(&all)).await?.items;
        let builds = ask("list builds", Api::<Build>::all(client.clone()).list(&all)).await?.items;
        items.extend(releases.iter().filter_map(|release| old_build(release, &builds, Clock::default().now())));
    }
    // A folder of the server cannot be read from another machine, and the rest is still of use there.
    let mut warning = None;
    match orphans::list(&installation).await {
        Ok(orphans) => items.extend(orphans.into_iter().map(orphaned_backups)),
        Err(error) => warning = Some(format!("Backups were not checked: {}", printable::line(&one_line(&error), 500))),
    }
    match args.output.output {
        Output::Json => report::print_json(&json!({"items": items, "warning": warning}))?,
        Output::Text => report::print(&text(items, warning.as_deref()))?,
    }
    if warning.is_some() { Err(Failure::silent(Code::Failed)) } else { Ok(()) }
}

fn text(items: Vec<Item>, warning: Option<&str>) -> String {
    match warning {
        None if items.is_empty() => "There is nothing to clean up.".into(),
        Some(warning) if items.is_empty() => format!("{warning}\nThe other checks found nothing to clean up."),
        _ => {
            let rows = items.into_iter().map(|item| [item.app, item.description, item.action]);
            let rows = table::plain(["APP", "WHAT", "POSSIBLE ACTION"], rows);
            format!("{}\n\n{}", rows.trim_end(), warning.unwrap_or_default()).trim_end().to_owned()
        }
    }
}

fn project_of(metadata: &ObjectMeta) -> Option<&str> {
    metadata.namespace.as_deref()?.strip_prefix(&project::namespace(""))
}

fn kept_projects(Objects { apps, data }: &Objects) -> Vec<Item> {
    let data = data.iter().map(|it| &it.metadata);
    let mut kept = BTreeSet::from_iter(data.filter(|it| it.deletion_timestamp.is_none()).filter_map(project_of));
    kept.retain(|name| apps.iter().all(|app| project_of(&app.metadata) != Some(*name)));
    let item = |app: &str| Item {
        kind: "keptProject",
        app: app.into(),
        description: "data of a destroyed app".into(),
        action: format!("bko-install app destroy --delete-data --app {app}"),
    };
    kept.into_iter().map(item).collect()
}

/// A restore or an upgrade leaves the earlier database running.
fn unattached_databases(objects: &Objects) -> impl Iterator<Item = Item> {
    objects.data.iter().filter_map(move |database| {
        let (kind, owner) =
            (database.kind.addon().filter(|it| it.is_database())?, objects.app_in(database.namespace())?);
        let (app, name) = (project_of(&database.metadata)?, database.name());
        let is_attached = owner.spec.bindings.iter().any(|binding| binding.is_to(kind, name));
        (!is_attached && preview::parent(&owner.metadata).is_none()).then(|| Item {
            kind: "unattachedDatabase",
            app: app.into(),
            description: format!("database {name}, which is not attached"),
            action: format!("bko-install app {} delete {name} --delete-data --app {app}", kind.verb()),
        })
    })
}

fn old_build(release: &Release, builds: &[Build], now: Timestamp) -> Option<Item> {
    let number = release.spec.build.filter(|_| release.phase() == ReleasePhase::Live)?;
    let app = project_of(&release.metadata)?;
    let build =
        builds.iter().find(|it| it.metadata.namespace == release.metadata.namespace && it.spec.number == number);
    // A pruned build was at least as old as its release.
    let built = original_creation(build.map_or(&release.metadata, |build| &build.metadata))?.0;
    (now.duration_since(built) > OLD_BUILD).then(|| Item {
        kind: "oldBuild",
        app: app.into(),
        description: format!("live image, not rebuilt since {}", built.strftime("%F")),
        action: format!("bko-install app redeploy --no-cache --app {app}"),
    })
}

fn orphaned_backups(Orphan { data, until, folders }: Orphan) -> Item {
    let description = format!("backups of the deleted {data}, up to {}", until.strftime("%F"));
    Item {
        kind: "orphanedBackups",
        app: data.project,
        description,
        action: format!("delete {}, unless another cluster or a recovery needs that data", folders.join(" and ")),
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;

    fn day(number: i64) -> Timestamp {
        Timestamp::from_second(number * 86_400).unwrap()
    }

    fn metadata(app: &str, name: &str, created: i64) -> ObjectMeta {
        let (namespace, creation_timestamp) = (Some(project::namespace(app)), Some(Time(day(created))));
        ObjectMeta { name: Some(name.into()), namespace, creation_timestamp, ..ObjectMeta::default() }
    }

    #[test]
    fn only_data_that_no_app_uses_is_listed() {
        let spec = json!({"bindings": [{"kind": "Postgres", "name": "db18"}, {"kind": "Redis", "name": "db"}]});
        let database = |app, name| ("Postgres", app, name, json!({}));
        let objects = Objects::of([
            ("App", "shop", "shop", json!({"spec": spec})),
            database("shop", "db"),
            database("shop", "db18"),
            database("blog", "a"),
            database("blog", "b"),
            ("MariaDB", "shop", "db18", json!({})),
            ("Redis", "shop", "unused", json!({})),
        ]);
        let items = kept_projects(&objects).into_iter().chain(unattached_databases(&objects));
        let want = [
            "bko-install app destroy --delete-data --app blog",
            "bko-install app pg delete db --delete-data --app shop",
            "bko-install app mariadb delete db18 --delete-data --app shop",
        ];
        assert_eq!(Vec::from_iter(items.map(|item| item.action)), want);
    }

    #[test]
    fn a_new_release_of_an_old_build_is_listed_once_it_is_live() {
        let mut builds = [Build { metadata: metadata("shop", "shop-b1", 0), ..Build::default() }];
        let mut release = Release { metadata: metadata("shop", "shop-v2", 80), ..Release::default() };
        (builds[0].spec.number, release.spec.build) = (1, Some(1));
        assert!(old_build(&release, &builds, day(91)).is_none());
        release.status.get_or_insert_default().phase = Some(ReleasePhase::Live);
        assert_eq!([90, 91].map(|today| old_build(&release, &builds, day(today)).is_some()), [false, true]);
        // `app deploy` would upload the administrator's current folder.
        let action = old_build(&release, &builds, day(91)).unwrap().action;
        assert_eq!(action, "bko-install app redeploy --no-cache --app shop");
        assert_eq!([170, 171].map(|today| old_build(&release, &[], day(today)).is_some()), [false, true]);
    }

    #[test]
    fn an_incomplete_check_says_what_the_rest_has_found() {
        assert_eq!(text(Vec::new(), None), "There is nothing to clean up.");
        assert_eq!(text(Vec::new(), Some("Not checked")), "Not checked\nThe other checks found nothing to clean up.");
    }
}
