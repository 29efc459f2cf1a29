//! Lines about a step that takes long. Reads the clock.

use std::time::{Duration, Instant};

use crate::ops::instant;

const EVERY: Duration = Duration::from_secs(2);

pub(crate) struct Progress<'a> {
    say: &'a dyn Fn(&str),
    since: Instant,
    last: String,
}

impl<'a> Progress<'a> {
    pub(crate) fn new(say: &'a dyn Fn(&str)) -> Self {
        Self { say, since: instant(), last: String::new() }
    }

    pub(crate) fn tell(&mut self, line: impl FnOnce() -> String) {
        self.tell_at(instant(), line);
    }

    fn tell_at(&mut self, now: Instant, line: impl FnOnce() -> String) {
        if now >= self.since + EVERY {
            let line = line();
            if line != self.last {
                (self.say)(&line);
            }
            (self.since, self.last) = (now, line);
        }
    }
}

#[cfg(test)]
mod tests {
    use bko_base::quantity::size;

    use super::*;

    #[test]
    fn a_line_comes_every_two_seconds_if_it_is_new() {
        let said = std::cell::RefCell::new(Vec::new());
        let say = |line: &str| said.borrow_mut().push(line.to_owned());
        let mut progress = Progress::new(&say);
        let start = progress.since;
        for (second, bytes) in [(1, 1), (2, 1025), (3, 5000), (4, 3 << 19), (6, 3 << 19)] {
            progress.tell_at(start + Duration::from_secs(second), || size(bytes));
        }
        assert_eq!(said.take(), ["1.0 KiB", "1.5 MiB"]);
    }
}
