//! The installer's decisions, for every family.
//!
//! In: values, the time among them. Out: values. IO: none; this crate depends on
//! neither tokio nor a Kubernetes client. Making a key draws randomness.
//!
//! Each module imports only those above it:
//!
//! | | |
//! |---|---|
//! | [`plan`] | (desired, live, record) → plan |
//! | [`first_use`] | workloads that a controller starts |
//! | [`drift`] | the report of changed and deleted objects |
//! | [`bundle`] | components, profiles and their declared values |
//! | [`profile`] | profile and overrides → values |
//! | [`certificate`] | declarations, renewal, issuing |
//! | [`manifest`] | templates → objects; exports |
//! | [`entry_point`] | Services that need DNS records |
//! | [`distribution`] | k3s and its like, by their nodes |
//! | [`preflight`] | what must hold before the first write |
//! | [`mod@derive`] | defaults that are read from the cluster |
//! | [`family`] | the contract with families |
//! | [`upgrade`] | the journal and the results of `cluster upgrade` |

pub mod bundle;
pub mod certificate;
pub mod derive;
pub mod distribution;
pub mod drift;
pub mod entry_point;
pub mod family;
pub mod first_use;
pub mod manifest;
pub mod plan;
pub mod preflight;
pub mod profile;
pub mod upgrade;
