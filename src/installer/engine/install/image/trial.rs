//! A pod that pulls our image as our workloads will. Only a kubelet knows the registries, mirrors and credentials of
//! its node, so nothing else can tell. A trial that cannot be made is a warning.

use std::time::Duration;

use bko_base::names::IMAGE_TRIAL;
use bko_base::printable;
use bko_base::readiness::{Why, trouble};
use bko_core::manifest::Rendered;
use bko_core::profile::PULL_SECRET;
use serde_json::{Value, json};

use super::{ImageOrigin, lacking, nodes, tell, text};
use crate::cluster::{ApiAnswer, Cluster, Event, RequestError};
use crate::install::clock::clock;
use crate::install::{InstallError, Installation};

const POLL: Duration = Duration::from_millis(250);

/// How long the pod may wait for a node, and for its image.
const SCHEDULING: Duration = Duration::from_secs(30);
const PULLING: Duration = Duration::from_secs(180);

/// A busy kubelet may pull before it has read a Secret. Its second attempt comes within this time.
const SECOND_ATTEMPT: Duration = Duration::from_secs(30);

enum Verdict {
    Pulled,
    Failed { node: String, why: String },
    Unknown(String),
}

/// Lets one node pull the image. One that is in no registry is tried on the nodes that may lack it.
pub(in crate::install) async fn run(cluster: &Cluster, wanted: &Installation) -> Result<(), InstallError> {
    let image = &wanted.settings.image;
    let Some(mut trial) = Trial::of(&wanted.rendered, image) else { return Ok(()) };
    // A node that has the image would hide a login that no longer works.
    let is_in_registry = match wanted.options.image {
        ImageOrigin::Pushed { .. } => true,
        ImageOrigin::Named | ImageOrigin::Remembered => trial.secret.is_some(),
        ImageOrigin::Executable => false,
    };
    if is_in_registry {
        trial.pod["spec"]["containers"][0]["imagePullPolicy"] = "Always".into();
    }
    let nodes = nodes(cluster).await?;
    if nodes.is_empty() {
        return Ok(());
    }
    tell(cluster, image, "letting a node pull it");
    let is_imported = matches!(wanted.options.image, ImageOrigin::Executable) && nodes.len() > 1;
    // The scheduler prefers a node that has the image, which would hide those that lack it.
    let suspects = if is_imported { lacking::suspects(&nodes, &trial.pod["spec"], image) } else { Vec::new() };
    if suspects.is_empty() {
        return attempt(cluster, &trial, image).await;
    }
    for node in suspects {
        trial.pod["spec"]["nodeName"] = node.into();
        attempt(cluster, &trial, image).await?;
    }
    Ok(())
}

async fn attempt(cluster: &Cluster, trial: &Trial, image: &str) -> Result<(), InstallError> {
    let verdict = trial.verdict(cluster).await;
    let removed = trial.remove(&cluster.for_cleanup()).await;
    match removed.and(verdict).map_err(InstallError::Apply)? {
        Verdict::Pulled => {}
        Verdict::Failed { node, why } => return Err(InstallError::Pull { node, image: image.to_owned(), why }),
        Verdict::Unknown(why) => {
            cluster.report(Event::Warning {
                message: format!("image: cannot determine whether the nodes can pull it: {why}"),
            });
        }
    }
    Ok(())
}

struct Trial {
    /// The path of the operator's namespace.
    namespace: String,
    pod: Value,
    /// A copy of the pull Secret that the run will write.
    secret: Option<Value>,
}

impl Trial {
    fn of(rendered: &Rendered, image: &str) -> Option<Self> {
        let namespace = &rendered.operator_namespace;
        let specs =
            rendered.objects.iter().filter_map(|object| Some((object, object.body.pointer("/spec/template/spec")?)));
        let ours = specs.filter(|(_, spec)| spec["containers"][0]["image"] == image);
        let (_, like) =
            ours.min_by_key(|(it, _)| (it.id.namespace.as_ref() != Some(namespace), it.id.kind != "Deployment"))?;
        let secret = rendered.objects.iter().find(|object| object.id.kind == "Secret" && object.id.name == PULL_SECRET);
        let secret = secret.map(|secret| {
            let (kind, data) = (&secret.body["type"], &secret.body["data"]);
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": IMAGE_TRIAL}, "type": kind, "data": data})
        });
        Some(Self { namespace: format!("/api/v1/namespaces/{namespace}"), pod: pod(like), secret })
    }

    /// The collections that it writes to, each with its object.
    fn objects(&self) -> impl Iterator<Item = (String, &Value)> {
        let all = self.secret.iter().map(|secret| ("secrets", secret)).chain([("pods", &self.pod)]);
        all.map(|(resource, object)| (format!("{}/{resource}", self.namespace), object))
    }

