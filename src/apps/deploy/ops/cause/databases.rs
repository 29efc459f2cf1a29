//! What a failed release command means for the databases of its release that have no restore point. Shell.

use std::collections::BTreeSet;

use bko_apps_core::api::{DatabaseBackup, PostgresStatus};
use bko_base::elapsed;
use jiff::Timestamp;

use crate::data::ops::addons;
use crate::ops::context::{Context, timestamp};

/// A clause of the hint for each such database. The controller has told of those that its Release lists.
pub(super) async fn hints(ctx: &Context, failed: u32, live: Option<u32>) -> Vec<String> {
    let Ok(Some(release)) = ctx.release(Some(failed)).await else { return Vec::new() };
    let now = timestamp();
    let began = release.metadata.creation_timestamp.as_ref().map_or(now, |time| time.0);
    let addons = release.spec.bindings.iter().filter_map(|binding| Some((binding.addon_kind()?, &binding.name)));
    let mut all = Vec::new();
    for (kind, name) in BTreeSet::from_iter(addons.filter(|(kind, _)| kind.is_database())) {
        let verb = kind.verb();
        let point = release
            .restore_points()
            .iter()
            .find(|point| point.data_kind().addon() == Some(kind) && point.database == *name);
        if point.is_some_and(|point| point.time.is_some()) {
            continue;
        }
        let way_back = match addons::get(ctx, kind, name).await {
            Ok(database) => way_back(verb, name, &database.status_as::<PostgresStatus>().backups, (began, now), live),
            Err(_) => format!("`bko-install app {verb} backups {name}` lists its backups"),
        };
        all.push(match point {
            Some(_) => format!("as for {name}, {way_back}"),
            None => {
                format!(
                    "{kind} {name} may be partly migrated, because the release command is not rolled back; \
                     {way_back}"
                )
            }
        });
    }
    all
}

/// A backup that began after the release may hold the damage.
fn way_back(
    verb: &str,
    name: &str,
    backups: &[DatabaseBackup],
    (began, now): (Timestamp, Timestamp),
    live: Option<u32>,
) -> String {
    let proved = backups.iter().filter(|backup| backup.phase == "Proved");
    let mut dated = proved.filter_map(|backup| Some((&backup.name, backup.started_at.as_ref()?.0)));
    let Some((backup, time)) = dated.find(|(_, time)| *time < began) else {
        return "it has no verified backup from before the release".into();
    };
    let age = elapsed::one_unit(elapsed::between(time, now));
    let rollback = live.map(|live| format!("`bko-install app rollback {live}` and then ")).unwrap_or_default();
    format!(
        "its last backup from before the release is {age} old: to restore it, run {rollback}`bko-install app {verb} \
             restore {name} --backup {backup} --as NEW --switch`"
    )
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;

    #[test]
    fn the_way_back_is_the_last_proved_backup_before_the_release() {
        let at = |hour: i64| Timestamp::from_second(hour * 3600).unwrap();
        let backups =
            [(9, "Proved"), (7, "Failed"), (5, "Proved"), (1, "Proved")].map(|(hour, phase)| DatabaseBackup {
                name: format!("b{hour}"),
                phase: phase.into(),
                started_at: Some(Time(at(hour))),
                ..Default::default()
            });
        let said = way_back("pg", "db", &backups, (at(8), at(10)), Some(4));
        assert!(["is 5h old", "rollback 4`", "db --backup b5 "].iter().all(|part| said.contains(part)), "{said}");
        assert_eq!(
            way_back("pg", "db", &backups, (at(1), at(10)), None),
            "it has no verified backup from before the release"
        );
    }
}
