//! The settings of an App that decide a release, as a Release records them and as they are written back. Pure.

use bko_base::json;
use kube_core::ResourceExt as _;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{LARGEST, set};
use crate::api::annotation::{DEPLOYED_AT, HELD, LIMITED_DEPLOY, RELEASE_SETTINGS, SETTINGS_FROM_SOURCE, SETTINGS_OF};
use crate::api::{App, AppSpec, Exposure, Git, Process, Release};
use crate::settings_file::source::Following;
use crate::{connection, limited, promotion, sites};

/// The fields of the spec that [`with_settings`] takes.
pub(super) const FIELDS: [&str; 11] = [
    "source",
    "image",
    "imagePullSecret",
    "build",
    "processes",
    "env",
    "config",
    "compatibility",
    "globals",
    "rollout",
    "bindings",
];

fn with_settings(rest: AppSpec, settings: AppSpec) -> AppSpec {
    AppSpec {
        source: settings.source,
        image: settings.image,
        image_pull_secret: settings.image_pull_secret,
        build: settings.build,
        processes: settings.processes,
        env: settings.env,
        config: settings.config,
        compatibility: settings.compatibility,
        globals: settings.globals,
        rollout: settings.rollout,
        bindings: settings.bindings,
        ..rest
    }
}

/// A part of an App's spec, and the annotations that belong to its source or image. No config var has its value here.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ReleaseSettings {
    /// Only the fields that decide a release are set.
    pub spec: AppSpec,
    pub(crate) following: Option<Following>,
    pub(crate) settings_of: Option<String>,
    promotion: Option<String>,
    /// Whether its Git source is not asked for new commits.
    is_held: bool,
    /// Whether its source is the connected branch.
    is_connected: bool,
    /// Whether a limited caller has chosen its source or image. A retry or a rollback by a person does not end that.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_limited: bool,
}

impl ReleaseSettings {
    /// The settings that an App has now.
    pub fn of(app: &App) -> Self {
        // Only the first build of an admin's own deploy may open the app, and never one of these settings.
        let without_deploy = |following: Following| Following { deploy: String::new(), is_rebuilt: true, ..following };
        Self {
            spec: with_settings(AppSpec::default(), app.spec.clone()),
            following: Following::of(app).map(without_deploy),
            settings_of: app.annotations().get(SETTINGS_OF).cloned(),
            promotion: app.annotations().get(promotion::ANNOTATION).cloned(),
            is_held: connection::is_held(app),
            is_connected: connection::follows(app),
            is_limited: limited::has_deployed(app),
        }
    }

    /// The settings that a Release was made of. Rollbacks and the Releases of earlier versions have none.
    pub fn recorded(release: &Release) -> Option<Self> {
        json::from_slice(release.annotations().get(RELEASE_SETTINGS)?.as_bytes()).ok()
    }

    /// Puts them on a new Release, unless they are too large.
    pub(crate) fn record(&self, release: &mut Release) {
        let text = Some(json!(self).to_string()).filter(|text| text.len() <= LARGEST);
        release.annotations_mut().extend(text.map(|text| (RELEASE_SETTINGS.into(), text)));
    }

    /// The repository and the revision of the source.
    pub(crate) fn branch(&self) -> Option<(&str, Option<&str>)> {
        let Git { url, revision, .. } = self.spec.source.as_ref()?.git.as_ref()?;
        Some((url.as_str(), revision.as_deref()))
    }

    /// Adapts earlier settings to an App, so that they neither stop nor resume its deploys of new commits.
    pub(crate) fn keep_connection(&mut self, app: &App) {
        let present = Self::of(app);
        if !present.is_connected {
            self.is_held |= present.is_held || (self.is_connected && app.spec.connection.is_none());
            return;
        }
        self.is_held = false;
        if self.branch() != present.branch() {
            (self.spec.source, self.spec.image) = (present.spec.source, None);
            (self.following, self.settings_of) = (present.following, present.settings_of);
            self.is_limited = present.is_limited;
        }
    }

    /// Gives them to an App, which keeps its instance counts, and the access and the domains of its sites.
    /// `runs` tells whether a process type that they do not name exists all the same, as one of the image does.
    pub(crate) fn write(&self, app: &mut App, runs: impl Fn(&str) -> bool) {
        let before = app.spec.clone();
        app.spec = with_settings(before.clone(), self.spec.clone());
        keep_counts(&before, &mut app.spec, runs);
        keep_sites(&before, &mut app.spec);
        let deploy = app.annotations().get(DEPLOYED_AT).cloned().unwrap_or_default();
        set(app, SETTINGS_OF, self.settings_of.clone());
        set(app, HELD, self.is_held.then(|| deploy.clone()));
        set(app, LIMITED_DEPLOY, self.is_limited.then(|| "true".into()));
        match self.following.clone() {
            Some(following) => Following { deploy, ..following }.write(app),
            None => set(app, SETTINGS_FROM_SOURCE, None),
        }
        // The last promotion stays known, since it lets a CI token promote again.
        app.annotations_mut().extend(self.promotion.clone().map(|text| (promotion::ANNOTATION.into(), text)));
    }
}

