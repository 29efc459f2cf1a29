//! Collects the input of the checks.
//!
//! In: the rendered bundle. Out: a report. IO: reads and dry runs on the API server, DNS, and this
//! machine's kernel; nothing is written.

pub(crate) mod host;
mod installed;
mod k3s;
mod permissions;
mod trial;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bko_base::quantity::Quantity;
use bko_core::family;
use bko_core::manifest::Rendered;
use bko_core::preflight::access::{self, ExtraOperations, Purpose};
use bko_core::preflight::requirements::{Kubelet, Listed, NODES, Observed, Requirements, SERVICES};
use bko_core::preflight::{Check, CheckStatus, Finding, Report, facilities, namespaces, ports, schema};
use futures::{StreamExt as _, TryFutureExt as _, TryStreamExt as _, stream};
use serde_json::Value;
use tokio::sync::Semaphore;

use crate::cluster::{ApiAnswer, Cluster, RequestError};
pub use installed::certificates;
pub(crate) use permissions::{known_plurals, served_plurals};
pub use permissions::{needs, permissions};

/// How long kubelets may take to show their configuration, all together.
const KUBELETS: Duration = Duration::from_secs(20);

/// A cluster asked by many at once, within the run's concurrency.
struct Asker<'a> {
    cluster: &'a Cluster,
    rendered: &'a Rendered,
    /// A copy without own components, whose pods, ports and schemas only the API server judges.
    built_in: Rendered,
    requirements: Requirements,
    /// Namespaces as they are; absent from the map when they do not exist.
    live: BTreeMap<String, Value>,
    permits: Semaphore,
}

/// Checks a cluster before an installation of these objects. `extra` is what
/// the run does beside applying them.
///
/// # Errors
/// When the API server does not answer. What it refuses is a finding.
pub async fn before(cluster: &Cluster, rendered: &Rendered, extra: &ExtraOperations) -> Result<Report, RequestError> {
    let mut findings = Vec::new();
    add_checks(cluster, rendered, extra, &mut findings).await?;
    Ok(Report::new(findings))
}

/// Adds the findings of [`before`] to `findings`. After an error, it has those of the checks that had finished.
pub(crate) async fn add_checks(
    cluster: &Cluster,
    rendered: &Rendered,
    extra: &ExtraOperations,
    findings: &mut Vec<Finding>,
) -> Result<(), RequestError> {
    let asker = Asker::new(cluster, rendered).await?;
    // Each check has its own list, so that the order of findings does not depend on which one finishes first.
    let mut finished: [Vec<Finding>; 8] = Default::default();
    let [version, permissions, families, facilities, rooms, pods, secrets, server] = &mut finished;
    let result = tokio::try_join!(
        asker.version().map_ok(|found| version.push(found)),
        asker.permissions(extra).map_ok(|found| permissions.extend(found)),
        asker.families().map_ok(|found| families.extend(found)),
        asker.facilities().map_ok(|found| facilities.extend(found)),
        asker.rooms().map_ok(|found| rooms.extend(found)),
        asker.pods().map_ok(|found| pods.extend(found)),
        installed::provided(cluster, rendered).map_ok(|found| secrets.extend(found)),
        asker.server().map_ok(|found| server.extend(found)),
    );
    findings.extend(finished.into_iter().flatten());
    findings.extend(schema::custom_resources(&asker.built_in));
    findings.extend(asker.live.iter().filter_map(|(name, live)| namespaces::terminating(name, live)));
    result.map(drop)
}

/// Those of the checks of [`before`] that need neither a dry run nor a Secret, and do not depend on who asks.
pub(crate) async fn by_reading(cluster: &Cluster, rendered: &Rendered) -> Result<Vec<Finding>, RequestError> {
    let asker = Asker::new(cluster, rendered).await?;
    let (version, families, facilities, rooms) =
        tokio::try_join!(asker.version(), asker.families(), asker.facilities(), asker.rooms())?;
    let terminating = asker.live.iter().filter_map(|(name, live)| namespaces::terminating(name, live)).collect();
    Ok([vec![version], families, facilities, rooms, schema::custom_resources(&asker.built_in), terminating].concat())
}

/// The first objects of a collection.
pub(crate) async fn list(cluster: &Cluster, path: &str) -> Result<Listed, RequestError> {
    Ok(match cluster.ask(&format!("{path}?limit=500")).await? {
        ApiAnswer::Yes(mut list) => match list["items"].take() {
            Value::Array(items) => Listed::Items(items),
            _ => Listed::Items(Vec::new()),
        },
        ApiAnswer::No { code: 404, .. } => Listed::Unserved,
        ApiAnswer::No { .. } => Listed::Forbidden,
    })
}

