//! Where the images and sources of apps lie, and how nodes come to trust that place.
//!
//! In: flags, files, and calls over HTTPS. Out: tokens, archives, files on nodes.
//! IO: sockets, the volume, child processes, the API server.
//!
//! | | |
//! |---|---|
//! | [`RegistryArgs`] | `app-agent registry`: supervises Distribution, issues its tokens, stores sources, hands out orders, copies images, relays the platform's private ones, passes them to and from backups, collects |
//! | [`NodeArgs`] | `app-agent node`: tells containerd and CRI-O where the registry is, measures volumes, and removes unused images |
//! | [`keep`], [`Named`] | what a collection may remove, given what the cluster names |
//! | [`streamed`] | an archive as the body of an upload |

mod collect;
mod copies;
mod distribution;
mod error;
mod metrics;
mod node;
mod orders;
mod relay;
mod server;
mod sources;
mod token;
mod transfer;
mod upload;

pub use collect::{ImagePart, Named, keep};
pub use node::NodeArgs;
pub use server::RegistryArgs;
pub use upload::streamed;
