//! Rehearsals, which try a release command on copies of the app's databases.

pub(crate) mod api;
pub(crate) mod cli;
pub(crate) mod ops;
pub(crate) mod view;

pub use api::GET_REHEARSAL;
