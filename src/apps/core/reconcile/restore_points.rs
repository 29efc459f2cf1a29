//! What data can return to if a release command or a new image goes wrong: a time of a database's log, or a backup.

use std::collections::BTreeSet;

use bko_base::condition;
use bko_workload::live;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;

use super::context::Pass;
use super::volume_points::{self, Lack};
use super::{Write, bindings, new_images, safeguards};
use crate::api::{Binding, RESTORED_EARLIER, Reason, Release, RestorePoint, annotation};
use crate::backup_source::BackupSource;
use crate::bindings::Addon;
use crate::data_kind::DataKind;
use crate::limited;
use crate::validate::Problem;

/// Why a release command or a new image may not start.
pub(super) enum Obstacle {
    /// What it waits for.
    Waiting(String),
    /// A restore point that it should have could not be taken.
    Failed(Problem),
}

/// Asks for the dumps that the release command needs.
pub(super) fn awaited(pass: &mut Pass<'_>, release: &Release) -> Option<Obstacle> {
    all(pass, release, None).err()
}

/// The same, and then writes the points into the Release. They are written once, and before the Job is resumed, so
/// that none can be later than the command's start.
pub(super) fn record(pass: &mut Pass<'_>, release: &Release) -> Option<Obstacle> {
    all(pass, release, None).map(|points| store(pass, release, points)).err()
}

/// Takes and records the points that a new image needs. Returns an obstacle until the Release has them.
pub(super) fn before_new_images(pass: &mut Pass<'_>, release: &Release) -> Option<Obstacle> {
    let volumes = new_images::at_risk(pass, release)?;
    match all(pass, release, Some(volumes)) {
        Err(obstacle) => Some(obstacle),
        Ok(points) if points.is_empty() => None,
        Ok(points) => {
            store(pass, release, points);
            Some(Obstacle::Waiting(format!("v{} is recording its restore points", release.spec.number)))
        }
    }
}

fn store(pass: &mut Pass<'_>, release: &Release, points: Vec<RestorePoint>) {
    if !points.is_empty() {
        let mut release = release.clone();
        release.status.get_or_insert_default().restore_points = points;
        pass.write(Write::status(&release));
    }
}

/// The restore points that the Release still needs. A preview gets none. `volumes` is given for a new image.
fn all(pass: &mut Pass<'_>, release: &Release, volumes: Option<BTreeSet<&str>>) -> Result<Vec<RestorePoint>, Obstacle> {
    if pass.preview.is_some() || !release.restore_points().is_empty() {
        return Ok(Vec::new());
    }
    let (risk, held) = match volumes {
        Some(_) if limited::is_marked(&release.metadata) => ("processes", "the release was not started"),
        Some(_) => ("new image", "the new image was not started"),
        None => ("release command", "the release command was not run"),
    };
    let (mut found, mut seen) = (Vec::new(), BTreeSet::new());
    for binding in release.spec.bindings.iter().filter(|binding| seen.insert((&binding.kind, &binding.name))) {
        // Other add-ons have no schema to migrate.
        let Some(kind) = binding.addon_kind().filter(|kind| kind.is_database()) else { continue };
        let (kind, addon) = (DataKind::from(kind), bindings::addon(pass, binding));
        found.push((kind, binding.name.as_str(), point(pass, release, kind, addon)));
    }
    let is_wanted = is_wanted(pass, release);
    for name in volumes.into_iter().flatten() {
        found.push((DataKind::Volume, name, volume_points::point(pass, name, &request(release), is_wanted)));
    }
    let (mut points, mut waiting) = (Vec::new(), Vec::new());
    for (kind, name, point) in found {
        match point {
            Ok(point) => {
                let kind = (kind != DataKind::Postgres).then(|| kind.to_string());
                points.push(RestorePoint { database: name.into(), kind, ..point });
            }
            Err(Lack::BackingUp) => waiting.push((kind, name.to_owned())),
            Err(Lack::NotReady) => waiting.push((kind, format!("{name} (which is not ready)"))),
            Err(Lack::Failed(why)) => {
                let message = format!("{held}, since {kind} {name} has no restore point: {why}");
                return Err(Obstacle::Failed(Problem::new("RestorePointFailed", message)));
            }
        }
    }
    if waiting.is_empty() {
        return Ok(points);
    }
    let (number, names) = (release.spec.number, listed(&waiting));
    Err(Obstacle::Waiting(format!(
        "v{number} is waiting for a backup of {names}, which is the restore point for its {risk}"
    )))
}

/// Whether a release needs verified backups, whatever the App says: a deployer's, and an update unless it has declined.
fn is_required(pass: &Pass<'_>, release: &Release) -> bool {
    release.is_backed_up_update() || safeguards::apply(pass, &release.spec, &release.metadata)
}

/// Whether a release waits for backups.
fn is_wanted(pass: &Pass<'_>, release: &Release) -> bool {
    is_required(pass, release) || pass.app.spec.rollout.backup != Some(false)
}

/// The value of the annotation by which a release asks for its backups, and finds them again.
fn request(release: &Release) -> String {
    format!("release v{} {}", release.spec.number, release.metadata.uid.as_deref().unwrap_or_default())
}

/// Names data, such as `Postgres a and b and MariaDB c`.
fn listed(data: &[(DataKind, String)]) -> String {
    let of_one_kind = |group: &[(DataKind, String)]| {
        let names = Vec::from_iter(group.iter().map(|(_, name)| name.as_str())).join(" and ");
        format!("{} {names}", group[0].0)
    };
    Vec::from_iter(data.chunk_by(|one, next| one.0 == next.0).map(of_one_kind)).join(" and ")
}

