//! The program in the Jobs that back up an app's data, prove the backup, and restore it.
//!
//! In: an [`Order`](bko_apps_data_core::dump::job::Order). Out: a termination message. IO: PostgreSQL's own programs,
//! files and S3. A dump is on a disk only encrypted, and no step holds it in memory.
//!
//! | | |
//! |---|---|
//! | [`Args`] | `app-agent dump STEP` |
//! | [`ResticArgs`] | `app-agent restic STEP`: volumes, buckets and key-value stores |
//! | [`RehearseArgs`] | `app-agent rehearse STEP`: a scratch server that watches a release command, and the proof of isolation |
//! | `take`, `prove`, `upload` | the steps of a backup |
//! | `fetch`, `restore` | the steps of a restore |
//! | `mariadb` | `take`, `prove` and `restore` for MariaDB |
//! | `scrub` | the step between them, for a preview that begins with another app's data |
//! | [`log`] | the steps that store the write-ahead log and its bases, and replay them |
//! | `job`, [`location`], `scratch` | what steps share, and hand to the next; the place for backups; a scratch server |
//! | `load`, `settings`, `verdict` | how a dump is loaded; what lies beside its rows; what has come of its proof |
//! | [`retention`], `promise` | which backups have expired; how long a shorter retention waits |
//! | `space` | how much of the node's disk a Job may fill |
//! | [`trim`] | which backups go when the location is the server's own disk, and that fills |
//! | `pooler` | the check that a dump cannot harm the application |
//! | `collations` | the check for sort orders that a new image has changed |
//! | `database`, `program`, `counts` | a connection; a child process; the rows of each table |
#![expect(clippy::disallowed_methods, reason = "shell: every step works on files")]

mod args;
mod collations;
mod counts;
mod database;
mod fetch;
mod job;
mod load;
pub mod location;
pub mod log;
mod mariadb;
mod pooler;
mod program;
mod promise;
mod prove;
mod rehearse;
mod restic;
mod restore;
pub mod retention;
mod scratch;
mod scrub;
mod settings;
mod space;
mod take;
pub mod trim;
mod upload;
mod verdict;

pub use args::Args;
pub use rehearse::RehearseArgs;
pub use restic::ResticArgs;
