//! Counts the files in the copy of each volume before and after the new images have started, and compares the counts.
//!
//! In: the Jobs that count. Out: those Jobs, the counts in the report, and an objection to lost files. IO: none.

use bko_apps_core::api::RehearsalStep;
use bko_apps_core::project::claim;
use bko_apps_core::render::as_owner_of;
use bko_base::quantity::size;
use bko_workload::parts::{claim_volume, read_only_mount, restricted_pod};

use super::{copy_name, processes};
use crate::job_failure::Failure;
use crate::jobs::pod::{USER, order_variable};
use crate::jobs::state::decode_report;
use crate::rehearsal::app_pods::agent_container;
use crate::rehearsal::job_state::{self, Run};
use crate::rehearsal::log_tail;
use crate::rehearsal::planner::{Planner, StepResult, StepState, fail, objection};
use crate::rehearsal_agent::{COUNT, Census, Count, FOLDER, ORDER};
use crate::rehearsal_report::plural;

/// A file counts as emptied once it has less than this part of its size.
const EMPTIED_DIVISOR: u128 = 10;

/// A count as the report stores it.
pub(super) fn signed(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

/// The files of a restored copy, once its Job has counted them.
pub(super) fn count_before(planner: &mut Planner<'_>, volume: &str) -> StepResult<Option<Census>> {
    count(planner, volume, None)
}

/// Advances the first count, or with its result the second one.
fn count(planner: &mut Planner<'_>, volume: &str, before: Option<&Census>) -> StepResult<Option<Census>> {
    let part = format!("{}-{volume}", if before.is_some() { "after" } else { "before" });
    if planner.job(&part).is_none() {
        let sample = before.iter().flat_map(|census| &census.sample).map(|(path, _)| *path).collect();
        let mut container = agent_container(planner, COUNT, order_variable(ORDER, &Count { sample }));
        container.volume_mounts = Some(vec![read_only_mount("copy", FOLDER)]);
        let mut pod = restricted_pod(USER, None, vec![container]);
        pod.volumes = Some(vec![claim_volume("copy", &claim(&copy_name(planner, volume)))]);
        pod.node_selector = planner.config.addons.own_nodes();
        // The restore has given the files to the user of the live release.
        let owner = planner.live.filter(|_| before.is_none()).unwrap_or(planner.new);
        as_owner_of(&mut pod, &owner.spec, &[volume], false);
        if before.is_some() {
            processes::place_beside_users(planner, &mut pod, volume);
        }
        planner.ensure_job(&part, pod, planner.step_timeout(RehearsalStep::Check), None);
        return Ok(None);
    }
    let what = format!("the count of the files of {volume}");
    let Run::Exited { exit, .. } = job_state::read(planner, &part, &what)? else { return Ok(None) };
    let message = exit.message.as_deref().unwrap_or_default();
    let census = if exit.exit_code == 0 { decode_report(message) } else { Err(Failure::decode(message)) };
    census.map(Some).map_err(|why| fail("NoCopy", &format!("{what} has failed: {}", why.message), None))
}

/// Counts the files again. Once all copies are counted, it completes the report.
pub(super) fn compare(planner: &mut Planner<'_>) -> StepResult<StepState> {
    let (names, mut counts) =
        (Vec::from_iter(planner.status.report.volumes.iter().map(|it| it.name.clone())), Vec::new());
    for name in &names {
        if let Some(before) = count_before(planner, name)?
            && let Some(after) = count(planner, name, Some(&before))?
        {
            counts.push((before, after));
        }
    }
    if counts.len() < names.len() {
        return Ok(StepState::Waiting("comparing the files before and after the start of the new images".into()));
    }
    for (copy, (_, after)) in planner.status.report.volumes.iter_mut().zip(&counts) {
        (copy.files_after, copy.bytes_after) = (Some(signed(after.files)), Some(signed(after.bytes)));
    }
    for (name, (before, after)) in names.iter().zip(&counts).filter(|(_, (before, after))| is_wiped(before, after)) {
        let [before, after] =
            [before, after].map(|it| format!("{} with {}", plural(signed(it.files), "file"), size(it.bytes)));
        let message = format!(
            "the new images deleted or emptied most files in the copy of the volume {name}: it had {before}, and now \
             has {after}"
        );
        planner.status.report.objections.push(objection("FilesLost", &message, false));
        if let Some(pod) = processes::writer(planner, name).filter(|_| planner.status.log_tail.is_none()) {
            planner.status.log_tail = log_tail::read(planner, planner.new, pod)?;
        }
    }
    Ok(StepState::Done)
}

/// Whether most of a volume's files or bytes are gone, and less than half as many bytes have taken their place. So a
/// conversion into another format passes, and so does a move into another folder.
fn is_wiped(before: &Census, after: &Census) -> bool {
    let (mut kept_files, mut kept_bytes, mut unchanged_bytes, mut lost_bytes) = (0, 0, 0, 0);
    for (path, old) in &before.sample {
        let new = after.sample.iter().find(|(other, _)| other == path).map_or(0, |(_, new)| *new);
        let (old, new) = (u128::from(*old), u128::from(new));
        if new * EMPTIED_DIVISOR < old {
            lost_bytes += old;
        } else {
            kept_files += 1;
            kept_bytes += old;
            unchanged_bytes += old.min(new);
        }
    }
    let is_mostly_gone = 2 * kept_files < before.sample.len()
        || after.files.saturating_mul(2) < before.files
        || 2 * lost_bytes > u128::from(before.bytes);
    let at_stake = u128::from(before.bytes).saturating_sub(kept_bytes);
    let in_their_place = u128::from(after.bytes).saturating_sub(unchanged_bytes);
    is_mostly_gone && 2 * in_their_place < at_stake
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs of files, each with its first path, its number of files and their size.
    type Files = &'static [(u32, u32, u64)];

    fn judge(before: Files, after: Files) -> bool {
        let census = |runs: Files| {
            let all =
                runs.iter().flat_map(|&(first, count, size)| (first..first + count).map(move |path| (path, size)));
            let sample = Vec::from_iter(all);
            Census { files: sample.len() as u64, bytes: sample.iter().map(|(_, size)| size).sum(), sample }
        };
        is_wiped(&census(before), &census(after))
    }

    #[test]
    fn files_that_are_gone_without_a_replacement_hold_the_update() {
        let cases: [(&str, Files, Files); 6] = [
            ("all are deleted", &[(0, 50, 1000)], &[]),
            ("most are deleted", &[(0, 50, 1000)], &[(0, 20, 1000)]),
            ("many small defaults replace them", &[(0, 50, 1000)], &[(100, 200, 10)]),
            ("the one large file is deleted", &[(0, 1, 90_000), (1, 9, 100)], &[(1, 9, 100)]),
            ("the database is overwritten", &[(0, 1, 90_000)], &[(0, 1, 15)]),
            ("the uploads beside a large program go", &[(0, 1, 900_000), (1, 90, 100)], &[(0, 1, 900_000)]),
        ];
        for (case, before, after) in cases {
            assert!(judge(before, after), "{case}");
        }
    }

    #[test]
    fn conversions_moves_and_some_tidying_pass() {
        let cases: [(&str, Files, Files); 7] = [
            ("the volume is empty", &[], &[]),
            ("nothing changes", &[(0, 50, 1000)], &[(0, 50, 1000)]),
            ("some are deleted", &[(0, 50, 1000)], &[(0, 30, 1000)]),
            ("they move into another folder", &[(0, 50, 1000)], &[(100, 50, 1000)]),
            ("they become one smaller file", &[(0, 50, 1000)], &[(100, 1, 30_000)]),
            ("they move into a database that exists", &[(0, 1, 5000), (1, 50, 1000)], &[(0, 1, 45_000)]),
            ("the database is compacted", &[(0, 1, 90_000)], &[(0, 1, 20_000)]),
        ];
        for (case, before, after) in cases {
            assert!(!judge(before, after), "{case}");
        }
    }
}
