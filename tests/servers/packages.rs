//! The `pkg` verbs against real registries, signers and forges on loopback.

mod forge;
mod hosted;
mod package;
mod promotion;
mod registry;
mod sdk;
mod signatures;
