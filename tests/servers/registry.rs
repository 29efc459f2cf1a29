//! `app-agent registry` with real Distribution on loopback, and `app-agent node` on folders.

mod access;
mod cluster;
mod collection;
mod copies;
mod node;
mod orders;
mod relay;
mod released;
mod sources;
mod supervision;
mod support;
mod transfer;
mod trimming;
