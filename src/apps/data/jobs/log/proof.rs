//! Starts a scratch server from the base that was taken, replays the stored log to the point at which the rows were
//! counted, and compares. Then it does the same from the base before, which proves all the log between the two.
//!
//! A proof that fails is no failure of the step, since the base is stored all the same.

use std::path::Path;

use anyhow::{Context as _, anyhow};
use bko_apps_data_core::dump::log::Base;
use bko_base::error::one_line;
use bko_base::printable;

use super::notes::{Earlier, LOGGED, Taken};
use super::recovery::Recovery;
use crate::counts::{COUNT, Counts};
use crate::job::{Job, LONGEST_CAUSE};
use crate::program::listed;
use crate::verdict::Verdict;

pub(crate) fn run(job: &Job<'_>) -> anyhow::Result<()> {
    let (taken, earlier) = (job.note::<Taken>()?, Earlier::read(job)?);
    let mut verdict = Verdict::new(taken.digest.clone(), prove(job, &taken, &taken.base, &job.file()));
    if let Some(Earlier { base, failure }) = earlier.filter(|_| verdict.unproved.is_none()) {
        let replay = || prove(job, &taken, &base, &job.work.join(Earlier::FILE));
        match failure.map_or_else(replay, |failure| Err(anyhow!(failure))) {
            Ok(_) => verdict.has_replayed_earlier = true,
            Err(error) => {
                let cause = printable::line(&one_line(&error), LONGEST_CAUSE);
                verdict.warning =
                    Some(format!("the write-ahead log since the base backup {} is not verified: {cause}", base.name));
            }
        }
    }
    // If no verdict can be written, the upload says that.
    let _ = verdict.write(job);
    Ok(())
}

/// Returns which tables could not be compared.
fn prove(job: &Job<'_>, taken: &Taken, base: &Base, file: &Path) -> anyhow::Result<Option<String>> {
    let recovery = Recovery { job, base, file, taken: Some(taken.base.at) };
    recovery.before(taken.point.position, |database| {
        let counts = database.ask(&format!("{LOGGED}{COUNT}")).context("the replayed tables cannot be read")?;
        let counts = Counts::parse(&counts)?;
        let Err(difference) = taken.counts.expect(&counts) else { return Ok(None) };
        // A commit is in the log a moment before a snapshot sees it.
        let overtaking: u64 = database.run(include_str!("../sql/overtaking.sql"), &taken.point.snapshot)?;
        if overtaking == 0 {
            return Err(difference);
        }
        let odd =
            Vec::from_iter(taken.counts.odd(&counts).into_iter().map(|(schema, name)| format!("{schema}.{name}")));
        Ok(Some(format!("the rows of {} were not compared, since commits were in progress", listed(odd.iter()))))
    })
}
