//! What follows from the routes: the manual's table of operations, and the labels of the audit trail.

use std::fmt::Write as _;

use bko_api::{Need, Right, Route};
use bko_api_core::rights::Role;
use bko_install::PARTS;
use http::Method;

const PATH: &str = "docs/reference/console-operations.md";
const INTRODUCTION: &str = "\
# Operations of the console

This page is generated from the routes. [The console's API](../console/api.md) has what applies to all operations, and
[the OpenAPI document](console-openapi.json) has their queries and bodies. A platform role applies in every project.
";

fn least_role(need: Need) -> String {
    let least = |right: Right, is_of_platform: bool| {
        let fits = |role: &Role| role.rights().contains(&right) && (role.is_of_platform() || !is_of_platform);
        format!("`{}`", Role::ALL.into_iter().find(fits).unwrap().as_str())
    };
    match need {
        Need::Nothing => "anybody".into(),
        Need::SignIn => "signed in".into(),
        Need::Project(right) => least(right, false),
        Need::Platform(right) => least(right, true),
    }
}

#[test]
fn the_manuals_table_is_that_of_the_routes() {
    let (mut want, mut section) = (INTRODUCTION.to_owned(), "");
    for (family, Route { method, path, id, need, summary, .. }) in bko_api_server::routes(PARTS) {
        if std::mem::replace(&mut section, family) != family {
            let heading = family[..1].to_uppercase() + &family[1..];
            write!(want, "\n## {heading}\n\n| Request | Operation | Least role | What it does |\n|---|---|---|---|\n")
                .unwrap();
        }
        writeln!(want, "| `{method} {path}` | `{id}` | {} | {summary} |", least_role(need)).unwrap();
    }
    crate::reference::is_current(PATH, &want, "operations");
}

#[test]
fn the_manuals_tools_are_those_of_the_mcp_server() {
    let head = "# Tools of the MCP server\n\nThis page is generated from what `bko-install mcp` tells its clients. \
                [Coding agents](../apps/agents.md) shows how to set it up.";
    let want = format!("{head}\n\n{}", bko_apps::mcp_reference());
    crate::reference::is_current("docs/reference/mcp-tools.md", &want, "operations");
}

/// The filter of the audit trail offers the labels, so a change without one could not be searched for.
#[test]
fn every_change_has_a_label_of_its_own() {
    let (mut labels, document) = (Vec::new(), bko_api_server::document(PARTS));
    for (_, Route { method, path, id, need, label, .. }) in bko_api_server::routes(PARTS) {
        let is_socket = document["paths"][path]["get"]["x-socket"].is_object();
        let is_change = (method != Method::GET || is_socket) && need != Need::Nothing && !path.ends_with("/check");
        assert_eq!(label.is_some(), is_change, "{id}: a change, and nothing else, is declared with `audited_as`");
        assert!(label.is_none() || !labels.contains(&label), "{id}: another operation is called {label:?}");
        labels.push(label);
    }
    assert!(labels.contains(&Some("Delete an add-on")));
}
