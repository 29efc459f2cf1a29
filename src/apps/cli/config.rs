//! `app config`. Values go in and never come out, not in errors either. Shell.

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

use super::Outcome;
use super::follow::{self, ChangeArgs, Goal};
use super::session::{ATTEMPTS, Cli, Session, ask, failed, refused, unless, usage};

/// Names, and their new values or none.
type Changes = BTreeMap<String, Option<String>>;

#[derive(Subcommand)]
pub(super) enum ConfigVerb {
    /// List the names of config vars, and their version. Values are never shown
    List,
    /// Set config vars, in one release
    Set {
        /// The variables
        #[arg(value_name = "NAME=VALUE", required_unless_present = "from_file")]
        pairs: Vec<String>,
        /// A file with one NAME=VALUE a line, or - for standard input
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
pub(super) struct WriteArgs {
    /// Write only if the config vars still have the version that `config list` printed
    #[arg(long, value_name = "VERSION")]
    if_match: Option<String>,
    #[command(flatten)]
    change: ChangeArgs,
}

pub(super) async fn run(cli: &Cli, verb: ConfigVerb) -> Outcome {
    let (changes, args) = match verb {
        ConfigVerb::List => return list(&cli.open().await?).await,
        ConfigVerb::Set { pairs, from_file, write } => {
            let mut changes = from_file.as_deref().map(read).transpose()?.unwrap_or_default();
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
    cli.say(&format!("The config vars have version {version}"));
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
    let marks = [(annotation::ACTOR, super::change::actor(session).await), (annotation::RELEASE_NOTE, note)];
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

fn read(path: &Path) -> Outcome<Changes> {
    let text = if path == Path::new("-") {
        std::io::read_to_string(std::io::stdin())
    } else {
        std::fs::File::open(path).and_then(std::io::read_to_string)
    };
    let text = text.map_err(|error| usage(format!("cannot read {}: {error}", path.display())))?;
    // A line that is wrong may be a part of a value, so nothing of it is repeated.
    parse(&text).map_err(|line| {
        usage(format!("{}:{line}: want NAME=VALUE, with a name that a variable may have", path.display()))
    })
}

/// Lines of `[export ]NAME=VALUE`; quotes around a value are dropped. The error is a line number.
fn parse(text: &str) -> Result<Changes, usize> {
    let lines = text.lines().map(str::trim).zip(1..).filter(|(line, _)| !line.is_empty() && !line.starts_with('#'));
    let variable = |(line, at): (&str, usize)| {
        let (name, value) = line.strip_prefix("export ").unwrap_or(line).split_once('=').ok_or(at)?;
        validate::variable(name).map_err(|_| at)?;
        let quoted = ['"', '\''].into_iter().find_map(|quote| value.strip_prefix(quote)?.strip_suffix(quote));
        Ok((name.to_owned(), Some(quoted.unwrap_or(value).to_owned())))
    };
    lines.map(variable).collect()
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
    fn a_file_has_comments_quotes_and_faults_by_line() {
        assert_eq!(
            json!(parse("# c\n\nexport A=\"a b\"\nB=x=y\nC=").unwrap()),
            json!({"A": "a b", "B": "x=y", "C": ""})
        );
        assert_eq!(parse("A=a\nse/cret=="), Err(2));
    }
}
