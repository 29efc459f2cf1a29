//! Returns code and data to the restore points of a release, or to the state before an update that has none. Shell.
//!
//! It makes the copies and writes one request. The controller waits for them, and moves the app in one release.

use bko_apps_core::api::{App, Release, RestorePoint};
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::prediction::DataReturn;
use bko_apps_core::rollback::{ConfigChoice, Options, previous};
use bko_apps_core::update_point::{SavedData, UpdatePoint};

use super::backups::copies;
use super::backups::restore::Restore;
use crate::deploy::ops::change::Change;
use crate::deploy::ops::order::Submitted;
use crate::deploy::ops::rollback;
use crate::ops::context::{Context, Outcome, refused};
use crate::ops::event::Event;
use crate::ops::version;
use crate::projects::ops::inspect::no_release;

/// Where a rollback of code and data leads. Its review and the rollback itself both start from this.
pub(crate) struct Destination<'a> {
    /// The release whose code returns.
    pub(crate) release: u32,
    /// Whether processes that write to a volume return to their older images too.
    pub(crate) images: bool,
    pub(crate) data: DataReturn,
    saved: Saved<'a>,
}

enum Saved<'a> {
    ByUpdate(Box<UpdatePoint>),
    ByRelease(&'a [RestorePoint]),
}

impl<'a> Destination<'a> {
    /// The state just before the release `number`. Fails if the app cannot return to it.
    pub(crate) fn before(app: &App, releases: &'a [Release], number: u32) -> Outcome<Self> {
        let mut data = DataReturn { before: number, ..DataReturn::default() };
        let own = releases.iter().find(|release| release.spec.number == number);
        let has_points = own.is_some_and(|release| release.restore_points().iter().any(|point| point.time.is_some()));
        if let Some(point) = UpdatePoint::of(app).filter(|it| !has_points && is_of_release(it, releases, number)) {
            let release = point.before;
            if releases.iter().any(|one| one.spec.number == release && one.is_trimmed()) {
                let why = format!("the images of v{release} were deleted to free disk space, so nothing was restored");
                return Err(refused(why));
            }
            for SavedData { kind, name, .. } in &point.backups {
                let is_addon = DataKind::from_name(kind).is_some_and(|kind| kind.addon().is_some());
                let names = if is_addon { &mut data.databases } else { &mut data.volumes };
                names.push(name.clone());
            }
            return Ok(Self { release, images: true, data, saved: Saved::ByUpdate(Box::new(point)) });
        }
        let (release, points) = way(releases, number)?;
        let databases = points.iter().filter(|point| point.time.is_some() && point.data_kind().addon().is_some());
        data.databases.extend(databases.map(|point| point.database.clone()));
        data.volumes.extend(points.iter().filter_map(saved_volume).map(|volume| volume.name));
        // The older images get the files that they have written.
        let images = !data.volumes.is_empty() || own.is_some_and(Release::is_update);
        Ok(Self { release, images, data, saved: Saved::ByRelease(points) })
    }
}

/// Rolls back to the release that was live before this one, on copies of its data from before its command or its image.
pub(crate) async fn roll_back(
    ctx: &Context,
    number: u32,
    config: Option<ConfigChoice>,
    note: Option<String>,
) -> Outcome<Submitted> {
    let ctx = &ctx.acting_as_caller().await;
    crate::rehearsals::ops::rehearse::require(ctx, "roll back to a restore point").await?;
    let app = ctx.app().await?;
    version::check(ctx, &app)?;
    let releases = ctx.list::<Release>("").await?;
    let Destination { release: live, images, saved, .. } = Destination::before(&app, &releases, number)?;
    let target = releases.iter().find(|release| release.spec.number == live);
    let options = Options { images, ..rollback::options(ctx, &app, target, config).await? };
    let points = match saved {
        Saved::ByUpdate(point) => return Box::pin(undo_update(ctx, &point, &releases, options, note)).await,
        Saved::ByRelease(points) => points,
    };
    let volumes = Vec::from_iter(points.iter().filter_map(saved_volume));
    let mut moves = Box::pin(copies::make(ctx, &volumes, number, &releases)).await?;
    for point in points {
        let (kind, old) = (point.data_kind(), &point.database);
        let Some(time) = &point.time else {
            ctx.warn(format!("{kind} {point}, so it is left unchanged"));
            continue;
        };
        let Some(kind) = kind.addon() else { continue };
        let to = point.backup.is_none().then(|| time.0.to_string());
        let restore = Restore { to, backup: point.backup.clone(), ..Restore::default() };
        let new = Box::pin(copies::copy(ctx, (kind.into(), old), restore, number, &releases)).await?;
        ctx.emit(Event::Step(format!("Restoring {kind} {point}, as {new}")));
        let time = time.0;
        ctx.warn(format!("data written after {time:.0} exists only in {old}, which is left unchanged"));
        ctx.warn(format!("if the app's shpyrd.yaml lists {old} under `bindings`, replace it with {new}"));
        moves.add(kind, old, &new);
    }
    let change = Change::rollback_with(&live.to_string(), &options, &moves);
    let request = change.submit(ctx, note.or_else(|| Some(format!("with the data from before v{number}")))).await?;
    Ok(Submitted { handle: request.handle(), request: request.token, version: None })
}

