//! Bundles for an air gap: all images of an installation in one OCI archive. `docs/operate/air-gap.md` has the format.
//!
//! In: image names and a registry client, or a file. Out: that file, or its images in a registry. IO: registries and
//! files. Layers are streamed, and only manifests are held in memory.
//!
//! | | |
//! |---|---|
//! | `index` | what a bundle says about itself; pure |
//! | `draft`, `write` | find every blob, then download each to its place in the file |
//! | `layout`, `archive` | read and verify the file |
//! | `push` | copy it to a registry |

mod archive;
mod draft;
mod index;
mod layout;
mod push;
mod write;

use bko_base::error::{Code, Failure};

pub use archive::{Archive, Part};
pub(crate) use draft::Draft;
pub use index::Image;
pub(crate) use index::{Contents, FORMAT, canonical};
pub(crate) use push::{destinations, push};
pub(crate) use write::{may_replace, write};

/// Receives an image's name, and the step that begins for it.
pub(crate) type Progress<'a> = &'a (dyn Fn(&str, &str) + Sync);

/// A registry's error under a message that says what was tried, with a hint for the flags of these commands.
fn registry_failure(message: String, host: &str, error: bko_registry::Error) -> Failure {
    let hint = match (&error, error.status()) {
        (bko_registry::Error::Tls { .. }, _) => {
            format!("--registry-ca FILE trusts a private authority, and --plain-http {host} turns TLS off")
        }
        (_, Some(401 | 403)) => format!("check the name, and log in with `docker login {host}`"),
        (_, Some(404)) => {
            "check the name and the tag; for a push, some registries need the repository to exist".to_owned()
        }
        (bko_registry::Error::Unreachable { .. }, _) => {
            "check the registry's address, HTTPS_PROXY and NO_PROXY, and run the same command again to continue".into()
        }
        _ => "run the same command again to continue".to_owned(),
    };
    let code = if error.is_temporary() { Code::NotReady } else { Code::Failed };
    Failure::new(code, anyhow::Error::new(error).context(message)).hint(hint)
}
