//! The controller of databases, key-value stores and buckets: the shell of [`bko_apps_data_core`].
//!
//! In: the cluster's objects. Out: writes. IO: the API server, Garage's admin API, and the backup location.
//!
//! | | |
//! |---|---|
//! | `term` | the watches, and a queue for each kind |
//! | `context`, `pass`, `observe`, `write` | what passes share; one pass of any kind, its reads and its writes |
//! | `postgres`, `mariadb`, `redis`, `bucket` | what each kind adds to a pass |
//! | `bucket_route` | the edge's route to the buckets that serve browsers |
//! | `backups`, `metrics` | the Jobs that dump databases; the gauges of all backups |
//! | `volume_backups` | the loop that backs up and fills volumes, key-value stores and buckets |
//! | `capacity` | what is free on the nodes |
//! | `slots` | keeps concurrent passes from starting too many Jobs |
//! | `waiting` | offers a freed slot to the restores that wait |
//! | `copies` | the database of another app that a preview may begin with |
//! | `rehearsals` | the loop that carries out rehearsals |
//! | `listing`, `location` | each project's list of what the backup location holds |

mod backups;
mod bucket;
mod bucket_route;
pub mod capacity;
mod context;
mod copies;
mod listing;
mod location;
mod mariadb;
mod metrics;
mod observe;
mod pass;
mod postgres;
mod redis;
mod rehearsals;
mod slots;
mod term;
mod volume_backups;
mod waiting;
mod write;

pub use metrics::Metrics;
pub use term::run;
