//! What people do: they want a package to run somehow, ask for runs, and rotate a password.

use bko_simulation::{Cluster as _, Kind, ms, qualified, say};
use k8s_openapi::ByteString;
use serde_json::{Value, json};

use crate::delivery::read;
use crate::delivery::world::World;

const USER: &str = "user";
/// The one PackageDeployment. Its namespace is a cell, and `away` is another.
pub(crate) const PACKAGE: &str = "home/orders";
const CELLS: [&str; 2] = ["home", "away"];
/// How every password begins.
pub(crate) const CANARY: &str = "canary";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    Once,
    Scheduled,
    Streaming,
    Semantic,
}

/// How a version behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Quality {
    Good,
    /// Its pods start and fail.
    Failing,
    /// Its image cannot be pulled.
    Unstartable,
    /// The resolver refuses it for good.
    Refused,
}

/// One spec. Each has a version of its own, which is its serial number.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wish {
    pub(crate) shape: Shape,
    pub(crate) quality: Quality,
    pub(crate) cell: &'static str,
    pub(crate) policy: &'static str,
    pub(crate) rolls_back: bool,
}

pub(crate) const ONCE: Wish =
    Wish { shape: Shape::Once, quality: Quality::Good, cell: "home", policy: "Forbid", rolls_back: false };
pub(crate) const SCHEDULED: Wish = Wish { shape: Shape::Scheduled, ..ONCE };
pub(crate) const STREAMING: Wish = Wish { shape: Shape::Streaming, ..ONCE };
pub(crate) const SEMANTIC: Wish = Wish { shape: Shape::Semantic, ..ONCE };

impl Wish {
    /// The kind of its workload.
    pub(crate) fn kind(self) -> Kind {
        match self.shape {
            Shape::Once => Kind::Job,
            Shape::Scheduled => Kind::CronJob,
            Shape::Streaming => Kind::Deployment,
            Shape::Semantic => Kind::ConfigMap,
        }
    }

    pub(crate) fn mode(self) -> &'static str {
        match self.shape {
            Shape::Once | Shape::Scheduled => "batch",
            Shape::Streaming => "streaming",
            Shape::Semantic => "semantic",
        }
    }

    fn spec(self, serial: usize) -> Value {
        let mut spec = json!({
            "package": {"name": "orders", "version": format!("{serial}.0.0"), "registry": "registry.example"},
            "cell": self.cell, "mode": self.mode(), "concurrencyPolicy": self.policy,
            "rollbackOnFailure": self.rolls_back, "historyLimit": {"success": 1, "failed": 1},
            "terminationGracePeriodSeconds": serial,
        });
        if self.shape == Shape::Scheduled {
            spec["schedule"] = json!({"cron": format!("{serial} * * * *")});
        }
        spec
    }
}

impl World {
    /// Two cells, each with a data set in a store.
    pub(crate) fn furnish(&self) {
        for cell in CELLS {
            let object = |name: &str, spec: Value| json!({"metadata": {"name": name, "namespace": cell}, "spec": spec});
            let spec = json!({"namespace": cell, "deployFrom": CELLS});
            self.put(USER, Kind::Cell, json!({"metadata": {"name": cell}, "spec": spec}));
            self.put(USER, Kind::DataSet, object("rows", json!({"store": "db", "table": "rows"})));
            let spec = json!({"connector": "postgres", "connection": {"host": "db", "database": "db"},
                "secrets": {"username": "${PASSWORD}", "password": "${PASSWORD}"}});
            self.put(USER, Kind::Store, object("db", spec));
        }
        self.rotate();
    }

    pub(crate) fn rotate(&self) {
        self.state().rotations += 1;
        let data = json!({"PASSWORD": ByteString(format!("{CANARY}{}", self.state().rotations).into())});
        for cell in CELLS {
            self.put(USER, Kind::Secret, json!({"metadata": {"name": "db", "namespace": cell}, "data": data}));
        }
    }

    /// Promotes a new version.
    pub(crate) fn wish(&self, wish: Wish) {
        let serial = self.state().facts.wishes.len();
        self.state().facts.wishes.push(wish);
        self.return_to(serial);
    }

    /// Writes the spec of an earlier wish.
    pub(crate) fn return_to(&self, serial: usize) {
        let wish = self.state().facts.wishes[serial];
        say(USER, format_args!("{wish:?}"));
        let new = json!({"metadata": {"name": "orders", "namespace": "home"}});
        let mut object = self.get(Kind::Package, PACKAGE).map_or(new, |live| (*live).clone());
        object["spec"] = wish.spec(serial);
        self.put(USER, Kind::Package, object);
    }

    pub(crate) fn request_run(&self) {
        self.annotate(json!({"datakit.infoblox.dev/run": format!("at-{}", ms())}));
    }

    pub(crate) fn annotate(&self, annotations: Value) {
        let Some(mut object) = self.get(Kind::Package, PACKAGE).map(|live| (*live).clone()) else { return };
        say(USER, &annotations);
        object["metadata"]["annotations"] = annotations;
        self.put(USER, Kind::Package, object);
    }

    /// Deletes all objects of a kind, as a person or a TTL does.
    pub(crate) fn remove(&self, kind: Kind) {
        for object in self.all(kind).iter().filter(|object| kind == Kind::Package || !read::owner(object).is_empty()) {
            self.delete(USER, kind, &qualified(object));
        }
    }
}
