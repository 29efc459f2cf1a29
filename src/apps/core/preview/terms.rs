//! What the App of a preview is held to. Anybody can write the `shpyrd.yaml` of a pull request.

use bko_base::json;
use kube_core::ResourceExt as _;
use serde::{Deserialize, Serialize};

use super::sizes;
use crate::api::{Access, App, AppSpec, EdgeSettings, Process, Site, TEMPORARY_SIZE, VolumeRequest};
use crate::quantity::millis;

/// The annotation, in JSON.
const TERMS: &str = "shpyrd.io/preview-terms";

/// What the App of a preview was last given.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Terms {
    /// The commit to run.
    pub commit: String,
    /// Who may open it.
    pub access: Access,
    /// Whether it has no route, like its parent.
    pub is_internal: bool,
    /// After how long without requests it sleeps.
    pub sleep_after: String,
    /// A keyed hash of the config vars that it has got.
    pub variables: String,
}

impl Terms {
    /// None for an App that is no preview.
    pub fn of(app: &App) -> Option<Self> {
        serde_json::from_str(app.annotations().get(TERMS)?).ok()
    }

    /// Puts them on an App. An access that somebody gave this one preview stays until the terms name another.
    pub fn write(&self, app: &mut App) {
        if Self::of(app).is_none_or(|old| old.access != self.access) {
            app.spec.access = Some(self.access);
        }
        app.annotations_mut().insert(TERMS.into(), json::to_value(self).to_string());
    }
}

/// Takes out of `settings` what a preview whose access is `present` may not have. The same file serves the parent, so
/// nothing in it is an error.
pub(crate) fn confine(settings: &mut AppSpec, present: Access) {
    // These patterns have no `..`, so a new key does not compile until somebody decides whether a stranger's pull
    // request may set it. A key with `_` is left as it is here, and `sizes` handles those of processes.
    #[rustfmt::skip]
    let AppSpec {
        domains, tls, allow, edge, access, processes, volumes, updates,
        id: _, source: _, connection: _, image: _, image_pull_secret: _, build: _,
        env: _, config: _, compatibility: _, globals: _, bindings: _,
        rollout: _, rehearsal: _, exposure: _, review: _, maintenance: _, switched_off: _,
    } = settings;
    let EdgeSettings { redirect, cdn, affinity: _, compress: _, hsts: _, hsts_subdomains: _, request_headers: _ } =
        edge;
    (*domains, *tls, *allow, *redirect, *cdn, *updates) = Default::default();
    *access = access.filter(|wanted| present.is_more_open_than(*wanted));
    volumes.values_mut().for_each(|volume| volume.size = sizes::disk(Some(&volume.size)));
    for process in processes.values_mut() {
        #[rustfmt::skip]
        let Process {
            replicas, autoscale, volumes: mounts, sites, public_ports, temporary_size,
            command: _, args: _, port: _, protocol: _, size: _, resources: _,
            health_check: _, schedule: _, time_zone: _, timeout: _, stop_timeout: _, sleep: _,
            image: _, env: _, user: _, working_dir: _, files: _, shared_memory: _, host_names: _, after: _, once: _,
            temporary_folders: _, hostname: _, paths: _, build: _,
        } = process;
        public_ports.clear();
        temporary_size.take_if(|size| millis(size) > millis(TEMPORARY_SIZE));
        for Site { domains, access, port: _, protocol: _ } in sites.values_mut() {
            domains.clear();
            *access = access.filter(|wanted| present.is_more_open_than(*wanted));
        }
        (*replicas, *autoscale) = (replicas.map(|count| count.min(1)), None);
        for mount in mounts.iter() {
            let fresh = || VolumeRequest { size: sizes::disk(None), ..VolumeRequest::default() };
            volumes.entry(mount.name.clone()).or_insert_with(fresh);
        }
    }
}
