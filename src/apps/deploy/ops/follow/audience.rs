//! Who can open an app, in a sentence for the end of a deploy. Pure.

use bko_apps_core::api::{Access, App, Release};
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt as _;

use super::Before;

/// It is said after the first deploy, when the app gains a route, and when its source makes it internal.
/// `has_sign_in` is whether the installation can sign an app's visitors in.
pub(super) fn sentence(app: &App, live: Option<&Release>, before: &Before, has_sign_in: bool) -> Option<String> {
    let (name, url) = (app.name_any(), app.status.as_ref()?.url.as_ref()?);
    // The summary lists the sites and ports, each with its own audience.
    if url.ends_with(".svc") && app.status.as_ref().is_some_and(|it| !it.sites.is_empty() || !it.ports.is_empty()) {
        return None;
    }
    let image = live.map(|live| live.spec.app_image()).filter(|image| image.is_internal());
    let declared = image.and_then(|image| image.declared.as_ref());
    if let Some(declared) = declared.filter(|_| !before.guards.is_internal()) {
        let file = &declared.file;
        return Some(format!(
            "{name} cannot be reached from outside the cluster, because {file} sets \"exposure: internal\"."
        ));
    }
    let has_gained_route = before.was_unrouted && !url.ends_with(".svc");
    (before.live_release.is_none() || has_gained_route).then(|| match app.spec.access.unwrap_or_default() {
        _ if url.ends_with(".svc") => {
            format!("{name} cannot be reached from outside the cluster, because it has no public address.")
        }
        Access::Public if !has_sign_in => format!("Anybody can open {name}, since its access is public."),
        Access::Public => format!(
            "Anybody can open {name}, since its access is public. To require a sign-in, run \
             `bko-install app access authenticated -a {name}`."
        ),
        Access::Identified => {
            format!("Anybody can open {name}, and the app receives the identity of visitors who are signed in.")
        }
        Access::Authenticated => format!(
            "Only people who sign in and have a role can open {name}. To give somebody a role, run `bko-install \
                 members set EMAIL user -a {name}`."
        ),
    })
}

/// What replaces the advice to require a sign-in, if the console's database has no ready pod.
pub(super) fn outage(database: &StatefulSet) -> Option<&'static str> {
    let ready = database.status.as_ref().and_then(|status| status.ready_replicas).unwrap_or(0);
    (ready == 0).then_some(
        "The console is unavailable because its database is down, so nobody can sign in. An administrator can run \
         `bko-install cluster check`.",
    )
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::{AppSpec, AppStatus};

    use super::*;

    #[test]
    fn the_console_is_unavailable_while_its_database_has_no_ready_pod() {
        let mut database = StatefulSet::default();
        assert!(outage(&database).unwrap().starts_with("The console is unavailable"));
        database.status.get_or_insert_default().ready_replicas = Some(1);
        assert_eq!(outage(&database), None);
    }

    #[test]
    fn a_sign_in_is_advised_only_where_there_is_one() {
        let mut app = App::new("shop", AppSpec::default());
        let before = Before::of_app(&app);
        app.status = Some(AppStatus { url: Some("https://shop.example.org".into()), ..AppStatus::default() });
        assert!(sentence(&app, None, &before, true).unwrap().contains("app access authenticated"));
        assert_eq!(sentence(&app, None, &before, false).unwrap(), "Anybody can open shop, since its access is public.");
    }
}
