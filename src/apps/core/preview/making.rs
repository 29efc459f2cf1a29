//! What a preview is made of: a project as `app create` makes one, fresh add-ons, and an App.
//!
//! The App comes last, so a project without one is furnished again. It gets each commit as an archive, and so needs no
//! token of the repository.

use bko_base::json;
use bko_base::object::Live;
use bko_workload::fields::MetadataExt as _;
use bko_workload::live::{self, LiveExt as _};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube_core::ResourceExt as _;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::limits::Limits;
use super::terms::{Terms, confine};
use super::{PARENT, data, sizes};
use crate::api::{API_VERSION, App, AppSpec, Blob, Build, Source, annotation, label};
use crate::config::Config;
use crate::settings_file::source::{Following, app_folder};
use crate::{fork, project, root, settings_file, static_site};

/// On the namespace: its [`Origin`] in JSON.
const ORIGIN: &str = "shpyrd.io/preview-origin";
/// On a namespace: the limits of the project's own quota, in JSON.
const OWN_QUOTA: &str = "shpyrd.io/quota";
/// What a fresh add-on has in common with the parent's of its name.
const ALIKE: [&str; 6] = ["provider", "version", "extensions", "engine", "persistent", "browsers"];

/// What a namespace was made for. With any other, it is not the same preview.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Origin {
    /// The UID of the parent's App.
    pub(super) parent: Option<String>,
    repository: Option<String>,
    pub(super) number: u32,
    pub(super) from_fork: bool,
}

impl Origin {
    pub(super) fn new(parent: &App, number: u32, from_fork: bool) -> Self {
        let repository = parent.spec.connection.as_ref().map(|connection| connection.url.clone());
        Self { parent: parent.uid(), repository, number, from_fork }
    }

    pub(super) fn of(namespace: &ObjectMeta) -> Option<Self> {
        serde_json::from_str(namespace.annotations.as_ref()?.get(ORIGIN)?).ok()
    }
}

/// A preview that there is to be.
#[derive(Clone, Debug, PartialEq)]
pub struct Preview {
    /// Its pull request.
    pub number: u32,
    /// Its project.
    pub name: String,
    /// Whether its code is of another repository.
    pub from_fork: bool,
    /// The commit that it is to run. Without one, it keeps what it has.
    pub commit: Option<String>,
    /// What holds for it.
    pub limits: Limits,
}

impl Preview {
    /// Its namespace, and what that holds before the App. `home` is the parent's namespace, and `addons` are the
    /// parent's, each with its `kind`.
    pub fn objects(&self, parent: &App, home: &ObjectMeta, addons: &[Value], config: &Config) -> Vec<Value> {
        let own_quota = home.annotations.as_ref().and_then(|all| all.get(OWN_QUOTA));
        let quota = own_quota.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_else(|| config.quota.clone());
        let mut objects = project::objects(&self.name, &Config { quota, ..config.clone() });
        // An administrator has allowed root to the code of the project, and not to that of strangers.
        let has_root = !self.from_fork
            && root::Offer::new(&home.labels.clone().unwrap_or_default(), "", false).allowed
            && crate::grants::are_for(home, parent);
        for object in objects.iter_mut().filter(|object| Live(object).is("Namespace")) {
            let origin = Origin::new(parent, self.number, self.from_fork);
            let mut metadata = Live(object).decode_metadata().unwrap_or_default();
            metadata.set_label(PARENT, &parent.name_any());
            metadata.set_annotation(ORIGIN, &json::to_value(&origin).to_string());
            if self.from_fork || data::source(parent).is_none() {
                metadata.set_annotation(data::RULED_OUT, "true");
            }
            if let Some(limits) = own_quota {
                metadata.set_annotation(OWN_QUOTA, limits);
            }
            if has_root {
                [root::ENFORCE, root::WARN].iter().for_each(|key| metadata.set_label(key, "baseline"));
            }
            *object = live::with_metadata(object, &metadata);
        }
        objects.extend(self.cache(parent).map(|(_, account)| account));
        for (kind, name) in parent.spec.bindings.iter().filter_map(|one| Some((one.addon_kind()?, &one.name))) {
            let is_model = |one: &&Value| Live(one).is(kind.name()) && Live(one).name() == Some(name.as_str());
            // The server of an external database is the parent's alone.
            let model = addons.iter().find(is_model).filter(|one| one["spec"]["urlFrom"].is_null());
            let mut spec = kind.default_spec();
            for field in ALIKE {
                let value = model.and_then(|one| one["status"].get(field).or(one["spec"].get(field)));
                spec.extend(value.map(|value| (field.to_owned(), value.clone())));
            }
            let storage = model.and_then(|one| one.pointer("/spec/storage"));
            spec.extend(storage.map(|size| ("storage".to_owned(), size.clone())));
            sizes::shrink_addon(kind, &mut spec, config);
            let metadata = project::metadata(&self.name, name);
            objects.push(json!({"apiVersion": API_VERSION, "kind": kind.name(), "metadata": metadata, "spec": spec}));
        }
        objects
    }

