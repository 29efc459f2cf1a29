//! The apps that somebody may open, without previews. The roles `user` and `reader` are shown no more of a project.

use bko_api::need::SIGNED_IN;
use bko_api::{Call, Caller, Endpoint, Operation, Right};
use bko_apps_core::api::{App, AppStatus};
use bko_apps_core::{preview, project};
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::Serialize;

use crate::api::console::Console;
use crate::ops::Outcome;

pub(crate) const LIST_OPENABLE_APPS: Operation<(), (), Vec<OpenableApp>> =
    Operation::get("/api/me/apps", "listOpenableApps", SIGNED_IN)
        .summary("Lists the apps that the caller can open, with their addresses.");

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![LIST_OPENABLE_APPS.serve(list)]
}

/// An app that the caller may open.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct OpenableApp {
    /// Its name.
    name: String,
    /// Where a browser reaches it, the platform's own address first. One that is internal or not deployed has none.
    urls: Vec<String>,
    /// Whether these show the maintenance page.
    maintenance: bool,
    /// Whether the caller may also inspect it.
    may_view: bool,
}

async fn list(call: Call) -> Outcome<Vec<OpenableApp>> {
    let apps = call.state::<Console>()?.apps().await?;
    let mut openable = Vec::from_iter(apps.iter().filter_map(|app| openable(&call.caller, app)));
    openable.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(openable)
}

fn openable(caller: &Caller, app: &App) -> Option<OpenableApp> {
    let name = app.name_any();
    // An App of the same name in another namespace is not the project's.
    let is_project = app.metadata.namespace == Some(project::namespace(&name));
    let may_open = is_project && preview::parent(&app.metadata).is_none() && caller.may(Right::Open, Some(&name));
    let urls = app.status.as_ref().map(urls).unwrap_or_default();
    let may_view = caller.may(Right::View, Some(&name));
    may_open.then_some(OpenableApp { name, urls, maintenance: app.spec.maintenance, may_view })
}

fn urls(status: &AppStatus) -> Vec<String> {
    // Only other pods reach a Service.
    let own = status.url.as_deref().filter(|url| !url.ends_with(".svc"));
    // The edge serves all hosts at one port.
    let port = own.and_then(|url| url.rsplit_once(':')?.1.parse::<u16>().ok());
    let port = port.map(|port| format!(":{port}")).unwrap_or_default();
    let served = status.domains.iter().filter(|domain| domain.served);
    let others = served.map(|domain| format!("https://{}{port}", domain.host)).filter(|url| Some(url.as_str()) != own);
    own.map(str::to_owned).into_iter().chain(others).collect()
}

#[cfg(test)]
mod tests {
    use bko_api_core::rights::{Grant, Role};
    use serde_json::{Value, json};

    use super::*;

    fn shown(role: Role, (namespace, name): (&str, &str), status: &Value) -> Option<OpenableApp> {
        let app = json!({"metadata": {"namespace": namespace, "name": name}, "spec": {}, "status": status});
        let caller = Caller { grants: vec![Grant { role, project: Some("shop".into()) }], ..Caller::admin() };
        openable(&caller, &bko_base::json::from_value(&app).unwrap())
    }

    #[test]
    fn who_is_signed_in_is_shown_only_the_apps_of_their_roles() {
        let may_view = |role, app| shown(role, app, &json!({})).map(|app| app.may_view);
        let own = [Role::Reader, Role::User, Role::Viewer].map(|role| may_view(role, ("app-shop", "shop")));
        assert_eq!(own, [Some(false), Some(false), Some(true)]);
        assert_eq!([("app-blog", "blog"), ("app-blog", "shop")].map(|app| may_view(Role::Admin, app)), [None, None]);
    }

    #[test]
    fn who_is_signed_in_is_shown_only_addresses_that_a_browser_reaches() {
        let urls = |status: Value| shown(Role::User, ("app-shop", "shop"), &status).unwrap().urls;
        let domains = json!([
            {"host": "shop.apps.test", "served": true}, {"host": "www.shop.test", "served": true}, {"host": "new.test"},
        ]);
        for port in ["", ":8443"] {
            let wanted = [format!("https://shop.apps.test{port}"), format!("https://www.shop.test{port}")];
            assert_eq!(urls(json!({"url": wanted[0], "domains": domains})), wanted);
        }
        assert!(urls(json!({"url": "http://shop-web.app-shop.svc"})).is_empty() && urls(json!({})).is_empty());
    }
}
