//! One database with its project and the namespace of backups, in memory.

use bko_apps_core::api::Postgres;
use bko_apps_core::config::{Config, Place};
use bko_apps_core::fit::Capacity;
use bko_base::write::Write;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::ByteString;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::backups::dump::{Jobs, Source, log_trouble};
use crate::dump::job::{Order, Report};
use crate::dump::listing::{self, Listing, Log};
use crate::names::BACKUP_NAMESPACE;
use crate::postgres::{Certificate, plan};
use crate::project::{Project, text};

pub(super) const BEGIN: &str = "2026-01-01T12:00:00Z";

pub(super) fn read<T: DeserializeOwned>(value: &Value) -> T {
    bko_base::json::from_value(value).unwrap()
}

pub(super) struct World {
    pub(super) database: Value,
    /// Of the project, and of the namespace of backups.
    objects: Vec<Value>,
    pub(super) config: Config,
    pub(super) now: Timestamp,
    pub(super) is_preview: bool,
    pub(super) has_cnpg: bool,
    pub(super) capacity: Option<Capacity>,
    pub(super) source: Option<Result<Source, String>>,
}

impl World {
    pub(super) fn new(spec: Value, log: bool) -> Self {
        let metadata = json!({"name": "db", "namespace": "app-shop", "uid": "1", "creationTimestamp": BEGIN});
        let backup = Place { url: "s3://b".into(), secret: "s3".into(), log, ..Place::default() };
        let (database, config) = (json!({"metadata": metadata, "spec": spec}), Config { backup, ..Config::default() });
        Self {
            database,
            objects: Vec::new(),
            config,
            now: BEGIN.parse().unwrap(),
            is_preview: false,
            has_cnpg: false,
            capacity: None,
            source: None,
        }
    }

    /// With a server that answers.
    pub(super) fn running(spec: Value, log: bool) -> Self {
        let mut world = Self::new(spec, log);
        world.settle();
        world.one("StatefulSet")["status"] = json!({"readyReplicas": 1, "updatedReplicas": 1});
        world.settle();
        world
    }

    /// With a log that is being stored, and a proved base.
    pub(super) fn streaming() -> Self {
        let mut world = Self::running(json!({}), true);
        world.stream(true);
        world.end("base-", 0, &json!(Report::default()).to_string());
        world.list(false);
        world.says("Log", "Streaming", "point-in-time recovery is available");
        world
    }

    pub(super) fn all<T: DeserializeOwned>(&self, kind: &str, namespace: &str) -> Vec<T> {
        let fits = |object: &&Value| object["kind"] == kind && object["metadata"]["namespace"] == namespace;
        self.objects.iter().filter(fits).map(read).collect()
    }

    pub(super) fn one(&mut self, kind: &str) -> &mut Value {
        self.objects.iter_mut().find(|object| object["kind"] == kind).unwrap()
    }

    pub(super) fn project(&self) -> Project {
        Project {
            is_preview: self.is_preview,
            has_cnpg: self.has_cnpg,
            capacity: self.capacity.clone(),
            secrets: self.all("Secret", "app-shop"),
            objects: self.objects.iter().filter(|it| it["metadata"]["namespace"] == "app-shop").cloned().collect(),
            pods: self.all("Pod", "app-shop"),
            new_password: "0123456789abcdef".into(),
            ..Project::default()
        }
    }

    pub(super) fn jobs(&self) -> Jobs {
        let names =
            |kind| self.all::<Value>(kind, BACKUP_NAMESPACE).into_iter().map(|it| read(&it["metadata"]["name"]));
        let mut jobs = Jobs { with_secret: names("Secret").collect(), source: self.source.clone(), ..Jobs::default() };
        (jobs.all, jobs.pods) = (self.all("Job", BACKUP_NAMESPACE), self.all("Pod", BACKUP_NAMESPACE));
        jobs.streamers.all = self.all("Deployment", BACKUP_NAMESPACE);
        jobs.streamers.role = jobs.streamers.all.is_empty().then(|| "role".into());
        jobs.streamers.without_secret = names("Deployment").filter(|name| !jobs.with_secret.contains(name)).collect();
        jobs
    }

    pub(super) fn put(&mut self, mut new: Value) {
        for (key, text) in new["stringData"].take().as_object().into_iter().flatten() {
            new["data"][key] = json!(ByteString(text.as_str().unwrap().into()));
        }
        new["metadata"]["uid"] = new["metadata"]["name"].clone();
        new["metadata"]["creationTimestamp"] = json!(self.now);
        self.remove(&new);
        self.objects.push(new);
    }

