//! A pod that pulls an image as our workloads will. Only a kubelet knows the registries, mirrors and credentials of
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

/// No image has this program, so a third party's image is pulled, but none of its code runs.
const ABSENT_PROGRAM: &str = "/bko-install-only-pulls-this-image";

enum Verdict {
    Pulled,
    Failed { node: String, why: String },
    Unknown(String),
}

/// Lets one node pull our own image. One that is in no registry is tried on the nodes that may lack it.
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
        return trial.run(cluster).await;
    }
    for node in suspects {
        trial.pod["spec"]["nodeName"] = node.into();
        trial.run(cluster).await?;
    }
    Ok(())
}

/// The pod that pulls one image.
pub(super) struct Trial {
    /// The path of its namespace.
    namespace: String,
    pod: Value,
    /// A copy of the pull Secret that the run will write.
    secret: Option<Value>,
}

impl Trial {
    /// The trial of our own image, in the operator's namespace.
    fn of(rendered: &Rendered, image: &str) -> Option<Self> {
        let namespace = &rendered.operator_namespace;
        let specs =
            rendered.objects.iter().filter_map(|object| Some((object, object.body.pointer("/spec/template/spec")?)));
        let ours = specs.filter(|(_, spec)| spec["containers"][0]["image"] == image);
        let (_, like) =
            ours.min_by_key(|(it, _)| (it.id.namespace.as_ref() != Some(namespace), it.id.kind != "Deployment"))?;
        let secret = rendered.objects.iter().find(|object| object.id.kind == "Secret" && object.id.name == PULL_SECRET);
        let mut trial = Self::new(namespace, like, &like["containers"][0], secret.map(|secret| &*secret.body));
        trial.pod["spec"]["containers"][0]["args"] = json!(["--version"]);
        Some(trial)
    }

    /// The trial of one container of an installed workload, whose new pod spec is `like`.
    pub(super) fn of_container(
        namespace: &str,
        like: &Value,
        container: &Value,
        secret: Option<&Value>,
        node: Option<&str>,
    ) -> Self {
        let mut trial = Self::new(namespace, like, container, secret);
        let spec = &mut trial.pod["spec"];
        // A service account can bring pull Secrets too.
        copy(like, spec, &["serviceAccountName"]);
        if let Some(node) = node {
            spec["nodeName"] = node.into();
        }
        spec["containers"][0]["command"] = json!([ABSENT_PROGRAM]);
        // It must fit beside the pod that still runs, and a quota may demand limits.
        spec["containers"][0]["resources"] =
            json!({"requests": {"cpu": "1m", "memory": "16Mi"}, "limits": {"cpu": "100m", "memory": "32Mi"}});
        trial
    }

    /// `secret` is the manifest of a pull Secret that may not be written yet. The pod uses a copy of it.
    fn new(namespace: &str, like: &Value, container: &Value, secret: Option<&Value>) -> Self {
        let mut pod = pod(like, container);
        let mut copied = None;
        if let Some(secret) = secret {
            let used = pod["spec"].get_mut("imagePullSecrets").and_then(Value::as_array_mut).into_iter().flatten();
            for reference in used.filter(|reference| reference["name"] == secret["metadata"]["name"]) {
                reference["name"] = IMAGE_TRIAL.into();
            }
            let mut body = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": IMAGE_TRIAL}});
            copy(secret, &mut body, &["type", "data", "stringData"]);
            copied = Some(body);
        }
        Self { namespace: format!("/api/v1/namespaces/{namespace}"), pod, secret: copied }
    }

    /// Fails if the node cannot pull the image.
    pub(super) async fn run(&self, cluster: &Cluster) -> Result<(), InstallError> {
        let verdict = self.verdict(cluster).await;
        let removed = self.remove(&cluster.for_cleanup()).await;
        match removed.and(verdict).map_err(InstallError::Apply)? {
            Verdict::Pulled => {}
            Verdict::Failed { node, why } => {
                let image = text(&self.pod, "/spec/containers/0/image").to_owned();
                return Err(InstallError::Pull { node, image, why });
            }
            Verdict::Unknown(why) => {
                cluster.report(Event::Warning {
                    message: format!("image: cannot determine whether the nodes can pull it: {why}"),
                });
            }
        }
        Ok(())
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
fn pod(like: &Value, of: &Value) -> Value {
    let mut container = json!({"name": "trial"});
    let mut spec =
        json!({"restartPolicy": "Never", "automountServiceAccountToken": false, "enableServiceLinks": false});
    copy(of, &mut container, &["image", "imagePullPolicy", "resources", "securityContext"]);
    copy(like, &mut spec, &["nodeSelector", "tolerations", "securityContext", "imagePullSecrets"]);
    if let Some(affinity) = like.pointer("/affinity/nodeAffinity") {
        spec["affinity"]["nodeAffinity"] = affinity.clone();
    }
    spec["containers"] = json!([container]);
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": IMAGE_TRIAL}, "spec": spec})
}

fn copy(from: &Value, to: &mut Value, fields: &[&str]) {
    for (field, value) in fields.iter().filter_map(|field| Some((*field, from.get(field)?))) {
        to[field] = value.clone();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_party_s_image_is_pulled_with_the_new_login_and_never_run() {
        let container = json!({
            "image": "traefik:4", "imagePullPolicy": "Always", "args": ["--serve"], "ports": [{"hostPort": 443}],
            "securityContext": {"runAsNonRoot": true},
        });
        let like = json!({"imagePullSecrets": [{"name": "new"}, {"name": "old"}], "volumes": [{"name": "data"}]});
        let secret = json!({"metadata": {"name": "new"}, "type": "kubernetes.io/dockerconfigjson", "data": {"a": "b"}});
        let trial = Trial::of_container("edge", &like, &container, Some(&secret), Some("box"));
        let (spec, pulling) = (&trial.pod["spec"], &trial.pod["spec"]["containers"][0]);
        assert_eq!(spec["nodeName"], "box");
        assert_eq!(spec["imagePullSecrets"], json!([{"name": IMAGE_TRIAL}, {"name": "old"}]));
        assert_eq!(trial.secret.as_ref().unwrap()["data"], secret["data"]);
        assert_eq!(pulling["command"], json!([ABSENT_PROGRAM]));
        for field in ["image", "imagePullPolicy", "securityContext"] {
            assert_eq!(pulling[field], container[field]);
        }
        assert!(spec["volumes"].is_null() && pulling["ports"].is_null() && pulling["args"].is_null());
    }
}
