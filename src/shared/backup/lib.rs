//! Backups as bytes: the archive's format, its encryption, and the places that keep it.
//!
//! In: streams and public keys. Out: objects that were read back. IO: files and S3.
//!
//! | | |
//! |---|---|
//! | [`Recipient`], [`Identity`] | the keys of age |
//! | [`Place`], [`S3Flags`] | a folder, or a prefix in a bucket |
//! | [`Upload`], [`Download`] | one backup on its way there, or back |
//! | [`Record`], [`Backup`] | what a place holds, and whether it counts |
//! | [`owner`] | which installation may write to a location |
//! | [`local`] | the location on the server's own disk, and its share of that disk |
//! | [`Keep`] | which backups may go |
//! | [`ArchiveWriter`], [`Archive`] | many entries as one `tar.zst.age` |

mod archive;
mod catalog;
mod digest;
mod download;
mod flags;
mod keys;
pub mod local;
pub mod owner;
mod place;
mod record;
mod retention;
mod spill;
#[cfg(test)]
mod tests;
mod upload;
mod values;
mod warning;

pub use archive::{Archive, ArchiveWriter, Entry, EntryReader, FORMAT, Index, MOST_VALUES, SUFFIX};
pub use digest::{Digest, Hasher};
pub use download::Download;
pub use flags::S3Flags;
pub use keys::{Identity, Recipient, decrypt, encrypt};
pub use place::{Addressing, Credentials, MARKER, Object, Place, S3Settings, is_unmounted};
pub use record::{Backup, Record, State, name_at, newest_good};
pub use retention::{Keep, expired};
pub use upload::Upload;
pub use warning::Warning;