    pub(super) fn remove(&mut self, gone: &Value) {
        self.objects.retain(|old| old["kind"] != gone["kind"] || old["metadata"]["name"] != gone["metadata"]["name"]);
    }

    pub(super) fn settle(&mut self) {
        for _ in 0..10 {
            let (database, new) = (read::<Postgres>(&self.database), Certificate::default());
            let writes = plan(&database, &self.project(), &new, &self.jobs(), &self.config, self.now).writes;
            if writes.is_empty() {
                return;
            }
            for write in writes {
                match write {
                    Write::Patch(fields) => {
                        self.database["metadata"]["finalizers"] = fields["metadata"]["finalizers"].clone()
                    }
                    Write::Status(new) => self.database["status"] = new["status"].clone(),
                    Write::Update(new) if new["kind"] == "Postgres" => self.database = new,
                    Write::Create(new) | Write::Update(new) | Write::Attempt(new) => self.put(new),
                    Write::Delete(gone) => self.remove(&gone),
                    Write::Event(_) => {}
                    other => panic!("{other:?}"),
                }
            }
        }
        panic!("it goes on writing: {}", self.database);
    }

    pub(super) fn wait(&mut self, seconds: i64) {
        self.now += SignedDuration::from_secs(seconds);
        self.settle();
    }

    pub(super) fn condition(&self, type_: &str) -> Value {
        let all = self.database["status"]["conditions"].as_array().unwrap();
        all.iter().find(|one| one["type"] == type_).cloned().unwrap_or_default()
    }

    #[track_caller]
    pub(super) fn says(&mut self, type_: &str, reason: &str, part: &str) {
        self.settle();
        let found = self.condition(type_);
        assert!(found["reason"] == reason && found["message"].as_str().unwrap().contains(part), "{found}");
    }

    pub(super) fn trouble(&self) -> Option<String> {
        log_trouble(&(&read::<Postgres>(&self.database)).into(), self.now)
    }

    pub(super) fn stream(&mut self, is_ready: bool) {
        self.one("Deployment")["status"] = json!({"readyReplicas": i32::from(is_ready)});
        self.wait(10);
    }

    pub(super) fn put_listing(&mut self, log: Log) {
        let listing = Listing { listed_at: Some(self.now), logs: [("db".into(), log)].into(), ..Listing::default() };
        let metadata = json!({"name": listing::SECRET, "namespace": "app-shop"});
        let data = json!({listing::KEY: json!(listing).to_string()});
        self.put(json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data}));
    }

    pub(super) fn list(&mut self, wants_base: bool) {
        self.put_listing(Log { wants_base, ..Log::default() });
        self.settle();
    }

    /// The one whose name begins so.
    pub(super) fn job(&self, start: &str) -> Option<Value> {
        let all = self.all::<Value>("Job", BACKUP_NAMESPACE);
        all.into_iter().find(|job| job["metadata"]["name"].as_str().unwrap().starts_with(start))
    }

    /// Gives a Job a pod whose steps have ended so.
    pub(super) fn exit(&mut self, start: &str, list: &str, steps: &[(&str, i32, &str)]) {
        let name = self.job(start).unwrap()["metadata"]["name"].take();
        let owner = json!({"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": name});
        let metadata = json!({"name": name, "namespace": BACKUP_NAMESPACE, "ownerReferences": [owner]});
        self.put(json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "status": {list: ended(steps)}}));
        self.wait(10);
    }

    pub(super) fn end(&mut self, start: &str, code: i32, message: &str) {
        self.exit(start, "containerStatuses", &[("last", code, message)]);
    }

    pub(super) fn server(&mut self) -> Value {
        self.settle();
        self.one("StatefulSet")["spec"]["template"].clone()
    }

    pub(super) fn secret(&self, name: &str, key: &str) -> String {
        text(self.project().secret(name).unwrap(), key).unwrap().into()
    }
}

pub(super) fn ended(steps: &[(&str, i32, &str)]) -> Vec<Value> {
    let status = |(name, code, message): &(&str, i32, &str)| {
        let state = json!({"terminated": {"exitCode": code, "message": message}});
        json!({"name": name, "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state})
    };
    steps.iter().map(status).collect()
}

pub(super) fn steps(owner: &Value) -> Vec<Value> {
    let pod = &owner["spec"]["template"]["spec"];
    ["initContainers", "containers"].iter().flat_map(|list| read::<Vec<Value>>(&pod[list])).skip(1).collect()
}

pub(super) fn names(owner: &Value) -> Vec<String> {
    steps(owner).iter().map(|step| read(&step["name"])).collect()
}

pub(super) fn order(owner: &Value) -> Order {
    serde_json::from_str(steps(owner)[0]["env"][0]["value"].as_str().unwrap()).unwrap()
}