impl<'a> Asker<'a> {
    async fn new(cluster: &'a Cluster, rendered: &'a Rendered) -> Result<Self, RequestError> {
        let permits = Semaphore::new(cluster.concurrency());
        let built_in = rendered.built_in();
        let requirements = family::requirements(cluster.families(), &built_in);
        let mut asker = Self { cluster, rendered, built_in, requirements, live: BTreeMap::new(), permits };
        let names: BTreeSet<String> = asker.namespaces();
        let found: Vec<Option<(String, Value)>> = stream::iter(names)
            .map(|name| async {
                Ok(match asker.get(&format!("/api/v1/namespaces/{name}")).await? {
                    ApiAnswer::Yes(live) => Some((name, live)),
                    ApiAnswer::No { code: 404, .. } => None,
                    // It may well exist: its objects are tried there.
                    ApiAnswer::No { .. } => Some((name, Value::Null)),
                })
            })
            .buffer_unordered(cluster.concurrency())
            .try_collect()
            .await?;
        asker.live = found.into_iter().flatten().collect();
        Ok(asker)
    }

    /// Whether a namespace is being deleted. Another check reports that.
    fn is_terminating(&self, namespace: &str) -> bool {
        self.live.get(namespace).is_some_and(namespaces::is_terminating)
    }

    /// Every namespace that objects or pods are in, and our own.
    fn namespaces(&self) -> BTreeSet<String> {
        let of_objects = self.rendered.objects.iter().filter_map(|object| match object.id.kind.as_str() {
            "Namespace" => Some(object.id.name.clone()),
            _ => object.id.namespace.clone(),
        });
        of_objects.chain(access::pod_namespaces(self.rendered, &self.requirements)).collect()
    }

    fn missing(&self) -> BTreeSet<String> {
        self.namespaces().into_iter().filter(|name| !self.live.contains_key(name)).collect()
    }

    async fn get(&self, path: &str) -> Result<ApiAnswer, RequestError> {
        let _permit = self.permits.acquire().await;
        self.cluster.ask(path).await
    }

    async fn post(&self, what: &str, path: &str, body: &Value) -> Result<ApiAnswer, RequestError> {
        let _permit = self.permits.acquire().await;
        self.cluster.ask_with(what, path, body).await
    }

    async fn list(&self, path: &str) -> Result<Listed, RequestError> {
        let _permit = self.permits.acquire().await;
        list(self.cluster, path).await
    }

    async fn version(&self) -> Result<Finding, RequestError> {
        Ok(match self.get("/version").await? {
            ApiAnswer::Yes(version) => {
                let families: Vec<_> = self.cluster.families().iter().filter(|it| it.is_on(self.rendered)).collect();
                facilities::version(&version, &families)
            }
            ApiAnswer::No { message, .. } => {
                Check::SERVER_VERSION.warn(format!("not known: {message}"), "check this manually")
            }
        })
    }

    async fn permissions(&self, extra: &ExtraOperations) -> Result<Vec<Finding>, RequestError> {
        let needs = access::install(self.rendered, &self.known(extra).await?, extra);
        let purposes: &[Purpose] =
            if extra.releases.is_empty() { &[Purpose::Init] } else { &[Purpose::Init, Purpose::Adopt] };
        permissions::reviewed(self.cluster, &self.permits, &needs, purposes).await
    }

    /// Reads what the families require, and lets them judge it.
    async fn families(&self) -> Result<Vec<Finding>, RequestError> {
        let paths = &self.requirements.lists;
        let answers = futures::future::try_join_all(paths.iter().map(|path| self.list(path))).await?;
        let lists = paths.iter().cloned().zip(answers).collect();
        let mut observed = Observed { namespaces: self.live.clone(), lists, ..Observed::default() };
        observed.host = host::look(observed.items(NODES));
        if self.requirements.kubelets.iter().any(|needed| needed(&self.built_in, &observed)) {
            observed.kubelets = self.kubelets().await?;
        }
        let on = self.cluster.families().iter().filter(|family| family.is_on(self.rendered));
        let mut findings: Vec<Finding> = on.flat_map(|family| (family.check)(&self.built_in, &observed)).collect();
        for preflight in self.cluster.preflights() {
            findings.extend(preflight(self.cluster, &self.built_in).await?);
        }
        Ok(findings)
    }

