//! Fixtures of apps: a [`world`] on a node, a [`platform`] on an API server, and the programs of Jobs by themselves.

pub mod dump_job;
pub mod export;
pub mod forge;
pub mod idle;
pub mod internet;
pub mod ledger;
pub mod location;
pub mod mariadb_server;
pub mod platform;
pub mod project;
pub mod restic_job;
pub mod trust;
pub mod wal_job;
pub mod world;
