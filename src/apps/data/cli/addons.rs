//! What the verbs of all add-ons share, and `app attach` and `detach`. Shell.

pub(crate) mod bucket;
mod database;
mod disagreement;
mod export;
mod import;
pub(crate) mod mariadb;
pub(crate) mod postgres;
pub(crate) mod redis;
pub(crate) mod shown;
pub(crate) mod switch;
pub(crate) mod upgrade;

use std::time::Duration;

use bko_apps_core::api::RedisSpec;
use bko_apps_core::bindings::AddonKind;
use bko_apps_data_core::redis::version;
use bko_runtime::duration::at_most_an_hour;
use clap::{Args, Subcommand};
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::backups::AcceptArgs;
use super::deletion;
use crate::api::Backend;
use crate::cli::session::Cli;
use crate::data::api::addons::{DELETE_RESOURCE, ResourceDeletion, UPDATE_RESOURCE};
use crate::data::api::sockets::OPEN_CLIENT;
use crate::data::ops::addons::Resource;
use crate::data::ops::addons::spec::{NewResource, ResourceSettings};
use crate::deploy::cli::follow::ChangeArgs;
use crate::deploy::ops::order::Order;
use crate::ops::{Outcome, because, instant, usage};
use crate::processes::api::sockets::CommandStart;
use crate::processes::cli::{remote, terminal};
use crate::projects::cli::health::warn_if_stale;

#[derive(Subcommand)]
pub(crate) enum SharedVerb {
    /// List the app's add-ons of this kind
    List,
    /// Show an add-on's state, settings and variable names
    Info {
        /// The add-on's name
        name: String,
    },
    /// Delete an add-on that is not attached, and keep its data
    Delete {
        /// The add-on's name
        name: String,
        /// Delete the add-on's data too
        #[arg(long)]
        delete_data: bool,
        /// Confirm the deletion of data by repeating the add-on's name, instead of at a prompt
        #[arg(long, value_name = "NAME")]
        confirm: Option<String>,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Start an add-on empty after its disk was lost or its restore failed, so that the app can start
    AcceptEmpty(AcceptArgs),
}

#[derive(Args)]
pub(crate) struct WaitArgs {
    /// Return as soon as the request is submitted
    #[arg(long)]
    pub(crate) no_wait: bool,
    /// How long to wait, not counting the time that a backup or a restore is running
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = at_most_an_hour)]
    pub(crate) timeout: Duration,
}

#[derive(Args, Serialize)]
struct ServerArgs {
    /// The add-on's name
    #[serde(skip)]
    name: String,
    /// A size from the catalog, or `default`
    #[arg(long)]
    size: Option<String>,
}

#[derive(Args)]
pub(crate) struct ClientArgs {
    /// The add-on's name
    name: String,
    /// Arguments to pass to the client
    #[arg(value_name = "ARGS", last = true)]
    arguments: Vec<String>,
}

#[derive(Args)]
pub(crate) struct BindingArgs {
    /// The name of a database, Redis or bucket in the project
    name: String,
    /// postgres, mariadb, redis or bucket, if several add-ons have that name
    #[arg(long)]
    kind: Option<AddonKind>,
    #[command(flatten)]
    change: ChangeArgs,
}

impl SharedVerb {
    async fn run(self, cli: &Cli, kind: AddonKind) -> Outcome {
        match self {
            Self::AcceptEmpty(args) => args.run(cli, kind.into()).await,
            Self::List => {
                let app = cli.open().await?;
                warn_if_stale(&app).await;
                let all = Vec::from_iter(app.addons().await?.into_iter().filter(|one| one.kind == kind));
                cli.print(&all, &shown::list(&all))
            }
            Self::Info { name } => {
                let app = cli.open().await?;
                warn_if_stale(&app).await;
                show(cli, &app.addon(kind, &name).await?)
            }
            Self::Delete { name, delete_data, confirm, wait } => {
                let app = cli.open().await?;
                let addon = app.addon(kind, &name).await?;
                if delete_data && !addon.attached {
                    deletion::confirm(cli, &app, (kind.into(), &name), confirm.as_deref()).await?;
                }
                let call = app.call(DELETE_RESOURCE, &[kind.name(), &name]).query(&ResourceDeletion { delete_data });
                let done = call.send().await?.deletion;
                if !wait.no_wait {
                    app.until_gone(kind, &name, wait.timeout).await?;
                }
                let json = json!({
                    "kind": kind, "name": name, "dataDeleted": done.deletes_data, "consequences": done.consequences,
                });
                cli.show(&json, &deletion::report(&app, (kind.into(), &name), &done, !wait.no_wait).await)
            }
        }
    }
}

