//! From a package's inputs and outputs to the variables that its pods connect with.
//!
//! In: a package, Stores, DataSets, Cells and the data of Secrets. Out: DSNs in a Secret, the targets of probes, and
//! statuses. IO: none. No message and no `Debug` output holds a value of a store.

mod connection;
mod lookup;
mod settings;
pub mod status;
mod target;
#[cfg(test)]
pub(crate) mod tests;
mod variables;
pub mod view;

pub use connection::{Connection, Dialect, TlsMode};
pub use lookup::{Catalog, Direction, Link, lookup};
pub use settings::{SecretData, secret_name};
pub use target::{Login, Target};
pub use variables::{StoreSecret, Variables};

/// Why a store cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Problem {
    /// The reason of a condition.
    pub reason: &'static str,
    /// What is wrong, and how to mend it.
    pub message: String,
}

/// The reason for settings that only a change of the Store or its Secret mends.
const INVALID: &str = "StoreInvalid";

impl Problem {
    /// A problem with this reason.
    pub fn new(reason: &'static str, message: impl Into<String>) -> Self {
        Self { reason, message: message.into() }
    }

    /// A problem of a store's settings.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(INVALID, message)
    }

    /// Puts the chain that led to the problem before its message.
    #[must_use]
    pub fn after(self, chain: &str) -> Self {
        Self { message: format!("{chain}: {}", self.message), ..self }
    }
}
