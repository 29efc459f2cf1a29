//! Where things are inside the sandbox, and in the checkout.

/// The only address of the sandbox: API server, node, registry.
pub const ADDRESS: &str = "192.168.64.2";

/// Everything that a cluster writes is below, on a file system in memory that
/// ends with the sandbox.
pub const ROOT: &str = "/run/bko";

/// The root of the checkout. It is the working folder of a tier's tests.
pub fn repository() -> &'static std::path::Path {
    std::path::Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("this package is tests/kit")
}
