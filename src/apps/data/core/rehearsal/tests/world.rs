//! One rehearsal with its project and the namespace of backups, in memory.

use bko_apps_core::api::{Rehearsal, RehearsalPhase, RehearsalStatus};
use bko_apps_core::config::Config;
use bko_base::write::Write;
use jiff::{SignedDuration, Timestamp};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::dump::job::Report;
use crate::names::BACKUP_NAMESPACE;
use crate::rehearsal::{Observed, plan};

pub(super) const PROJECT: &str = "app-shop";

pub(super) fn read<T: DeserializeOwned>(value: &Value) -> T {
    bko_base::json::from_value(value).unwrap()
}

fn release(number: u32) -> Value {
    let web = json!({"port": 8080, "healthCheck": {"path": "/"}, "volumes": [{"name": "data", "path": "/data"}]});
    let bindings = [("Postgres", "db"), ("Redis", "cache"), ("ObjectBucket", "files")];
    json!({
        "app": "shop", "number": number, "reason": "deploy", "envSecret": format!("env-{number}"), "envHash": "",
        "image": {"reference": format!("shop@sha256:{number:064}"), "user": "1000"},
        "basis": {"image": "", "processes": "", "env": "", "config": ""},
        "rollout": {"deadline": "10m", "watch": "7s"},
        "bindings": bindings.map(|(kind, name)| json!({"kind": kind, "name": name})),
        "processes": {"web": web, "release": {}, "console": {"replicas": 0}, "report": {"schedule": "@daily"}},
    })
}

pub(super) struct World {
    pub(super) rehearsal: Rehearsal,
    pub(super) observed: Observed,
    pub(super) config: Config,
    /// What the plans have made and not deleted, with the pods of Jobs.
    pub(super) made: Vec<Value>,
    /// The requests for backups.
    pub(super) asked: Vec<String>,
    pub(super) now: Timestamp,
    /// The log of every container but a scratch server's.
    pub(super) log: String,
    pub(super) findings: Option<Value>,
    /// Whether the pod of a deleted Job stays until [`World::remove_pods`].
    pub(super) keeps_pods: bool,
}

impl World {
    pub(super) fn new() -> Self {
        let metadata = |name: &str| json!({"name": name, "namespace": PROJECT, "uid": name});
        let secret = |name: &str, data: Value| read(&json!({"metadata": metadata(name), "data": data}));
        let service = |namespace: &str, name: &str, ip: &str| {
            read(&json!({"metadata": {"name": name, "namespace": namespace}, "spec": {"clusterIP": ip}}))
        };
        let mut observed = Observed { has_turn: true, ..Observed::default() };
        observed.project.secrets = vec![
            secret("bko-backups", json!({"seed": "YWJj"})),
            secret("env-1", json!({})),
            secret("env-2", json!({})),
        ];
        let status = json!({"phase": "Live", "liveAt": "2026-01-01T01:00:00Z"});
        observed.releases = vec![read(&json!({"metadata": metadata("shop-v1"), "spec": release(1), "status": status}))];
        let status =
            json!({"phase": "Ready", "provider": "builtin", "version": "17", "lastGoodBackup": "2026-01-01T02:00:00Z"});
        observed.databases = vec![read(&json!({"metadata": metadata("db"), "spec": {}, "status": status}))];
        observed.stores = vec![read(&json!({"metadata": metadata("cache"), "spec": {}}))];
        observed.policies = vec![read(&json!({"metadata": metadata("shop-rehearsal")}))];
        observed.services = vec![
            service(PROJECT, "db-rw", "10.96.0.2"),
            service(PROJECT, "cache-redis", "10.96.0.3"),
            service("bko-apps", "garage", "10.96.0.4"),
            service("kube-system", "kube-dns", "10.96.0.10"),
        ];
        let spec = json!({"app": "shop", "number": 3, "live": 1, "candidate": release(2)});
        Self {
            rehearsal: read(&json!({"metadata": metadata("shop-r3"), "spec": spec})),
            observed,
            config: read(&json!({"networkPolicy": true, "backup": {"url": "s3://backups/one", "secret": "s3"}})),
            made: Vec::new(),
            asked: Vec::new(),
            now: "2026-01-01T12:00:00Z".parse().unwrap(),
            log: String::new(),
            findings: None,
            keeps_pods: false,
        }
    }

    /// One whose release command runs.
    pub(super) fn migrating() -> Self {
        let mut world = Self::new();
        world.restore();
        world.run("r3-command", false);
        world
    }

    /// One whose release command has succeeded, and whose instances are about to start.
    pub(super) fn checking() -> Self {
        let mut world = Self::migrating();
        world.findings = Some(json!({"millis": 1234}));
        world.end("r3-command", 0);
        world
    }

    pub(super) fn start_servers(&mut self) {
        self.settle();
        for name in ["r3-postgres-db", "r3-redis-cache", "r3-bucket-files"] {
            self.run(name, true);
        }
    }

    pub(super) fn restore(&mut self) {
        self.start_servers();
        let report = json!(Report { name: "20260101-020000".into(), ..Report::default() }).to_string();
        self.set("rehearsal-", json!({"terminated": {"exitCode": 0, "message": report}}), false);
    }

    pub(super) fn status(&self) -> RehearsalStatus {
        self.rehearsal.status.clone().unwrap()
    }