/// A point without a time says why the release command may run without one.
fn point(pass: &mut Pass<'_>, release: &Release, kind: DataKind, addon: Option<&Addon>) -> Result<RestorePoint, Lack> {
    let missing = |why: &str| Ok(volume_points::missing(why));
    let decoded = addon.and_then(|addon| Some((addon, BackupSource::read(kind, &addon.object).ok()?)));
    let Some((addon, source)) = decoded else { return missing("the database was not found") };
    let request = request(release);
    let dump = source.data.backups.iter().find(|backup| backup.request.as_ref() == Some(&request));
    let asked = source.metadata.annotations.as_ref().and_then(|all| all.get(annotation::BACKUP_AT));
    let is_unanswered = source.unanswered_request().is_some();
    let (is_wanted, is_required) = (is_wanted(pass, release), is_required(pass, release));
    // Also if the log has come since: a migration would wait for the dump's locks, and hold up the app behind it.
    let is_coming = dump.map_or(is_unanswered && asked == Some(&request), |dump| dump.phase == "Running");
    if pass.config.backup.url.is_empty() {
        return missing("the installation has no backup location");
    } else if is_coming && is_wanted && bindings::is_ready(addon) {
        return Err(Lack::BackingUp);
    } else if condition::is_true(&source.conditions, "Log") {
        return Ok(RestorePoint { time: Some(MicroTime(pass.instant)), ..RestorePoint::default() });
    }
    match dump {
        Some(dump) if dump.phase == "Proved" || (dump.phase == "Unproved" && !is_required) => {
            let time = dump.started_at.as_ref().map(|time| MicroTime(time.0));
            Ok(RestorePoint { time, backup: Some(dump.name.clone()), ..RestorePoint::default() })
        }
        _ if !is_wanted => missing("rollout.backup is false"),
        Some(dump) if !is_coming => Err(Lack::Failed(format!("its backup {} failed", dump.name))),
        // It is the way out of an outage.
        None if release.spec.reason == Reason::Rollback && !is_required => {
            missing("rollbacks do not wait for a backup")
        }
        None if source.database().is_external() && source.is_opted_out(None) => {
            missing("the database is external and has no spec.backups")
        }
        // It may be back by the time that the command connects.
        _ if !bindings::is_ready(addon) => Err(Lack::NotReady),
        // Somebody else waits for the answer to that request.
        _ if is_unanswered => Err(Lack::BackingUp),
        _ if asked == Some(&request) => Err(Lack::Failed("its backup is no longer listed".into())),
        _ => {
            let mut object = addon.object.clone();
            live::annotate(&mut object, annotation::BACKUP_AT, Some(request));
            pass.write(Write::Update(object));
            Err(Lack::BackingUp)
        }
    }
}

/// The way back from a new image that has failed, if it may have changed the files of a volume, or is a deployer's.
pub(super) fn way_back_from_image(release: &Release) -> Option<String> {
    let has_volume = release.restore_points().iter().any(|it| it.data_kind() == DataKind::Volume && it.time.is_some());
    let undo = release.undo_command().filter(|_| has_volume || limited::is_marked(&release.metadata))?;
    Some(format!("if the new image has damaged data, `{undo}` returns both"))
}

/// What a release command that was cut short means for the databases, and the way back.
pub(super) fn way_back(pass: &Pass<'_>, release: &Release) -> Option<String> {
    let (points, number) = (release.restore_points(), release.spec.number);
    points.first()?;
    let names = listed(&Vec::from_iter(points.iter().map(|point| (point.data_kind(), point.database.clone()))));
    let mut said = vec![format!("{names} may be partly migrated")];
    if let Some(live) = pass.status.live_release {
        if let Some(undo) = release.undo_command() {
            said.push(format!("`{undo}` rolls back to v{live} and restores the data from just before the command"));
        }
        // A second try starts from what the first has left.
        let mut earlier = pass.releases.iter().filter(|one| (live + 1..number).contains(&one.spec.number));
        if let Some((first, undo)) = earlier.find_map(|one| Some((one.spec.number, one.undo_command()?))) {
            said.push(format!(
                "the release command of v{first} also ran, and `{undo}` restores the state before that one"
            ));
        }
    } else {
        let commands = points.iter().filter_map(|point| point.restore_command(number));
        said.extend(
            commands.map(|command| format!("{command} creates a database with the data from just before the command")),
        );
    }
    said.extend(
        points.iter().filter(|point| point.time.is_none()).map(|point| format!("{} {point}", point.data_kind())),
    );
    Some(said.join("; "))
}

/// Why a rollback to a release must not move the app to copies: one lacks writes from before its restore point.
pub(super) fn shortfall(pass: &Pass<'_>, (old, new): (&[Binding], &[Binding]), release: u32) -> Option<String> {
    old.iter().zip(new).filter(|(old, new)| old.name != new.name).find_map(|(old, new)| {
        let earlier = condition::find_true(&bindings::addon(pass, new)?.status.conditions, RESTORED_EARLIER)?;
        let (old, new) = (&old.name, &new.name);
        Some(format!(
            "{new} lacks writes from before the restore point, because {}; to accept that, run `bko-install app \
             rollback {release}` and then `bko-install app attach {new} --replace {old}`",
            earlier.message
        ))
    })
}
