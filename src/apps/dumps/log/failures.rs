//! How a container that streams meets a failure: it says why and tries again, and ends only if that lasts. Its
//! termination message then tells the controller.

use std::io::Write as _;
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
    /// When the first of them was, and what the last one has said.
    lasting: Option<(Instant, String)>,
}

/// Writes a line to the container's log.
pub(super) fn say(line: &str) {
    let _ = writeln!(std::io::stderr(), "{:.0} {}", Timestamp::now(), printable::line(line, LONGEST_LINE));
}

impl Failures {
    pub(super) fn new(settings: Settings) -> Self {
        Self { settings, lasting: None }
    }

    pub(super) fn end(&mut self) {
        if self.lasting.take().is_some() {
            say("recovered");
        }
    }

    /// The pause before the next try, or else the error.
    pub(super) fn add(&mut self, error: anyhow::Error) -> anyhow::Result<Duration> {
        let (since, said) = self.lasting.get_or_insert_with(|| (Instant::now(), String::new()));
        if since.elapsed() > self.settings.patience {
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
