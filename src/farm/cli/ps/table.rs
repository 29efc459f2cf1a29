//! Projects as a table: plain, aligned, and within the width of the terminal.
//! Pure.

use std::fmt::Write as _;
use std::time::Duration;

use bko_base::elapsed;
use bko_base::printable::{self, clip};
use bko_base::quantity::size;
use bko_base::table::{self, Shrink};
use bko_farm_core::clones;
use bko_farm_core::provisioner::project::{ActiveBuild, FinishedBuild, KeptBy, Phase, Summary};
use jiff::Timestamp;

use super::worth::worth;

/// From this width on, the table has more columns.
const WIDE: u16 = 110;

/// Display options.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Look {
    pub(crate) width: u16,
    pub(crate) colour: bool,
}

/// One cell, and the colour of its text.
struct Cell(String, &'static str);

const PLAIN: &str = "";
const GREEN: &str = "\x1b[32m";
const RED: &str = "\x1b[31m";
const YELLOW: &str = "\x1b[33m";
const DIM: &str = "\x1b[2m";

/// The most characters of one text that are shown.
const LONGEST_TEXT: usize = 500;

/// The whole table, with a line below each project for every build that runs.
pub(crate) fn table(projects: &[Summary], now: Timestamp, look: Look) -> String {
    if projects.is_empty() {
        return "no daemon is running; --all also shows those that are scaled to zero\n".to_owned();
    }
    let wide = look.width >= WIDE;
    let colour = |colour| if look.colour { colour } else { PLAIN };
    let shown = |cell: Cell| table::Cell::new(&cell.0, LONGEST_TEXT).coloured(colour(cell.1));
    let heads = heads(wide).into_iter().map(|head| Cell(head.to_owned(), DIM)).collect();
    let rows = std::iter::once(heads).chain(projects.iter().map(|project| row(project, now, wide)));
    let rows: Vec<_> = rows.map(|row| row.into_iter().map(shown).collect()).collect();
    let lines = table::align(&rows, Shrink::First, look.width.into());
    let mut out = format!("{}\n", lines[0]);
    for (project, line) in projects.iter().zip(&lines[1..]) {
        let _ = writeln!(out, "{line}");
        for note in notes(project, now) {
            let text = clip(&format!("  {}", note.0), look.width.into());
            let _ = writeln!(out, "{}", table::paint(&text, colour(note.1)));
        }
        // It is not clipped, because it may end with a command.
        if let Some(message) = &project.message {
            let _ = writeln!(out, "{}", wrapped(&printable::line(message, 1000), look.width));
        }
    }
    out
}

fn heads(wide: bool) -> Vec<&'static str> {
    if wide {
        vec!["PROJECT", "KEY", "ARCH", "STATE", "FOR", "BUILDS", "CACHED", "TOOK", "ENDED", "CACHE", "ZERO IN"]
    } else {
        vec!["PROJECT", "ARCH", "STATE", "BUILDS", "CACHED", "TOOK", "CACHE", "ZERO IN"]
    }
}

fn row(project: &Summary, now: Timestamp, wide: bool) -> Vec<Cell> {
    let plain = |text: String| Cell(text, PLAIN);
    let last = project.last_build.as_ref();
    let (state, colour) = state(project.phase);
    let mut row = vec![plain(name(project))];
    if wide {
        row.push(plain(project.key.clone()));
    }
    row.push(plain(project.arch.to_string()));
    row.push(Cell(state.to_owned(), colour));
    if wide {
        row.push(plain(project.since.map_or_else(none, |since| span(since, now))));
    }
    row.push(plain(builds(project)));
    row.push(last.map_or_else(|| plain(none()), cached));
    row.push(plain(last.and_then(|build| build.duration_ms).map_or_else(none, took)));
    if wide {
        row.push(plain(last.map_or_else(none, |build| format!("{} ago", span(build.completed, now)))));
    }
    row.push(plain(cache(project)));
    row.push(plain(zero_in(project, now)));
    row
}

