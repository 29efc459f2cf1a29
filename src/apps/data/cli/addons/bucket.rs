//! `app bucket`. Shell.

use bko_apps_core::api::ObjectBucketSpec;
use bko_apps_core::bindings::AddonKind::ObjectBucket;
use bko_apps_core::quantity;
use clap::{Args, Subcommand};
use serde_json::{Map, Value};

use super::{SharedVerb, WaitArgs, spec_fields};
use crate::cli::session::Cli;
use crate::data::cli::backups::{BackupFlags, BackupVerb, FetchArgs};
use crate::data::cli::restore::RestoreArgs;
use crate::data::ops::addons::spec::{NewResource, ResourceSettings};
use crate::ops::Outcome;

#[derive(Subcommand)]
pub(crate) enum BucketVerb {
    /// Create a bucket, and wait until it is ready
    Create(Settings),
    /// Change a bucket's quota, object expiry, browser access or backups
    Update(Settings),
    #[command(flatten)]
    Snapshots(BackupVerb),
    /// Create a new bucket from a backup
    Restore(RestoreArgs),
    /// Download one object from a backup to a file
    Fetch(FetchArgs),
    #[command(flatten)]
    Shared(SharedVerb),
}

#[derive(Args)]
pub(crate) struct Settings {
    /// The bucket's name
    name: String,
    /// The bucket's maximum size, such as 10Gi
    #[arg(long, value_name = "SIZE", value_parser = bytes)]
    quota: Option<i64>,
    /// Delete each object after this many days
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    retention_days: Option<i32>,
    /// Let the app's own pages access the bucket through presigned URLs; the app gets the public endpoint as a variable
    #[arg(long)]
    browsers: bool,
    /// Allow browser access from this origin: self, *, or a scheme with a host; repeatable
    #[arg(long, value_name = "ORIGIN")]
    origin: Vec<String>,
    /// Turn off browser access for all origins
    #[arg(long, conflicts_with_all = ["browsers", "origin"])]
    no_browsers: bool,
    #[command(flatten)]
    backups: BackupFlags,
    #[command(flatten)]
    wait: WaitArgs,
}

fn bytes(text: &str) -> Result<i64, String> {
    i64::try_from(quantity::bytes(text, 1000 << 10)? / 1000).map_err(|_| "expected less than 8Ei".to_owned())
}

impl Settings {
    fn spec(&self) -> Map<String, Value> {
        let spec =
            ObjectBucketSpec { max_bytes: self.quota, retention_days: self.retention_days, ..Default::default() };
        let mut spec = self.backups.add_to(spec_fields(&spec));
        let has_origins = !self.origin.is_empty();
        if self.browsers || has_origins || self.no_browsers {
            spec.insert("browsers".into(), (!self.no_browsers).then_some(true).into());
            spec.insert("origins".into(), has_origins.then(|| self.origin.clone()).into());
        }
        spec
    }
}

impl BucketVerb {
    pub(crate) async fn run(self, cli: &Cli) -> Outcome {
        match self {
            Self::Create(it) => {
                let new = NewResource { kind: ObjectBucket, spec: it.spec(), name: it.name, url: None };
                it.wait.create(cli, new).await
            }
            Self::Update(it) => {
                let change = ResourceSettings { spec: it.spec(), ..ResourceSettings::default() };
                it.wait.update(cli, ObjectBucket, &it.name, change).await
            }
            Self::Snapshots(verb) => verb.run(cli, ObjectBucket.into()).await,
            Self::Restore(args) => args.run(cli, ObjectBucket.into(), None, None).await,
            Self::Fetch(args) => args.run(cli, ObjectBucket.into()).await,
            Self::Shared(verb) => verb.run(cli, ObjectBucket).await,
        }
    }
}

/// What a change from one spec of an attached bucket to another does to its app.
pub(super) fn news(old: &Map<String, Value>, new: &Map<String, Value>, app: &str) -> Option<String> {
    let [was, is] = [old, new].map(|spec| spec.get("browsers").and_then(Value::as_bool).unwrap_or(false));
    let verb = if is { "gets" } else { "loses" };
    (was != is).then(|| {
        format!(
            "The app {verb} the public endpoint with a new release, which starts automatically if the app is \
                 deployed. `bko-install app releases -a {app}` shows when it is live."
        )
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_release_is_announced_only_when_the_public_endpoint_comes_or_goes() {
        let (off, on) = (Map::new(), Map::from_iter([("browsers".to_owned(), json!(true))]));
        assert!(news(&off, &on, "shop").unwrap().starts_with("The app gets the public endpoint with a new release"));
        assert!(news(&on, &off, "shop").unwrap().starts_with("The app loses"));
        assert_eq!([news(&on, &on, "shop"), news(&off, &off, "shop")], [None, None]);
    }
}
