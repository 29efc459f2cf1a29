//! Reads from the cluster the defaults that depend on it. Nothing is written.

use std::collections::BTreeSet;
use std::time::Duration;

use bko_core::derive::{Derivation, NODES};
use bko_core::distribution::Distribution;
use bko_core::preflight::requirements::{Listed, Observed};
use serde_json::Value;

use crate::cli::bundle::{BundleArgs, Recorded};
use crate::cli::exit::Failure;
use crate::cli::{Global, session};
use crate::cluster::{ApiAnswer, Cluster, Event, RequestError};
use crate::collect;
use crate::install::InstallError;

/// How often, and after which pause, a young cluster is asked for its first node.
const ATTEMPTS: u32 = 30;
const PAUSE: Duration = Duration::from_secs(2);

/// Adds what is due to the defaults that the installation keeps. `installed` are the families that it has.
pub(super) async fn add(
    cluster: &Cluster,
    global: &Global,
    args: &BundleArgs,
    mut recorded: Recorded,
    installed: &BTreeSet<String>,
) -> Result<Recorded, Failure> {
    bko_core::upgrade::pin_defaults(&mut recorded.defaults);
    let bundle = args.bundle(global)?;
    let resolve = |recorded: &Recorded| {
        let mut known = recorded.clone();
        // The run itself tells of those that this version lacks.
        known.overrides.retain(|name, _| bundle.values.contains_key(name));
        args.resolve_quietly(global, known, "unused/image:v0").map(|(_, values)| values)
    };
    let mut values = resolve(&recorded)?;
    let (mut due, mut is_first): (Vec<&Derivation>, bool) = (Vec::new(), false);
    for family in cluster.families() {
        if values.get(&format!("{}.enabled", family.name)) == Some(&Value::Bool(true)) {
            let is_new = !installed.contains(family.name);
            let is_due = |it: &&Derivation| it.is_due(is_new, recorded.defaults.contains_key(it.value), &args.unset);
            due.extend(family.derivations.iter().filter(is_due));
            is_first |= is_new && !family.derivations.is_empty();
        }
    }
    let paths: BTreeSet<&str> = due.iter().flat_map(|it| it.lists).copied().collect();
    let observed = look(cluster, paths, is_first).await;
    let observed = observed.map_err(|error| session::failure(InstallError::Observe(vec![error])))?;
    // A run that may not read the cluster keeps what an earlier one has read.
    let is_listed = |path: &&str| matches!(observed.list(path), Listed::Items(_));
    due.retain(|it| !it.is_following || it.lists.iter().all(is_listed));
    // What a backup has brought along is of another cluster.
    let kept = recorded.defaults.len();
    recorded.defaults.retain(|name, _| due.iter().all(|it| it.value != name.as_str()));
    if recorded.defaults.len() != kept {
        values = resolve(&recorded)?;
    }
    for Derivation { value: name, read, .. } in due {
        let Some((declared, found)) = bundle.values.get(*name).zip(read(&values, &observed)) else { continue };
        match declared.spec.accept(&found) {
            Ok(value) if value == declared.spec.default => {}
            Ok(value) => {
                recorded.defaults.insert((*name).to_owned(), value);
                values = resolve(&recorded)?;
            }
            Err(problem) => {
                let message = format!("cannot read value \"{name}\" from the cluster: {problem}; pass it with --set");
                cluster.report(Event::Warning { message });
            }
        }
    }
    Ok(recorded)
}

async fn look(cluster: &Cluster, paths: BTreeSet<&str>, is_first: bool) -> Result<Observed, RequestError> {
    if is_first && paths.contains(NODES) {
        first_node(cluster).await?;
    }
    let mut observed = Observed::default();
    for path in paths {
        observed.lists.insert(path.to_owned(), collect::list(cluster, path).await?);
    }
    Ok(observed)
}

/// The installers of k3s and its like return before their node is ready and their add-ons are there. What is read
/// too early would be wrong for good.
async fn first_node(cluster: &Cluster) -> Result<(), RequestError> {
    let is_ready = |node: &Value| {
        let mut conditions = node["status"]["conditions"].as_array().into_iter().flatten();
        conditions.any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
    };
    for attempt in 0..ATTEMPTS {
        let Listed::Items(nodes) = collect::list(cluster, NODES).await? else { return Ok(()) };
        if nodes.iter().any(is_ready) {
            return Ok(());
        }
        let ApiAnswer::Yes(version) = cluster.ask("/version").await? else { return Ok(()) };
        let Some(distribution) = version["gitVersion"].as_str().and_then(Distribution::of_version) else {
            return Ok(());
        };
        if attempt == 0 {
            let message = format!("no node of {distribution} is ready yet: waiting for up to a minute");
            cluster.report(Event::Warning { message });
        }
        cluster.within_limits("wait for a node", tokio::time::sleep(PAUSE)).await?;
    }
    Ok(())
}
