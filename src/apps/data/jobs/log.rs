//! Stores a database's write-ahead log and its bases, proves them, and replays them.
//!
//! | | |
//! |---|---|
//! | [`survey`] | what a place holds of one database |
//! | `receive`, `ship` | the two containers that stream: one reaches the database, and the other the place |
//! | `spool`, `ready`, `failures` | the folder between them; the port for a probe; when they give up |
//! | `base`, `gather`, `proof` | the steps of a base: take and upload it, fetch its log, replay that |
//! | `replay` | the step of a restore that makes a dump of a base and its log |
//! | `settings`, `notes` | what the order means for the log; what a step leaves for the next |
//! | `server`, `segment`, `recovery` | a session with the source; the bytes of pieces; a scratch server that replays |

pub(crate) mod base;
mod failures;
pub(crate) mod gather;
mod notes;
pub(crate) mod proof;
mod ready;
pub(crate) mod receive;
mod recovery;
pub(crate) mod replay;
pub(crate) mod segment;
mod server;
mod settings;
pub(crate) mod ship;
mod spool;
mod survey;

pub use self::survey::survey;
