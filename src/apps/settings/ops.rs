//! The operations of settings, which the endpoints call.

pub(crate) mod app_settings;
pub mod config;
pub(crate) mod dotenv;
pub(crate) mod fit;
pub(crate) mod process;
