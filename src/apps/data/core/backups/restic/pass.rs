//! The state of the restic backup method during one pass, and the order of that pass's writes.
//!
//! In: what was observed around a source, and each decision. Out: a [`Plan`]. IO: none.

use bko_apps_core::api::{AddonStatus, BucketStatus, RedisStatus, VolumeStatus};
use bko_apps_core::backup_source::Details;
use bko_base::write::Write;
use k8s_openapi::api::batch::v1::Job;
use serde::Serialize;

use super::observed::Observed;
use super::site::Site;
use crate::backups::pass::BackupPass;
use crate::jobs::pod;
use crate::own;
use crate::pass::Plan;
use crate::restic::Kind;

/// A pass over the backups of a volume, a bucket or a Redis.
pub(super) type ResticPass<'a> = BackupPass<'a, Restic<'a>>;

/// The backup method of volumes, buckets and Redis.
pub(super) struct Restic<'a> {
    /// The format of the source's snapshots.
    pub(super) kind: Kind,
    pub(super) observed: &'a Observed,
    /// The installation's secret key, from which backup keys are derived together with each project's seed.
    pub(super) key: &'a [u8],
    /// The Jobs to keep. All other Jobs of the source are deleted.
    pub(super) in_use: Vec<&'a Job>,
    /// Whether the running backup needs the writers of its volume stopped.
    pub(super) stops_writers: bool,
    pub(super) plan: Plan,
    lacks_site: bool,
}

impl<'a> Restic<'a> {
    pub(super) fn new(kind: Kind, observed: &'a Observed, key: &'a [u8]) -> Self {
        Self { kind, observed, key, in_use: Vec::new(), stops_writers: false, plan: Plan::default(), lacks_site: false }
    }
}

impl<'a> ResticPass<'a> {
    /// The project's pods, releases and quotas. If they were not read, the plan is discarded and made again with them.
    pub(super) fn site(&mut self) -> Option<&'a Site> {
        self.method.lacks_site |= self.method.observed.site.is_none();
        self.method.observed.site.as_ref()
    }

    /// The value of the label `shpyrd.io/data` on the source's Jobs.
    pub(super) fn tag(&self) -> String {
        super::tag(self.method.kind, self.source.namespace(), self.source.name())
    }

    /// The status of a bucket that already exists in the object store.
    pub(super) fn created_bucket(&self) -> Option<&'a BucketStatus> {
        let Details::Bucket(bucket) = &self.source.details else { return None };
        bucket.status.as_ref().filter(|status| status.bucket.is_some())
    }

    pub(super) fn create(&mut self, object: &impl Serialize) {
        self.method.plan.writes.push(Write::Create(bko_base::json::to_value(object)));
    }

    /// Completes the plan, or returns `None` if the project's pods, releases and quotas must be read first. Unused Jobs
    /// are deleted last, once the status has their outcome.
    pub(super) fn finish(self) -> Option<Plan> {
        let status = self.changed_status();
        let Restic { observed, in_use, mut plan, lacks_site, .. } = self.method;
        if let Some(status) = status {
            plan.writes.push(status);
            plan.writes.extend(self.after);
        }
        let jobs = observed.project.jobs.iter().chain(&observed.trusted.jobs);
        let unused = jobs.filter(|job| in_use.iter().all(|used| used.metadata != job.metadata));
        plan.writes.extend(unused.filter(|job| job.metadata.deletion_timestamp.is_none()).map(pod::delete));
        (!lacks_site).then_some(plan)
    }

    /// The write that replaces the conditions and the backups in the status, if they have changed.
    fn changed_status(&self) -> Option<Write> {
        if (&self.conditions, &self.data) == (&self.source.conditions, &self.source.data) {
            return None;
        }
        let (conditions, data) = (self.conditions.clone(), self.data.clone());
        Some(match &self.source.details {
            Details::Volume(volume) => {
                own::status(&VolumeStatus { conditions, data, ..volume.status.clone().unwrap_or_default() })
            }
            Details::Redis(store) => own::status(&RedisStatus {
                addon: AddonStatus { conditions, ..store.status.clone().unwrap_or_default().addon },
                data,
            }),
            Details::Bucket(bucket) => {
                let old = bucket.status.clone().unwrap_or_default();
                own::status(&BucketStatus { addon: AddonStatus { conditions, ..old.addon.clone() }, data, ..old })
            }
            Details::Database(_) => return None,
        })
    }
}
