//! Reads the objects of migrations, and annotates them with decisions.
//!
//! IO: the API server. Only the controller reaches a database, so nobody needs its password here.

mod ask;

use std::time::Duration;

use bko_base::dns;
use bko_delivery_core::api::{PackageDeployment, label};
use bko_delivery_core::migrations::survey::Survey;
use bko_delivery_core::migrations::{self, Body, Engine, Step, request};
use kube::Client;
use kube::api::{DynamicObject, ListParams};

use super::{Failure, Notice, Notify, cluster, failed, refused, usage};
pub use ask::refresh;

/// Which migrations.
#[derive(Clone, Copy, Debug, Default)]
pub struct Filter<'a> {
    /// Without one, a list has all namespaces, and a decision takes the client's.
    pub namespace: Option<&'a str>,
    /// Only those of this Store.
    pub store: Option<&'a str>,
    /// Only those of this database.
    pub database: Option<&'a str>,
}

/// What a person decides where the controller cannot go on.
#[derive(Clone, Copy, Debug)]
pub enum Decision<'a> {
    /// The edited or renamed migration of this name is the one that ran.
    Accept(&'a str),
    /// Whether the statement in doubt, of the migration of this name, took effect.
    Resolve(&'a str, bool),
    /// The database has all migrations up to this order.
    Baseline(i64),
}

/// What another tool has applied.
#[derive(Debug)]
pub(crate) struct Takeover {
    /// The migrations that its table lists.
    pub taken: Vec<Step>,
    /// How many are left to run.
    pub left: usize,
    /// Whether the ledger has changed.
    pub changed: bool,
}

/// The migrations of both kinds, by namespace, database and order.
pub async fn list(client: &Client, filter: Filter<'_>) -> Result<Vec<Step>, Failure> {
    select(client, filter, ListParams::default()).await
}

/// The same of one package, in the namespace of its workload.
pub(crate) async fn of_package(client: &Client, object: &PackageDeployment) -> Result<Vec<Step>, Failure> {
    let told = object.status.as_ref().and_then(|status| status.namespace.as_deref());
    let namespace = told.filter(|name| dns::is_label(name)).or(object.metadata.namespace.as_deref());
    let own = format!("{}={}", label::OWNER, object.metadata.uid.as_deref().unwrap_or_default());
    select(client, Filter { namespace, ..Filter::default() }, ListParams::default().labels(&own)).await
}

async fn select(client: &Client, filter: Filter<'_>, params: ListParams) -> Result<Vec<Step>, Failure> {
    let mut steps = Vec::new();
    for engine in migrations::ENGINES {
        let listed = cluster::list(client, migrations::resource(engine), filter.namespace, params.clone());
        for object in Box::pin(listed).await? {
            steps.push(step(engine, &object)?);
        }
    }
    let fits = |wanted: Option<&str>, found: &str| wanted.is_none_or(|wanted| wanted == found);
    steps.retain(|step| fits(filter.store, step.place().0) && fits(filter.database, step.place().1));
    steps.sort_by(|a, b| (a.namespace(), a.place(), a.order()).cmp(&(b.namespace(), b.place(), b.order())));
    Ok(steps)
}

/// Returns the migration once the ledger has the decision, with the reason and the name of the client's user.
pub async fn decide(
    client: &Client,
    filter: Filter<'_>,
    decision: Decision<'_>,
    reason: &str,
    timeout: Duration,
) -> Result<Step, Failure> {
    let namespace = filter.namespace.unwrap_or(client.default_namespace());
    let mut steps = list(client, Filter { namespace: Some(namespace), ..filter }).await?;
    steps.retain(|step| match decision {
        Decision::Accept(name) | Decision::Resolve(name, _) => step.name() == name,
        Decision::Baseline(order) => step.order() == order,
    });
    let step = only(&steps, namespace)?;
    let verb = match decision {
        Decision::Accept(_) => request::accept(step),
        Decision::Resolve(_, applied) => request::resolve(step, applied),
        Decision::Baseline(_) => request::baseline(step),
    };
    ask::decide(client, step, verb, reason, timeout).await
}

/// Has the controller read another tool's table, and records what it says. Without a reason it is a dry run.
pub(crate) async fn take_over(
    client: &Client,
    filter: Filter<'_>,
    asked: &Survey,
    reason: Option<&str>,
    timeout: Duration,
    notify: Notify<'_>,
) -> Result<Takeover, Failure> {
    let (namespace, tool) = (filter.namespace.unwrap_or(client.default_namespace()), asked.tool.name());
    let mut taken = list(client, Filter { namespace: Some(namespace), ..filter }).await?;
    let (_, last) = first_and_last(&taken, namespace)?;
    let found = ask::survey(client, last, asked, timeout).await?;
    if let Some(why) = found.refusal {
        return Err(refused(format!("cannot take over from {tool}: {why}")));
    }
    for version in &found.strangers {
        notify(Notice::Warning(format!("{tool} has also applied {version}, for which there is no file")));
    }
    let left = taken.split_off(taken.partition_point(|step| Some(step.order()) <= found.order)).len();
    let top = taken.last_mut().ok_or_else(|| failed("the migrations changed during the request; try again"))?;
    let reason = reason.filter(|_| !top.status.applied);
    if let Some(reason) = reason {
        *top = ask::decide(client, top, request::baseline(top), reason, timeout).await?;
    }
    Ok(Takeover { taken, left, changed: reason.is_some() })
}

/// Lets all migrations of one database run, although another tool's table has rows. Returns the first of them.
pub(crate) async fn run_all(
    client: &Client,
    filter: Filter<'_>,
    reason: &str,
    timeout: Duration,
) -> Result<Step, Failure> {
    let namespace = filter.namespace.unwrap_or(client.default_namespace());
    let steps = list(client, Filter { namespace: Some(namespace), ..filter }).await?;
    let (first, _) = first_and_last(&steps, namespace)?;
    ask::decide(client, first, request::run_all(first), reason, timeout).await
}

fn only<'a>(steps: &'a [Step], namespace: &str) -> Result<&'a Step, Failure> {
    let names: Vec<_> = steps.iter().map(|step| step.name()).collect();
    match steps {
        [step] => Ok(step),
        [] => Err(failed(format!("namespace {namespace:?} has no such migration"))
            .hint("`bko-install migrate status` lists the migrations")),
        _ => Err(usage(format!("several migrations match: {}", names.join(", "))).hint("pass --store and --database")),
    }
}

/// The first and the last migration of the one database.
fn first_and_last<'a>(steps: &'a [Step], namespace: &str) -> Result<(&'a Step, &'a Step), Failure> {
    match steps.first().zip(steps.last()) {
        Some((first, last)) if first.place() == last.place() => Ok((first, last)),
        Some(_) => Err(usage(format!("namespace {namespace:?} has migrations of several databases"))
            .hint("pass --store and --database")),
        None => Err(failed(format!("namespace {namespace:?} has no such migration"))
            .hint("deploy the package first; `bko-install migrate status` lists its migrations")),
    }
}

fn step(engine: Engine, object: &DynamicObject) -> anyhow::Result<Step> {
    Ok(Step { engine, body: bko_base::json::from_slice::<Body>(&serde_json::to_vec(object)?)?.into() })
}
