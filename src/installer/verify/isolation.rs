//! Decides whether a fork's build ran in a sandbox, which means on another kernel than its node's.
//!
//! In: the daemon's pod, and the kernels of a build step and of the node. Out: a verdict. IO: none.

use bko_base::error::failed;
use bko_workload::fields::MetadataExt as _;
use bko_workload::node_fields::system_info;
use k8s_openapi::api::core::v1::{Node, Pod};

use super::Outcome;

/// The script of the build step. It asks `uname` for the release, because gVisor has not always had it in `/proc`.
pub(super) const SCRIPT: &str = r#"echo "kernel-release=$(/bin/busybox uname -r)"
echo "kernel-boot-id=$(/bin/busybox cat /proc/sys/kernel/random/boot_id)"
"#;

/// What identifies a running kernel. An unknown field is empty.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Kernel {
    release: String,
    /// A kernel chooses this at random when it starts, and all its containers see the same.
    boot_id: String,
}

impl Kernel {
    /// Reads the output of [`SCRIPT`] from a build's progress.
    pub(super) fn of_build(progress: &str) -> Self {
        let field = |prefix: &str| {
            progress.split_whitespace().find_map(|word| word.strip_prefix(prefix)).unwrap_or_default().to_owned()
        };
        Self { release: field("kernel-release="), boot_id: field("kernel-boot-id=") }
    }

    /// The kernel that a node reports.
    pub(super) fn of_node(node: &Node) -> Self {
        let reported = system_info(node);
        reported
            .map(|info| Self { release: info.kernel_version.clone(), boot_id: info.boot_id.clone() })
            .unwrap_or_default()
    }
}

/// The evidence that a build had a kernel of its own.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Evidence {
    /// The kernel is of another release than the node's.
    OtherRelease,
    /// Only the boot IDs differ. That is no proof, because LXC and systemd-nspawn give a node a boot ID of its own,
    /// while its pods see the real one.
    OtherBootId,
}

/// Fails unless the daemon's pod has the RuntimeClass.
pub(super) fn check_pod(pod: &Pod, class: &str) -> Outcome {
    let found = match pod.spec.as_ref().and_then(|spec| spec.runtime_class_name.as_deref()) {
        Some(found) if found == class => return Ok(()),
        Some(found) => format!("the RuntimeClass \"{found}\""),
        None => "no RuntimeClass".to_owned(),
    };
    let message = format!("the fork's pod {} has {found}, but should have \"{class}\"", pod.metadata.name());
    Err(failed(message).hint("look for drift in `bko-install cluster status`, and for a webhook that changes pods"))
}

