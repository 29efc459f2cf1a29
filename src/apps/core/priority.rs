//! Chooses the PriorityClass of a pod. `manifests/apps/priority.yaml.j2` has the classes and their values. Pure.

use k8s_openapi::api::batch::v1::Job;

use crate::config::Config;

/// The importance of a project's pod, from the highest to the lowest. The platform's own pods are above all of these.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rank {
    /// Production's databases and key-value stores, the pods that store their logs, and all its restores.
    Data,
    /// Production's instances, release commands, scheduled runs and one-off commands.
    Process,
    /// Backups, and fetches of files from them.
    Backup,
    /// The Job of any build. That of a preview counts too, since it occupies a slot of the shared queue while it waits.
    Build,
    /// All pods of a rehearsal.
    Rehearsal,
    /// All other pods of a preview.
    Preview,
}

impl Rank {
    /// This rank in production, and the lowest one in a preview.
    #[must_use]
    pub fn or_preview(self, is_preview: bool) -> Self {
        if is_preview { Self::Preview } else { self }
    }

    /// The name of the PriorityClass, or `None` for the cluster's default priority.
    pub fn class(self, config: &Config) -> Option<String> {
        let name = match self {
            Self::Rehearsal if !config.priority_classes => "bko-rehearsal",
            _ if !config.priority_classes => return None,
            Self::Data if config.dedicated_cluster => "bko-data",
            Self::Data | Self::Process => return None,
            Self::Backup => "bko-backup-jobs",
            Self::Build => "bko-build-jobs",
            Self::Rehearsal => "bko-rehearsal-jobs",
            Self::Preview => "bko-previews",
        };
        Some(name.into())
    }

    /// Gives the pod of a Job this rank.
    pub fn assign(self, mut job: Job, config: &Config) -> Job {
        if let Some(pod) = job.spec.as_mut().and_then(|spec| spec.template.spec.as_mut()) {
            pod.priority_class_name = self.class(config);
        }
        job
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_names_only_a_class_that_its_installation_has() {
        let classes = |priority_classes, dedicated_cluster| {
            let config = Config { priority_classes, dedicated_cluster, ..Config::default() };
            let ranks = [Rank::Data, Rank::Process, Rank::Rehearsal, Rank::Data.or_preview(true)];
            ranks.map(|rank| rank.class(&config).unwrap_or_default())
        };
        assert_eq!(classes(true, true), ["bko-data", "", "bko-rehearsal-jobs", "bko-previews"]);
        assert_eq!(classes(true, false), ["", "", "bko-rehearsal-jobs", "bko-previews"]);
        for dedicated in [false, true] {
            assert_eq!(classes(false, dedicated), ["", "", "bko-rehearsal", ""]);
        }
    }
}
