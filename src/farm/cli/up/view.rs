//! What `up` shows while it runs: on a terminal a block with a line for every
//! project, elsewhere a line for everything that begins and ends.
#![expect(clippy::disallowed_methods, reason = "shell: ages are told as of now")]

use std::collections::{HashMap, HashSet};
use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use bko_base::printable;
use bko_engine::cli::report;
use bko_engine::cli::screen::{Screen, Size, size};
use bko_farm_core::provisioner::Provisioner as _;
use bko_farm_core::provisioner::project::{Phase, Selection, Summary};
use jiff::Timestamp;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{MissedTickBehavior, interval};

use crate::cli::ps::changes::Changes;
use crate::cli::ps::table::{self, Look};
use crate::host::control::Info;
use crate::host::farm::Farm;

/// How often it is drawn.
const EVERY: Duration = Duration::from_secs(1);

/// Redraws the block for as long as the farm runs.
pub(super) async fn draw(farm: Arc<Farm>, mut known: Known, screen: Screen, colour: bool) {
    let mut ticks = ticks();
    let Ok(mut resized) = signal(SignalKind::window_change()) else { return };
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            _ = resized.recv() => {}
        }
        let projects = projects(&farm);
        known.news(&projects).iter().for_each(|line| screen.say(line));
        screen.show(block(projects, Timestamp::now(), size(), colour));
    }
}

/// Prints a line per change for as long as the farm runs.
pub(super) async fn tell(farm: Arc<Farm>, mut known: Known, at_start: Vec<Summary>) {
    let (mut ticks, mut changes) = (ticks(), Changes::default());
    // Do not report the state at startup as a change.
    changes.lines(at_start, Timestamp::now());
    loop {
        ticks.tick().await;
        let projects = projects(&farm);
        let mut lines = known.news(&projects);
        lines.extend(changes.lines(projects, Timestamp::now()));
        let mut out = report::stdout();
        for line in lines {
            // Ignore a closed output.
            let _ = writeln!(out, "{line}");
        }
        let _ = out.flush();
    }
}

/// Projects whose builder commands have been printed.
pub(super) struct Known {
    info: Info,
    keys: HashSet<String>,
}

impl Known {
    /// Starts with the projects that existed at the greeting.
    pub(super) fn new(info: &Info, projects: &[Summary]) -> Self {
        let keys = projects.iter().map(|project| project.key.clone()).collect();
        Self { info: info.clone(), keys }
    }

    /// Builders of projects that have come since.
    fn news(&mut self, projects: &[Summary]) -> Vec<String> {
        let new: Vec<_> =
            projects.iter().filter(|project| !project.fork && !self.keys.contains(&project.key)).collect();
        let lines = new.iter().filter_map(|project| super::builder(&self.info, project)).collect();
        *self = Self::new(&self.info, projects);
        lines
    }
}

fn ticks() -> tokio::time::Interval {
    let mut ticks = interval(EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

pub(super) fn projects(farm: &Farm) -> Vec<Summary> {
    farm.projects(&Selection { repo: None, phase: None, after: None, limit: usize::MAX, visible: &|_, _| true })
        .projects
}

/// One line about all, then one for each project, and one for each of its
/// builds. Those at zero come last, as far as there is room. Pure.
fn block(mut projects: Vec<Summary>, now: Timestamp, size: Size, colour: bool) -> Vec<String> {
    let look = Look { width: size.columns, colour };
    let head = printable::clip(&format!("── {}", totals(&projects)), size.columns.into());
    // Leave room for the lines that scroll above.
    let room = usize::from(size.rows.saturating_mul(2) / 3).max(3);
    let rank = |project: &Summary| (project.phase == Phase::Idle, std::cmp::Reverse(project.last_used));
    let cloned: HashSet<_> = projects.iter().filter_map(|project| project.clone_of.as_ref()).collect();
    let ranks: HashMap<_, _> =
        projects.iter().filter(|p| cloned.contains(&p.key)).map(|p| (p.key.clone(), rank(p))).collect();
    // Clones take their project's rank, and so stay below it.
    projects.sort_by_key(|p| p.clone_of.as_ref().and_then(|key| ranks.get(key)).copied().unwrap_or_else(|| rank(p)));
    let mut lines = vec![head];
    if !projects.is_empty() {
        lines.extend(table::table(&projects, now, look).lines().map(str::to_owned));
    }
    if lines.len() > room {
        let more = lines.len() - (room - 1);
        lines.truncate(room - 1);
        lines.push(format!("… and {more} more lines: `bko-install ps --all`"));
    }
    lines
}

fn totals(projects: &[Summary]) -> String {
    let up = projects.iter().filter(|project| project.phase != Phase::Idle).count();
    let builds: usize = projects.iter().filter_map(|project| project.active_builds.as_ref()).map(Vec::len).sum();
    let bytes: u64 = projects.iter().filter_map(|project| project.cache).map(|cache| cache.bytes_used).sum();
    let steps = projects.iter().filter_map(|project| project.last_build.as_ref()?.hit());
    let (cached, all) =
        steps.fold((0, 0), |(cached, all), steps| (cached + u64::from(steps.0), all + u64::from(steps.1)));
    let many = |count: usize, what: &str| format!("{count} {what}{}", if count == 1 { "" } else { "s" });
    let mut text = format!("{}, {up} up, {} running", many(projects.len(), "project"), many(builds, "build"));
    if bytes > 0 {
        text.push_str(&format!(", caches {} GiB", table::gib(bytes)));
    }
    if let Some(share) = (cached * 100).checked_div(all) {
        text.push_str(&format!(", {share}% of steps from the cache"));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::ps::table::tests::{at, farm};

    fn text(projects: Vec<Summary>, columns: u16, rows: u16) -> String {
        let lines = block(projects, at(0), Size { columns, rows }, false);
        assert!(lines.iter().all(|line| line.chars().count() <= columns.into()), "{lines:#?}");
        assert!(lines.len() <= usize::from(rows), "{lines:#?}");
        lines.join("\n")
    }

    #[test]
    fn the_block_at_80_and_120_columns() {
        for columns in [80, 120] {
            insta::assert_snapshot!(format!("{columns}_columns"), text(farm(), columns, 30));
        }
    }

    #[test]
    fn what_is_at_zero_gives_way_and_nothing_at_all_is_one_line() {
        let mut many = farm();
        let idle = many.iter().find(|project| project.phase == Phase::Idle).unwrap().clone();
        many.splice(0..0, std::iter::repeat_n(idle, 200));
        let low = text(many, 80, 15);
        assert!(low.contains("acme/shop") && low.contains("205 projects, 4 up") && low.contains("more lines"), "{low}");
        assert_eq!(text(vec![], 80, 24), "── 0 projects, 0 up, 0 builds running");
    }
}
