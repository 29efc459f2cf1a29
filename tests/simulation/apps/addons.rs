//! Add-ons: what people do with them, their servers, and what must hold for them and their data.

use std::collections::BTreeSet;
use std::sync::Arc;

use bko_apps_core::api::{Binding, Release, annotation};
use bko_apps_core::bindings::{Addon, AddonKind};
use bko_apps_core::project;
use bko_apps_data_core::names;
use bko_simulation::{Cluster as _, Kind, reach, require, say, text};
use serde_json::json;

use crate::apps::objects::Object;
use crate::apps::user::USER;
use crate::apps::world::{Project, State, World};

/// An add-on that a project may have.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Slot {
    kind: AddonKind,
    modelled: Kind,
    pub(crate) name: &'static str,
    secret: fn(&str) -> String,
}

pub(crate) const DATABASE: Slot =
    Slot { kind: AddonKind::Postgres, modelled: Kind::Postgres, name: "db", secret: names::postgres_secret };
pub(crate) const QUEUE: Slot =
    Slot { kind: AddonKind::Redis, modelled: Kind::Redis, name: "queue", secret: names::redis_secret };
pub(crate) const SLOTS: [Slot; 2] = [DATABASE, QUEUE];
/// The target of a restore. Storms leave it alone.
pub(crate) const SECOND_DATABASE: Slot = Slot { name: "second", ..DATABASE };

impl Slot {
    pub(crate) fn binding(self) -> Binding {
        Binding { kind: self.kind.name().into(), name: self.name.into(), prefix: None, version: None }
    }
}

/// Whether a binding gives this variable.
pub(crate) fn is_bound(variable: &str) -> bool {
    SLOTS.iter().any(|slot| variable.starts_with(slot.kind.prefix()))
}

/// What has ever happened to add-ons and their claims, by UID.
#[derive(Default)]
pub(crate) struct AddonLedger {
    /// Add-ons that nothing used at some moment after their deletion. What binds one after that comes too late.
    unused: BTreeSet<String>,
    /// Claims that a server has run on.
    filled: BTreeSet<String>,
    /// Claims whose add-on somebody has deleted with its data.
    given_up: BTreeSet<String>,
}

fn is_deleted(addon: &Object) -> bool {
    addon.typed::<Addon>().metadata.deletion_timestamp.is_some()
}

impl Project {
    pub(crate) fn addon(&self, slot: Slot) -> Option<Arc<Object>> {
        self.objects.get(slot.modelled, slot.name)
    }

    pub(crate) fn claim(&self, slot: Slot) -> Option<Arc<Object>> {
        self.objects.get(Kind::Claim, &slot.kind.claim(slot.name))
    }

    pub(crate) fn is_ready(&self, slot: Slot) -> bool {
        self.addon(slot).is_some_and(|addon| addon.typed::<Addon>().status.phase.as_deref() == Some("Ready"))
    }

    /// Whether it exists, and nobody has deleted it.
    pub(crate) fn keeps(&self, slot: Slot) -> bool {
        self.addon(slot).is_some_and(|addon| !is_deleted(&addon))
    }

    /// Whether the App binds it, or a release that is live or under way.
    fn uses(&self, slot: Slot) -> bool {
        let live = self.app().status.as_ref().and_then(|status| status.live_release);
        let releases = self.objects.all::<Release>(Kind::Release);
        let running = releases.filter(|release| release.phase().is_under_way() || live == Some(release.spec.number));
        let mut bindings = running.flat_map(|release| &release.spec.bindings).chain(&self.app().spec.bindings);
        bindings.any(|binding| binding.is_to(slot.kind, slot.name))
    }

    /// `gone` is what the change has deleted.
    pub(crate) fn check_addons(&mut self, gone: Option<&Object>) {
        for slot in SLOTS {
            if let Some(gone) = gone {
                self.check_removal(slot, gone);
            }
            let Some(addon) = self.addon(slot).filter(|addon| is_deleted(addon)) else { continue };
            if self.uses(slot) {
                reach("a deleted add-on is in use");
            } else {
                self.ledger.addons.unused.insert(addon.uid().into());
            }
            if addon.value["metadata"]["annotations"][annotation::DELETE_DATA] == "true" {
                let claim = self.claim(slot);
                self.ledger.addons.given_up.extend(claim.map(|claim| claim.uid().into()));
            }
        }
    }

