//! One piece of data with its project and the namespace of backups, in memory.

use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::reconcile::Settings;
use bko_base::write::Write;
use jiff::{SignedDuration, Timestamp};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::backups::restic::{Observed, Side, Site, plan};
use crate::names::BACKUP_NAMESPACE as TRUSTED;
use crate::restic::Contents;
use crate::restic::job::{Order, Report};

pub(super) const PROJECT: &str = "app-shop";
const BEGIN: &str = "2026-01-01T12:00:00Z";

pub(super) fn read<T: DeserializeOwned>(value: &Value) -> T {
    bko_base::json::from_value(value).unwrap()
}

pub(super) fn report(name: &str) -> String {
    json!(Report { name: name.into(), contents: Contents { count: 2, bytes: 9 }, ..Report::default() }).to_string()
}

pub(super) fn order(job: &Value) -> Order {
    let variable = &job["spec"]["template"]["spec"]["containers"][0]["env"][0]["value"];
    serde_json::from_str(variable.as_str().unwrap()).unwrap()
}

pub(super) struct World {
    pub(super) object: Value,
    /// All that the plans have made, and the pods.
    pub(super) made: Vec<Value>,
    pub(super) observed: Observed,
    pub(super) site: Site,
    pub(super) settings: Settings,
    pub(super) now: Timestamp,
}

impl World {
    pub(super) fn new(kind: &str, mut spec: Value) -> Self {
        let mut settings = Settings { key: b"key".into(), ..Settings::default() };
        settings.config.backup = read(&json!({"url": "s3://backups/one", "secret": "s3", "volumes": true}));
        settings.config.garage = read(&json!({"endpoint": "http://garage:3900", "admin": "", "tokenFile": ""}));
        settings.config.network_policy = true;
        spec["size"] = json!("1Gi");
        let metadata = json!({"name": "data", "namespace": PROJECT, "uid": "u", "creationTimestamp": BEGIN});
        let status = json!({"phase": "Bound", "bucket": "b", "endpoint": "data:6379", "credentialsSecret": "access"});
        let claim = json!({
            "metadata": {"name": "vol-data", "uid": "c", "annotations": {"volume.kubernetes.io/storage-provisioner": "csi"}},
            "status": {"phase": "Bound", "capacity": {"storage": "1Gi"}},
        });
        let (id, key) = (format!("GK{}", "a".repeat(24)), "b".repeat(64));
        let access = json!({"password": "word", "AWS_ACCESS_KEY_ID": id, "AWS_SECRET_ACCESS_KEY": key});
        let secret = |name, data| json!({"kind": "Secret", "metadata": {"name": name, "namespace": PROJECT}, "stringData": data});
        Self {
            object: json!({"kind": kind, "metadata": metadata, "spec": spec, "status": status}),
            made: vec![secret("access", access), secret("bko-backups", json!({"seed": "abc"}))],
            observed: Observed { claim: (kind != "ObjectBucket").then(|| read(&claim)), ..Observed::default() },
            site: Site::default(),
            settings,
            now: BEGIN.parse().unwrap(),
        }
    }

    /// One whose claim was made for its recovery.
    pub(super) fn unfilled(from: &str) -> Self {
        let mut world = Self::new("Volume", json!({"recovery": {"from": from}}));
        world.observed.claim.as_mut().unwrap().metadata.annotations = read(&json!({"shpyrd.io/unfilled": "true"}));
        world
    }

    pub(super) fn source(&self) -> BackupSource {
        let kind = DataKind::from_name(self.object["kind"].as_str().unwrap()).unwrap();
        BackupSource::read(kind, &self.object).unwrap()
    }

    pub(super) fn all(&self, kind: &str, namespace: &str) -> Vec<Value> {
        self.made.iter().filter(|it| it["kind"] == kind && it["metadata"]["namespace"] == namespace).cloned().collect()
    }

    #[track_caller]
    pub(super) fn job(&self, namespace: &str) -> Value {
        let [job] = &self.all("Job", namespace)[..] else { panic!("not one Job in {namespace}: {}", self.object) };
        job.clone()
    }

