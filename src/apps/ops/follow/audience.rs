//! Who can open an app, in a sentence for the end of a deploy. Pure.

use bko_apps_core::api::{Access, App, Exposure, Release};
use kube::ResourceExt as _;

/// It is said after the first deploy, and whenever the source keeps the app internal although its App does not.
pub(super) fn sentence(app: &App, live: Option<&Release>, is_first: bool) -> Option<String> {
    let (name, url) = (app.name_any(), app.status.as_ref()?.url.as_ref()?);
    let image = live.map(|live| &live.spec.image).filter(|image| image.is_internal());
    let declared = image.and_then(|image| image.declared.as_ref());
    if let Some(declared) = declared.filter(|_| app.spec.exposure != Some(Exposure::Internal)) {
        let file = &declared.file;
        return Some(format!("Nobody outside the cluster can open {name}, since {file} says \"exposure: internal\"."));
    }
    is_first.then(|| match app.spec.access.unwrap_or_default() {
        _ if url.ends_with(".svc") => format!("Nobody outside the cluster can open {name}, since it has no route."),
        Access::Public => format!(
            "Anybody can open {name}, since its access is public. To require a sign-in, run \
             `bko-install app access authenticated -a {name}`."
        ),
        Access::Identified => format!("Anybody can open {name}, and it is told who has signed in."),
        Access::Authenticated => format!(
            "Only people who sign in and have a role can open {name}. To give somebody one, run \
             `bko-install members set EMAIL user -a {name}`."
        ),
    })
}
