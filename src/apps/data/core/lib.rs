//! What databases, key-value stores and buckets are made of, and what to do next with each.
//!
//! In: an add-on and what was observed of its project, as values. Out: writes. IO: none.
//!
//! | | |
//! |---|---|
//! | [`names`] | the names of what each is made of |
//! | [`project`], [`pass`] | what was observed; the plan for one add-on, with its status and its finalizer |
//! | [`postgres`], [`mariadb`], [`redis`] | what a spec means, and the plan of each kind |
//! | `database` | what the plans of the SQL databases share |
//! | [`bucket`] | a bucket's name in Garage, its key, its usage, and the bodies of its S3 requests |
//! | `resize` | keeps a server at its last size while a new one fits no node |
//! | `jobs`, `job_failure` | the runner of all Jobs that touch data; how such a Job reports a failure |
//! | [`dump`] | where the dumps of a database lie, and what their Jobs are told |
//! | [`restic`] | the same for the backups of volumes, buckets and key-value stores |
//! | [`backups`], [`unfilled`] | the plan for the backups and restores of all kinds; the state of an add-on that waits for one |
//! | [`rehearsal`], [`rehearsal_agent`] | the plan for a rehearsal, and the arguments of our containers in its pods |
//! | [`rehearsal_report`] | a rehearsal's report in words, for a terminal, a forge and a page |
//! | [`location`], [`whereabouts`] | what lets a container reach the backup location; which one has the backups of a status |
//! | `lost` | keeps a server from starting empty on a disk that was wiped |
//! | `sleep` | stopping the server of an idle preview |
//! | `server`, `disk`, `size`, `quota`, `network`, `health` | a server's pod, its disk, its size, whether it fits, who reaches it, why it does not run |

pub mod backups;
pub mod bucket;
pub mod collations;
mod database;
mod disk;
pub mod dump;
mod health;
pub mod job_failure;
mod jobs;
pub mod location;
mod lost;
pub mod mariadb;
pub mod names;
mod network;
pub mod own;
pub mod pass;
pub mod postgres;
pub mod project;
mod quota;
pub mod redis;
pub mod rehearsal;
pub mod rehearsal_agent;
pub mod rehearsal_report;
pub mod resize;
pub mod restic;
mod server;
mod size;
mod sleep;
#[cfg(test)]
mod tests;
pub mod unfilled;
pub mod whereabouts;

pub use self::jobs::slots::is_free as is_slot_free;
