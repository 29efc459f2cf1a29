//! How a container that streams meets a failure: it says why and tries again.
//!
//! Only a termination message reaches the controller, so the container exits early in each outage, once. After that it
//! exits rarely, because the kubelet waits longer before each restart.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bko_base::error::one_line;
use bko_base::printable;
use jiff::Timestamp;

use super::settings::Settings;

/// A chain is named by the second in which it began, so no two may begin in one.
const SHORTEST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_LINE: usize = 1000;

pub(super) struct Failures {
    settings: Settings,
    /// A file that outlasts the container, and exists once an exit has reported the present outage.
    reported: PathBuf,
    is_reported: bool,
    /// When the first of them was, and what the last one has said.
    lasting: Option<(Instant, String)>,
}

/// Writes a line to the container's log.
pub(super) fn say(line: &str) {
    let _ = writeln!(std::io::stderr(), "{:.0} {}", Timestamp::now(), printable::line(line, LONGEST_LINE));
}

impl Failures {
    pub(super) fn new(settings: Settings, folder: &Path, step: &str) -> Self {
        let reported = folder.join(format!("{step}-reported"));
        Self { settings, is_reported: reported.exists(), reported, lasting: None }
    }

    pub(super) fn end(&mut self) {
        if std::mem::take(&mut self.is_reported) {
            let _ = std::fs::remove_file(&self.reported);
        }
        if self.lasting.take().is_some() {
            say("recovered");
        }
    }

    /// The pause before the next try, or else the error.
    pub(super) fn add(&mut self, error: anyhow::Error) -> anyhow::Result<Duration> {
        let (since, said) = self.lasting.get_or_insert_with(|| (Instant::now(), String::new()));
        let is_news = !self.is_reported && since.elapsed() > self.settings.heartbeat;
        if (is_news && std::fs::write(&self.reported, "").is_ok()) || since.elapsed() > self.settings.patience {
            return Err(error);
        }
        let line = format!("trying again: {}", one_line(&error));
        if *said != line {
            say(&line);
            *said = line;
        }
        Ok((since.elapsed() / 4).min(self.settings.interval).max(SHORTEST_PAUSE))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_outage_is_reported_by_one_early_exit() {
        let (folder, minute) = (tempfile::tempdir().unwrap(), Duration::from_secs(60));
        let (poll, interval, busy, heartbeat) = (minute, minute, minute, Duration::from_millis(20));
        let settings = Settings { poll, interval, busy, heartbeat, patience: minute, spool_bytes: 0, ready_port: None };
        let exits = |failures: &mut Failures| {
            let _ = failures.add(anyhow::anyhow!("403"));
            std::thread::sleep(2 * heartbeat);
            failures.add(anyhow::anyhow!("403")).is_err()
        };
        assert!(exits(&mut Failures::new(settings, folder.path(), "ship")));
        let mut restarted = Failures::new(settings, folder.path(), "ship");
        assert!(!exits(&mut restarted));
        restarted.end();
        assert!(exits(&mut restarted));
    }
}
