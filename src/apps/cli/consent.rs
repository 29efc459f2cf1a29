//! `app allow-root`: the level of Pod Security in a project's namespace. Shell.

use bko_apps_core::api::{App, annotation, label};
use bko_apps_core::root::{self, ENFORCE, WARN};
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt as _};
use serde_json::json;

use super::Outcome;
use super::session::{Session, ask, ready, refused, unless, uuid};

pub(super) async fn allow_root(session: &Session, revoke: bool) -> Outcome {
    let (name, space, app) = (&session.name, &session.namespace, session.app().await?);
    let (namespaces, params) = (Api::<Namespace>::all(session.client.clone()), PatchParams::default());
    let denied = || {
        let command = root::consent(name) + if revoke { " --revoke" } else { "" };
        refused(format!("changing namespace {space} is forbidden to you"))
            .hint(format!("ask an administrator to run `{command}`"))
    };
    let found = ask(format!("read namespace {space}"), unless(403, namespaces.get(space))).await?.ok_or_else(denied)?;
    if found.labels().get(label::APP) != Some(name) {
        return Err(refused(format!(
            "namespace {space} belongs to somebody else: it lacks the label {}={name}",
            label::APP
        )));
    }
    let level = if revoke { "restricted" } else { "baseline" };
    let labels = Patch::Merge(json!({"metadata": {"labels": {ENFORCE: level, WARN: level}}}));
    ask(format!("label namespace {space}"), unless(403, namespaces.patch(space, &params, &labels)))
        .await?
        .ok_or_else(denied)?;
    let status = app.status.unwrap_or_default();
    let waits = ready(&status.conditions).0 == "RootImage";
    if waits {
        // The controller watches no namespace.
        let request = Patch::Merge(json!({"metadata": {"annotations": {annotation::REQUEST: uuid()?}}}));
        ask("update the App", session.api::<App>().patch(name, &params, &request)).await?;
    }
    let live = session.release(status.live_release).await?.and_then(|release| release.spec.run_as);
    let next = match live {
        Some(user) if revoke && user.allowed => {
            "\nIts instances that run as root go on, but no new one can start. Deploy an image that needs no root."
                .into()
        }
        _ if revoke => String::new(),
        _ if waits => format!("\nThe deploy that waited goes on; `bko-install app info -a {name}` shows it."),
        Some(user) if user.uid == 0 && !user.allowed => {
            format!("\nRoot gets its capabilities with the next release: `bko-install app redeploy -a {name}`.")
        }
        _ => String::new(),
    };
    let may = if revoke { "may not" } else { "may" };
    let text = format!("App {name} {may} run as root: namespace {space} enforces Pod Security \"{level}\".{next}");
    session.cli.show(&json!({"app": name, "namespace": space, "rootAllowed": !revoke}), &text)
}
