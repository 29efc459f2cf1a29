//! What an administrator does to projects and their volumes.

use bko_farm_core::api::{BuildProject, DiscardScope};
use bko_farm_core::discard;
use bko_simulation::{Cluster as _, Kind, Write, text, wall};
use serde_json::{Value, json};

use crate::farm::check::discards::{self, KEEP_CACHE};
use crate::farm::check::is_canonical;
use crate::farm::context::{CLUSTER, World};
use crate::farm::storage::{self, Growth, REQUEST, claim_of, gi};

impl World {
    pub(crate) fn create(&self, kind: Kind, mut object: Value) {
        let (version, word) = kind.type_meta();
        object["apiVersion"] = version.into();
        object["kind"] = word.into();
        let id = (kind, text(&object, "/metadata/name").to_owned());
        let _ = self.change(CLUSTER, "create", &id, |model| model.create(kind, object));
    }

    /// Changes some fields of a specification.
    pub(crate) fn edit(&self, kind: Kind, name: &str, spec: Value) {
        let (what, patch) = (format!("set {spec} in"), json!({"spec": spec}));
        let _ = self.change(CLUSTER, &what, &(kind, name.to_owned()), |model| model.merge(kind, name, &patch));
    }

    pub(crate) fn grow_by_hand(&self, key: &str, gi: i64) {
        self.edit(Kind::Claim, &claim_of(key), json!({"resources": {"requests": {"storage": format!("{gi}Gi")}}}));
    }

    /// Makes a project with a cache that nobody builds on. Returns its key.
    pub(crate) fn dormant(&self, number: usize) -> String {
        let key = format!("p{number:016x}");
        let spec = json!({"key": key, "repo": "github.com/acme/attic", "arch": "amd64", "cacheVolumeGi": 10});
        self.create(Kind::Project, json!({"metadata": {"name": key}, "spec": spec}));
        storage::claim(self, &key, &json!({"resources": {"requests": {"storage": "10Gi"}}}), &[]);
        key
    }

    /// Requests a reset as `prune` and `rm` do.
    pub(crate) fn reset(&self, key: &str, scope: DiscardScope) {
        let project: BuildProject = serde_json::from_str(&self.get(Kind::Project, key).unwrap().to_string()).unwrap();
        let (_, patch) = discard::request_patch(&project, scope, wall(0));
        let write =
            Write { method: "PATCH", kind: Kind::Project, name: key, status: true, dry_run: false, body: &patch };
        let what = format!("request a discard with the scope {scope:?} of");
        self.change(CLUSTER, &what, &(Kind::Project, key.to_owned()), |model| model.write(write)).unwrap();
        discards::requested(&mut self.state(), key);
    }

    /// Exempts a project from expiry, or ends that.
    pub(crate) fn exempt(&self, key: &str, is_exempt: bool) {
        let patch = json!({"metadata": {"annotations": {KEEP_CACHE: is_exempt.then_some("true")}}});
        let (what, id) = (if is_exempt { "exempt" } else { "end the exemption of" }, (Kind::Project, key.to_owned()));
        let _ = self.change(CLUSTER, what, &id, |model| model.merge(id.0, key, &patch));
    }

    /// One change in a storm of discards. It takes no care of running builds: that is the farm's task.
    pub(crate) fn administer_caches(&self) {
        let mut keys = self.names(Kind::Project);
        keys.retain(|key| is_canonical(key));
        let Some(key) = fastrand::choice(keys) else { return };
        match fastrand::u64(..8) {
            0..=1 => self.reset(&key, DiscardScope::Cache),
            2 => self.reset(&key, DiscardScope::Project),
            3..=4 => self.edit(Kind::Project, &key, json!({"fanout": fastrand::u64(..3)})),
            5 => self.edit(Kind::Project, &key, json!({"tier": if fastrand::bool() { "hot" } else { "warm" }})),
            _ => self.exempt(&key, fastrand::bool()),
        }
    }

    /// One change in a storm over several projects.
    pub(crate) fn administer(&self) {
        let all = self.names(Kind::Project);
        let canonical: Vec<_> = all.iter().filter(|key| is_canonical(key)).collect();
        let Some(key) = fastrand::choice(canonical) else { return };
        let project = self.get(Kind::Project, key).unwrap_or_default();
        let size = project["spec"]["cacheVolumeGi"].as_i64().unwrap_or(0);
        let claimed = gi(self.state().object(Kind::Claim, &claim_of(key)), REQUEST);
        let grows = self.state().driver.growth != Growth::Refused;
        // To delete a project in use is to cut its builds on purpose.
        let unused = project["status"]["inflight"].is_null()
            && self.state().object(Kind::StatefulSet, &format!("buildkitd-{key}"))["spec"]["replicas"] == 0
            && !all.iter().any(|other| other.starts_with('c') && other.ends_with(key));
        match fastrand::u64(..6) {
            0..=2 if unused => self.delete(CLUSTER, Kind::Project, key),
            0..=3 => self.edit(Kind::Project, key, json!({"fanout": fastrand::u64(..3)})),
            4 if grows => self.grow_by_hand(key, claimed + 15),
            _ => self.edit(Kind::Project, key, json!({"cacheVolumeGi": size + 10})),
        }
    }
}
