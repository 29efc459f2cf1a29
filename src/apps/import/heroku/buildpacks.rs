//! A list of classic buildpacks → the Cloud Native ones of the same languages.

use bko_apps_core::buildpacks::{OF_HEROKU, id};

use crate::import::{Folder, Node, Plan};

/// Tells whether any is carried over.
pub(super) fn read(list: &Node<'_>, folder: &Folder<'_>, plan: &mut Plan) -> bool {
    let (mut chosen, mut first) = (Vec::<String>::new(), None);
    for buildpack in list.items() {
        let url = if buildpack.peek().is_object() { buildpack.get("url") } else { buildpack };
        let Some(text) = url.text() else { continue };
        let (address, version) = text.split_once('#').unwrap_or((&text, ""));
        let name = if text.contains('/') { text.clone() } else { format!("heroku/{text}") };
        match id(&name).filter(|id| OF_HEROKU.contains(&id.as_str())) {
            Some(id) => {
                chosen.push(id);
                if !version.is_empty() {
                    url.remark("the builder decides its version");
                }
                first.get_or_insert(url);
            }
            None if address.trim_end_matches(".git").ends_with("apt") => {
                url.leave("add heroku/deb-packages to build.buildpacks, and list the packages in project.toml");
            }
            None => url.leave("a classic buildpack cannot run here; find a Cloud Native one, or write a Dockerfile"),
        }
    }
    let Some(first) = first else { return false };
    // A Dockerfile would win otherwise.
    if folder.exists("Dockerfile") {
        plan.set(&first, &["build", "strategy"], "buildpacks");
    }
    plan.set(&first, &["build", "buildpacks"], chosen);
    true
}
