//! What the pods, CronJobs and Events of a namespace add to the rows of `pkg status`. IO: the API server.

use std::collections::BTreeMap;

use bko_delivery_core::api::{PackageDeployment, annotation, label};
use bko_delivery_core::overview::{Activity, Row, causes};
use bko_workload::{cron, pod};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use k8s_openapi::api::batch::v1::{CronJob, CronJobSpec};
use k8s_openapi::api::core::v1::{Event, Pod};
use kube::api::ListParams;
use kube::{Client, ResourceExt as _};

use crate::ops::cluster::{typed, warnings};

/// One look at a namespace. The maps' keys are the UIDs of PackageDeployments.
pub(super) struct Workloads {
    namespace: String,
    /// Those that have not ended.
    pods: BTreeMap<Option<String>, Vec<Pod>>,
    schedules: BTreeMap<Option<String>, CronJobSpec>,
    /// Read only when something waits.
    warnings: Option<anyhow::Result<Vec<Event>>>,
}

impl Workloads {
    pub(super) async fn read(client: &Client, namespace: &str) -> anyhow::Result<Self> {
        let (ours, mut pods) = (ListParams::default().labels(label::OWNER), BTreeMap::<_, Vec<_>>::new());
        let alive = ours.clone().fields("status.phase!=Succeeded,status.phase!=Failed");
        for pod in typed::<Pod>(client, namespace, alive).await? {
            pods.entry(pod.labels().get(label::OWNER).cloned()).or_default().push(pod);
        }
        let cron_jobs = typed::<CronJob>(client, namespace, ours).await?.into_iter();
        let schedules = cron_jobs.map(|live| (live.labels().get(label::OWNER).cloned(), live.spec)).collect();
        Ok(Self { namespace: namespace.to_owned(), pods, schedules, warnings: None })
    }

    pub(super) async fn row(&mut self, client: &Client, object: &PackageDeployment) -> Row {
        let pods: Vec<&Pod> = self.pods.get(&object.uid()).into_iter().flatten().collect();
        let mut row = Row::of(object, activity(&pods, self.schedules.get(&object.uid())));
        let waiting = causes::waiting(object.status.iter().flat_map(|status| &status.history), &pods);
        if waiting.is_empty() {
            return row;
        }
        let warnings = match self.warnings.take() {
            Some(known) => known,
            None => warnings(client, &self.namespace).await,
        };
        match self.warnings.insert(warnings) {
            Ok(warnings) => row.notes.extend(causes::tell(&waiting, warnings, &row.notes)),
            Err(error) => row.notes.push(format!("{error:#}")),
        }
        row
    }
}

fn activity(pods: &[&Pod], schedule: Option<&CronJobSpec>) -> Activity {
    let running = pods.iter().filter(|pod| pod::phase(pod) == "Running");
    let suspended = schedule.is_some_and(|spec| spec.suspend == Some(true));
    let next = |spec: &CronJobSpec| {
        let zone = TimeZone::get(spec.time_zone.as_deref().unwrap_or("UTC")).ok()?;
        cron::next(&spec.schedule, &zone, Timestamp::now())
    };
    Activity {
        running: Some(running.filter_map(|pod| pod.annotations().get(annotation::DIGEST).cloned()).collect()),
        next_run: schedule.filter(|_| !suspended).and_then(next),
        suspended,
    }
}
