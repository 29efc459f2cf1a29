//! Consistent backups of the SQLite databases in a volume. All of this runs in the project's pod.
//!
//! restic reads a file while the app writes it, which tears a database. So each database is first copied to the pod's
//! disk and checked there, and the snapshot gets that folder beside `/data`:
//!
//! ```text
//! FOLDER/index         the path in the volume of each copy, followed by a zero byte
//! FOLDER/files/PATH    the copy, which needs no journal
//! ```
//!
//! `/data` still has the file as restic read it, and with it the owner, mode, attributes and hard links, which the pod
//! has no right to give to a copy. A restore replaces its content. restic stores the parts that are equal only once.
//!
//! | | |
//! |---|---|
//! | `save`, `restore` | what a backup adds; what a restore and a fetch replace |
//! | `copy`, `check` | a consistent copy of one database; its integrity check |
//! | `files`, `tar_stream` | how databases and their journals are found; the output of `restic dump` |

mod check;
mod copy;
mod files;
pub(super) mod restore;
pub(super) mod save;
mod tar_stream;

const INDEX: &str = "index";
const FILES: &str = "files";