/// Repository, component and target, as far as they tell the project from others.
pub(crate) fn name(project: &Summary) -> String {
    let mut name = if project.repo.is_empty() { project.key.clone() } else { project.repo.clone() };
    if !project.name.is_empty() {
        let _ = write!(name, ":{}", project.name);
    }
    if !matches!(project.target.as_str(), "" | "default") {
        let _ = write!(name, "@{}", project.target);
    }
    if project.fork {
        name.push_str(" (fork)");
    }
    if let Some((_, number)) = clones::split(&project.key) {
        let _ = write!(name, " (clone {number})");
    }
    printable(&name)
}

/// The word and the colour for a phase.
pub(crate) fn state(phase: Phase) -> (&'static str, &'static str) {
    match phase {
        Phase::Pending => ("new", YELLOW),
        Phase::Idle => ("cold", DIM),
        Phase::Scaling => ("scaling", YELLOW),
        Phase::Warm => ("warm", GREEN),
        Phase::Failed => ("failed", RED),
    }
}

/// Running builds out of routed builds; `?` while the number is unknown.
fn builds(project: &Summary) -> String {
    let routed = project.in_flight.count;
    match project.active_builds.as_ref().map(Vec::len) {
        _ if project.phase == Phase::Idle && routed == 0 => none(),
        Some(active) if active == routed => active.to_string(),
        Some(active) => format!("{active}/{routed}"),
        None => format!("?/{routed}"),
    }
}

/// How many steps of the last build the cache answered; or that it failed.
fn cached(build: &FinishedBuild) -> Cell {
    match (&build.error, build.hit()) {
        (Some(_), _) => Cell("failed".to_owned(), RED),
        (None, Some((cached, all))) => Cell(format!("{cached}/{all}"), PLAIN),
        (None, None) => Cell(none(), PLAIN),
    }
}

fn zero_in(project: &Summary, now: Timestamp) -> String {
    match (project.kept_by, project.idle_at) {
        (Some(KeptBy::Hot), _) => "never".to_owned(),
        (Some(KeptBy::InFlight), _) => "in use".to_owned(),
        (_, Some(at)) => span(now, at),
        (_, None) => none(),
    }
}

fn notes(project: &Summary, now: Timestamp) -> Vec<Cell> {
    let builds = project.active_builds.iter().flatten().map(|build| Cell(running(build, now), PLAIN));
    let reason = project.reason.as_ref().filter(|_| matches!(project.phase, Phase::Failed | Phase::Scaling));
    let colour = if project.phase == Phase::Failed { RED } else { DIM };
    let reason = reason.map(|reason| Cell(printable(reason), colour));
    let last = project.last_build.as_ref().and_then(worth).map(|worth| Cell(format!("last: {worth}"), DIM));
    let discard = project.discard.as_ref().map(|discard| Cell(printable(&discard.to_string()), YELLOW));
    builds.chain(discard).chain(reason).chain(last).collect()
}

/// One build that runs.
pub(crate) fn running(build: &ActiveBuild, now: Timestamp) -> String {
    let mut text = format!("build {}", printable(&build.reference).chars().take(8).collect::<String>());
    if let Some(started) = build.started {
        let _ = write!(text, " for {}", span(started, now));
    }
    if let Some(steps) = build.steps {
        let _ = write!(text, ", {} of {} steps, {} cached", steps.completed, steps.total, steps.cached);
    }
    if let Some(step) = &build.step {
        let _ = write!(text, ": {}", printable(step));
    }
    text
}

/// One build that ended.
pub(crate) fn finished(build: &FinishedBuild) -> String {
    let mut text = format!("build {}", printable(&build.reference).chars().take(8).collect::<String>());
    match &build.error {
        Some(error) => text.push_str(&format!(" failed: {}", printable(error))),
        None => text.push_str(" done"),
    }
    if let Some(ms) = build.duration_ms {
        let _ = write!(text, " in {}", took(ms));
    }
    if let Some((cached, all)) = build.hit() {
        let _ = write!(text, ", {cached} of {all} steps cached");
    }
    if let Some(worth) = worth(build) {
        let _ = write!(text, ", {worth}");
    }
    text
}