    /// Asks each kubelet once: a node that is down must not fail the checks.
    async fn kubelets(&self) -> Result<Vec<Kubelet>, RequestError> {
        let Listed::Items(nodes) = self.list(NODES).await? else { return Ok(Vec::new()) };
        let asked = nodes.into_iter().map(|mut node| async move {
            let node = node["metadata"].take();
            let path = format!("/api/v1/nodes/{}/proxy/configz", node["name"].as_str().unwrap_or_default());
            let config = async {
                let _permit = self.permits.acquire().await;
                let answer: Value = serde_json::from_str(&self.cluster.ask_proxy(&path).await.ok()?).ok()?;
                answer.get("kubeletconfig").cloned()
            };
            let config = tokio::time::timeout(KUBELETS, config).await.ok().flatten();
            Kubelet { node, config }
        });
        Ok(futures::future::join_all(asked).await)
    }

    /// The settings of `cluster prepare`, for an installation that takes the ports of a k3s node.
    async fn server(&self) -> Result<Vec<Finding>, RequestError> {
        if !ports::has_host_ports(&self.built_in) {
            return Ok(Vec::new());
        }
        let Listed::Items(mut nodes) = self.list(NODES).await? else { return Ok(Vec::new()) };
        nodes.retain(k3s::can_be_prepared);
        if nodes.is_empty() {
            return Ok(Vec::new());
        }
        let kubelets = self.kubelets().await?;
        Ok(k3s::findings(&nodes, &kubelets).await)
    }

    async fn facilities(&self) -> Result<Vec<Finding>, RequestError> {
        let mut findings = Vec::new();
        let nodes = match self.list(NODES).await? {
            Listed::Items(nodes) => {
                findings.extend(facilities::nodes(self.rendered, &nodes));
                nodes
            }
            Listed::Forbidden | Listed::Unserved => {
                findings.push(Check::NODES.unseen("list nodes"));
                Vec::new()
            }
        };
        let ports = self.ports(&nodes).await?;
        let is_taken = ports.iter().any(|finding| finding.verdict == CheckStatus::Fail);
        findings.extend(ports);
        if is_taken {
            return Ok(findings);
        }
        // Without permission to list other Services, there is less evidence.
        let services = match facilities::load_balancer(&self.built_in, &nodes, &[]) {
            None => Vec::new(),
            Some(_) => match self.list(SERVICES).await? {
                Listed::Items(services) => services,
                Listed::Forbidden | Listed::Unserved => Vec::new(),
            },
        };
        findings.extend(facilities::load_balancer(&self.built_in, &nodes, &services));
        Ok(findings)
    }

    async fn ports(&self, nodes: &[Value]) -> Result<Vec<Finding>, RequestError> {
        let paths = ports::lists(&self.built_in, nodes);
        if paths.is_empty() {
            return Ok(Vec::new());
        }
        let mut observed = Observed { host: host::look(nodes), ..Observed::default() };
        observed.lists.insert(NODES.to_owned(), Listed::Items(nodes.to_vec()));
        for path in paths {
            observed.lists.insert((*path).to_owned(), self.list(path).await?);
        }
        Ok(ports::judge(&self.built_in, &observed))
    }

    /// Quotas of the namespaces that exist, for the workloads that do not.
    async fn rooms(&self) -> Result<Vec<Finding>, RequestError> {
        let mut findings = Vec::new();
        let usable = |name: &&String| self.live.contains_key(*name) && !self.is_terminating(name);
        for namespace in access::pod_namespaces(self.rendered, &self.requirements).iter().filter(usable) {
            match self.list(&format!("/api/v1/namespaces/{namespace}/resourcequotas")).await? {
                Listed::Items(quotas) if quotas.is_empty() => {}
                Listed::Items(quotas) => {
                    let demand = self.demand(namespace).await?;
                    let found = namespaces::quotas(namespace, &quotas, &demand);
                    if found.is_empty() {
                        let message =
                            format!("the quota of namespace \"{namespace}\" is large enough for the installation");
                        findings.push(Check::QUOTA.ok(message));
                    }
                    findings.extend(found);
                }
                Listed::Forbidden | Listed::Unserved => {
                    findings.push(Check::QUOTA.unseen(&format!("list resourcequotas in namespace \"{namespace}\"")));
                }
            }
        }
        Ok(findings)
    }

    async fn demand(&self, namespace: &str) -> Result<BTreeMap<String, Quantity>, RequestError> {
        let mut new = Vec::new();
        for object in &self.rendered.objects {
            let here = object.id.namespace.as_deref() == Some(namespace);
            if here && object.id.kind == "Deployment" {
                let path = format!("/apis/apps/v1/namespaces/{namespace}/deployments/{}", object.id.name);
                // The quota already counts the pods of an existing workload.
                if matches!(self.get(&path).await?, ApiAnswer::No { .. }) {
                    new.push(&*object.body);
                }
            }
        }
        Ok(namespaces::demand(new.into_iter()))
    }
}
