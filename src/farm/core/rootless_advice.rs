//! Finds the node setting that keeps a rootless daemon from starting, from the daemon's last
//! output. Pure.

/// What a daemon says, and what to do about it.
const KNOBS: [(&[&str], &str); 9] = [
    (&["newuidmap", "uid_map failed: Operation not permitted"], NO_ESCALATION),
    (&["newuidmap", "Could not set caps"], NO_CAPABILITIES),
    (&["newuidmap: operation not permitted"], NO_CAPABILITIES),
    (&["newuidmap", "executable file not found"], "the image has no newuidmap: use one whose tag ends in -rootless"),
    (
        &["no subuid ranges found"],
        "the image has no subordinate ids for this user: use one whose tag ends in -rootless, which runs as 1000",
    ),
    (&["/proc/self/exe", "operation not permitted"], RESTRICTED),
    (&["/proc/self/exe", "permission denied"], RESTRICTED),
    (
        &["/proc/self/exe", "no space left on device"],
        "the node does not allow user namespaces: set the sysctl user.max_user_namespaces=28633 in the \
             configuration of its node pool (Bottlerocket: settings.kernel.sysctl); where that is impossible, as in \
             EKS Auto Mode, use other nodes, or securityProfile: privileged (projects.securityProfile for new \
             projects)",
    ),
    (
        &["failed to share mount point"],
        "AppArmor or seccomp does not allow the daemon to mount: the node must let pods be Unconfined, or use \
             securityProfile: userns (Kubernetes 1.33 or later)",
    ),
];

const NO_ESCALATION: &str = "newuidmap may not raise its privileges: allow privilege escalation to daemons (no policy \
    may force allowPrivilegeEscalation: false, and /usr/bin/newuidmap of the image must be setuid)";

const NO_CAPABILITIES: &str = "newuidmap does not get the capabilities SETUID and SETGID: no policy may drop them or \
    force allowPrivilegeEscalation: false; where the cluster does not allow that, as GKE Autopilot may not, use other \
    nodes";

const RESTRICTED: &str = "the node does not allow unprivileged users to create user namespaces: set the sysctl \
     kernel.apparmor_restrict_unprivileged_userns=0 (Ubuntu 23.10 and later) or kernel.unprivileged_userns_clone=1 \
     (Debian) in the configuration of its node pool, or use securityProfile: userns (Kubernetes 1.33 or later)";

/// What to change so that a daemon that ended with these words starts.
pub fn advice(words: &str) -> Option<&'static str> {
    KNOBS.iter().find(|(said, _)| said.iter().all(|part| words.contains(part))).map(|(_, advice)| *advice)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The messages are those of `rootlesskit` 3 for each setting.
    #[test]
    fn the_setting_is_named() {
        for (words, named) in [
            (
                "[rootlesskit:parent] error: failed to setup UID/GID map: newuidmap 29438 [0 65534 1 1 300000 65536] \
                 failed: newuidmap: write to uid_map failed: Operation not permitted\n: exit status 1",
                "allowPrivilegeEscalation",
            ),
            (
                "[rootlesskit:parent] error: failed to setup UID/GID map: newuidmap 29532 [0 65534 1 1 300000 65536] \
                 failed: : exec: \"newuidmap\": executable file not found in $PATH",
                "no newuidmap",
            ),
            (
                "[rootlesskit:parent] error: failed to setup UID/GID map: failed to compute uid/gid map: no subuid \
                 ranges found for user 65534 (\"nobody\")",
                "subordinate ids",
            ),
            (
                "[rootlesskit:parent] error: failed to start the child: fork/exec /proc/self/exe: operation not \
                 permitted",
                "apparmor_restrict_unprivileged_userns",
            ),
            (
                "[rootlesskit:parent] error: failed to start the child: fork/exec /proc/self/exe: no space left on \
                 device",
                "user.max_user_namespaces",
            ),
            (
                "[rootlesskit:parent] error: failed to start the child: fork/exec /proc/self/exe: permission denied",
                "apparmor_restrict_unprivileged_userns",
            ),
            ("failed to setup UID/GID map: newuidmap 9 [0 1000 1] failed: newuidmap: Could not set caps", "SETUID"),
            ("newuidmap 9 [0 1000 1] failed: : fork/exec /usr/bin/newuidmap: operation not permitted", "SETUID"),
            ("fork/exec /proc/self/exe: no space left on device", "projects.securityProfile"),
            ("[rootlesskit:child ] error: failed to share mount point: /: permission denied", "AppArmor"),
        ] {
            assert!(advice(words).is_some_and(|advice| advice.contains(named)), "{words}");
        }
        assert_eq!(advice("buildkitd: invalid value \"x\" for flag"), None);
    }
}