    /// Deletes its objects. Returns the API server's refusal, if there is one.
    async fn remove(&self, cluster: &Cluster) -> Result<Option<String>, RequestError> {
        let mut refusal = None;
        for (collection, _) in self.objects() {
            match cluster.discard(&format!("{collection}/{IMAGE_TRIAL}")).await? {
                ApiAnswer::No { code, message, .. } if code != 404 => refusal = Some(message),
                _ => {}
            }
        }
        Ok(refusal)
    }

    async fn verdict(&self, cluster: &Cluster) -> Result<Verdict, RequestError> {
        // This clears what a killed run has left, and makes nothing that could not be deleted.
        if let Some(refusal) = self.remove(cluster).await? {
            return Ok(Verdict::Unknown(refusal));
        }
        let began = clock();
        for (collection, object) in self.objects() {
            while let ApiAnswer::No { message, .. } = cluster.ask_with("try the image", &collection, object).await? {
                // A new namespace gets its service account a moment later.
                if !message.contains("serviceaccount \"default\" not found") || began.elapsed() > SCHEDULING {
                    return Ok(Verdict::Unknown(message));
                }
                cluster.within_limits("try the image", tokio::time::sleep(POLL)).await?;
            }
        }
        self.follow(cluster).await
    }

    async fn follow(&self, cluster: &Cluster) -> Result<Verdict, RequestError> {
        let path = format!("{}/pods?fieldSelector=metadata.name%3D{IMAGE_TRIAL}", self.namespace);
        let has_secrets = self.pod["spec"].get("imagePullSecrets").is_some();
        let (began, mut failing) = (clock(), None);
        let mut cause = None;
        loop {
            let list = match cluster.ask(&path).await? {
                ApiAnswer::Yes(list) => list,
                ApiAnswer::No { message, .. } => return Ok(Verdict::Unknown(message)),
            };
            let Some(pod) = list["items"].get(0) else {
                return Ok(Verdict::Unknown("the test pod was deleted".into()));
            };
            let (node, state) = (text(pod, "/spec/nodeName"), &pod["status"]["containerStatuses"][0]["state"]);
            let found = trouble(pod);
            match found.as_ref().map(|found| (&found.why, &found.detail)) {
                Some((Why::ImagePending(_), detail)) => cause = Some(detail.clone()),
                Some((Why::Image(_), detail)) => {
                    let since = *failing.get_or_insert_with(clock);
                    if !has_secrets || since.elapsed() > SECOND_ATTEMPT {
                        let why = printable::line(cause.as_ref().unwrap_or(detail), 1000);
                        return Ok(Verdict::Failed { node: node.to_owned(), why });
                    }
                }
                _ if state.get("running").or(state.get("terminated")).is_some() => return Ok(Verdict::Pulled),
                Some((Why::Config | Why::Crash(_), _)) => return Ok(Verdict::Pulled),
                Some((Why::Failed, detail)) => return Ok(Verdict::Unknown(detail.clone())),
                _ => {}
            }
            if began.elapsed() > if node.is_empty() { SCHEDULING } else { PULLING } {
                let why = found.map_or_else(|| "the test pod did not start".to_owned(), |found| found.detail);
                return Ok(Verdict::Unknown(why));
            }
            cluster.within_limits("pull the image", tokio::time::sleep(POLL)).await?;
        }
    }
}

/// A pod that is placed, admitted and pulled for like a workload's, and needs nothing of the installation.
fn pod(like: &Value) -> Value {
    let of = &like["containers"][0];
    let mut container = json!({"name": "trial", "args": ["--version"]});
    let mut spec =
        json!({"restartPolicy": "Never", "automountServiceAccountToken": false, "enableServiceLinks": false});
    let copy = |from: &Value, to: &mut Value, fields: &[&str]| {
        for (field, value) in fields.iter().filter_map(|field| Some((*field, from.get(field)?))) {
            to[field] = value.clone();
        }
    };
    copy(of, &mut container, &["image", "imagePullPolicy", "resources", "securityContext"]);
    copy(like, &mut spec, &["nodeSelector", "tolerations", "securityContext", "imagePullSecrets"]);
    if let Some(affinity) = like.pointer("/affinity/nodeAffinity") {
        spec["affinity"]["nodeAffinity"] = affinity.clone();
    }
    if let Some(secrets) = spec.get_mut("imagePullSecrets").and_then(Value::as_array_mut) {
        secrets
            .iter_mut()
            .filter(|secret| secret["name"] == PULL_SECRET)
            .for_each(|it| it["name"] = IMAGE_TRIAL.into());
    }
    spec["containers"] = json!([container]);
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": IMAGE_TRIAL}, "spec": spec})
}