    pub(super) fn side(&self, namespace: &str) -> Side {
        let names = |kind| self.all(kind, namespace).iter().map(|it| read(&it["metadata"]["name"])).collect();
        let (jobs, pods) = (read(&json!(self.all("Job", namespace))), read(&json!(self.all("Pod", namespace))));
        Side { jobs, pods, secrets: names("Secret"), policies: names("NetworkPolicy") }
    }

    pub(super) fn writes(&self) -> Vec<Write> {
        let (trusted, project) = (self.side(TRUSTED), self.side(PROJECT));
        let mut observed = Observed { trusted, project, ..self.observed.clone() };
        observed.secrets = read(&json!(self.all("Secret", PROJECT)));
        for secret in &mut observed.secrets {
            let texts = secret.string_data.take().into_iter().flatten();
            secret.data = Some(texts.map(|(key, text)| (key, k8s_openapi::ByteString(text.into()))).collect());
        }
        let first = plan(&self.source(), &observed, &self.settings, self.now);
        observed.site = Some(Site { snapshots: self.all("VolumeSnapshot", PROJECT), ..self.site.clone() });
        first.or_else(|| plan(&self.source(), &observed, &self.settings, self.now)).unwrap().writes
    }

    pub(super) fn settle(&mut self) {
        for _ in 0..10 {
            let writes = self.writes();
            if writes.is_empty() {
                return;
            }
            for write in writes {
                match write {
                    Write::Status(new) => self.object["status"] = new["status"].clone(),
                    Write::Create(mut new) => {
                        let metadata = &mut new["metadata"];
                        metadata["uid"] = json!(format!("{} {}", metadata["namespace"], metadata["name"]));
                        metadata["creationTimestamp"] = json!(self.now);
                        self.made.push(new);
                    }
                    Write::Delete(old) => self.made.retain(|it| {
                        let (own, gone) = (&it["metadata"], &old["metadata"]);
                        (&own["name"], &own["namespace"]) != (&gone["name"], &gone["namespace"])
                    }),
                    _ => {}
                }
            }
        }
        panic!("it goes on writing: {}", self.object);
    }

    pub(super) fn wait(&mut self, minutes: i64) {
        self.now += SignedDuration::from_mins(minutes);
        self.settle();
    }

    pub(super) fn annotate(&mut self, name: &str, value: &str) {
        self.object["metadata"]["annotations"] = json!({format!("shpyrd.io/{name}"): value});
        self.settle();
    }

    pub(super) fn pod(&mut self, namespace: &str, state: Value) {
        let job = self.job(namespace);
        let mut metadata = job["metadata"].clone();
        metadata["ownerReferences"] =
            json!([{"apiVersion": "batch/v1", "kind": "Job", "name": "", "uid": metadata["uid"]}]);
        let name = &job["spec"]["template"]["spec"]["containers"][0]["name"];
        let phase = if state["waiting"].is_null() { "Running" } else { "Pending" };
        let step = json!({"name": name, "image": "", "imageID": "", "ready": true, "restartCount": 0, "state": state});
        let status = json!({"phase": phase, "podIP": "fd00::7", "containerStatuses": [step]});
        self.made.retain(|it| it["kind"] != "Pod" || it["metadata"]["namespace"] != namespace);
        self.made.push(json!({"kind": "Pod", "metadata": metadata, "status": status}));
        self.settle();
    }

    pub(super) fn run(&mut self, namespace: &str) {
        self.pod(namespace, json!({"running": {"startedAt": self.now}}));
    }

    pub(super) fn end(&mut self, namespace: &str, code: i32, message: &str) {
        self.pod(namespace, json!({"terminated": {"exitCode": code, "message": message}}));
    }

    #[track_caller]
    pub(super) fn says(&mut self, type_: &str, reason: &str, part: &str) {
        self.settle();
        let conditions = self.source().conditions;
        let says = conditions.iter().any(|it| it.type_ == type_ && it.reason == reason && it.message.contains(part));
        assert!(says, "{conditions:?}");
    }

    pub(super) fn is_at_rest(&self) -> bool {
        self.made.len() == 2
    }
}
