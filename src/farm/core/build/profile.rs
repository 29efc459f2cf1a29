//! How a daemon is confined: what differs between the security profiles, and
//! the sandbox of untrusted builds. Pure.

use k8s_openapi::api::core::v1::{AppArmorProfile, PodSecurityContext, SeccompProfile, SecurityContext};

use crate::api::SecurityProfile;
use crate::cache_folder::Owners;
use crate::settings::{Sandbox, Settings};
use crate::validate::Valid;

/// User and group of the rootless image.
const ROOTLESS_ID: i64 = 1000;

/// How one daemon is confined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Confinement<'a> {
    /// An ordinary user, with a user namespace that the daemon makes itself.
    Rootless,
    /// Root in a user namespace that the kubelet makes, and so nobody outside.
    Userns,
    /// Root on the node.
    Privileged,
    /// Root in a machine of its own, which the runtime class makes.
    Sandboxed(&'a Sandbox),
}

impl<'a> Confinement<'a> {
    /// Untrusted builds go to the sandbox when there is one, whatever the
    /// project's own profile.
    pub(crate) fn of(project: &Valid<'_>, settings: &'a Settings) -> Self {
        match (&settings.sandbox, project.spec.security_profile) {
            (Some(sandbox), _) if project.key.is_fork() => Self::Sandboxed(sandbox),
            (_, SecurityProfile::Rootless) => Self::Rootless,
            (_, SecurityProfile::Userns) => Self::Userns,
            (_, SecurityProfile::Privileged) => Self::Privileged,
        }
    }

    /// The rootless image, or its sibling for root.
    pub(crate) fn image(self, settings: &Settings) -> String {
        match self {
            Self::Rootless => settings.daemon_image.clone(),
            Self::Sandboxed(Sandbox { image: Some(image), .. }) => image.clone(),
            Self::Userns | Self::Privileged | Self::Sandboxed(_) => rootful(&settings.daemon_image),
        }
    }

    /// Where the daemon keeps its cache.
    pub(crate) fn data_dir(self) -> &'static str {
        if self == Self::Rootless { "/home/user/.local/share/buildkit" } else { "/var/lib/buildkit" }
    }

    /// How the daemon stores the owners of files.
    pub(crate) fn owners(self) -> Owners {
        match self {
            Self::Rootless => Owners::Rootless,
            Self::Userns => Owners::Userns,
            Self::Privileged | Self::Sandboxed(_) => Owners::Root,
        }
    }

    /// Arguments beside those that every daemon has.
    pub(crate) fn arguments(self) -> impl Iterator<Item = String> {
        // An unprivileged daemon cannot create a second process namespace.
        (self == Self::Rootless).then(|| "--oci-worker-no-process-sandbox".to_owned()).into_iter()
    }

    /// `false`: root in the pod is nobody on the node.
    pub(crate) fn host_users(self) -> Option<bool> {
        (self == Self::Userns).then_some(false)
    }

    /// The runtime that makes the sandbox.
    pub(crate) fn runtime_class(self) -> Option<String> {
        match self {
            Self::Sandboxed(sandbox) => Some(sandbox.runtime_class.clone()),
            Self::Rootless | Self::Userns | Self::Privileged => None,
        }
    }

    /// User and group of the daemon, and of the companion that reads its files.
    pub(crate) fn user(self) -> i64 {
        if self == Self::Rootless { ROOTLESS_ID } else { 0 }
    }

    /// Who the pod's containers run as, and who owns the cache.
    pub(crate) fn pod_security(self) -> PodSecurityContext {
        let id = self.user();
        PodSecurityContext {
            run_as_user: Some(id),
            run_as_group: Some(id),
            fs_group: Some(id),
            fs_group_change_policy: Some("OnRootMismatch".to_owned()),
            ..PodSecurityContext::default()
        }
    }

    /// What the daemon's container may do.
    pub(crate) fn container_security(self) -> SecurityContext {
        if self != Self::Rootless {
            // runc needs mounts and a writable cgroup tree. In a user namespace
            // or a sandbox these are privileges over that alone.
            return SecurityContext { privileged: Some(true), ..SecurityContext::default() };
        }
        // rootlesskit makes a user namespace of its own and mounts within it,
        // which the default seccomp and AppArmor profiles forbid, and calls
        // newuidmap, which allowPrivilegeEscalation: false would break.
        SecurityContext {
            seccomp_profile: Some(SeccompProfile { type_: "Unconfined".to_owned(), ..SeccompProfile::default() }),
            app_armor_profile: Some(AppArmorProfile { type_: "Unconfined".to_owned(), ..AppArmorProfile::default() }),
            ..SecurityContext::default()
        }
    }
}

/// Derives the rootful image from a rootless one by dropping the tag's suffix. A digest names the
/// rootless image, so it is dropped too.
pub(crate) fn rootful(image: &str) -> String {
    let tagged = image.split('@').next().unwrap_or(image);
    tagged.strip_suffix("-rootless").unwrap_or(image).to_owned()
}

/// Whether an image is named like a rootless release of BuildKit, in any registry. Those have `sh`, and the entrypoint
/// `rootlesskit buildkitd`. Other tags of the same repository have no `rootlesskit`, or may be somebody's own build.
pub(super) fn is_stock(image: &str) -> bool {
    let tagged = image.split('@').next().unwrap_or(image);
    let Some((name, tag)) = tagged.rsplit_once(':') else { return false };
    let version = tag.strip_prefix('v').and_then(|tag| tag.strip_suffix("-rootless"));
    (name == "moby/buildkit" || name.ends_with("/moby/buildkit"))
        && version.is_some_and(|version| version.bytes().all(|byte| byte == b'.' || byte.is_ascii_digit()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_rootless_release_of_buildkit_counts_as_stock() {
        for (image, want) in [
            ("moby/buildkit:v0.31.1-rootless", true),
            ("localhost:5000/hub/moby/buildkit:v0.34.2-rootless@sha256:abc", true),
            ("docker.io/moby/buildkit:v0.34.2", false),
            ("docker.io/moby/buildkit@sha256:abc", false),
            ("localhost:5000/moby/buildkit", false),
            ("example.org/moby/buildkit:v0.34.2-acme-rootless", false),
            ("example.org/not-moby/buildkit:v0.34.2-rootless", false),
        ] {
            assert_eq!(is_stock(image), want, "{image}");
        }
    }

    #[test]
    fn the_image_for_root_is_the_sibling_of_the_rootless_one() {
        for (image, sibling) in [
            ("docker.io/moby/buildkit:v0.34.2-rootless", "docker.io/moby/buildkit:v0.34.2"),
            ("buildkit:v1-rootless@sha256:abc", "buildkit:v1"),
            ("buildkit:v1@sha256:abc", "buildkit:v1@sha256:abc"),
            ("localhost:5000/moby-rootless/buildkit:v1", "localhost:5000/moby-rootless/buildkit:v1"),
        ] {
            assert_eq!(rootful(image), sibling);
        }
    }
}
