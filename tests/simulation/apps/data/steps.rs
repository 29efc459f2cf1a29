//! What each container of a backup, a restore or a rehearsal does to the disks and to the backup location.
//!
//! A step knows only what a real one would: its order, its Secrets and its mounts. So a Job with a wrong folder,
//! address or token fails, or moves the wrong data.

use std::sync::Arc;

use bko_apps_core::api::label;
use bko_apps_data_core::job_failure::{Failure, Reason};
use bko_apps_data_core::rehearsal_agent::{self, Prove, Stage};
use bko_apps_data_core::{dump, restic};
use bko_simulation::{Kind, items, percent, reach, require, text, violate};
use serde_json::{Value, json};

use super::pods::Phase;
use super::{Backup, BackupSource};
use crate::apps::kubelet::{Env, data};
use crate::apps::objects::Object;
use crate::apps::registry::Flavour;
use crate::apps::storage;
use crate::apps::world::{State, second};

/// The termination message of a step that has succeeded, or `None` while it runs on.
type StepResult = Result<Option<String>, Failure>;

/// The least time that the restore of a rehearsal takes. The pod of its release command starts sooner.
const RESTORE_SECONDS: i64 = 20;

const RUNNING: StepResult = Ok(None);
const DONE: StepResult = Ok(Some(String::new()));

/// One running container.
struct Step<'a> {
    state: &'a mut State,
    /// The index of its pod.
    pod: usize,
    job: Arc<Object>,
    container: Value,
}

impl State {
    /// Lets the current step of a pod do its work.
    pub(super) fn run_step(&mut self, pod: usize) -> StepResult {
        let (job, container) = (Arc::clone(&self.data.pods[pod].job), self.data.pods[pod].step().clone());
        let name = text(&container, "/name").to_owned();
        let mut step = Step { state: self, pod, job, container };
        match name.as_str() {
            "install" | "bring" | "prove" => DONE,
            "0-prove" => step.wait_at_gate(),
            "take" => step.dump_database(),
            "save" => step.send_volume(),
            "upload" | "back-up" => step.upload(),
            "fetch" => step.download(),
            "restore" => step.restore_database(),
            "serve" => step.serve_backup(),
            "fill" => step.restore_volume(),
            "server" => step.serve_copy(),
            process => step.run_app(process),
        }
    }
}

