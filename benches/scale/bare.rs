//! The other side: no server runs, and this program sends the same objects and statuses straight to the API server.
//! It is not optimised, so every body is made before the clock starts, and no answer is parsed.

use std::time::Instant;

use anyhow::{Context, Result};
use bko_farm_core::api::BuildProject;
use bko_farm_core::build::{Resources, disruption};
use bko_farm_core::health::DaemonState;
use bko_farm_core::status::{Facts, Report};
use bko_farm_core::status_ops::{self, Operation};
use bko_farm_core::validate::validate;
use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::{DeleteParams, ListParams};
use serde_json::{json, to_string};
use tokio::time::sleep;

use crate::api_server::ApiServer;
use crate::load::{BUILD, SPAN, once_each};
use crate::{Bench, Figures, LIMIT, key, projects, repo};

/// As many as the controller reconciles at once.
const AT_ONCE: usize = 48;

/// In a body, these stand for what the API server has answered.
const UID: &str = "@uid@";
const VERSION: &str = "@version@";

/// A path, and what is sent there.
type Write = (String, String);

struct Bodies {
    project: Write,
    service: Write,
    set: Write,
    budget: Write,
    /// The status with a build in flight, and without.
    begun: Write,
    ended: Write,
}

impl Bodies {
    fn new(bench: &Bench, n: usize) -> Result<Self> {
        let (key, settings) = (key(n), &bench.settings);
        let spec = serde_json::from_value(json!({"key": key.as_str(), "repo": repo(n), "arch": "amd64"}))?;
        let mut object = BuildProject::new(key.as_str(), spec);
        let project = (bench.api::<BuildProject>().resource_url().to_owned(), to_string(&object)?);
        (object.metadata.uid, object.metadata.resource_version) = (Some(UID.into()), Some(VERSION.into()));
        let Resources { mut stateful_set, service } = bench.objects(&object)?;
        stateful_set.spec.as_mut().context("no spec")?.replicas = Some(1);
        let budget = disruption::budget(&validate(&object)?, settings);
        object.metadata.uid = None;
        let mut status = |operation| {
            status_ops::apply(&mut object, &operation, settings, Timestamp::now());
            anyhow::Ok((format!("{}/{key}/status", project.0), to_string(&object)?))
        };
        let facts = Facts { replicas: 1, daemon: &DaemonState::Ready, roll_held: false, base: None, volume: None };
        let endpoint = key.in_cluster_endpoint(&settings.namespace, settings.port);
        status(Operation::Report(Box::new(Report::new(facts, endpoint, 1))))?;
        Ok(Self {
            begun: status(Operation::Begin { id: format!("{n:064}") })?,
            ended: status(Operation::End { id: None })?,
            project,
            service: (bench.api::<Service>().resource_url().to_owned(), to_string(&service)?),
            set: (bench.api::<StatefulSet>().resource_url().to_owned(), to_string(&stateful_set)?),
            budget: (bench.api::<PodDisruptionBudget>().resource_url().to_owned(), to_string(&budget)?),
        })
    }
}

/// What the API server has last said of an object.
#[derive(Clone, Default)]
struct Known {
    uid: String,
    version: String,
}

async fn send(api: &ApiServer, method: &str, (path, body): &Write, project: &Known) -> Result<Known> {
    let body = body.replacen(UID, &project.uid, 1).replacen(VERSION, &project.version, 1);
    let answer = api.send(method, path, &body).await?;
    let field = |name: &str| Some(answer.split_once(name)?.1.split_once('"')?.0.to_owned());
    let (uid, version) = field(r#""uid":""#).zip(field(r#""resourceVersion":""#)).context("no metadata")?;
    Ok(Known { uid, version })
}

pub(crate) async fn measure(bench: &Bench) -> Result<Figures> {
    let bodies = (0..projects()).map(|n| Bodies::new(bench, n)).collect::<Result<Vec<_>>>()?;
    let api = &ApiServer::new()?;
    let create = async |bodies: &Bodies| {
        let project = send(api, "POST", &bodies.project, &Known::default()).await?;
        for write in [&bodies.service, &bodies.set, &bodies.budget] {
            send(api, "POST", write, &project).await?;
        }
        anyhow::Ok(project)
    };
    let pods = Vec::from_iter((0..projects()).map(|n| format!("{}-0", key(n).daemon())));
    bench.settle().await?;
    let cold = async {
        let begun = Instant::now();
        let known: Vec<_> = stream::iter(&bodies).map(create).buffered(AT_ONCE).try_collect().await?;
        for pod in &pods {
            bench.play.wait_ready(pod, LIMIT).await?;
        }
        Ok((known, begun.elapsed().as_secs_f64()))
    };
    let (known, cold) = bench.counted("a new project", cold).await?;
    let warm = stream::iter(bodies.iter().zip(&known)).map(|(bodies, known)| send(api, "PUT", &bodies.ended, known));
    let known: Vec<_> = warm.buffered(AT_ONCE).try_collect().await?;
    let budgets = bench.api::<PodDisruptionBudget>();
    budgets.delete_collection(&DeleteParams::default(), &ListParams::default()).await?;
    bench.settle().await?;
    let many = once_each(async |next| {
        let mut routes = Vec::new();
        while let Some(n) = next() {
            let sent = Instant::now();
            let project = send(api, "PUT", &bodies[n].begun, &known[n]).await?;
            routes.push(sent.elapsed().as_secs_f64() * 1e3);
            tokio::join!(send(api, "POST", &bodies[n].budget, &project), sleep(BUILD)).0?;
            send(api, "PUT", &bodies[n].ended, &project).await?;
        }
        Ok(routes)
    });
    let (many, slow) = bench.counted("a warm build", many).await?;
    budgets.delete_collection(&DeleteParams::default(), &ListParams::default()).await?;
    bench.settle().await?;
    let version = bench.api::<BuildProject>().get(key(0).as_str()).await?.metadata.resource_version;
    let mut project = Known { version: version.unwrap_or_default(), ..Known::default() };
    let (begun, mut builds) = (Instant::now(), 0.0);
    while begun.elapsed() < SPAN {
        for write in [&bodies[0].begun, &bodies[0].ended] {
            project = send(api, "PUT", write, &project).await?;
        }
        builds += 1.0;
    }
    let figures = [("cold", cold), ("many", many), ("slow", slow), ("one", builds / begun.elapsed().as_secs_f64())];
    Ok(figures.map(|(name, figure)| (name.to_owned(), figure)).into())
}
