//! The data of apps that has no verified backup in the installation's location yet. IO: the API server.

use anyhow::{Context as _, Result, anyhow};
use bko_apps_core::api::annotation;
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::project;
use bko_apps_data_core::backups;
use bko_backup_cluster::{Installation, Unverified};
use bko_base::clock::Clock;
use kube::Api;
use kube::api::{DynamicObject, Patch, PatchParams};

use super::settings;
use crate::data::ops::objects::annotation_patch;
use crate::data::ops::safety::{Objects, Piece, State};
use crate::ops::context::{Failure, uuid};

pub(super) async fn list(installation: &Installation) -> Result<Vec<Unverified>> {
    let (objects, pieces) = read(installation).await?;
    Ok(pieces.into_iter().filter_map(|piece| unverified(&objects, piece)).collect())
}

/// Requests a backup of all data whose last one has failed, as `app pg backup` does.
pub(super) async fn retry(installation: &Installation) -> Result<()> {
    let (objects, pieces) = read(installation).await?;
    let request = uuid().map_err(into_error)?;
    let (patch, params) =
        (Patch::Merge(annotation_patch(annotation::BACKUP_AT, Some(&request))), PatchParams::default());
    for source in pieces.iter().filter_map(|piece| to_retry(&objects, piece)) {
        let (kind, namespace, name) = (source.kind, source.namespace(), source.name());
        let api = Api::<DynamicObject>::namespaced_with(installation.client.clone(), namespace, &kind.resource());
        let requested = api.patch(name, &params, &patch).await;
        requested.with_context(|| format!("cannot request a backup of {kind} {namespace}/{name}"))?;
    }
    Ok(())
}

async fn read(installation: &Installation) -> Result<(Objects, Vec<Piece>)> {
    let place = settings::config(installation)?.backup;
    let objects = Objects::read(&installation.client, None).await.map_err(into_error)?;
    let pieces = objects.pieces(Some(&place), Clock::default().now());
    Ok((objects, pieces))
}

fn into_error(failure: Failure) -> anyhow::Error {
    anyhow!(failure.into_problem())
}

/// The object of a piece whose last backup has failed. A database's log has none.
fn failed_source<'a>(objects: &'a Objects, piece: &Piece) -> Option<&'a BackupSource> {
    let (kind, namespace) = (DataKind::from_name(&piece.kind)?, project::namespace(piece.project.as_deref()?));
    let mut sources = objects.data.iter().map(|source| &**source);
    let source = sources.find(|it| it.kind == kind && it.namespace() == namespace && it.name() == piece.name)?;
    (piece.state == State::Failed && backups::has_failed(source)).then_some(source)
}

fn to_retry<'a>(objects: &'a Objects, piece: &Piece) -> Option<&'a BackupSource> {
    failed_source(objects, piece).filter(|source| !is_under_way(source))
}

/// Whether a backup is requested or running.
fn is_under_way(source: &BackupSource) -> bool {
    source.unanswered_request().is_some() || source.data.backups.first().is_some_and(|last| last.ended_at.is_none())
}

fn unverified(objects: &Objects, piece: Piece) -> Option<Unverified> {
    let is_database = DataKind::from_name(&piece.kind).is_some_and(DataKind::is_database);
    let is_pending = match piece.state {
        State::Proved | State::Excluded => return None,
        State::Off if !is_database => return None,
        // A database is off only until the controller has seen the first location.
        State::Off | State::Waiting => true,
        State::Failed => failed_source(objects, &piece).is_some_and(is_under_way),
        State::Overdue | State::Missing | State::Incomplete => false,
    };
    let name = format!("{} {}/{}", piece.kind, piece.project.unwrap_or_default(), piece.name);
    Some(Unverified { name, reason: piece.detail, is_pending })
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::BACKUPS;
    use bko_base::condition;
    use jiff::Timestamp;
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_failed_dump_is_requested_once_and_then_awaited() {
        let now = Timestamp::UNIX_EPOCH;
        let decide = |annotations: Value, backups: Value| {
            let conditions = [condition::new(BACKUPS, false, "BackupFailed", "no such bucket", None, now)];
            let status = json!({"provider": "builtin", "conditions": conditions, "backups": backups});
            let database = json!({"metadata": {"annotations": annotations}, "status": status});
            let objects = Objects::of([("Postgres", "shop", "db", database)]);
            let piece = objects.pieces(None, now).remove(0);
            (to_retry(&objects, &piece).is_some(), unverified(&objects, piece).unwrap().is_pending)
        };
        let failed = json!({"name": "a", "phase": "Failed", "startedAt": now, "endedAt": now});
        assert_eq!(decide(json!({}), json!([failed])), (true, false));
        assert_eq!(decide(json!({annotation::BACKUP_AT: "again"}), json!([failed])), (false, true));
        assert_eq!(decide(json!({}), json!([{"name": "b", "phase": "Running"}, failed])), (false, true));
    }
}
