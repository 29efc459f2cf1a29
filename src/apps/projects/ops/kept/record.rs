//! What `destroy` notes on a project's namespace, and what follows from it. Pure.
//!
//! A developer cannot write a namespace, the cluster's archive holds it, and it needs no database.

use bko_api::{Caller, Right};
use bko_apps_core::api::{Access, App, Binding, Exposure};
use bko_apps_core::config::{Config, RoutingMode};
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;
use serde::{Deserialize, Serialize};

/// On a namespace without an App: the [`Record`] in JSON.
pub(super) const DESTROYED: &str = "shpyrd.io/destroyed";

/// How an app was when it was destroyed, and who did that.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Record {
    pub(super) at: Time,
    /// For people. An address can be given to somebody else, so it decides nothing.
    pub(super) actor: Option<String>,
    /// The caller's [`identity`], if the console destroyed the app.
    pub(super) identity: Option<String>,
    /// Whether only a role in the project allowed it. That role has ended with the app.
    pub(super) by_member: bool,
    pub(super) access: Access,
    pub(super) exposure: Exposure,
    /// Which add-on gave which variables. A stale `shpyrd.yaml` must not put the next app on other data unasked.
    #[serde(default)]
    pub(super) bindings: Vec<Binding>,
}

/// A person's uuid. Of all who can call, only the admin token has none.
pub(super) fn identity(caller: &Caller) -> &str {
    caller.id.as_deref().unwrap_or("admin-token")
}

impl Record {
    /// One that cannot be read counts as none, which closes the next app.
    pub(super) fn of(namespace: &Namespace) -> Option<Self> {
        serde_json::from_str(namespace.annotations().get(DESTROYED)?).ok()
    }

    pub(super) fn is_by(&self, caller: &Caller) -> bool {
        self.identity.as_deref() == Some(identity(caller))
    }

    /// The project's admin who could have deleted the data with the app may still do that. A token's limit holds.
    pub(super) fn lets_delete(&self, caller: &Caller, project: &str) -> bool {
        let is_within_limit = caller.ceiling.as_ref().is_none_or(|most| most.gives(Right::Manage, Some(project)));
        self.by_member && self.is_by(caller) && is_within_limit
    }
}

/// Who can reach the next app of a kept project.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Protection {
    pub(super) access: Access,
    pub(super) exposure: Exposure,
    pub(super) is_assumed: bool,
}

impl Protection {
    /// An app may be internal by its source alone. It then has only its Service where others get a route.
    pub(super) fn of(app: &App, config: Option<&Config>) -> Self {
        let url = app.status.as_ref().and_then(|status| status.url.as_deref());
        let has_routes = config.is_some_and(|config| config.routing.mode != RoutingMode::None);
        let is_internal = has_routes && url.is_some_and(|url| url.ends_with(".svc"));
        let exposure = if is_internal { Exposure::Internal } else { app.spec.exposure.unwrap_or_default() };
        Self { access: app.spec.access.unwrap_or_default(), exposure, is_assumed: false }
    }

    /// Without a record the data may be that of a closed app, so it is closed by what the installation has for that.
    pub(super) fn after(record: Option<&Record>, config: &Config) -> Self {
        let (access, exposure) = match (record, &config.routing.mode) {
            (Some(record), _) => (record.access, record.exposure),
            (None, RoutingMode::Edge) if config.edge.sign_in => (Access::Authenticated, Exposure::External),
            (None, RoutingMode::None) => (Access::Public, Exposure::External),
            (None, _) => (Access::Public, Exposure::Internal),
        };
        Self { access, exposure, is_assumed: record.is_none() }
    }

    pub(super) fn give_to(self, app: &mut App) {
        // Also `public` is written out, so that it wins over the installation's default.
        if !self.is_assumed || self.access != Access::Public {
            app.spec.access = Some(self.access);
        }
        if self.exposure == Exposure::Internal {
            app.spec.exposure = Some(self.exposure);
        }
    }

    /// Access and exposure in words. The usual exposure is left out.
    pub(super) fn words(self) -> (Option<String>, Option<String>) {
        let why =
            |closes: bool| if closes && self.is_assumed { ", because the earlier setting is unknown" } else { "" };
        let access = format!("{}{}", self.access.as_str(), why(self.access != Access::Public));
        (Some(access), (self.exposure == Exposure::Internal).then(|| format!("internal{}", why(true))))
    }
}

#[cfg(test)]
mod tests {
    use bko_api_core::rights::{Grant, Role};
    use bko_apps_core::api::AppSpec;
    use bko_apps_core::settings_file;
    use serde_json::json;

    use super::*;

    #[test]
    fn an_app_that_only_its_source_kept_internal_leaves_that_to_the_next() {
        let app = json!({"metadata": {}, "spec": {}, "status": {"url": "http://shop-web.app-shop.svc"}});
        let app: App = bko_base::json::from_value(&app).unwrap();
        let exposure = |mode: &str| {
            let config: Config = json!({"routing": {"mode": mode, "domain": "a"}}).to_string().parse().unwrap();
            Protection::of(&app, Some(&config)).exposure
        };
        assert_eq!(["edge", "none"].map(exposure), [Exposure::Internal, Exposure::External]);
    }

    fn record(by_member: bool) -> Record {
        let record = json!({
            "at": "2027-01-01T00:00:00Z", "actor": "ada@example.org", "identity": "1", "byMember": by_member,
            "access": "public", "exposure": "internal",
        });
        bko_base::json::from_value(&record).unwrap()
    }

    #[test]
    fn a_project_without_a_record_is_closed_by_what_the_installation_has() {
        let after = |record: Option<&Record>, mode: &str, sign_in| {
            let mut config: Config =
                json!({"routing": {"mode": mode, "domain": "apps.example"}}).to_string().parse().unwrap();
            config.edge.sign_in = sign_in;
            let Protection { access, exposure, .. } = Protection::after(record, &config);
            (access, exposure)
        };
        assert_eq!(after(None, "edge", true), (Access::Authenticated, Exposure::External));
        assert_eq!(
            [after(None, "edge", false), after(None, "ingress", true)],
            [(Access::Public, Exposure::Internal); 2]
        );
        assert_eq!(after(Some(&record(false)), "edge", true), (Access::Public, Exposure::Internal));
    }

    #[test]
    fn an_inherited_exposure_holds_until_a_file_names_one() {
        let mut app = App::default();
        Protection::after(Some(&record(false)), &Config::default()).give_to(&mut app);
        let asked = [None, Some(Exposure::Internal), Some(Exposure::External)].map(|exposure| {
            settings_file::apply(&AppSpec { exposure, ..AppSpec::default() }, &mut app);
            app.spec.exposure
        });
        assert_eq!(asked, [Some(Exposure::Internal), Some(Exposure::Internal), Some(Exposure::External)]);
    }

    #[test]
    fn only_the_same_person_finishes_what_a_role_in_the_project_began() {
        let caller = |id: &str, most: Option<Role>| Caller {
            id: Some(id.into()),
            email: Some("ada@example.org".into()),
            grants: Vec::new(),
            ceiling: most.map(|role| Grant { role, project: Some("shop".into()) }),
            ..Caller::admin()
        };
        let callers = [("1", None), ("1", Some(Role::Admin)), ("1", Some(Role::Developer)), ("2", None)];
        let may = callers.map(|(id, most)| record(true).lets_delete(&caller(id, most), "shop"));
        assert_eq!(may, [true, true, false, false]);
        assert!(!record(false).lets_delete(&caller("1", None), "shop"), "a role of the platform can be taken back");
    }
}
