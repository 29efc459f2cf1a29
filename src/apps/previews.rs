//! Previews of pull requests.

pub(crate) mod api;
pub(crate) mod cli;
pub(crate) mod ops;