fn keep_counts(before: &AppSpec, spec: &mut AppSpec, runs: impl Fn(&str) -> bool) {
    let is_lasting = |process: &Process| process.schedule.is_none() && !process.once;
    for (name, old) in before.processes.iter().filter(|(_, old)| is_lasting(old)) {
        let has_count = old.replicas.is_some() || old.autoscale.is_some() || old.sleep.is_some();
        if has_count && runs(name) {
            spec.processes.entry(name.clone()).or_default();
        }
        let Some(new) = spec.processes.get_mut(name).filter(|new| is_lasting(new)) else { continue };
        (new.replicas, new.autoscale, new.sleep) = (old.replicas, old.autoscale.clone(), old.sleep.clone());
    }
}

/// A site that comes back is no more open than the app, and an internal app gets none back.
fn keep_sites(before: &AppSpec, spec: &mut AppSpec) {
    let (known, of_app) = (sites::declared(&before.processes), before.access.unwrap_or_default());
    for process in spec.processes.values_mut() {
        process.sites.retain(|name, site| match known.get(name.as_str()) {
            Some(old) => {
                (site.access, site.domains) = (old.site.access, old.site.domains.clone());
                true
            }
            None => {
                site.access.take_if(|access| access.is_more_open_than(of_app));
                before.exposure != Some(Exposure::Internal)
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn app(spec: Value) -> App {
        App::new("shop", json::from_value(&spec).unwrap())
    }

    fn written(earlier: Value, present: Value) -> Value {
        let (mut settings, mut present) = (ReleaseSettings::of(&app(earlier)), app(present));
        settings.keep_connection(&present);
        settings.write(&mut present, |name| name == "worker");
        json!(present.spec)
    }

    #[test]
    fn what_is_no_part_of_a_release_stays() {
        let earlier = json!({"image": "a", "access": "public", "processes": {"web": {"replicas": 1, "port": 80}}});
        let processes = json!({"web": {"replicas": 3}, "worker": {"replicas": 2, "port": 1}, "new": {"replicas": 2}});
        let present = json!({"image": "b", "access": "authenticated", "domains": ["a.test"], "processes": processes});
        let processes = json!({"web": {"replicas": 3, "port": 80}, "worker": {"replicas": 2}});
        let want = json!({"image": "a", "access": "authenticated", "domains": ["a.test"], "processes": processes});
        assert_eq!(written(earlier, present), want);
    }

    #[test]
    fn no_site_becomes_more_open() {
        let with = |sites: Value| json!({"web": {"sites": sites}});
        let earlier = json!({"processes": with(json!({"kept": {"access": "public"}, "gone": {"access": "public"}}))});
        let kept = json!({"access": "authenticated", "domains": ["a.test"]});
        let mut present = json!({"access": "authenticated", "processes": with(json!({"kept": kept}))});
        assert_eq!(written(earlier.clone(), present.clone())["processes"], with(json!({"kept": kept, "gone": {}})));
        present["exposure"] = json!("internal");
        assert_eq!(written(earlier, present)["processes"], with(json!({"kept": kept})));
    }

    #[test]
    fn the_limits_of_a_deploy_return_with_its_source() {
        let (mut of_deployer, mut of_person) = (app(json!({"image": "a"})), app(json!({"image": "b"})));
        set(&mut of_deployer, LIMITED_DEPLOY, Some("true".into()));
        let [marked, plain] = [&of_deployer, &of_person].map(ReleaseSettings::of);
        marked.write(&mut of_person, |_| false);
        plain.write(&mut of_deployer, |_| false);
        assert!(limited::has_deployed(&of_person) && !limited::has_deployed(&of_deployer));
    }

    #[test]
    fn a_connected_branch_stays_the_source() {
        let url = "https://github.com/acme/shop";
        let connection = crate::api::Connection { url: url.into(), ..crate::api::Connection::default() };
        let found = written(json!({"image": "a"}), json!({"source": {"git": {"url": url}}, "connection": connection}));
        assert_eq!((&found["source"]["git"]["url"], &found["image"]), (&json!(url), &Value::Null));
    }
}