/// Fails unless the build's kernel differs from the node's.
pub(super) fn compare(build: &Kernel, node: &Kernel, class: &str) -> Outcome<Evidence> {
    if build.release.is_empty() {
        let failure = failed("the fork's build did not print the release of its kernel");
        return Err(failure.hint("check that daemon.image has a /bin/busybox with uname"));
    }
    if node.release.is_empty() {
        let failure = failed("the fork's node does not report the release of its kernel");
        return Err(failure.hint("check the node's status.nodeInfo, and run the command again"));
    }
    let has_boot_ids = !build.boot_id.is_empty() && !node.boot_id.is_empty();
    let why = match (has_boot_ids, build.boot_id == node.boot_id, build.release == node.release) {
        (true, true, _) => "both have the same boot ID",
        (_, _, false) => return Ok(Evidence::OtherRelease),
        (true, false, true) => return Ok(Evidence::OtherBootId),
        (false, _, true) => "both have the same release, and no boot ID tells them apart",
    };
    let message = format!(
        "the fork's build ran on its node's kernel {} although its pod has the RuntimeClass \"{class}\": {why}",
        node.release
    );
    Err(failed(message).hint(
        "sandboxed daemons are privileged, so untrusted builds endanger the node; give the RuntimeClass the handler \
         of a sandbox such as Kata, or name another class in forks.sandbox.runtimeClass",
    ))
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::PodSpec;

    use super::*;

    const NODE_RELEASE: &str = "6.8.0-45-generic";
    const NODE_BOOT: &str = "0b1c7a52-6f0e-4c53-9d0a-3f5d2f8e1a77";
    const OTHER_BOOT: &str = "e4a9d310-27b8-4f6c-8a41-95c0b7d2c6e3";

    fn kernel(release: &str, boot_id: &str) -> Kernel {
        Kernel { release: release.into(), boot_id: boot_id.into() }
    }

    fn judged(build: &Kernel, node: &Kernel) -> Result<Evidence, String> {
        compare(build, node, "kata").map_err(|failure| failure.into_problem().error)
    }

    #[test]
    fn kata_and_gvisor_have_kernels_of_their_own() {
        let node = kernel(NODE_RELEASE, NODE_BOOT);
        for sandbox in [kernel("6.18.5", OTHER_BOOT), kernel("4.19.0-gvisor", OTHER_BOOT), kernel("4.4.0", "")] {
            assert_eq!(judged(&sandbox, &node), Ok(Evidence::OtherRelease), "{sandbox:?}");
        }
    }

    #[test]
    fn another_boot_id_alone_is_weaker_evidence() {
        let verdict = judged(&kernel(NODE_RELEASE, OTHER_BOOT), &kernel(NODE_RELEASE, NODE_BOOT));
        assert_eq!(verdict, Ok(Evidence::OtherBootId));
    }

    #[test]
    fn the_boot_id_of_the_node_fails_whatever_the_release() {
        for release in [NODE_RELEASE, "2.6.68"] {
            let error = judged(&kernel(release, NODE_BOOT), &kernel(NODE_RELEASE, NODE_BOOT)).unwrap_err();
            assert!(error.contains("ran on its node's kernel") && error.contains("same boot ID"), "{error}");
        }
    }

    #[test]
    fn a_missing_fact_is_no_difference() {
        for (build, node, words) in [
            (kernel(NODE_RELEASE, ""), kernel(NODE_RELEASE, NODE_BOOT), "no boot ID"),
            (kernel(NODE_RELEASE, NODE_BOOT), kernel(NODE_RELEASE, ""), "no boot ID"),
            (Kernel::of_build("#6 CACHED"), kernel(NODE_RELEASE, NODE_BOOT), "did not print"),
            (kernel("6.18.5", OTHER_BOOT), Kernel::of_node(&Node::default()), "does not report"),
        ] {
            let error = judged(&build, &node).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
    }

    #[test]
    fn the_kernel_is_read_from_the_progress() {
        let progress = format!("#7 [3/3] RUN\n#7 0.2 kernel-release=6.18.5\n#7 0.3 kernel-boot-id={OTHER_BOOT}\n");
        assert_eq!(Kernel::of_build(&progress), kernel("6.18.5", OTHER_BOOT));
        let progress = "#7 0.2 kernel-release=4.4.0\n#7 0.3 cat: can't open\n#7 0.3 kernel-boot-id=\n#7 DONE 0.4s";
        assert_eq!(Kernel::of_build(progress), kernel("4.4.0", ""));
    }

    #[test]
    fn the_pod_needs_the_configured_class() {
        let checked = |class: Option<&str>| {
            let spec = PodSpec { runtime_class_name: class.map(str::to_owned), ..PodSpec::default() };
            let pod = Pod { spec: Some(spec), ..Pod::default() };
            check_pod(&pod, "kata").map_err(|failure| failure.into_problem().error)
        };
        assert_eq!(checked(Some("kata")), Ok(()));
        assert!(checked(Some("runc")).unwrap_err().contains("has the RuntimeClass \"runc\""));
        assert!(checked(None).unwrap_err().contains("has no RuntimeClass"));
    }
}
