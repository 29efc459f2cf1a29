//! Fails a test on a node when the platform has made a pod with an image that `images list` does not print.
//!
//! The API server records who wrote each field. An image counts when one of the platform's field managers wrote it into
//! a pod or a workload's template, so a test's own pods never count. `docs/develop/images.md` has all the rules.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::process::Command;
use std::sync::{Arc, Mutex};

use anyhow::{Context as _, Result, ensure};
use futures::StreamExt as _;
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet};
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::api::{ApiResource, DynamicObject};
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Api, Client, ResourceExt as _};
use serde_json::Value;
use tokio::sync::OnceCell;

use crate::{executable, process};

/// The names of all the platform's field managers begin with this.
const MANAGER_PREFIX: &str = "bko-";
/// It marks rendered objects. `images list` reads their images from the objects themselves.
const COMPONENT_LABEL: &str = "bko-install/component";
/// The pod that tries the image of `cluster init --image`, before any record names that image.
const IMAGE_TRIAL: &str = "bko-install-image-trial";
/// The registry that holds the apps' own images.
const APP_REGISTRY: &str = "registry.bko-apps.svc:5000/";
/// The platform's own image has a new tag with each executable.
const OWN_IMAGE: &str = "bko-install:";
/// The default images of earlier releases, whose controllers run in the upgrade tests.
const RELEASED_IMAGES: &str = include_str!("../tools/released-images.txt");

/// The places in an object at which a pod's spec may be.
const POD_SPECS: [&[&str]; 3] =
    [&["spec"], &["spec", "template", "spec"], &["spec", "jobTemplate", "spec", "template", "spec"]];

/// With these arguments, the list has the images of every controller.
const LIST: [&str; 7] = [
    "images",
    "list",
    "--profile=apps",
    "--image=bko-install:0",
    "--set=backup.url=s3://backups/one",
    "--set=backup.secret=s3",
    "--set=backup.recipients=age16k4nyayu6mtu5rffjpg52g3ncyx29hxrhg37a2d64u9f4hrmhcsqk9a7gm",
];

/// The images that the platform has used since the last check.
#[derive(Default)]
pub struct ImageAudit {
    /// Each image, with an object that has it.
    used: Mutex<BTreeMap<String, String>>,
    /// The names of the images that tests have given to an installation as values.
    named: Mutex<BTreeSet<String>>,
    /// The names of the listed images. The executable runs once, when they are first needed.
    listed: OnceCell<BTreeSet<String>>,
}

impl ImageAudit {
    /// Watches the cluster's workloads and installation records for the rest of the run.
    pub(crate) fn watch(client: &Client) -> Arc<Self> {
        let audit = Arc::new(Self::default());
        let records = watcher::Config::default().fields("metadata.name=bko-install");
        audit.follow(client, &ApiResource::erase::<ConfigMap>(&()), records, Self::note_record);
        for kind in [
            ApiResource::erase::<Pod>(&()),
            ApiResource::erase::<Deployment>(&()),
            ApiResource::erase::<StatefulSet>(&()),
            ApiResource::erase::<DaemonSet>(&()),
            ApiResource::erase::<Job>(&()),
            ApiResource::erase::<CronJob>(&()),
        ] {
            audit.follow(client, &kind, watcher::Config::default(), Self::note_workload);
        }
        audit
    }

    fn follow(
        self: &Arc<Self>,
        client: &Client,
        kind: &ApiResource,
        config: watcher::Config,
        note: fn(&Self, &DynamicObject),
    ) {
        let (audit, api) = (Arc::clone(self), Api::<DynamicObject>::all_with(client.clone(), kind));
        tokio::spawn(async move {
            let mut events = pin!(watcher(api, config).default_backoff());
            while let Some(event) = events.next().await {
                if let Ok(watcher::Event::Apply(object) | watcher::Event::InitApply(object)) = event {
                    note(&audit, &object);
                }
            }
        });
    }

    /// Notes the images that the platform has chosen for a pod or a workload.
    pub fn note_workload(&self, object: &DynamicObject) {
        if object.labels().contains_key(COMPONENT_LABEL) || object.name_any() == IMAGE_TRIAL {
            return;
        }
        for image in written_by_platform(object) {
            // Apps and packages run only by digest, and no default image has one.
            if !image.contains('@') && !image.starts_with(APP_REGISTRY) && !name(image).starts_with(OWN_IMAGE) {
                let user = format!("{}/{}", object.namespace().unwrap_or_default(), object.name_any());
                self.used.lock().unwrap().insert(image.to_owned(), user);
            }
        }
    }

    fn note_record(&self, map: &DynamicObject) {
        let text = map.data["data"]["record.json"].as_str().unwrap_or_default();
        let record: Value = serde_json::from_str(text).unwrap_or_default();
        let values = [&record["image"], &record["overrides"]].into_iter().flat_map(strings);
        self.named.lock().unwrap().extend(values.map(|image| name(image).to_owned()));
    }

    /// Compares the images that were used since the last check with the list.
    ///
    /// # Errors
    /// One of them is not listed, or `images list` fails.
    pub async fn check(&self) -> Result<()> {
        let mut used = std::mem::take(&mut *self.used.lock().unwrap());
        if used.is_empty() {
            return Ok(());
        }
        let listed = self.listed.get_or_try_init(list).await?;
        let named = self.named.lock().unwrap();
        used.retain(|image, _| !listed.contains(name(image)) && !named.contains(name(image)));
        ensure!(
            used.is_empty(),
            "during this test or one beside it, the platform used images that `images list` does not print: {used:?}\n\n\
             hint: give each a value, and add that to its family's `images`; see docs/develop/images.md"
        );
        Ok(())
    }
}

async fn list() -> Result<BTreeSet<String>> {
    let mut command = Command::new(executable::executable()?);
    command.args(LIST);
    let printed = process::output(command).await.context("listing the platform's images")?;
    let released = RELEASED_IMAGES.lines().filter(|line| !line.starts_with('#'));
    Ok(printed.lines().chain(released).map(|image| name(image).to_owned()).collect())
}

/// `NAME:TAG`, which stays the same in a mirror and on the relay for private images.
fn name(image: &str) -> &str {
    image.rsplit_once('/').map_or(image, |(_, name)| name)
}

/// The images of those containers whose field `image` one of the platform's managers owns.
fn written_by_platform(object: &DynamicObject) -> Vec<&str> {
    let entries = object.managed_fields().iter();
    let ours = entries.filter(|entry| entry.manager.as_ref().is_some_and(|name| name.starts_with(MANAGER_PREFIX)));
    let mut images = Vec::new();
    for fields in ours.filter_map(|entry| entry.fields_v1.as_ref()) {
        for path in POD_SPECS {
            let spec = path.iter().fold(&object.data, |value, step| &value[*step]);
            let owned = path.iter().fold(&fields.0, |value, step| &value[format!("f:{step}")]);
            for list in ["initContainers", "containers"] {
                for container in spec[list].as_array().into_iter().flatten() {
                    let key = format!(r#"k:{{"name":{}}}"#, container["name"]);
                    if owned[format!("f:{list}")][key].get("f:image").is_some() {
                        images.extend(container["image"].as_str());
                    }
                }
            }
        }
    }
    images
}

/// Every string in a value, at any depth of maps.
fn strings(value: &Value) -> Vec<&str> {
    match value {
        Value::Object(entries) => entries.values().flat_map(strings).collect(),
        _ => value.as_str().into_iter().collect(),
    }
}