fn saved_volume(point: &RestorePoint) -> Option<SavedData> {
    let (kind, backup) = (point.data_kind(), point.backup.clone()?);
    kind.addon().is_none().then(|| SavedData { kind: kind.name().into(), name: point.database.clone(), backup })
}

fn is_of_release(point: &UpdatePoint, releases: &[Release], number: u32) -> bool {
    let spec = |number: u32| releases.iter().map(|release| &release.spec).find(|spec| spec.number == number);
    spec(number).zip(spec(point.before)).is_some_and(|(release, before)| point.has_made(release, before))
}

/// Rolls back all images to those from before `app update`, on copies of the data that it has backed up.
async fn undo_update(
    ctx: &Context,
    point: &UpdatePoint,
    all: &[Release],
    options: Options,
    note: Option<String>,
) -> Outcome<Submitted> {
    let (before, number) = (point.before, point.before + 1);
    if point.backups.is_empty() {
        ctx.warn(format!("the update to v{number} has no backups, so only the images return"));
    }
    let moves = copies::make(ctx, &point.backups, number, all).await?;
    let change = Change::rollback_with(&before.to_string(), &options, &moves);
    let request = change.submit(ctx, note.or_else(|| Some(format!("undoes the update to v{number}")))).await?;
    Ok(Submitted { handle: request.handle(), request: request.token, version: None })
}

/// The release that was live when the command of this one began, and the points.
fn way(releases: &[Release], number: u32) -> Outcome<(u32, &[RestorePoint])> {
    let release = releases.iter().find(|release| release.spec.number == number).ok_or_else(|| no_release(number))?;
    let points = release.restore_points();
    let commands = Vec::from_iter(points.iter().filter_map(|point| point.restore_command(number)));
    if commands.is_empty() {
        let why = match points {
            [] => "one is created only when a release command or a new image gets data that is backed up".into(),
            _ => Vec::from_iter(points.iter().map(|point| format!("{} {point}", point.data_kind()))).join("; "),
        };
        let mut kinds = release.spec.bindings.iter().filter_map(|binding| binding.addon_kind());
        let hint = match kinds.find(|kind| kind.is_database()).map(|kind| kind.verb()) {
            Some(verb) => format!(
                "switch the app to an earlier backup with `bko-install app {verb} restore NAME --as NEW --switch`"
            ),
            None => "`bko-install app backups` lists the app's data and its backups".into(),
        };
        return Err(refused(format!("v{number} has no restore point: {why}")).hint(hint));
    }
    let why = match previous(releases, Some(number)) {
        // The controller would refuse it too, but only after the copies have been started on a disk that is short.
        Some(live) if live.is_trimmed() => format!("the image of v{} was deleted to free disk space", live.spec.number),
        Some(live) => return Ok((live.spec.number, points)),
        None => format!("none of the retained releases was live before v{number}"),
    };
    Err(refused(format!("{why}, so there is no code to roll back to"))
        .hint(format!("to restore only the data, run {}", commands.join(" and "))))
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::annotation;
    use serde_json::{Value, json};

    use super::*;

    fn release(number: u32, status: Value) -> Release {
        let mut release = Release { status: bko_base::json::from_value(&status).unwrap(), ..Release::default() };
        release.spec.number = number;
        release
    }

    #[test]
    fn a_trimmed_release_is_refused_before_any_database_is_copied() {
        let time = "2026-03-01T14:30:00.250000Z";
        let status = json!({"liveAt": time, "restorePoints": [{"database": "db", "time": time}]});
        let mut releases = [1, 2, 3].map(|number| release(number, status.clone()));
        releases[1].metadata.annotations.get_or_insert_default().insert(annotation::TRIMMED.into(), "true".into());
        let said = way(&releases, 3).unwrap_err().error.unwrap().to_string();
        assert!(said.contains("the image of v2 was deleted"), "{said}");
        assert_eq!(way(&releases, 2).unwrap().0, 1);
    }

    #[test]
    fn the_way_back_leads_to_the_release_that_was_live_then_or_says_why_there_is_none() {
        let time = "2026-03-01T14:30:00.250000Z";
        let (point, lack) = (json!({"database": "db", "time": time}), json!({"database": "db", "missing": "why"}));
        let releases = [
            release(1, json!({"liveAt": time, "restorePoints": [point]})),
            release(2, json!({"liveAt": time})),
            release(3, json!({"restorePoints": [lack]})),
            release(4, json!({"restorePoints": [point]})),
            release(5, json!({"liveAt": time, "restorePoints": [point]})),
        ];
        assert_eq!([4, 5].map(|number| way(&releases, number).unwrap().0), [2, 2]);
        let refusal = |number| way(&releases, number).unwrap_err();
        let alone = "to restore only the data, run `bko-install app pg restore db --to 2026-03-01T14:30:00.25Z --as db-before-v1`";
        assert_eq!(refusal(1).hint.unwrap(), alone);
        for (number, words) in
            [(2, "only when a release command"), (3, "no restore point (why)"), (6, "release v6 does not exist")]
        {
            let said = refusal(number).error.unwrap().to_string();
            assert!(said.contains(words), "{said}");
        }
    }
}
