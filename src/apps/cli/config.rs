//! `app config`. Values go in and never come out, not in errors either. Shell.

mod dotenv;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use bko_apps_core::api::{annotation, label};
use bko_apps_core::{project, validate};
use clap::{Args, Subcommand};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;
use kube::api::PostParams;
use serde_json::json;

use super::follow::{self, ChangeArgs, Goal};
use super::session::{ATTEMPTS, Cli, Session, ask, failed, refused, unless, usage};
use super::{Outcome, file};

/// How many variables the subject of a release names.
const NAMED: usize = 5;

/// Names, and their new values or none.
type Changes = BTreeMap<String, Option<String>>;

#[derive(Args)]
pub(super) struct ConfigArgs {
    #[command(subcommand)]
    verb: Option<ConfigVerb>,
}

#[derive(Subcommand)]
enum ConfigVerb {
    /// List the names of config vars, and their version. Values are never shown
    List,
    /// Set config vars, in one release
    Set {
        /// The variables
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
        /// Their names
        #[arg(value_name = "NAME", required = true)]
        names: Vec<String>,
        #[command(flatten)]
        write: WriteArgs,
    },
}

#[derive(Args)]
struct WriteArgs {
    /// Write only if the config vars still have the version that `config list` printed
    #[arg(long, value_name = "VERSION")]
    if_match: Option<String>,
    #[command(flatten)]
    change: ChangeArgs,
}

pub(super) async fn run(cli: &Cli, args: ConfigArgs) -> Outcome {
    let (changes, args) = match args.verb.unwrap_or(ConfigVerb::List) {
        ConfigVerb::List => return list(&cli.open().await?).await,
        ConfigVerb::Set { pairs, from_file, write } => {
            let mut changes = from_file.map(|path| read(cli, &path)).transpose()?.unwrap_or_default();
            for (pair, at) in pairs.iter().zip(1..) {
                let (name, value) = assignment(pair).map_err(|why| usage(format!("variable {at}: {why}")))?;
                changes.insert(name.into(), Some(value.into()));
            }
            (changes, write)
        }
        ConfigVerb::Unset { names, .. } if names.iter().any(|name| name.contains('=')) => {
            return Err(usage("want names without values"));
        }
        ConfigVerb::Unset { names, write } => (names.into_iter().map(|name| (name, None)).collect(), write),
    };
    let session = cli.open().await?;
    session.app().await?;
    let version = write(&session, &changes, args.if_match.as_deref(), args.change.message.clone()).await?;
    cli.say(&subject(&changes).unwrap_or_else(|| "warning: the file sets no variable".into()));
    follow::request(&session, &args.change, Goal { version: Some(version), ..Goal::default() }, &|_| Ok(())).await
}

/// After a stray space, an argument is a part of a value, so the error repeats nothing of it.
fn assignment(pair: &str) -> Result<(&str, &str), String> {
    let wrong = || "want NAME=VALUE, with a name of letters, digits and _, and no digit first".to_owned();
    // Base64 ends so.
    let (name, value) = pair.split_once('=').filter(|(_, value)| *value != "=").ok_or_else(wrong)?;
    validate::variable(name).map_err(|why| if why.starts_with('"') { wrong() } else { why })?;
    Ok((name, value))
}

/// A Secret that is not there yet has version 0.
fn version(secret: &Secret) -> String {
    secret.resource_version().unwrap_or_else(|| "0".into())
}

async fn list(session: &Session) -> Outcome {
    session.app().await?;
    let secret = session.get::<Secret>(&project::config_secret(&session.name)).await?.unwrap_or_default();
    let (version, names) = (version(&secret), Vec::from_iter(secret.data.unwrap_or_default().into_keys()));
    session.cli.show(&json!({"version": version, "names": names}), &format!("version {version}\n{}", names.join("\n")))
}

async fn write(session: &Session, changes: &Changes, if_match: Option<&str>, note: Option<String>) -> Outcome<String> {
    // The controller may make the release before the App is written.
    let marks = [
        (annotation::ACTOR, super::change::actor(session).await),
        (annotation::RELEASE_NOTE, note),
        (annotation::SUBJECT, subject(changes)),
    ];
    let (secrets, name, params) =
        (session.api::<Secret>(), project::config_secret(&session.name), PostParams::default());
    for _ in 0..ATTEMPTS {
        let mut secret = session.get::<Secret>(&name).await?.unwrap_or_default();
        if let Some(wanted) = if_match.filter(|wanted| *wanted != version(&secret)) {
            let failure = refused(format!("the config vars have version {}, not {wanted}", version(&secret)));
            return Err(
                failure.hint("somebody has changed them, and nothing was written; see `bko-install app config list`")
            );
        }
        let data = secret.data.get_or_insert_default();
        for (name, value) in changes {
            match value {
                Some(value) => drop(data.insert(name.clone(), ByteString(value.clone().into_bytes()))),
                None if data.remove(name).is_none() => session.cli.say(&format!("warning: {name} is not set")),
                None => {}
            }
        }
        secret.labels_mut().insert(label::APP.into(), session.name.clone());
        for (name, value) in marks.clone() {
            secret.annotations_mut().remove(name);
            secret.annotations_mut().extend(value.map(|value| (name.to_owned(), value)));
        }
        let exists = secret.metadata.name.replace(name.clone()).is_some();
        let put = async {
            if exists { secrets.replace(&name, &params, &secret).await } else { secrets.create(&params, &secret).await }
        };
        if let Some(written) = ask(format!("write Secret {name}"), unless(409, put)).await? {
            return Ok(version(&written));
        }
    }
    Err(failed(format!("cannot write Secret {name}: others keep changing it")).hint("try again"))
}

/// What a change is called in the list of releases.
fn subject(changes: &Changes) -> Option<String> {
    let verb = if changes.values().next()?.is_some() { "Set" } else { "Unset" };
    let names = Vec::from_iter(changes.keys().take(NAMED).map(String::as_str)).join(", ");
    Some(match changes.len().saturating_sub(NAMED) {
        0 => format!("{verb} {names}"),
        more => format!("{verb} {names} and {more} more"),
    })
}

fn read(cli: &Cli, path: &Path) -> Outcome<Changes> {
    let (place, text) = if path == Path::new("-") {
        ("standard input".to_owned(), file::text(std::io::stdin()))
    } else {
        (path.display().to_string(), std::fs::File::open(path).and_then(file::text))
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

    #[test]
    fn the_subject_has_names_and_no_values() {
        let of = |names: &str, value: Option<&str>| {
            subject(&names.chars().map(|name| (name.into(), value.map(Into::into))).collect())
        };
        assert_eq!(of("BA", Some("canary")).unwrap(), "Set A, B");
        assert_eq!(of("ABCDEFG", None).unwrap(), "Unset A, B, C, D, E and 2 more");
        assert_eq!(of("", None), None);
    }
}
