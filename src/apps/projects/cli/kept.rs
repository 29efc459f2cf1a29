//! What the command line says about kept projects. Shell.

use bko_base::table;
use serde_json::json;

use crate::cli::session::{Cli, age, cell};
use crate::ops::Outcome;
use crate::projects::api::kept::LIST_KEPT_PROJECTS;
use crate::projects::ops::kept::{KeptProject, ProjectPart};

/// `app list --kept`.
pub(crate) async fn list(cli: &Cli) -> Outcome {
    let kept = cli.connect().await?.call(LIST_KEPT_PROJECTS).send().await?;
    let json = kept.iter().map(|it| {
        json!({"app": it.name, "namespace": it.namespace, "destroyedAt": it.destroyed_at, "destroyedBy": it.destroyed_by})
    });
    cli.show(&json.collect(), &if kept.is_empty() { "There are no kept projects.".into() } else { listing(&kept) })
}

/// The table, and what the caller can do with its first project.
pub(crate) fn listing(kept: &[KeptProject]) -> String {
    let row = |it: &KeptProject| {
        [it.name.clone(), it.namespace.clone(), age(it.destroyed_at.as_ref()), cell(it.destroyed_by.as_ref())]
    };
    let table = table::plain(["KEPT PROJECT", "NAMESPACE", "DESTROYED", "BY"], kept.iter().map(row));
    let name = if let [only] = kept { only.name.as_str() } else { "NAME" };
    format!("{}\n{}", table.trim_end(), advice(name, kept))
}

/// How these projects are restored or deleted. It names who can do what the caller cannot do with all of them.
pub(crate) fn advice(name: &str, kept: &[KeptProject]) -> String {
    let holds = |test: fn(&KeptProject) -> bool| !kept.is_empty() && kept.iter().all(test);
    let who = |may: bool| if may { "You can" } else { "A platform-admin can" };
    let flag = if holds(|it| it.may_create && !it.needs_inherit) { "" } else { " --inherit" };
    format!(
        "{} create the app again with the kept data: `bko-install app create {name}{flag}`\n{} delete the kept \
             data: `bko-install app destroy -a {name} --delete-data`",
        who(holds(|it| it.may_create)),
        who(holds(|it| it.may_delete)),
    )
}

/// A heading with a line for each part, or nothing if there are none.
pub(crate) fn section(heading: &str, parts: &[ProjectPart]) -> String {
    if parts.is_empty() {
        return String::new();
    }
    parts.iter().fold(format!("\n{heading}:"), |text, part| format!("{text}\n  {part}"))
}
