//! Hands an empty cluster to the installer: first what it keeps when it finds it, then the run itself.

use std::collections::BTreeSet;

use anyhow::Result;
use bko_base::names::{INSTALLER_MANAGER, OPERATOR_NAMESPACE};
use bko_base::object::{Live, Runlevel};
use bko_core::manifest::export::Recipe;
use bko_core::manifest::{OWN_LABEL, Rendered, STORED_PROFILE};
use bko_core::plan::{Progress, Settings, is_ours};
use bko_engine::cli::Global;
use bko_engine::cli::exit::Failure;
use bko_engine::cluster::record;
use bko_engine::commands::cluster::InitArgs;
use serde_json::Value;

use super::args::RestoreArgs;
use super::shape::{self, Classes};
use crate::api;
use crate::installation::{self, Installation};

/// Makes a namespace as the installer would, unless it is there.
pub(super) async fn make_namespace(installation: &Installation, name: &str) -> Result<()> {
    let (client, path) = (&installation.client, format!("/api/v1/namespaces/{name}"));
    if api::get(client, &path).await?.is_some() {
        return Ok(());
    }
    let bare = api::bare_namespace(name);
    let rendered = installation.rendered.objects.iter().find(|it| it.id.kind == "Namespace" && it.id.name == name);
    let (manager, body) = rendered.map_or((api::MANAGER, &bare), |object| (INSTALLER_MANAGER, &*object.body));
    api::apply(client, &path, manager, body).await
}

/// Writes a Secret. One that the installer had made is written in its name, so that it may renew it.
pub(super) async fn put_key(installation: &Installation, key: &Value) -> Result<()> {
    let (namespace, name) = (Live(key).namespace().unwrap_or_default(), Live(key).name().unwrap_or_default());
    make_namespace(installation, namespace).await?;
    // An operator may have added keys to an own component's Secret, and the installer would remove keys that it owns.
    let manager = if is_ours(key) && Live(key).label(OWN_LABEL).is_none() { INSTALLER_MANAGER } else { api::MANAGER };
    let path = format!("/api/v1/namespaces/{namespace}/secrets/{name}");
    api::apply(&installation.client, &path, manager, &shape::anew(key, &Classes::new())).await
}

/// Records the profile and values as those of a run that was cut off, so that any later run begins from them.
pub(super) async fn record_settings(installation: &Installation, settings: Settings) -> Result<()> {
    // The installer reads own components from the cluster's copy of the profile.
    let namespace = &installation.rendered.operator_namespace;
    for map in &installation.rendered.objects {
        if map.component == STORED_PROFILE {
            let path = format!("/api/v1/namespaces/{namespace}/configmaps/{}", map.id.name);
            api::apply(&installation.client, &path, INSTALLER_MANAGER, &map.body).await?;
        }
    }
    let mut record = Recipe { version: bko_base::VERSION.to_owned(), settings }.into_record();
    record.run.state = Progress::Applying;
    let cluster = installation::cluster(&installation.client);
    Ok(record::save(&cluster, namespace, &mut record, None).await?)
}

/// The components that wait until the data is back.
pub(super) fn later(rendered: &Rendered, stores: &[&str]) -> Vec<String> {
    let late = rendered.objects.iter().filter(|object| object.runlevel > Runlevel::Rc1);
    let late: BTreeSet<&str> = late.map(|object| &*object.component).filter(|name| !stores.contains(name)).collect();
    late.into_iter().map(str::to_owned).collect()
}

/// Runs `cluster init` without the components in `skip`.
pub(super) fn init(args: &RestoreArgs, namespace: &str, skip: Vec<String>, global: &Global) -> Result<(), Failure> {
    // What a part of an installation would print about its use is not true yet.
    let global = Global { quiet: global.quiet || !skip.is_empty(), ..global.clone() };
    let mut init = InitArgs { bundle: args.init.bundle.with_stored(None), is_restore: true, ..args.init.clone() };
    init.choice.skip = skip;
    if namespace != OPERATOR_NAMESPACE {
        // By this the installer finds the record, and no other.
        init.bundle.set.push(format!("namespaces.operator={namespace}"));
    }
    init.install(&global)?.print(args.output(), &global)
}
