//! The kernel's settings that pods need. IO: reads `/proc/sys` and the sysctl files of `/etc`.

use std::collections::BTreeMap;

use bko_base::error::Failure;

use super::files::{Files, HEADER};
use super::service::assignments;
use crate::collect::host::USER_NAMESPACES;

pub(crate) const FILE: &str = "/etc/sysctl.d/99-bko-install.conf";

/// While this is 1, AppArmor gives the process of an `exec` a stacked label that containerd's profile does not allow
/// to send signals. See <https://github.com/containerd/containerd/issues/12886>.
const SIGNALS: (&str, &str, &str) = ("kernel.apparmor_restrict_unprivileged_unconfined", "1", "0");

/// A sysctl that needs a lasting value on this host.
pub(crate) struct Sysctl {
    pub(crate) name: &'static str,
    pub(crate) wanted: &'static str,
    /// Whether the running kernel has the value that breaks pods.
    pub(crate) is_restricted: bool,
    /// The user's file that sets it, and whether it sets the value that breaks pods.
    pub(crate) user_file: Option<(String, bool)>,
}

impl Sysctl {
    /// What the restriction breaks.
    pub(crate) fn effect(&self) -> &'static str {
        if self.name == SIGNALS.0 {
            "shells and hooks in containers cannot send signals"
        } else {
            "rootless containers cannot create user namespaces"
        }
    }
}

/// Where the running kernel has a sysctl.
pub(crate) fn kernel_path(name: &str) -> String {
    format!("/proc/sys/{}", name.replace('.', "/"))
}

pub(crate) fn read(files: &Files) -> Result<Vec<Sysctl>, Failure> {
    let (ours, configured) = (files.read(FILE)?.unwrap_or_default(), user_values(files)?);
    let mut sysctls = Vec::new();
    for (name, restricted, wanted) in USER_NAMESPACES.into_iter().chain([SIGNALS]) {
        let Some(live) = files.read(&kernel_path(name))? else { continue };
        let is_restricted = live.trim() == restricted;
        let user_file = configured.get(name).map(|(path, value)| (path.clone(), value == restricted));
        // Ubuntu restricts AppArmor's at each boot, even if somebody has changed them in the running kernel.
        if is_restricted || user_file.is_some() || name.contains("apparmor") || ours.contains(name) {
            sysctls.push(Sysctl { name, wanted, is_restricted, user_file });
        }
    }
    Ok(sysctls)
}

/// The file and the value of each sysctl that the user sets. A distribution's defaults are below `/usr`.
fn user_values(files: &Files) -> Result<BTreeMap<String, (String, String)>, Failure> {
    let mut paths = files.list("/etc/sysctl.d")?;
    paths.retain(|path| path.ends_with(".conf"));
    paths.push("/etc/sysctl.conf".to_owned());
    let mut values = BTreeMap::new();
    for path in paths {
        let text = files.read(&path)?.filter(|text| path != FILE || !text.starts_with(HEADER));
        for (name, value) in assignments(&text.unwrap_or_default()) {
            values.insert(name.trim_start_matches('-').replace('/', "."), (path.clone(), value));
        }
    }
    Ok(values)
}