    /// Its phase, its reason and its message.
    pub(super) fn verdict(&self) -> (RehearsalPhase, String, &str) {
        (self.rehearsal.phase(), self.status().conditions[0].reason.clone(), self.rehearsal.message())
    }

    /// The object of a kind whose name begins so.
    pub(super) fn get(&mut self, kind: &str, name: &str) -> &mut Value {
        let is_it =
            |one: &&mut Value| one["kind"] == kind && one["metadata"]["name"].as_str().unwrap().starts_with(name);
        self.made.iter_mut().find(is_it).unwrap_or_else(|| panic!("there is no {kind} {name}"))
    }

    pub(super) fn run(&mut self, pod: &str, is_ready: bool) {
        self.set(pod, json!({"running": {"startedAt": self.now}}), is_ready);
    }

    pub(super) fn end(&mut self, pod: &str, code: i32) {
        self.set(pod, json!({"terminated": {"exitCode": code, "startedAt": self.now, "finishedAt": self.now}}), false);
    }

    /// Ends the container of one of our steps with its report.
    pub(super) fn report(&mut self, pod: &str, report: &Value) {
        self.set(pod, json!({"terminated": {"exitCode": 0, "message": report.to_string()}}), false);
    }

    fn set(&mut self, pod: &str, state: Value, is_ready: bool) {
        let ready =
            json!({"type": "Ready", "status": if is_ready { "True" } else { "False" }, "lastTransitionTime": self.now});
        let status = &mut self.get("Pod", pod)["status"];
        (status["phase"], status["conditions"]) = (json!("Running"), json!([ready]));
        status["containerStatuses"] = json!([{"name": "one"}]);
        status["containerStatuses"][0]["state"] = state;
        self.settle();
    }

    pub(super) fn wait(&mut self, seconds: i64) {
        self.now += SignedDuration::from_secs(seconds);
        self.settle();
    }

    pub(super) fn remove_pods(&mut self) {
        self.made.retain(|one| one["kind"] != "Pod");
        self.settle();
    }

    fn listed<T: DeserializeOwned>(&self, kind: &str, namespace: &str) -> Vec<T> {
        self.made
            .iter()
            .filter(|one| one["kind"] == kind && one["metadata"]["namespace"] == namespace)
            .map(read)
            .collect()
    }

    /// Makes passes until one writes nothing. No pass remembers anything but the status.
    pub(super) fn settle(&mut self) {
        for _ in 0..20 {
            let mut observed = self.observed.clone();
            if !Observed::needs_services(self.rehearsal.status.as_ref().and_then(|status| status.step)) {
                observed.services.clear();
            }
            (observed.jobs, observed.pods) = (self.listed("Job", PROJECT), self.listed("Pod", PROJECT));
            observed.project.secrets.append(&mut self.listed("Secret", PROJECT));
            observed.volumes.append(&mut self.listed("Volume", PROJECT));
            observed.loads.all = self.listed("Job", BACKUP_NAMESPACE);
            observed.loads.pods = self.listed("Pod", BACKUP_NAMESPACE);
            let secrets = self.listed::<Value>("Secret", BACKUP_NAMESPACE);
            observed.loads.with_secret = secrets.iter().map(|one| read(&one["metadata"]["name"])).collect();
            let planned = loop {
                let log = match plan(&self.rehearsal, &observed, &self.config, self.now) {
                    Ok(planned) => break planned,
                    Err(log) => log,
                };
                let text = if log.container == "server" { json!(self.findings).to_string() } else { self.log.clone() };
                observed.logs.insert(log, text);
            };
            self.asked = planned.backups.into_iter().map(|(_, request)| request).collect();
            if planned.writes.is_empty() {
                return;
            }
            planned.writes.into_iter().for_each(|write| self.write(write));
        }
        panic!("it does not settle");
    }

    fn write(&mut self, write: Write) {
        match write {
            Write::Status(new) => self.rehearsal.status = Some(read(&new["status"])),
            Write::Delete(object) => {
                // A Job's pod and Secret have its name here.
                let (name, keeps_pods) = (&object["metadata"]["name"], self.keeps_pods);
                self.made.retain(|one| one["metadata"]["name"] != *name || (keeps_pods && one["kind"] == "Pod"));
            }
            Write::Create(mut object) => {
                let (kind, name) = (object["kind"].clone(), object["metadata"]["name"].clone());
                assert!(!self.made.iter().any(|one| one["kind"] == kind && one["metadata"]["name"] == name), "{name}");
                (object["metadata"]["uid"], object["metadata"]["creationTimestamp"]) = (name.clone(), json!(self.now));
                if kind == "Job" {
                    let mut pod = json!({"kind": "Pod", "metadata": object["metadata"]});
                    pod["metadata"]["ownerReferences"] = json!([{"uid": name}]);
                    pod["spec"] = object["spec"]["template"]["spec"].clone();
                    pod["spec"]["nodeName"] = json!("node");
                    pod["status"] = json!({"podIP": format!("10.0.0.{}", self.made.len())});
                    self.made.push(pod);
                }
                self.made.push(object);
            }
            Write::Update(volume) if volume["kind"] == "Volume" => self.observed.volumes = vec![read(&volume)],
            other => panic!("{other:?}"),
        }
    }
}
