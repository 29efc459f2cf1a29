//! `app templates`, and the part of `app init` that takes a template. Shell.

use bko_apps_core::{root, validate};
use bko_base::{printable, table};
use clap::Args;
use serde_json::json;

use super::catalogue::{About, HOW_TO_SET, Template, TemplateList, check_name};
use crate::cli::session::Cli;
use crate::deploy::cli::file::NAMES;
use crate::import::api::templates::{GET_TEMPLATE, LIST_TEMPLATES};
use crate::import::choice::{Databases, RunsAs};
use crate::import::summary::RootNeed;
use crate::import::{self, Converted, Summary, choice};
use crate::ops::{Outcome, refused, usage};

const DESCRIPTION_WIDTH: usize = 80;

#[derive(Args)]
pub(crate) struct TemplatesArgs {
    /// List only the templates that have all these words in their name, description or tags
    #[arg(value_name = "WORD")]
    words: Vec<String>,
}

pub(crate) async fn list(cli: &Cli, args: TemplatesArgs) -> Outcome {
    let call = cli.connect().await?.call(LIST_TEMPLATES);
    let TemplateList { repository, mut templates, warnings } = call.send().await?;
    if repository.is_none() {
        return Err(refused("this installation has no catalogue of templates").hint(HOW_TO_SET));
    }
    for warning in &warnings {
        cli.say(&format!("warning: {}", printable::line(warning, 500)));
    }
    templates.retain(|about| about.matches(&args.words));
    let row = |about: &About| [about.name.clone(), printable::clip(&about.description, DESCRIPTION_WIDTH)];
    let text = if templates.is_empty() {
        "No template matches.".to_owned()
    } else {
        table::plain(["TEMPLATE", "DESCRIPTION"], templates.iter().map(row))
    };
    cli.print(&templates, &text)
}

/// Fetches a template, and converts it for the app `name`.
pub(crate) async fn convert(cli: &Cli, template: &str, name: &str, databases: Databases) -> Outcome<Converted> {
    validate::name(name).map_err(|why| usage(why).hint(choice::of_name(name)))?;
    check_name(template).map_err(|why| usage(format!("--template: {why}")))?;
    let app = cli.connect().await?.open(name, cli.events())?;
    let Template { files, .. } = app.call(GET_TEMPLATE, &[template]).send().await?;
    import::convert(name, &files, databases).map_err(|why| usage(format!("template {template}: {why}")))
}

/// Shows what the written settings will run, and the commands that deploy them.
pub(crate) fn show_written(cli: &Cli, template: &str, name: &str, summary: &Summary) -> Outcome {
    let file = NAMES[0];
    let mut lines = vec![format!("Read the template {template}.\n\n{summary}")];
    if !summary.unsupported.is_empty() {
        lines.push("Not supported:".to_owned());
        lines.extend(summary.unsupported.iter().map(|sentence| format!("  {}", printable::line(sentence, 500))));
        lines.push(String::new());
    }
    for database in &summary.databases {
        let (service, kind) = (printable::line(&database.service, 80), &database.kind);
        lines.push(match (database.runs_as, &database.reason) {
            (RunsAs::Process, Some(why)) => {
                format!("{service} runs as a process, because {why}. --as-addon {service} chooses the {kind} add-on.\n")
            }
            _ => format!("{service} becomes the {kind} add-on. --as-process {service} keeps its image.\n"),
        });
    }
    lines.push(format!("Wrote {file}. Check it, and run:\n  bko-install app create"));
    if summary.root != RootNeed::No {
        lines.push(format!("  {}", root::consent(name)));
    }
    if !summary.required.is_empty() {
        let pairs = Vec::from_iter(summary.required.iter().map(|variable| format!("{variable}=…")));
        lines.push(format!("  bko-install app config set {}", pairs.join(" ")));
    }
    lines.push("  bko-install app deploy".to_owned());
    lines.extend(summary.ports.iter().map(|open| format!("  bko-install app grant-port {} --app {name}", open.port)));
    let json =
        json!({"app": name, "file": file, "template": template, "required": summary.required, "summary": summary});
    cli.show(&json, &lines.join("\n"))
}
