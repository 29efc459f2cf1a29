//! What a test program's output says of its tests.

use std::time::Duration;

use crate::plan::Harness;

/// How `bko_testkit` begins its line about a test.
pub(crate) const RECORD: &str = "bko-record ";

#[derive(Debug, Default, PartialEq)]
pub(crate) struct Output {
    pub(crate) passed: usize,
    pub(crate) failed: usize,
    /// Seconds, by the name of the test.
    pub(crate) times: Vec<(String, f64)>,
    /// The tests that only missed a deadline, and may run again.
    pub(crate) late: Vec<String>,
    last_test: Duration,
}

impl Output {
    /// Takes a line that appeared this long after the tier began.
    pub(crate) fn read(&mut self, harness: Harness, line: &str, at: Duration) -> Option<()> {
        if let Some((_, record)) = line.split_once(RECORD) {
            let [name, seconds, verdict] = record.split(' ').collect::<Vec<_>>()[..] else { return None };
            self.times.push((name.to_owned(), seconds.parse().ok()?));
            self.late.extend((verdict == "late").then(|| name.to_owned()));
        } else if let Some(result) = line.strip_prefix("test result: ") {
            let count = |what: &str| result.split_once(what)?.0.rsplit(' ').next()?.parse::<usize>().ok();
            self.passed += count(" passed")?;
            self.failed += count(" failed")?;
        } else {
            let (name, verdict) = line.strip_prefix("test ")?.split_once(" ... ")?;
            let seconds = match harness {
                Harness::Libtest => verdict.rsplit_once('<')?.1.strip_suffix("s>")?.parse().ok()?,
                Harness::Sequential => (at - std::mem::replace(&mut self.last_test, at)).as_secs_f64(),
                Harness::Testkit | Harness::Make => return None,
            };
            self.times.push((name.trim_end().to_owned(), seconds));
        }
        Some(())
    }
}