    fn cache(&self, parent: &App) -> Option<(String, Value)> {
        (!self.from_fork).then(|| fork::of_own_branch(parent, &self.name))
    }

    /// Its App before the first commit, with the parent's settings as far as it may have them.
    pub fn app(&self, parent: &App, namespace: &ObjectMeta) -> App {
        let mut app = App::new(&self.name, AppSpec { id: namespace.uid.clone(), ..AppSpec::default() });
        app.metadata.namespace.clone_from(&namespace.name);
        app.labels_mut().extend([(label::APP.into(), self.name.clone()), (PARENT.into(), parent.name_any())]);
        app.annotations_mut().extend(self.cache(parent).map(|(whose, _)| (fork::CACHE_OF.to_owned(), whose)));
        let mut settings = parent.spec.clone();
        confine(&mut settings, self.limits.access);
        // These values need not be in the repository. The commit's own file brings back those that are.
        if self.from_fork {
            (settings.env, settings.build.env, settings.build.dockerfile_inline) = Default::default();
            settings.config.values_mut().for_each(|variable| variable.from = None);
            for process in settings.processes.values_mut() {
                (process.env, process.files) = Default::default();
                if let Some(build) = &mut process.build {
                    (build.settings.env, build.settings.dockerfile_inline) = Default::default();
                }
            }
        }
        settings_file::apply(&settings, &mut app);
        // The paths of an uploaded archive say nothing of the repository.
        let sub_path = parent.spec.connection.as_ref().and_then(|connection| connection.path.clone());
        let built = parent.spec.source.clone().filter(|source| source.git.is_some());
        app.spec.source = Some(Source { git: None, ..built.unwrap_or(Source { sub_path, ..Source::default() }) });
        app
    }

    /// Keeps the App of a preview with buildpacks while its parent, whose builds these are, uses them.
    pub fn follow_builds(app: &mut App, of_parent: &[Build]) {
        static_site::mark(&mut app.metadata, static_site::used_buildpacks(of_parent));
    }

    /// Its terms, while it runs this commit and has the variables with this hash.
    pub fn terms(&self, commit: String, variables: String) -> Terms {
        let Limits { access, is_internal, sleep_after, .. } = self.limits.clone();
        Terms { commit, access, is_internal, sleep_after, variables }
    }

    /// Deploys the commit of `terms`, whose archive has this SHA-256, with the `shpyrd.yaml` in it.
    pub fn deploy(&self, app: &mut App, terms: &Terms, sha256: String, now: Timestamp) {
        let old = app.spec.source.clone().unwrap_or_default();
        let folder = Following::of(app).map_or_else(|| app_folder(&old), |following| following.folder);
        let blob = Some(Blob { sha256, url: None, r#ref: Some(terms.commit.clone()) });
        (app.spec.source, app.spec.image) = (Some(Source { git: None, blob, ..old }), None);
        let (marks, deploy) = (app.annotations_mut(), now.to_string());
        marks.retain(|key, _| ![annotation::ACTOR, annotation::RELEASE_NOTE].contains(&key.as_str()));
        marks.insert(annotation::DEPLOYED_AT.into(), deploy.clone());
        marks.insert(annotation::SUBJECT.into(), format!("Pull request {}", self.number));
        // `confine` lets the file only close the app.
        Following { deploy, folder, may_set_access: true, ..Following::default() }.write(app);
        terms.write(app);
    }
}