/// Makes untrusted text safe to print on one line.
fn printable(text: &str) -> String {
    printable::line(text, LONGEST_TEXT)
}

/// One frame: goes to the top, writes every line over the one that was there, and clears what is
/// left below. Lines that do not fit are replaced by their count.
pub(crate) fn frame(text: &str, height: u16, first: bool) -> String {
    let room = usize::from(height).saturating_sub(1).max(1);
    let lines: Vec<&str> = text.trim_end_matches('\n').split('\n').collect();
    let mut out = String::from(if first { "\x1b[?25l\x1b[2J\x1b[H" } else { "\x1b[H" });
    let shown = if lines.len() > room { room - 1 } else { lines.len() };
    for line in &lines[..shown] {
        let _ = write!(out, "{line}\x1b[K\r\n");
    }
    if shown < lines.len() {
        let _ = write!(out, "… and {} more lines\x1b[K\r\n", lines.len() - shown);
    }
    out.push_str("\x1b[J");
    out
}

/// Wraps a line instead of truncating it: the cause of an error is at its end.
pub(crate) fn wrapped(line: &str, width: u16) -> String {
    let width = usize::from(width.max(1));
    let (mut lines, mut last) = (Vec::new(), String::new());
    for word in line.split(' ') {
        if !last.is_empty() && last.chars().count() + 1 + word.chars().count() > width {
            lines.push(std::mem::take(&mut last));
        }
        if !last.is_empty() {
            last.push(' ');
        }
        last.push_str(word);
        while last.chars().count() > width {
            let rest = last.chars().skip(width).collect();
            lines.push(last.chars().take(width).collect());
            last = rest;
        }
    }
    lines.push(last);
    lines.join("\n")
}

fn none() -> String {
    "-".to_owned()
}

fn span(from: Timestamp, to: Timestamp) -> String {
    elapsed::two_units(elapsed::between(from, to))
}

/// How long a build took.
pub(super) fn took(ms: u64) -> String {
    elapsed::precise(Duration::from_millis(ms))
}

/// The cache's own size where it is known, because the disk's figures include other data if the disk is shared.
fn cache(project: &Summary) -> String {
    let disk = || project.cache.map_or_else(none, |room| bytes(room.bytes_used, room.bytes_total));
    project.cache_bytes.map_or_else(disk, |own| size(own).replace(' ', ""))
}

fn bytes(used: u64, total: u64) -> String {
    format!("{}/{}Gi", gib(used), gib(total))
}

/// GiB, to a tenth where that says something.
pub(crate) fn gib(bytes: u64) -> String {
    const GIB: u64 = 1 << 30;
    let tenths = (bytes / (GIB / 10)).min(u64::MAX / 10);
    if bytes < 10 * GIB { format!("{}.{}", tenths / 10, tenths % 10) } else { (bytes / GIB).to_string() }
}

#[cfg(test)]
pub(crate) mod tests {
    use bko_base::arch::Arch;
    use bko_farm_core::provisioner::project::{CacheRoom, InFlight, Steps};

    use super::*;

