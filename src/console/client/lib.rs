//! The command line's side of the API.
//!
//! In: the variables `SHPYRD_*`, and the saved sign-in. Out: answers, or failures with exit codes and hints.
//! IO: HTTP, one private file, the terminal.
//!
//! | | |
//! |---|---|
//! | [`Address`] | where a credential may be sent |
//! | [`Client`] | HTTP requests to one console |
//! | [`Transport`], [`Request`] | the call of an operation, at a console or in this process |
//! | [`Session`] | an operation in which bytes flow both ways |
//! | [`failure`], [`reason`], [`is_temporary`] | what went wrong |
//! | [`find`] | which console, and as whom |
//! | [`has_owner`], [`owner_link`] | the first owner, by kubeconfig |
//! | [`Forward`] | a port forward to the console |
//! | [`Verb`], [`VERBS`] | `login`, the verbs about people, `cluster dashboard` and `cluster token` |

mod address;
mod client;
mod error;
mod lines;
mod request;
mod saved;
mod session;
mod verbs;

use bko_engine::cli::exit::Failure;

pub use address::Address;
pub use client::Client;
pub use error::{failure, is_temporary, reason};
pub use request::{Request, Transport};
pub use saved::{find, path as sign_in_path};
pub use session::{Received, Session, SessionInput};
pub use verbs::{ClusterVerb, Forward, Invocation, VERBS, Verb, browse, has_owner, owner_link, read_secret};

type Outcome<T = ()> = Result<T, Failure>;
