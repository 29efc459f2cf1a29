//! Kubernetes' own controllers: of Jobs, CronJobs and Deployments, and the garbage collector.

use std::sync::Arc;

use bko_simulation::{Change, Cluster as _, Kind, Write, ms, now, pause, qualified, seconds};
use serde_json::{Value, json};

use crate::delivery::read::{self, MADE, uid, word};
use crate::delivery::user::Quality;
use crate::delivery::world::World;

const CLUSTER: &str = "cluster";

/// Starts what follows from a change.
pub(crate) fn react(world: &World, kind: Kind, change: Change, object: &Arc<Value>) {
    let managed = Managed { world: world.clone(), kind, first: Arc::clone(object) };
    match (kind, change) {
        (Kind::Job, Change::Added) => drop(tokio::spawn(managed.run())),
        (Kind::Deployment, Change::Added) => drop(tokio::spawn(managed.roll())),
        _ => {}
    }
    if change != Change::Modified {
        tokio::spawn(collect(world.clone()));
    }
}

async fn collect(world: World) {
    pause(10..2_000).await;
    let owners = [Kind::Package, Kind::CronJob, Kind::Job].map(|kind| world.all(kind)).concat();
    for kind in MADE.into_iter().chain([Kind::Pod]) {
        for object in world.all(kind).iter().filter(|object| !read::parent(object).is_null()) {
            let mut beside = owners.iter().filter(|owner| read::namespace(owner) == read::namespace(object));
            if !beside.any(|owner| read::parent(object)["uid"] == uid(owner)) {
                // The kubelet confirms the end of a pod by a second deletion.
                (0..=u8::from(kind == Kind::Pod)).for_each(|_| world.delete(CLUSTER, kind, &qualified(object)));
            }
        }
    }
}

impl World {
    /// A scheduled time has come, for every CronJob.
    pub(crate) fn tick(&self) {
        for cron_job in self.all(Kind::CronJob).iter().filter(|cron_job| !read::is_suspended(cron_job)) {
            let is_active = |job: &Arc<Value>| read::parent(job)["uid"] == uid(cron_job) && read::end(job).is_empty();
            match (self.all(Kind::Job).into_iter().find(is_active), word(&cron_job["spec"]["concurrencyPolicy"])) {
                (Some(_), "Forbid") => continue,
                (Some(active), "Replace") => self.delete(CLUSTER, Kind::Job, &qualified(&active)),
                _ => {}
            }
            self.spawn(Kind::Job, cron_job, "jobTemplate");
        }
    }

    /// Makes an object from its parent's template.
    fn spawn(&self, kind: Kind, parent: &Value, template: &str) -> Managed {
        let (mut object, name) = (parent["spec"][template].clone(), word(&parent["metadata"]["name"]));
        object["metadata"]["name"] = format!("{name}-{}", ms()).into();
        object["metadata"]["namespace"] = read::namespace(parent).into();
        object["metadata"]["ownerReferences"] =
            json!([{"apiVersion": "batch/v1", "kind": parent["kind"], "name": name, "uid": uid(parent)}]);
        Managed { world: self.clone(), kind, first: self.put(CLUSTER, kind, object) }
    }
}

/// An object in a controller's care. `None` from any of its functions means that it is gone.
struct Managed {
    world: World,
    kind: Kind,
    first: Arc<Value>,
}

impl Managed {
    fn live(&self) -> Option<Arc<Value>> {
        self.world.get(self.kind, &qualified(&self.first)).filter(|live| uid(live) == uid(&self.first))
    }

    async fn until(&self, holds: impl Fn(&Value) -> bool + Sync) -> Option<Arc<Value>> {
        self.world.until(self.kind, || self.live().is_none_or(|live| holds(&live)).then_some(())).await;
        pause(10..500).await;
        self.live()
    }

    fn report(&self, status: Value) -> Option<()> {
        let (name, body) = (&qualified(&*self.live()?), &json!({"status": status}));
        let write = Write { method: "PATCH", kind: self.kind, name, status: true, dry_run: false, body };
        self.world.write(CLUSTER, write).ok().map(drop)
    }

    /// Why the pods of a workload cannot start.
    fn obstacle(&self, workload: &Value) -> Option<&'static str> {
        if self.quality(workload) == Quality::Unstartable {
            return Some("ImagePullBackOff");
        }
        self.world.get(Kind::Secret, &read::secret(workload)).is_none().then_some("CreateContainerConfigError")
    }

    fn quality(&self, workload: &Value) -> Quality {
        self.world.state().facts.wish_of(workload).quality
    }

    async fn run(self) -> Option<()> {
        let job = self.until(|job| !read::is_suspended(job)).await?;
        let pod = self.world.spawn(Kind::Pod, &job, "template");
        self.report(json!({"startTime": now(), "active": 1}))?;
        pause(100..2_000).await;
        if let Some(reason) = self.obstacle(&job) {
            pod.report(pod_status("Pending", json!({"waiting": {"reason": reason}})))?;
            self.world.until(Kind::Secret, || self.obstacle(&job).is_none().then_some(())).await;
        }
        self.report(json!({"ready": 1}))?;
        pod.report(pod_status("Running", json!({"running": {}})))?;
        pause(100..15_000).await;
        while self.world.state().runs_last {
            seconds(1).await;
        }
        let is_good = self.quality(&job) == Quality::Good;
        let (phase, code, end) = if is_good { ("Succeeded", 0, "Complete") } else { ("Failed", 1, "Failed") };
        pod.report(pod_status(phase, json!({"terminated": {"exitCode": code}})))?;
        let condition = json!({"type": end, "status": "True", "reason": end, "lastTransitionTime": now()});
        self.report(json!({"active": null, "ready": 0, phase.to_lowercase(): 1, "conditions": [condition]}))
    }

    /// One replica. The old pod serves until the new one is available.
    async fn roll(self) -> Option<()> {
        let (mut seen, mut serving) = (0, None);
        loop {
            let wanted = self.until(|live| read::generation(live) != seen).await?;
            seen = read::generation(&wanted);
            let status = |all: u8, available: u8, reason: &str| {
                json!({"observedGeneration": seen, "replicas": all, "updatedReplicas": 1, "availableReplicas": available,
                    "conditions": [{"type": "Progressing", "status": "True", "reason": reason}]})
            };
            let (old, template) = (u8::from(serving.is_some()), Some(wanted["spec"]["template"].clone()));
            let starts_after = fastrand::u32(1..6);
            for second in 0.. {
                if read::generation(&*self.live()?) != seen {
                    break;
                }
                let starts = self.quality(&wanted) == Quality::Good && self.obstacle(&wanted).is_none();
                if serving == template || (starts && second >= starts_after) {
                    serving = template;
                    self.report(status(1, 1, "NewReplicaSetAvailable"))?;
                    break;
                }
                match second {
                    0 => self.report(status(old + 1, old, "ReplicaSetUpdated"))?,
                    20 => self.report(status(old + 1, old, "ProgressDeadlineExceeded"))?,
                    _ => {}
                }
                seconds(1).await;
            }
        }
    }
}

fn pod_status(phase: &str, state: Value) -> Value {
    json!({"phase": phase, "containerStatuses": [{"name": "pipeline", "state": state}]})
}
