//! The namespace of a project: what it lets the controller do, and how Kubernetes empties it.

use std::sync::Arc;

use bko_apps_core::project;
use bko_simulation::{CONFLICT, Call, Kind, ModelRefusal, NOT_FOUND, percent};

use crate::apps::objects::Object;
use crate::apps::world::{Project, State};

const FORBIDDEN: ModelRefusal = ModelRefusal { code: 403, reason: "Forbidden" };

fn is_going(object: &Object) -> bool {
    !object.value["metadata"]["deletionTimestamp"].is_null()
}

impl Project {
    pub(crate) fn namespace(&self) -> Option<&Arc<Object>> {
        self.objects.list(Kind::Namespace).next()
    }

    /// Whether its namespace is being deleted.
    pub(crate) fn is_leaving(&self) -> bool {
        self.namespace().is_some_and(|namespace| is_going(namespace))
    }

    /// Whether it has its App, and stays.
    pub(crate) fn is_alive(&self) -> bool {
        self.objects.list(Kind::App).next().is_some() && !self.is_leaving()
    }

    /// Why a request about it is refused. `needs_role` says that no ClusterRole allows it.
    pub(crate) fn refusal(&self, call: &Call, needs_role: bool) -> Option<ModelRefusal> {
        if call.is("DELETE", Kind::Namespace) {
            return self.is_leaving().then_some(CONFLICT);
        }
        let creates = call.method == "POST" && !call.namespace.is_empty() || is_apply(call);
        let lacks_role = needs_role && self.objects.get(Kind::RoleBinding, project::ROLE).is_none();
        if lacks_role || creates && self.is_leaving() {
            return Some(FORBIDDEN);
        }
        (creates && self.namespace().is_none()).then_some(NOT_FOUND)
    }
}

/// Whether it is a server-side apply, which makes what is missing.
pub(crate) fn is_apply(call: &Call) -> bool {
    call.is("PATCH", Kind::Role) || call.is("PATCH", Kind::RoleBinding)
}

impl State {
    /// One round of Kubernetes' controller of namespaces. It keeps no order, and waits for finalizers.
    pub(crate) fn empty_namespace(&mut self, at: usize) {
        let project = &mut self.projects[at];
        project.pods.clear();
        project.stir();
        let mut due = Vec::from_iter(project.objects.everything().cloned());
        // The namespace itself goes last.
        if due.len() > 1 {
            due.retain(|object| !is_going(object) && percent(50));
        }
        self.delete_all(due);
    }
}
