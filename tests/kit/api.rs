//! The console on a real API server, and those who call it.

pub mod actors;
pub mod client;
pub mod console;
pub mod installation;
