//! The installer's decisions, for every family.
//!
//! In: values, the time among them. Out: values. IO: none; this crate depends on
//! neither tokio nor a Kubernetes client. Making a key draws randomness.
//!
//! Each module imports only those above it:
//!
//! | | |
//! |---|---|
//! | [`dns`], [`names`], [`arch`], [`network`], [`clock`], [`printable`], [`shell`], [`text`], [`fault`] | small types at the borders |
//! | [`yaml`], [`emit`], [`document`] | YAML within limits, with positions |
//! | [`object`] | identity and metadata of Kubernetes objects |
//! | [`value`] | what a value may be |
//! | [`readiness`] | object → ready, pending or failed |
//! | [`plan`] | (desired, live, record) → plan |
//! | [`bundle`] | components, profiles and their declared values |
//! | [`profile`] | profile and overrides → values |
//! | [`certificate`] | declarations, renewal, issuing |
//! | [`manifest`] | templates → objects; exports |
//! | [`preflight`] | what must hold before the first write |
//! | [`family`] | the contract with families |

pub mod arch;
pub mod bundle;
pub mod certificate;
pub mod clock;
pub mod dns;
pub mod document;
pub mod emit;
pub mod family;
pub mod fault;
pub mod manifest;
pub mod names;
pub mod network;
pub mod object;
pub mod plan;
pub mod preflight;
pub mod printable;
pub mod profile;
pub mod readiness;
pub mod shell;
pub mod text;
pub mod value;
pub mod yaml;

/// The version of the product, as printed, recorded and used in image tags.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");
