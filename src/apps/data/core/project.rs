//! What a pass has observed of the project of an add-on.

use bko_apps_core::api::{App, Binding, Release, ReleasePhase};
use bko_apps_core::fit::Capacity;
use bko_base::object::Live;
use k8s_openapi::api::core::v1::{Event, Pod, Secret};
use serde_json::Value;

/// The kinds in [`Project::objects`]: `apiVersion`, kind and plural.
pub const KINDS: [(&str, &str, &str); 6] = [
    ("apps/v1", "StatefulSet", "statefulsets"),
    ("v1", "Service", "services"),
    ("v1", "PersistentVolumeClaim", "persistentvolumeclaims"),
    ("v1", "ResourceQuota", "resourcequotas"),
    ("networking.k8s.io/v1", "NetworkPolicy", "networkpolicies"),
    ("postgresql.cnpg.io/v1", "Cluster", "clusters"),
];

/// Read from the API server after the add-on itself.
#[derive(Clone, Default)]
pub struct Project {
    /// Its namespace is being deleted, with all that is in it. Nothing else was read then.
    pub is_leaving: bool,
    /// Whether it is the preview of a pull request, whose data is neither kept nor backed up.
    pub is_preview: bool,
    /// Whether the cluster serves CloudNativePG's Clusters.
    pub has_cnpg: bool,
    /// Its App, unless it has none or that is being deleted.
    pub app: Option<App>,
    /// The bindings of the releases that run or are about to. Read only for an add-on that is being deleted.
    pub released: Vec<Binding>,
    /// All its Secrets.
    pub secrets: Vec<Secret>,
    /// All its objects of the [`KINDS`], with `apiVersion` and `kind`.
    pub objects: Vec<Value>,
    /// The pods that have the add-on's label.
    pub pods: Vec<Pod>,
    /// Its warnings. Read only while a server of the add-on is not ready.
    pub warnings: Vec<Event>,
    /// What is free on the nodes without the add-on's own pods. Read only for a size that grows.
    pub capacity: Option<Capacity>,
    /// 48 random hexadecimal digits, for an add-on that has no password yet.
    pub new_password: String,
}

impl Project {
    /// One of [`Self::secrets`].
    pub fn secret(&self, name: &str) -> Option<&Secret> {
        self.secrets.iter().find(|secret| secret.metadata.name.as_deref() == Some(name))
    }

    /// One of [`Self::objects`].
    pub fn object(&self, kind: &str, name: &str) -> Option<&Value> {
        self.objects.iter().find(|object| Live(object).kind() == Some(kind) && Live(object).name() == Some(name))
    }

    /// Whether one of the add-on's pods is ready.
    pub fn has_ready_pod(&self) -> bool {
        self.pods.iter().any(bko_workload::fields::is_pod_ready)
    }

    /// Whether the App or one of its running releases names an add-on.
    pub(crate) fn binds(&self, kind: &str, name: &str) -> bool {
        let mut all = self.app.iter().flat_map(|app| app.spec.bindings.iter().chain(&self.released));
        all.any(|binding| binding.kind == kind && binding.name == name)
    }
}

/// For [`Project::released`]: the bindings of the live release, and of all later ones that may still become it.
pub fn released(app: &App, releases: &[Release]) -> Vec<Binding> {
    let (live, target) =
        app.status.as_ref().map_or((None, None), |status| (status.live_release, status.target_release));
    let runs = |release: &&Release| {
        let number = Some(release.spec.number);
        // The App was read first, so it may not know of this one yet.
        let has_become_live = release.phase() == ReleasePhase::Live && number > live;
        release.phase().is_under_way() || has_become_live || [live, target].contains(&number)
    };
    releases.iter().filter(runs).flat_map(|release| release.spec.bindings.clone()).collect()
}

/// A key of a Secret, if it is text.
pub fn text<'a>(secret: &'a Secret, key: &str) -> Option<&'a str> {
    std::str::from_utf8(&secret.data.as_ref()?.get(key)?.0).ok()
}
