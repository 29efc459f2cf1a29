//! What is written when. A running build is written when it begins, for each chunk of its log, and once a minute.

use std::collections::BTreeSet;
use std::sync::Arc;

use bko_base::error::{Problem, Reason};
use bko_farm_history_core::answer::Build;
use bko_farm_history_core::mirror::Origin;
use bko_farm_history_core::report::{Line, Report, State, Status};

use super::builds::{self, Standing};
use super::entry::{self, Entry, LONGEST_MS, Told};
use super::error::{Error, Result};
use super::file::Database;
use super::sql::{self, DAY};
use super::{chunk, erased, found, logs, projects, retention, routes};

/// The projects that one transaction rolls up.
const AT_ONCE: usize = 200;

/// What the store has of a build.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Held {
    /// All that it wants.
    Final,
    /// No final report.
    Open {
        /// The first line of the log that it lacks.
        next_line: u32,
    },
}

/// There is one, so nothing changes between its reads and its writes.
pub(super) struct Writer {
    pub(super) database: Arc<Database>,
    /// The day of the last sweep.
    swept: Option<i64>,
}

impl Writer {
    pub(super) fn new(database: Arc<Database>) -> Self {
        Self { database, swept: None }
    }

    pub(super) fn held(&self, id: &str) -> Result<Held> {
        Ok(match self.database.read(|db| builds::standing(db, id))? {
            Standing::Final => Held::Final,
            _ => Held::Open { next_line: self.next_line(id)? },
        })
    }

    pub(super) fn record(&self, entries: Vec<Entry>) -> Result<()> {
        let (database, mut due) = (&self.database, Vec::new());
        for entry in entries {
            if !entry.is_final && database.live.has_room() && database.read(|db| builds::is_listed(db, &entry))? {
                database.live.set_entry(entry);
            } else {
                due.push(entry);
            }
        }
        self.save(&Vec::from_iter(&due))
    }

    pub(super) fn append(&self, id: &str, lines: Vec<Line>) -> Result<u32> {
        let Held::Open { next_line } = self.held(id)? else { return self.next_line(id) };
        let (database, mut next) = (&self.database, next_line);
        let mut tail = database.live.get(id).tail.to_vec();
        for mut line in lines {
            if line.number == next && next < u32::MAX - 1 {
                entry::cut(&mut line.text, chunk::LONGEST_LINE);
                tail.push(Line { at_ms: line.at_ms.clamp(0, LONGEST_MS), ..line });
                next += 1;
            }
        }
        if next == next_line {
            return Ok(next);
        }
        if tail.iter().map(chunk::bytes).sum::<usize>() < chunk::BYTES && database.live.has_room() {
            database.live.set_tail(id, tail);
            return Ok(next);
        }
        database.write(|db| logs::write(db, id, &tail, database.now()))?;
        database.live.set_tail(id, Vec::new());
        self.trim([])?;
        self.next_line(id)
    }

    pub(super) fn lose(&self, id: &str) -> Result<()> {
        let database = &self.database;
        let (build, routes) =
            database.read(|db| Ok((found::build(db, &database.live, id)?, routes::of_build(db, id)?)))?;
        let Some(Build { row, mut summary, mut steps, .. }) = build.filter(|it| it.row.status == Status::Running)
        else {
            return Ok(());
        };
        summary.status = Status::Lost;
        for step in &mut steps {
            step.state = match step.state {
                State::Running => State::Canceled,
                State::Waiting => State::Skipped,
                ended => ended,
            };
        }
        let origin = Origin { routes, by: row.by, waited_ms: row.waited_ms };
        let lost = Entry::new(Told { key: row.key, report: Report { summary, steps }, origin }, database.now())?;
        self.save(&[&Entry { is_final: false, ..lost }])
    }

    /// Erases the log of a build that has ended, and gives the key of its project.
    pub(super) fn erase(&self, id: &str) -> Result<Option<String>> {
        let database = &self.database;
        let Some(Build { row, summary, .. }) = database.read(|db| found::build(db, &database.live, id))? else {
            return Ok(None);
        };
        if row.status == Status::Running {
            let runs = Problem::new(Reason::Refused, "the build is still running")
                .hint("cancel the build, or wait until it has finished");
            return Err(Error::Invalid(runs));
        }
        database.wipe(|db| erased::add(db, &row.key, &summary.reference, database.now()))?;
        Ok(Some(row.key))
    }

    /// Retention comes first, since it makes the room for the rest.
    pub(super) fn maintain(&mut self) -> Result<()> {
        let today = Some(sql::floor(self.database.now(), DAY));
        self.trim([])?;
        if self.swept != today {
            self.sweep()?;
            self.swept = today;
        }
        let database = &self.database;
        for id in database.live.ids() {
            let unwritten = database.live.get(&id);
            match unwritten.entry {
                Some(entry) => self.save(&[&entry])?,
                None => database.write(|db| logs::write(db, &id, &unwritten.tail, database.now()))?,
            }
            database.live.remove(&id);
        }
        database.tidy()
    }

    fn next_line(&self, id: &str) -> Result<u32> {
        let written = self.database.read(|db| logs::written(db, id))?.lines;
        Ok(self.database.live.get(id).tail.last().map_or(written, |line| line.number) + 1)
    }

    /// Writes builds with the ends of their logs.
    fn save(&self, entries: &[&Entry]) -> Result<()> {
        if entries.is_empty() {
            return Ok(());
        }
        let (live, now) = (&self.database.live, self.database.now());
        let ids = || entries.iter().map(|entry| entry.row.id.as_str());
        self.database.write(|db| {
            ids().try_for_each(|id| logs::write(db, id, &live.get(id).tail, now))?;
            builds::write(db, entries, now)
        })?;
        ids().for_each(|id| live.remove(id));
        self.trim(BTreeSet::from_iter(entries.iter().map(|entry| entry.row.key.as_str())))
    }

    /// Keeps the bounds, and that of the builds of these projects.
    fn trim<'a>(&self, keys: impl IntoIterator<Item = &'a str>) -> Result<()> {
        let (database, bounds, now) = (&self.database, &self.database.bounds, self.database.now());
        for key in keys {
            while database.write(|db| retention::trim_project(db, key, bounds, now))? {}
        }
        while database.write(|db| retention::trim(db, bounds, now))? {}
        if database.write(|db| retention::is_tight(db, bounds))? {
            database.note_full();
            while database.write(|db| retention::loosen(db, bounds, now))? {}
        }
        Ok(())
    }

    fn sweep(&self) -> Result<()> {
        let (database, bounds, now) = (&self.database, &self.database.bounds, self.database.now());
        self.trim(database.read(|db| retention::crowded(db, bounds))?.iter().map(String::as_str))?;
        database.write(|db| retention::sweep(db, bounds, now))?;
        for keys in database.read(projects::keys)?.chunks(AT_ONCE) {
            database.write(|db| keys.iter().try_for_each(|key| projects::roll_up(db, key, now)))?;
        }
        Ok(())
    }
}
