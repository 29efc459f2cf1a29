//! Data in the backup location that the archive does not know. The app may have moved to it, so the app is held until a
//! person decides. IO: the location and the API server.

#[cfg(test)]
mod tests;

use anyhow::{Context as _, Result};
use bko_apps_core::api::{API_VERSION, App, AppStatus, annotation};
use bko_apps_core::project;
use bko_backup::Place;
use bko_backup_cluster::{Restore, Saved, Stage, Step, Verdict, api};
use bko_base::error::one_line;
use bko_base::object::Live;
use bko_base::printable;
use jiff::{SignedDuration, Timestamp};
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::Value;

use super::data_object::DataObject;
use super::inventory::{self, Stored};
use super::objects::{self, is, section};
use crate::data::ops::objects::annotation_patch;

/// For how long the log of a deleted database may go on, while its final dump is taken.
const DELETION_GRACE: SignedDuration = SignedDuration::from_mins(5);

struct Unknown {
    data: Stored,
    until: Timestamp,
    /// Whether it was backed up after the archive began. Otherwise somebody had deleted it by then.
    is_newer: bool,
    /// Whether the archive has the seed that opens it.
    has_key: bool,
    /// Whether the archive has an App in its project.
    has_app: bool,
    /// Whether the archive has an object of its name, from before that had this data.
    has_object: bool,
}

impl Unknown {
    fn name(&self) -> String {
        format!("{} of the project {}", self.data, self.data.project)
    }

    fn advice(&self) -> String {
        let Stored { project, tag, name, .. } = &self.data;
        let mut commands = Vec::from_iter((!self.has_app).then(|| format!("`bko-install app create {project}`")));
        let restored = if self.has_object { format!("{name}-restored") } else { name.clone() };
        commands.push(if !self.has_key {
            format!("`bko-install cluster recover import {project} --tag {tag} --identity FILE`")
        } else if self.has_object && self.data.kind.is_database() {
            let verb = self.data.kind.verb();
            format!("`bko-install app {verb} restore {name} --as {restored} --to {:.0} --app {project}`", self.until)
        } else {
            format!("`{}`", self.data.restore_command())
        });
        let mut text = format!("it has a backup from {:.0}; to restore it, run {}", self.until, commands.join(" and "));
        if self.has_app && self.has_key && self.data.kind.is_database() {
            text += &format!(
                "; to move the app to it, run `bko-install app attach {restored} --replace OLD --no-wait --app \
                     {project}`"
            );
        }
        if self.has_app {
            text +=
                &format!("; to start the app, with or without it, run `bko-install cluster recover start {project}`");
        }
        text
    }
}

/// Compares a location with the objects of an archive that has each project as of `saved_at`.
async fn compare(
    root: &Place,
    objects: &[Saved],
    projects: &[String],
    saved_at: impl Fn(&str) -> Option<Timestamp>,
) -> Result<Vec<Unknown>> {
    let mut all = Vec::new();
    for data in inventory::list(root, projects).await? {
        let own = || objects::of_project(objects, &data.project);
        let has_app = own().any(|object| is::<App>(object) && Live(object).name() == Some(&data.project));
        if !has_app && bko_apps_core::scratch::is_name(&data.project) {
            continue;
        }
        let has_key = objects::seed(own()).is_some_and(|seed| inventory::tag(&seed) == data.tag);
        let identity = (Some(data.kind.name()), Some(data.name.as_str()));
        let object = own().find(|object| has_key && (Live(object).kind(), Live(object).name()) == identity);
        let object = object.map_or(Ok(None), DataObject::decode)?;
        // An object that had no data of its own when it was archived comes back empty, or as a copy of another.
        if object.as_ref().is_some_and(|object| object.recovers_own_data() || object.is_external()) {
            continue;
        }
        let Some(activity) = data.activity(root).await? else { continue };
        let archived = saved_at(&data.project).unwrap_or_default();
        let is_newer = activity.begun > archived || activity.until.duration_since(archived) > DELETION_GRACE;
        if is_newer || object.is_none() {
            all.push(Unknown { data, until: activity.until, is_newer, has_key, has_app, has_object: object.is_some() });
        }
    }
    Ok(all)
}

async fn live(client: &Client, project: &str, plural: &str, name: &str) -> Result<Option<Value>> {
    api::get(client, &format!("/apis/{API_VERSION}/namespaces/{}/{plural}/{name}", project::namespace(project))).await
}

async fn find(restore: &Restore<'_>) -> Result<Vec<Unknown>> {
    let (contents, client) = (restore.contents, &restore.installation.client);
    let Some(root) = contents.location() else { return Ok(Vec::new()) };
    let compared = compare(root, contents.objects(), contents.projects(), |project| contents.saved_at(project)).await;
    let mut all = Vec::new();
    for unknown in compared.context("cannot compare the backup location with the archive")? {
        let Stored { project, name, .. } = &unknown.data;
        // An app that runs was not lost, or has been started since.
        let app = live(client, project, "apps", project).await?;
        let status = app.map(|app| section::<AppStatus>(&app, "status")).transpose()?;
        let runs = status.is_some_and(|status| status.restored.is_none());
        let is_untouched = !restore.is_fresh
            && (!unknown.has_app || live(client, project, unknown.data.kind.row().plural, name).await?.is_some());
        if !runs && !is_untouched {
            all.push(unknown);
        }
    }
    Ok(all)
}

/// One step for each app that is held. They run while the controller is paused.
pub(super) async fn steps<'a>(restore: &'a Restore<'a>) -> Result<Vec<Step<'a>>> {
    let mut all = find(restore).await?;
    all.retain(|unknown| unknown.is_newer && unknown.has_app);
    let step = |of_project: &[Unknown]| {
        let project = of_project[0].data.project.clone();
        let names = Vec::from_iter(of_project.iter().map(|unknown| unknown.data.to_string())).join(", ");
        let line = format!("put the app {project} on hold, because the archive does not list its {names}");
        Step { line, stage: Stage::Stored, run: Box::pin(hold(&restore.installation.client, project, names)) }
    };
    Ok(all.chunk_by(|one, next| one.data.project == next.data.project).map(step).collect())
}

async fn hold(client: &Client, project: String, names: String) -> Result<()> {
    let patch = annotation_patch(annotation::UNKNOWN_DATA, Some(&printable::line(&names, 800)));
    let apps = Api::<App>::namespaced(client.clone(), &project::namespace(&project));
    apps.patch(&project, &PatchParams::default(), &Patch::Merge(patch)).await?;
    Ok(())
}

/// Names all of it in the plan.
pub(super) async fn warnings(restore: &Restore<'_>) -> Vec<String> {
    let all = match find(restore).await {
        Ok(all) => all,
        Err(error) => return vec![one_line(&error)],
    };
    let line = |(is_newer, what): (bool, &str)| {
        let names = Vec::from_iter(all.iter().filter(|unknown| unknown.is_newer == is_newer).map(Unknown::name));
        (!names.is_empty()).then(|| format!("the backup location has {what}: {}", names.join(", ")))
    };
    let deleted = "backups of data that was deleted before the archive, which is not restored";
    [(false, deleted), (true, "newer data that the archive does not list")].into_iter().filter_map(line).collect()
}

/// What a person must decide, with the commands.
pub(super) async fn verdicts(restore: &Restore<'_>) -> Result<Vec<Verdict>> {
    let newer = find(restore).await?.into_iter().filter(|unknown| unknown.is_newer);
    Ok(newer.map(|unknown| Verdict::unknown(&unknown.name(), unknown.advice())).collect())
}