    fn check_removal(&self, slot: Slot, gone: &Object) {
        let (AddonLedger { unused, filled, given_up }, name) = (&self.ledger.addons, slot.name);
        let (addon, claim) = (self.addon(slot), self.claim(slot));
        let removed = match gone.kind {
            // One that never had its finalizer goes at once, and nothing was made for it.
            kind if kind == slot.modelled => is_deleted(gone).then(|| gone.uid()),
            Kind::StatefulSet => {
                let owner = text(&gone.value, "/metadata/ownerReferences/0/uid");
                addon.is_some_and(|addon| addon.uid() == owner).then_some(owner)
            }
            _ => None,
        };
        if let Some(uid) = removed {
            require(unused.contains(uid), format_args!("an add-on is removed that is in use or not deleted: {name}"));
        }
        if gone.kind == Kind::Claim && gone.name() == slot.kind.claim(name) {
            require(given_up.contains(gone.uid()), format_args!("data goes that nobody gave up: {name}"));
            reach("the data of an add-on goes");
        }
        if gone.kind == Kind::Secret && gone.name() == (slot.secret)(name) {
            let has_data = claim.is_some_and(|claim| filled.contains(claim.uid()) && !given_up.contains(claim.uid()));
            require(!has_data, format_args!("kept data loses its password: {name}"));
        }
    }

    pub(crate) fn unrest_of_addons(&self) -> Option<String> {
        SLOTS.into_iter().find_map(|slot| {
            let has_server = self.objects.get(Kind::StatefulSet, &slot.kind.server(slot.name)).is_some();
            let fault = match self.addon(slot) {
                None if has_server => "a server outlives its add-on",
                Some(addon) if is_deleted(&addon) && !self.uses(slot) => "a deleted add-on never goes",
                Some(addon) if !(is_deleted(&addon) || has_server && self.is_ready(slot)) => "an add-on is never ready",
                _ => return None,
            };
            Some(format!("{fault}: {}", slot.name))
        })
    }
}

impl State {
    /// Kubernetes' controller of StatefulSets. A server is ready as soon as it has its claim.
    pub(crate) fn run_servers(&mut self, at: usize) {
        for slot in SLOTS.into_iter().chain([SECOND_DATABASE]) {
            let project = &mut self.projects[at];
            let server = project.objects.get(Kind::StatefulSet, &slot.kind.server(slot.name));
            let Some((server, claim)) = server.zip(project.claim(slot)) else { continue };
            project.ledger.addons.filled.insert(claim.uid().into());
            let seen = &server.value["metadata"]["generation"];
            let status = json!({"observedGeneration": seen, "replicas": 1, "readyReplicas": 1, "updatedReplicas": 1});
            self.set_status(&server, status);
        }
    }
}

impl World {
    /// From now on, each controller that starts keeps add-ons too.
    pub(crate) fn enable_addons(&self) {
        self.state().servers.keep_addons = true;
    }

    /// `app pg create`, or `app redis create --persistent`.
    pub(crate) fn create_addon(&self, at: usize, slot: Slot) {
        let metadata = json!({"name": slot.name, "namespace": project::namespace(self.state().projects[at].name)});
        self.put(USER, slot.modelled, json!({"metadata": metadata, "spec": slot.kind.default_spec()}));
    }

    /// As with `kubectl`, which does not ask whether it is attached.
    pub(crate) fn delete_addon(&self, at: usize, slot: Slot, with_data: bool) {
        let Some(addon) = self.state().projects[at].addon(slot) else { return };
        say(USER, format_args!("deletes {}, with its data: {with_data}", slot.name));
        let mut addon = serde_json::Value::clone(&addon.value);
        if with_data {
            addon["metadata"]["annotations"][annotation::DELETE_DATA] = json!("true");
            self.put(USER, slot.modelled, addon.clone());
        }
        self.delete(USER, slot.modelled, &bko_simulation::qualified(&addon));
    }
}
