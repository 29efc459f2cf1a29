//! Where things are inside the sandbox.

/// The only address of the sandbox: API server, node, registry.
pub const ADDRESS: &str = "192.168.64.2";

/// Everything that a cluster writes is below, on a file system in memory that
/// ends with the sandbox.
pub const ROOT: &str = "/run/bko";
