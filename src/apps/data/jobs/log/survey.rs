//! Lists the log and the bases of one database. IO: the place.

use anyhow::{anyhow, bail, ensure};
use bko_apps_data_core::dump::log::{BASE, BASES, Base, Chain, FORMAT, Piece, Stored};
use bko_apps_data_core::job_failure::Failure;
use bko_backup::{Object, Place, State};

/// What the [`folder`](bko_apps_data_core::dump::log::folder) of a database's log holds. A base that is unfinished or
/// damaged is left out.
///
/// # Errors
/// The place cannot be read, or a later release has written to it.
pub async fn survey(place: &Place) -> anyhow::Result<Stored> {
    let (mut stored, bases) = (Stored::default(), place.below(BASES)?);
    for backup in bases.backups().await? {
        let Some(name) = backup.name.strip_suffix(BASE) else { continue };
        let location = bases.locate(&backup.name);
        let too_new = Failure::other(format!("{location} was written by a newer version of the platform"));
        ensure!(backup.state != State::Newer, too_new.hint("upgrade the platform"));
        let Some(record) = backup.record() else { continue };
        match Base::parse(&record.about) {
            Ok(base) => stored.bases.push(Base { name: name.into(), ..base }),
            Err(why) if record.about["format"].as_u64() > Some(FORMAT.into()) => bail!("{location}: {why}"),
            Err(_) => {}
        }
    }
    for name in place.places().await? {
        let Some(chain) = Chain::parse(&name).map_err(|why| anyhow!("{}: {why}", place.locate(&name)))? else {
            continue;
        };
        let objects = place.below(&name)?.list().await?;
        stored.chains.insert(chain, pieces(&objects, &chain));
    }
    Ok(stored)
}

/// Those in the folder of a chain, sorted.
pub(super) fn pieces(objects: &[Object], chain: &Chain) -> Vec<Piece> {
    let mut pieces = Vec::from_iter(objects.iter().filter_map(|object| Piece::parse(&object.name, chain.timeline)));
    pieces.sort();
    pieces
}
