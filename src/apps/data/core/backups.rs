//! Plans the backups and restores of all kinds of data, and says whether their backups are healthy.
//!
//! In: a `BackupSource`, and the Jobs that were observed. Out: writes, its list of backups and conditions. IO: none.
//!
//! One planner decides when a backup begins, and records its result. A *method* runs the Jobs: [`dump`] for SQL
//! databases, and [`restic`] for volumes, buckets and Redis.
//!
//! | | |
//! |---|---|
//! | `planner` | the trait `Method`; requests, schedules, retries and the condition `Backups` |
//! | `pass` | the status while it is being changed |
//! | `restore` | which backup `spec.recovery` asks for, and the condition `Restored` |
//! | `schedule`, `history`, `health` | when a backup is due; its entry in a status; failed and overdue backups |

pub mod dump;
mod health;
pub(crate) mod history;
mod pass;
mod planner;
pub mod restic;
mod restore;
mod schedule;

pub use self::health::{due, has_failed, trouble};
pub use self::schedule::{check, check_database, weakening};