    pub(crate) fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + second).unwrap()
    }

    fn project(repo: &str, phase: Phase) -> Summary {
        Summary {
            key: "p41bd34a2227aca39".into(),
            repo: repo.into(),
            name: String::new(),
            target: "default".into(),
            arch: Arch::Amd64,
            fork: false,
            clone_of: None,
            endpoint: "tcp://x:1234".into(),
            phase,
            since: Some(at(-300)),
            reason: None,
            message: None,
            ready: phase == Phase::Warm,
            in_flight: InFlight::default(),
            active_builds: None,
            last_build: None,
            last_used: None,
            kept_by: None,
            idle_at: None,
            cache: None,
            cache_bytes: None,
            discard: None,
            ids: None,
        }
    }

    fn ended(error: Option<&str>, ms: u64) -> FinishedBuild {
        FinishedBuild {
            reference: "q7w8e9r0t1".into(),
            started: None,
            completed: at(-100),
            duration_ms: Some(ms),
            steps: Some(Steps { total: 12, cached: 8, completed: 12 }),
            error: error.map(str::to_owned),
            insight: None,
            by: None,
        }
    }

    pub(crate) fn farm() -> Vec<Summary> {
        let room = |used: u64| Some(CacheRoom { bytes_used: used << 30, bytes_total: 60 << 30 });
        let build = ActiveBuild {
            reference: "a1b2c3d4e5f6".into(),
            started: Some(at(-35)),
            step: Some("[build 5/9] RUN".into()),
            steps: Some(Steps { total: 12, cached: 2, completed: 4 }),
        };
        let mut busy = project("github.com/acme/shop", Phase::Warm);
        busy.in_flight = InFlight { count: 1, since: Some(at(-40)) };
        busy.active_builds = Some(vec![build.clone(), ActiveBuild { step: None, steps: None, ..build }]);
        (busy.last_build, busy.cache, busy.kept_by) = (Some(ended(None, 62_300)), room(12), Some(KeptBy::InFlight));
        let mut warm = project("gitlab.example.org/a-very-long-group/with/subgroups/and/a-service", Phase::Warm);
        (warm.name, warm.target) = ("web".into(), "release".into());
        (warm.active_builds, warm.idle_at) = (Some(Vec::new()), Some(at(843)));
        (warm.last_build, warm.cache, warm.kept_by) =
            (Some(ended(Some("exit code: 1"), 3_250)), room(1), Some(KeptBy::RecentUse));
        let mut hot = project("github.com/acme/api", Phase::Warm);
        (hot.arch, hot.kept_by, hot.fork) = (Arch::Arm64, Some(KeptBy::Hot), true);
        let mut broken = project("github.com/acme/\x1b[31mblog", Phase::Failed);
        (broken.reason, broken.in_flight.count) = (Some("ErrImagePull".into()), 2);
        vec![busy, warm, hot, broken, project("github.com/acme/docs", Phase::Idle)]
    }

    #[test]
    fn a_long_line_is_cut_between_words_and_loses_nothing() {
        assert_eq!(wrapped("trying again: no answer", 14), "trying again:\nno answer");
        assert_eq!(wrapped("a abcdefgh b", 3), "a\nabc\ndef\ngh\nb");
        assert_eq!(wrapped("", 80), "");
        let long = format!("cannot ask {}: connection refused", "x".repeat(90));
        let text = wrapped(&long, 80);
        assert!(text.lines().all(|line| line.chars().count() <= 80) && text.ends_with("connection refused"), "{text}");
    }

    #[test]
    fn a_farm_at_80_and_120_columns() {
        for width in [80, 120] {
            let text = table(&farm(), at(0), Look { width, colour: false });
            assert!(text.lines().all(|line| line.chars().count() <= width.into()), "{text}");
            insta::assert_snapshot!(format!("{width}_columns"), text);
        }
    }

    #[test]
    fn colour_changes_nothing_but_colour() {
        let plain = table(&farm(), at(0), Look { width: 80, colour: false });
        let mut coloured = table(&farm(), at(0), Look { width: 80, colour: true });
        assert!(coloured.contains(GREEN) && coloured.contains(RED));
        for code in [GREEN, RED, YELLOW, DIM, "\x1b[0m"] {
            coloured = coloured.replace(code, "");
        }
        assert_eq!(coloured, plain);
        assert!(!plain.contains('\x1b'), "nothing of a project reaches the terminal as a command");
    }

    #[test]
    fn a_measured_cache_is_shown_in_place_of_its_disk() {
        let mut project = farm().remove(0);
        assert_eq!(cache(&project), "12/60Gi");
        project.cache_bytes = Some(512);
        assert_eq!(cache(&project), "512B");
    }

    #[test]
    fn sizes_and_frames() {
        assert_eq!(bytes(1 << 30, 60 << 30), "1.0/60Gi");
        assert_eq!(frame("a\nb\n", 3, false), "\x1b[Ha\x1b[K\r\nb\x1b[K\r\n\x1b[J");
        assert_eq!(frame("a\nb\nc\n", 3, true), "\x1b[?25l\x1b[2J\x1b[Ha\x1b[K\r\n… and 2 more lines\x1b[K\r\n\x1b[J");
    }
}
