//! `app config`. Values go in and never come out, not in errors either. Shell.

use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};

use bko_apps_core::validate;
use clap::{Args, Subcommand};
use serde_json::json;

use super::ops::config::{self, Changes};
use super::ops::dotenv;
use crate::cli::session::Cli;
use crate::deploy::api::changes::LIST_CONFIG_VARS;
use crate::deploy::cli::file;
use crate::deploy::cli::follow::ChangeArgs;
use crate::deploy::ops::hidden::Listing;
use crate::deploy::ops::order::Order;
use crate::ops::{Outcome, instant, usage};

#[derive(Args)]
pub(crate) struct ConfigArgs {
    #[command(subcommand)]
    verb: Option<ConfigVerb>,
}

#[derive(Subcommand)]
enum ConfigVerb {
    /// List the names of config vars. Values are never shown
    List,
    /// Set config vars, in one release
    Set {
        /// The variables to set
        #[arg(value_name = "NAME=VALUE", required_unless_present = "from_file")]
        pairs: Vec<String>,
        /// A .env file, or - for standard input
        #[arg(long, value_name = "FILE")]
        from_file: Option<PathBuf>,
        #[command(flatten)]
        write: WriteArgs,
    },
    /// Remove config vars, in one release
    Unset {
        /// The names of the variables to remove
        #[arg(value_name = "NAME", required = true)]
        names: Vec<String>,
        #[command(flatten)]
        write: WriteArgs,
    },
}

#[derive(Args)]
struct WriteArgs {
    /// Apply the change only if the config vars are still at the version that `config list --json` printed
    #[arg(long, value_name = "VERSION")]
    if_match: Option<String>,
    #[command(flatten)]
    change: ChangeArgs,
}

pub(crate) async fn run(cli: &Cli, args: ConfigArgs) -> Outcome {
    let (changes, args) = match args.verb.unwrap_or(ConfigVerb::List) {
        ConfigVerb::List => return list(cli).await,
        ConfigVerb::Set { pairs, from_file, write } => (assignments(cli, &pairs, from_file)?, write),
        ConfigVerb::Unset { names, write } => (removals(names)?, write),
    };
    let subject = config::subject(&changes).unwrap_or_else(|| "warning: the file does not set any variables".into());
    let order = Order::Config { changes, if_match: args.if_match };
    args.change.submit(cli, &cli.open().await?, order, instant(), Some(&subject)).await
}

/// Those of the file, and then those of the command line.
pub(crate) fn assignments(cli: &Cli, pairs: &[String], from_file: Option<PathBuf>) -> Outcome<Changes> {
    let mut changes = from_file.map(|path| read(cli, &path)).transpose()?.unwrap_or_default();
    for (pair, at) in pairs.iter().zip(1..) {
        let (name, value) = assignment(pair).map_err(|why| usage(format!("variable {at}: {why}")))?;
        changes.insert(name.into(), Some(value.into()));
    }
    Ok(changes)
}

pub(crate) fn removals(names: Vec<String>) -> Outcome<Changes> {
    if names.iter().any(|name| name.contains('=')) {
        return Err(usage("expected names without values"));
    }
    Ok(names.into_iter().map(|name| (name, None)).collect())
}

/// After a stray space, an argument is a part of a value, so the error repeats nothing of it.
fn assignment(pair: &str) -> Result<(&str, &str), String> {
    let wrong =
        || "expected NAME=VALUE, with a name of letters, digits and _ that does not start with a digit".to_owned();
    // Base64 ends so.
    let (name, value) = pair.split_once('=').filter(|(_, value)| *value != "=").ok_or_else(wrong)?;
    validate::variable(name).map_err(|why| if validate::RESERVED.contains(&name) { why } else { wrong() })?;
    Ok((name, value))
}

async fn list(cli: &Cli) -> Outcome {
    let app = cli.open().await?;
    let Listing { version, names, hidden } = app.call(LIST_CONFIG_VARS, &[]).send().await?;
    // A kubeconfig's Role may not allow reading add-ons, and that must not fail this verb.
    let addons = app.addons().await.unwrap_or_default();
    // They are no config vars, so a script that reads the names must not get them.
    for one in addons.iter().filter(|one| one.attached) {
        cli.say(&format!("{} {} gives {}", one.kind, one.name, one.variables.join(", ")));
    }
    hidden.iter().for_each(|one| cli.say(&format!("warning: {}", one.as_config_var())));
    let bound = Vec::from_iter(addons.iter().flat_map(|one| &one.variables));
    let json = json!({"version": version, "names": names, "bound": bound, "hidden": hidden});
    // Scripts read the version from the first line, or skip that line. To a person or an agent it means nothing.
    if cli.tool.is_none() && (cli.json || !std::io::stdout().is_terminal()) {
        return cli.show(&json, &format!("version {version}\n{}", names.join("\n")));
    }
    if names.is_empty() {
        cli.say("No config vars are set");
        return Ok(());
    }
    cli.show(&json, &names.join("\n"))
}

fn read(cli: &Cli, path: &Path) -> Outcome<Changes> {
    let (place, text) = if path == Path::new("-") {
        ("standard input".to_owned(), file::text(std::io::stdin()))
    } else {
        (path.display().to_string(), file::text_at(path))
    };
    let text = text.map_err(|error| usage(format!("cannot read {place}: {error}")))?;
    let (variables, warnings) = dotenv::parse(&place, &text).map_err(usage)?;
    warnings.iter().for_each(|warning| cli.say(&format!("warning: {warning}")));
    Ok(variables.into_iter().map(|(name, value)| (name, Some(value))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stray_part_of_a_value_is_refused_and_not_repeated() {
        assert_eq!(assignment("A=b=="), Ok(("A", "b==")));
        assert!(assignment("PORT=1").unwrap_err().contains("processes.TYPE.port"));
        for stray in ["canary", "can/canary=", "canary=="] {
            assert!(!assignment(stray).unwrap_err().contains("canary"), "{stray}");
        }
    }
}