/// The fields of a spec that flags set. The flags serialize under the names of those fields.
fn spec_fields(flags: &impl Serialize) -> Map<String, Value> {
    let (all, mut fields) = (bko_base::json::to_value(flags), Map::new());
    for (name, value) in all.as_object().into_iter().flatten() {
        let value = if value.is_object() { spec_fields(value).into() } else { value.clone() };
        if ![Value::Null, json!(false), json!([]), json!({})].contains(&value) {
            fields.insert(name.clone(), value);
        }
    }
    fields
}

fn show(cli: &Cli, addon: &Resource) -> Outcome {
    cli.print(addon, &shown::one(addon))
}

impl WaitArgs {
    async fn create(&self, cli: &Cli, new: NewResource) -> Outcome {
        let app = &cli.open().await?;
        self.show_ready(cli, app, app.create_addon(new).await?).await
    }

    async fn update(&self, cli: &Cli, kind: AddonKind, name: &str, change: ResourceSettings) -> Outcome {
        if change.is_empty() {
            let hint = format!("see `bko-install app {} update --help`", kind.verb());
            return Err(usage("no setting was specified").hint(hint));
        }
        let app = &cli.open().await?;
        let awaits_size = change.spec.contains_key("size") && !self.no_wait;
        let sets_browsers = change.spec.contains_key("browsers");
        let sets_version = kind == AddonKind::Redis && change.spec.contains_key("version");
        let old = if sets_browsers || sets_version { Some(app.addon(kind, name).await?) } else { None };
        let new = app.call(UPDATE_RESOURCE, &[kind.name(), name]).json(&change).send().await?;
        let stored = old.as_ref().filter(|_| sets_version);
        if let Some(warning) = stored.and_then(|old| downgrade_warning(name, &old.spec_as(), &new.spec_as())) {
            cli.say(&format!("warning: {warning}"));
        }
        let old = old.filter(|old| sets_browsers && old.attached);
        let news = old.and_then(|old| bucket::news(&old.spec, &new.spec, app.name()));
        if awaits_size && let Some(why) = shown::refused_size(&app.until_ready(kind, name, self.timeout).await?) {
            return Err(crate::ops::refused(why).hint("choose a smaller size, or `default`"));
        }
        self.show_ready(cli, app, new).await?;
        news.iter().for_each(|news| cli.say(news));
        Ok(())
    }

    pub(super) async fn show_ready(&self, cli: &Cli, app: &Backend, addon: Resource) -> Outcome {
        let addon = if self.no_wait { addon } else { app.until_ready(addon.kind, &addon.name, self.timeout).await? };
        show(cli, &addon)
    }
}

/// The warning for downgrading a persistent Redis. The downgrade is allowed, since it leaves the data file unchanged.
fn downgrade_warning(name: &str, old: &RedisSpec, new: &RedisSpec) -> Option<String> {
    let (from, to) = (version(old).parse::<u32>().ok()?, version(new).parse::<u32>().ok()?);
    (old.persistent && to < from).then(|| {
        format!(
            "version {to} may be unable to read data stored by {from}. In that case Redis is Crashing and keeps \
                 its data file until you run `bko-install app redis update {name} --version {from}`"
        )
    })
}

