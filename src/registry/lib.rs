//! A client for OCI registries, for every family.
