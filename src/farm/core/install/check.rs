//! The farm's checks, and their places in a report.

use bko_core::preflight::Check;

/// Where caches are kept.
pub(crate) const STORAGE_CLASS: Check = Check::new(30, "storage-class");
/// Whether caches can be enlarged.
pub(crate) const VOLUME_EXPANSION: Check = Check::new(40, "volume-expansion");
/// Whether caches can be made from snapshots.
pub const SNAPSHOTS: Check = Check::new(50, "snapshots");
/// The runtime class of the sandbox.
pub(crate) const RUNTIME_CLASS: Check = Check::new(60, "runtime-class");
/// Pod Security level of the namespaces.
pub(crate) const POD_SECURITY: Check = Check::new(110, "pod-security");
/// Whether it takes a daemon's pod, and as it is.
pub(crate) const DAEMON_PODS: Check = Check::new(130, "daemon-pods");
/// Whether the security profile of new projects suits the nodes.
pub(crate) const SECURITY_PROFILE: Check = Check::new(135, "security-profile");
/// Whether the routing API is open to everybody.
pub const ACCESS: Check = Check::new(150, "access");
/// Whether an identity provider trusts more than its owner may think.
pub const IDENTITY: Check = Check::new(152, "identity");
/// Whether the network policies may do less, or more, than is wanted.
pub(crate) const NETWORK_POLICIES: Check = Check::new(154, "network-policies");
/// Whether the cold cache's bucket can keep projects apart.
pub const COLD_CACHE: Check = Check::new(156, "cold-cache");
/// Whether a step that wants too much memory ends its daemon.
pub(crate) const MEMORY_LIMITS: Check = Check::new(160, "memory-limits");
/// Whether the routing API answers.
pub const ROUTE: Check = Check::new(210, "route");
/// Whether names below the gateway's domains lead to the gateway.
pub const DNS: Check = Check::new(220, "dns");
/// Whether caches have room.
pub(crate) const CACHES: Check = Check::new(230, "caches");
/// Whether several repositories share one client certificate.
pub(crate) const CLIENT_CERTIFICATE: Check = Check::new(232, "client-certificate");
