//! The backups of volumes, persistent key-value stores and buckets: when one is taken, and how data comes back.
//!
//! This plan runs beside the one that makes the object. It writes only its own conditions and list of backups, from
//! which the other takes the phase.
//!
//! | | |
//! |---|---|
//! | `object`, `observed`, `pass` | the three kinds as one, what was read around it, and the plan being made |
//! | `backups`, `recovery`, `fetch` | the three things that Jobs do for it |
//! | `run`, `progress`, `pod`, `site` | one pair of Jobs, how far one is, its pod, and where that of the project runs |

mod backups;
mod fetch;
mod object;
mod observed;
mod pass;
mod pod;
mod progress;
mod recovery;
mod run;
mod site;
#[cfg(test)]
mod tests;

use bko_apps_core::api::{BACKUPS, FETCH, RESTORED, annotation};
use bko_apps_core::config::Config;
use bko_apps_core::reconcile::Settings;
use bko_base::condition;
use jiff::Timestamp;

pub use self::backups::{check, due, has_failed, is_opted_out, trouble};
pub use self::object::{Holding, kind_name, tag};
pub use self::observed::{Observed, Side};
use self::pass::Pass;
pub use self::site::Site;
use crate::pass::Plan;

/// Whether nothing can be to do for it, so that nothing need be read.
pub fn is_idle(holding: &Holding, config: &Config) -> bool {
    let is_asked = [annotation::BACKUP_AT, annotation::FETCH].iter().any(|name| holding.annotation(name).is_some());
    let has_told = [BACKUPS, RESTORED, FETCH].iter().any(|type_| condition::find(&holding.conditions, type_).is_some());
    let is_scheduled = config.backup.volumes && holding.keeps_data();
    // Without a phase, its own pass has not seen it yet.
    holding.phase.is_none()
        || !(is_scheduled || is_asked || has_told || holding.recovery.is_some() || !holding.data.backups.is_empty())
}

/// The next writes, or `None` if they depend on [`Observed::site`], and that was not read.
pub fn plan(holding: &Holding, observed: &Observed, settings: &Settings, now: Timestamp) -> Option<Plan> {
    let mut pass = Pass::new(holding, observed, settings, now);
    let is_filled = recovery::keep(&mut pass);
    backups::keep(&mut pass, is_filled);
    fetch::keep(&mut pass);
    pass.finish()
}