impl Step<'_> {
    fn order(&self) -> Value {
        let names = [dump::job::ORDER, restic::job::ORDER, rehearsal_agent::ORDER];
        let is_order = |variable: &&Value| names.contains(&text(variable, "/name"));
        serde_json::from_str(text(items(&self.container["env"]).iter().find(is_order).unwrap(), "/value")).unwrap()
    }

    fn secret(&self, namespace: &str, name: &str) -> Env {
        let secret = self.state.objects_in(namespace).get(Kind::Secret, name);
        secret.map(|secret| data(secret.typed())).unwrap_or_default()
    }

    /// A file of a Job's own Secret.
    fn file(&self, job: &Object, name: &str) -> String {
        self.secret(job.namespace(), job.name()).remove(name).unwrap_or_default()
    }

    /// The index of the running pod to which an address or a URL leads.
    fn connect(&self, address: &str) -> Result<usize, Failure> {
        let mut pods = self.state.data.pods.iter();
        let found = pods.position(|pod| pod.phase == Phase::Running && address.contains(&format!("{}:", pod.ip)));
        found.ok_or_else(|| Failure::other("connection refused"))
    }

    /// The index of the pod through which the Job of a volume reaches the location.
    fn connect_to_location(&self) -> Result<usize, Failure> {
        let server = self.connect(text(&self.order(), "/address"))?;
        let [own, wanted] =
            [&self.job, &self.state.data.pods[server].job].map(|job| self.file(job, restic::job::TOKEN));
        let policy = self.state.objects_in(self.job.namespace()).get(Kind::NetworkPolicy, self.job.name());
        if own == wanted && policy.is_some() { Ok(server) } else { Err(Failure::other("access denied")) }
    }

    fn read_disk(&self, source: BackupSource) -> Backup {
        let disk = &self.state.data.disks[&source];
        require(!disk.awaits_restore, format_args!("data is backed up before its restore: {}", source.name));
        Backup { source, content: disk.content, name: String::new(), is_verified: false }
    }

    fn write_disk(&mut self, target: BackupSource, backup: &Backup) {
        let disk = self.state.data.disks.get_mut(&target).unwrap();
        require(!disk.is_used, format_args!("a restore overwrites data in use: {}", target.name));
        require(backup.source.at == target.at, "a restore takes the data of another project");
        (disk.content, disk.awaits_restore) = (backup.content, false);
        reach(format!("a {:?} is restored", target.kind));
    }

    fn dump_database(&mut self) -> StepResult {
        let database = self.state.database_at(&self.file(&self.job, dump::job::URL)).unwrap();
        self.state.data.pods[self.pod].backup = Some(self.read_disk(database));
        DONE
    }

    fn send_volume(&mut self) -> StepResult {
        let server = self.connect_to_location()?;
        self.state.data.pods[server].backup = Some(self.read_disk(self.state.volume_of(&self.job).unwrap()));
        DONE
    }

    fn upload(&mut self) -> StepResult {
        let Some(taken) = self.state.data.pods[self.pod].backup.take() else { return RUNNING };
        let order = self.order();
        let is_verified = order["lostProof"].is_null() && self.state.data.unverifiable != Some(taken.source);
        let backup = Backup { name: text(&order, "/name").into(), is_verified, ..taken };
        let folder = self.state.data.location.entry(text(&order, "/folder").into()).or_default();
        folder.push(backup.clone());
        let stored = Vec::from_iter(folder.iter().map(|backup| (backup.name.clone(), backup.is_verified)));
        let hours = order["retentionHours"].as_u64().map(|hours| u32::try_from(hours).unwrap());
        let expired = hours.map(|hours| storage::expired_backups(&stored, hours, None)).unwrap_or_default();
        folder.retain(|backup| !expired.contains(&backup.name));
        let mut message: Value = serde_json::from_str(&report(&backup)).unwrap();
        message["expired"] = json!(expired);
        Ok(Some(message.to_string()))
    }

    /// Takes the backup that the order names, or else the newest verified one.
    fn download(&mut self) -> StepResult {
        let order = self.order();
        let is_wanted =
            |backup: &&Backup| order["name"].as_str().map_or(backup.is_verified, |name| name == backup.name);
        let folder = self.state.data.location.get(text(&order, "/folder"));
        let found = folder.and_then(|backups| backups.iter().rfind(is_wanted));
        let backup = found.ok_or_else(|| Failure::new(Reason::NoBackup, "nothing was found"))?;
        self.state.data.pods[self.pod].backup = Some(backup.clone());
        DONE
    }

    fn restore_database(&mut self) -> StepResult {
        let url = self.file(&self.job, dump::job::URL);
        let is_up = |server: usize| self.state.data.pods[server].step()["name"] == "server";
        let is_rehearsal = self.job.value["metadata"]["labels"][label::REHEARSAL].is_string();
        // A rehearsal's restore starts beside its scratch server, and tries again until that is up.
        let is_done =
            self.connect(&url).is_ok_and(is_up) && second() >= self.state.data.pods[self.pod].created + RESTORE_SECONDS;
        if is_rehearsal && self.state.database_at(&url).is_none() && !is_done {
            return RUNNING;
        }
        let backup = self.state.data.pods[self.pod].backup.take().unwrap();
        if let Some(database) = self.state.database_at(&url) {
            self.write_disk(database, &backup);
        } else {
            let scratch_server = self.connect(&url)?;
            let announces_end = self.order()["announcesEnd"] == true;
            let scratch_server = &mut self.state.data.pods[scratch_server];
            scratch_server.backup = Some(backup.clone());
            scratch_server.stage = announces_end.then_some(Stage::Surveyed);
        }
        Ok(Some(report(&backup)))
    }

    fn serve_backup(&mut self) -> StepResult {
        let pod = &self.state.data.pods[self.pod];
        match &pod.backup {
            Some(backup) => Ok(pod.has_served.then(|| report(backup))),
            None => self.download().and(RUNNING),
        }
    }

    fn restore_volume(&mut self) -> StepResult {
        let server = self.connect_to_location()?;
        let Some(backup) = self.state.data.pods[server].backup.clone() else { return RUNNING };
        self.write_disk(self.state.volume_of(&self.job).unwrap(), &backup);
        self.state.data.pods[server].has_served = true;
        DONE
    }

    /// Runs a scratch server, which compares the rows some time after the release command.
    fn serve_copy(&mut self) -> StepResult {
        let server = &mut self.state.data.pods[self.pod];
        if server.has_served && percent(50) {
            server.stage = Some(Stage::Compared);
        }
        RUNNING
    }

    /// Keeps the app's code of an early pod from starting until its scratch servers have reached a stage.
    fn wait_at_gate(&self) -> StepResult {
        let order: Prove = serde_json::from_value(self.order()).unwrap();
        let Some(gate) = order.gate else { return DONE };
        for address in &gate.servers {
            let server = &self.state.data.pods[self.connect(&address.to_string())?];
            if server.stage < Some(gate.until) {
                reach(format!("a pod waits until the copy is {:?}", gate.until));
                return RUNNING;
            }
        }
        DONE
    }

    /// Runs a process of the app in a rehearsal.
    fn run_app(&mut self, process: &str) -> StepResult {
        let secrets = items(&self.container["envFrom"]).iter().map(|source| text(source, "/secretRef/name"));
        let mut env = Env::new();
        secrets.for_each(|name| env.extend(self.secret(self.job.namespace(), name)));
        let url = &env["DATABASE_URL"];
        if let Some(real) = self.state.database_at(url).or(self.state.volume_of(&self.job)) {
            violate(format_args!("a rehearsal touches real data: {}", real.name));
        }
        let server = self.connect(url)?;
        let server = &mut self.state.data.pods[server];
        require(server.backup.is_some(), "a rehearsal runs on an empty copy");
        let is_comparing = server.has_served && server.stage != Some(Stage::Compared);
        require(!is_comparing, "a rehearsal uses a copy before it is compared");
        server.has_served |= process == "release";
        let image = text(&self.container, "/image");
        match (process, Flavour::of(image)) {
            ("release", Flavour::Unmigratable) | ("worker", Flavour::WorkerCrashes) => {
                Err(Failure::other("it crashes"))
            }
            ("release", _) => {
                self.state.data.ledger.migrated_on_copy.insert(image.into());
                DONE
            }
            _ => RUNNING,
        }
    }
}

/// The termination message of a Job that has stored or restored a backup.
fn report(backup: &Backup) -> String {
    let name = backup.name.clone();
    let unproved = (!backup.is_verified).then(|| "its verification was cut short".into());
    match backup.source.kind {
        Kind::Volume => json!(restic::job::Report { name, unproved, ..Default::default() }).to_string(),
        _ => json!(dump::job::Report { name, unproved, ..Default::default() }).to_string(),
    }
}
