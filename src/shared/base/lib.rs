//! What the installer and every family share, and what is pure.
//!
//! In: values, the time among them. Out: values. IO: none; this crate depends on
//! neither tokio nor a Kubernetes client, and embeds no file.
//!
//! Each module imports only those above it:
//!
//! | | |
//! |---|---|
//! | [`dns`], [`names`], [`arch`], [`network`], [`clock`], [`printable`], [`shell`], [`text`], [`pem`], [`percent`], [`fault`] | small types at the borders |
//! | [`error`] | what went wrong: reason, message, hint and exit code |
//! | `json` | conversions between typed values and JSON; internal to this workspace |
//! | [`mask`] | hides secrets in text |
//! | [`quantity`], [`condition`] | amounts and conditions of Kubernetes |
//! | [`elapsed`], [`point_in_time`], [`table`] | times and columns for people |
//! | [`yaml`], [`emit`], [`document`] | YAML within limits, with positions |
//! | [`tar_headers`] | a bound on the headers of a tar file |
//! | `dockerignore` | which files a `.dockerignore` leaves out; internal to this workspace |
//! | [`buildkit`] | which vertices of a build are steps, and how a deploy names its builds |
//! | [`bucket_rules`] | the lifecycle rules of an S3 bucket |
//! | [`object`] | identity and metadata of Kubernetes objects |
//! | [`write`](mod@write) | a request of a controller's plan |
//! | [`value`] | what a value may be |
//! | [`readiness`] | object → ready, pending or failed |

pub mod arch;
pub mod bucket_rules;
pub mod buildkit;
pub mod clock;
pub mod condition;
pub mod dns;
pub mod dockerignore;
pub mod document;
pub mod elapsed;
pub mod emit;
pub mod error;
pub mod fault;
pub mod json;
pub mod mask;
pub mod names;
pub mod network;
pub mod object;
pub mod pem;
pub mod percent;
pub mod point_in_time;
pub mod printable;
pub mod quantity;
pub mod readiness;
pub mod shell;
pub mod stopped_step;
pub mod table;
pub mod tar_headers;
pub mod text;
pub mod value;
pub mod write;
pub mod yaml;

/// The version of the product, as printed, recorded and used in image tags.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");