impl ClientArgs {
    /// Runs the add-on's client program, and returns its exit code.
    async fn run(self, cli: &Cli, kind: AddonKind) -> Outcome<u8> {
        let call = cli.open().await?.call(OPEN_CLIENT, &[kind.name(), &self.name]);
        let start =
            CommandStart { command: self.arguments, input: terminal::detect(!cli.json), ..CommandStart::default() };
        let end = remote::run(cli, call, start, None).await?;
        remote::conclude(cli, &end, json!({"kind": kind, "name": self.name}))
    }
}

impl BindingArgs {
    pub(crate) async fn attach(self, cli: &Cli, prefix: Option<String>, replace: Option<String>) -> Outcome {
        let app = &cli.open().await?;
        let (kind, name) = (kind_of(app, &self.name, self.kind, "exists", Resource::exists).await?, self.name.clone());
        let (message, order) = match replace {
            Some(old) => (
                format!("Attached {kind} {name} in place of {old}, {}", switch::KEPT),
                Order::Replace { kind, name, old },
            ),
            None => (format!("Attached {kind} {name}"), Order::Attach(kind, name, prefix)),
        };
        self.submit(cli, app, order, message).await
    }

    pub(crate) async fn detach(self, cli: &Cli) -> Outcome {
        let app = &cli.open().await?;
        let kind = kind_of(app, &self.name, self.kind, "is attached", |one| one.attached).await?;
        let message = format!("Detached {kind} {}. The add-on keeps running, and keeps its data", self.name);
        self.submit(cli, app, Order::Detach(kind, self.name.clone()), message).await
    }

    async fn submit(&self, cli: &Cli, app: &Backend, order: Order, message: String) -> Outcome {
        let message = disagreement::after(app, &order, message);
        self.change.submit(cli, app, order, instant(), Some(&message)).await
    }
}

/// Returns the `given` kind, or else the kind of the only add-on with this name for which `fits` is true.
pub(crate) async fn kind_of(
    app: &Backend,
    name: &str,
    given: Option<AddonKind>,
    that: &str,
    fits: fn(&Resource) -> bool,
) -> Outcome<AddonKind> {
    if let Some(kind) = given {
        return Ok(kind);
    }
    match Vec::from_iter(app.addons().await?.iter().filter(|one| one.name == name && fits(one)))[..] {
        [only] => Ok(only.kind),
        [] => {
            let hint = if that == "exists" {
                missing_hint(name)
            } else {
                "list the add-ons with `bko-install app info`".into()
            };
            Err(because(bko_base::error::Reason::NotFound, format!("no add-on \"{name}\" {that}")).hint(hint))
        }
        _ => Err(usage(format!("several add-ons are named \"{name}\"")).hint("pass --kind")),
    }
}

fn missing_hint(name: &str) -> String {
    format!(
        "list the add-ons with `bko-install app info`, or create a database with `bko-install app pg create {name}`"
    )
}

/// `-V` for a verb whose `--version` is the add-on's version.
fn short_version_flag() -> clap::Arg {
    clap::Arg::new("program_version").short('V').action(clap::ArgAction::Version).help("Print version")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_addon_names_the_verb_that_makes_a_database() {
        assert!(missing_hint("db").contains("`bko-install app pg create db`"));
    }

    #[test]
    fn only_an_older_version_on_a_disk_is_warned_of() {
        let warning = |persistent, from: &str, to: Option<&str>| {
            let old = RedisSpec { persistent, version: Some(from.into()), ..RedisSpec::default() };
            downgrade_warning("queue", &old, &RedisSpec { version: to.map(Into::into), ..old.clone() })
        };
        assert!(warning(true, "9", Some("8")).unwrap().ends_with("`bko-install app redis update queue --version 9`"));
        assert!(warning(true, "10", None).unwrap().starts_with("version 8 may be unable to read data stored by 10"));
        for (persistent, from, to) in [(false, "9", "8"), (true, "9", "10"), (true, "9", "9")] {
            assert_eq!(warning(persistent, from, Some(to)), None);
        }
    }
}
