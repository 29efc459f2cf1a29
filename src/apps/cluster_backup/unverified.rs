//! The data of apps that has no verified backup in the installation's location yet. IO: the API server.

use anyhow::{Result, anyhow};
use bko_apps_core::data_kind::DataKind;
use bko_backup_cluster::{Installation, Unverified};
use bko_base::clock::Clock;

use super::settings;
use crate::data::ops::safety::{Objects, Piece, State};

pub(super) async fn list(installation: &Installation) -> Result<Vec<Unverified>> {
    let place = settings::config(installation)?.backup;
    let objects = Objects::read(&installation.client, None).await;
    let objects = objects.map_err(|failure| anyhow!(failure.into_problem()))?;
    Ok(objects.pieces(Some(&place), Clock::default().now()).into_iter().filter_map(unverified).collect())
}

fn unverified(piece: Piece) -> Option<Unverified> {
    let is_database = DataKind::from_name(&piece.kind).is_some_and(DataKind::is_database);
    let is_pending = match piece.state {
        State::Proved | State::Excluded => return None,
        State::Off if !is_database => return None,
        // A database is off only until the controller has seen the first location.
        State::Off | State::Waiting => true,
        State::Failed | State::Overdue | State::Missing | State::Incomplete => false,
    };
    let name = format!("{} {}/{}", piece.kind, piece.project.unwrap_or_default(), piece.name);
    Some(Unverified { name, reason: piece.detail, is_pending })
}
