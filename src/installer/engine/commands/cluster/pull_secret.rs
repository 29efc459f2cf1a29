//! The installer's own pull Secret, in every namespace where our pods run.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bko_base::error::{failed, refused};
use bko_base::object::{Live, Object, ObjectId};
use bko_core::family;
use bko_core::manifest::{Rendered, common_labels};
use bko_core::preflight::access::pod_namespaces;
use bko_core::profile::{MAKE_PULL_SECRET, PULL_SECRET};
use bko_registry::{Credentials, Reference, Repository};
use serde_json::{Value, json};

use super::bundle::Wanted;
use crate::cli::exit::{Code, Failure};
use crate::cli::session;
use crate::cluster::{ApiAnswer, Cluster, Event};
use crate::install::InstallError;

const KEY: &str = ".dockerconfigjson";

/// An annotation on any object of a namespace in which a controller makes our pods. No tenant may have access there.
const NEEDS_PULL_SECRET: &str = "bko-install/needs-pull-secret";

/// The users under which the clouds' helpers give out tokens that last for hours.
const SHORT_LIVED: [&str; 4] = ["AWS", "oauth2accesstoken", "_dcgcloud_token", "00000000-0000-0000-0000-000000000000"];

/// Adds the Secrets. A login that the cluster has stays unless `renew` is set, whoever runs the installer.
pub(super) async fn add(
    cluster: &Cluster,
    wanted: &mut Wanted,
    docker: &Credentials,
    renew: bool,
) -> Result<(), Failure> {
    let image = wanted.settings.image.parse::<Reference>().map_err(|error| Failure::new(Code::Usage, error))?;
    let rendered = &mut wanted.rendered;
    let mut namespaces = pod_namespaces(rendered, &family::requirements(cluster.families(), rendered));
    namespaces.extend(rendered.objects.iter().filter_map(namespace_of_later_pods));
    let mut stored = Vec::new();
    for namespace in &namespaces {
        stored.push(live(cluster, namespace).await?);
    }
    let covers = |data: &&String| {
        let credentials = STANDARD.decode(data).ok().and_then(|json| Credentials::from_pull_secret(&json));
        !renew && credentials.is_some_and(|credentials| credentials.covers(&image.repository))
    };
    let any = match (stored.iter().flatten().find(covers), stored.iter().flatten().next()) {
        (Some(data), _) => data.clone(),
        (None, Some(_)) if !renew => {
            let error = format!("Secret {PULL_SECRET} has no login for \"{}\"", image.repository.host());
            let hint = format!(
                "add Docker's login with --make-pull-secret, or disable the pull Secret: --set \
                 {MAKE_PULL_SECRET}=false"
            );
            return Err(refused(error).hint(hint));
        }
        (None, earlier) => with_login(cluster, docker, &image.repository, earlier).await?,
    };
    for (namespace, stored) in namespaces.iter().zip(&stored) {
        rendered.objects.extend(secret(rendered, namespace, stored.as_ref().filter(covers).unwrap_or(&any)));
    }
    Ok(())
}

/// The object's namespace, if a schedule or a controller will make our pods there.
pub(super) fn namespace_of_later_pods(object: &Object) -> Option<String> {
    let is_marked = Live(&object.body).annotation(NEEDS_PULL_SECRET) == Some("true");
    object.id.namespace.clone().filter(|_| is_marked || object.id.kind == "CronJob")
}

/// The encoded data of a live Secret.
async fn live(cluster: &Cluster, namespace: &str) -> Result<Option<String>, Failure> {
    let answer = cluster.ask(&format!("/api/v1/namespaces/{namespace}/secrets/{PULL_SECRET}")).await;
    Ok(match answer.map_err(|error| session::failure(InstallError::Apply(error)))? {
        ApiAnswer::Yes(secret) => secret["data"][KEY].as_str().map(str::to_owned),
        ApiAnswer::No { .. } => None,
    })
}

/// The `earlier` data with Docker's login for this one registry. Other logins stay, since a rollback may need them.
async fn with_login(
    cluster: &Cluster,
    docker: &Credentials,
    repository: &Repository,
    earlier: Option<&String>,
) -> Result<String, Failure> {
    let host = repository.host();
    let Some((user, password)) = docker.password(repository).await? else {
        let error = format!("cannot create the pull Secret: Docker has no user and password for \"{host}\"");
        let hint = format!("run `docker login {host}`; if the nodes need no login, use --set {MAKE_PULL_SECRET}=false");
        return Err(failed(error).hint(hint));
    };
    if SHORT_LIVED.contains(&user.as_str()) {
        let message = format!(
            "the login for \"{host}\" is a token that expires within hours: let the nodes pull with their cloud's \
             identity, and set {MAKE_PULL_SECRET}=false"
        );
        cluster.report(Event::Warning { message });
    }
    let key = if host == "docker.io" { "https://index.docker.io/v1/" } else { host };
    let earlier = earlier.and_then(|data| bko_base::json::from_slice::<Value>(&STANDARD.decode(data).ok()?).ok());
    let mut auths = earlier.and_then(|config| config.get("auths")?.as_object().cloned()).unwrap_or_default();
    auths.insert(key.to_owned(), json!({"auth": STANDARD.encode(format!("{user}:{password}"))}));
    Ok(STANDARD.encode(json!({"auths": auths}).to_string()))
}

/// It belongs to the first component that has the namespace, or something in it. The login may be able to push, so a
/// namespace that only own components use gets none.
fn secret(rendered: &Rendered, namespace: &str, data: &str) -> Option<Object> {
    let mut ours = rendered.objects.iter().filter(|object| !bko_core::manifest::is_own(object));
    let Object { component, runlevel, .. } = ours.find(|Object { id, .. }| {
        id.namespace.as_deref() == Some(namespace) || (id.kind == "Namespace" && id.name == namespace)
    })?;
    let body = json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": PULL_SECRET, "namespace": namespace, "labels": common_labels(component)},
        "type": "kubernetes.io/dockerconfigjson",
        "data": {KEY: data},
    });
    Some(Object {
        id: ObjectId::core("Secret", Some(namespace), PULL_SECRET),
        component: component.clone(),
        runlevel: *runlevel,
        body: Arc::new(body),
        source: format!("value \"{MAKE_PULL_SECRET}\""),
    })
}
