//! What a registry says of an image. IO: reads its manifests, its configuration, and layers for a named user.

use std::time::Duration;

use bko_apps_core::api::Image;
use bko_apps_core::image;
use bko_apps_core::reconcile::{ImageQuery, Unavailable};
use bko_base::json;
use bko_registry::{Class, Client, Credentials, Error, Reference, Repository};
use serde_json::Value;

use crate::layers;
use crate::registries::Registries;

const TIMEOUT: Duration = Duration::from_secs(20);
const LARGEST_CONFIG: u64 = 4 << 20;
/// What a status and each process of a release get of it.
const LARGEST_SETTINGS: usize = 16 << 10;
/// An index names any number of platforms, and they go into a status.
const MOST_ARCHITECTURES: usize = 32;

/// Reads the image at `reference`, and pins its digest in the repository `pinned`. Of an index, the image for the first
/// of `nodes` that it has is described, as if its `USER` were `user`. The image's configuration is returned with it.
pub(crate) async fn look_up(
    registries: &Client,
    reference: &Reference,
    pinned: &Repository,
    user: Option<&str>,
    configurations: &[String],
    nodes: &[String],
) -> Result<(Image, Value), Unavailable> {
    let mut credentials = configurations.iter().filter_map(|text| Credentials::from_pull_secret(text.as_bytes()));
    let credentials = credentials.find(|credentials| credentials.covers(&reference.repository));
    let client = registries.with_credentials(credentials.unwrap_or_default());
    let host = reference.repository.host();
    let late = |_| Unavailable::Away(format!("the registry \"{host}\" did not respond in time"));
    tokio::time::timeout(TIMEOUT, read(&client, reference, pinned, user, nodes)).await.map_err(late)?
}

/// The digest that a tag names now. A failure names the image.
pub(crate) async fn digest(registries: &Registries, query: &ImageQuery) -> Result<String, Unavailable> {
    let named = |why: String| format!("{}: {why}", query.reference);
    let reference = query.reference.parse::<Reference>();
    let reference = reference.map_err(|error| Unavailable::Missing(named(error.to_string())))?;
    let logins = Vec::from_iter(query.credentials.iter().map(|text| text.as_bytes().to_vec()));
    let late = |_| Unavailable::Away(named("its registry did not respond in time".into()));
    let answer = tokio::time::timeout(TIMEOUT, registries.resolve(&reference, &logins)).await.map_err(late)?;
    answer.map(|digest| digest.to_string()).map_err(|error| match classify(error) {
        Unavailable::Missing(why) => Unavailable::Missing(named(why)),
        Unavailable::Away(why) | Unavailable::RateLimited(why) => Unavailable::Away(named(why)),
    })
}

async fn read(
    client: &Client,
    reference: &Reference,
    pinned: &Repository,
    user: Option<&str>,
    nodes: &[String],
) -> Result<(Image, Value), Unavailable> {
    let repository = &reference.repository;
    let unusable = |why: &str| Unavailable::Missing(format!("\"{reference}\" {why}"));
    let named = client.manifest(reference).await.map_err(classify)?;
    let (mut manifest, mut architectures) = (named.manifest, Vec::new());
    if manifest.config.is_none() {
        for name in manifest.manifests.iter().filter_map(|entry| architecture(entry.platform.as_ref()?)) {
            if !architectures.contains(&name) && architectures.len() < MOST_ARCHITECTURES {
                architectures.push(name);
            }
        }
        let entry = nodes.iter().chain(&architectures).find_map(|name| manifest.image_for(name));
        let entry = repository.at(&entry.ok_or_else(|| unusable("has no image for Linux"))?.digest);
        manifest = client.manifest(&entry).await.map_err(classify)?.manifest;
    }
    let config = manifest.config.ok_or_else(|| unusable("is not a container image"))?;
    let config = client.blob(repository, &config, LARGEST_CONFIG).await.map_err(classify)?;
    let mut config: Value = json::from_slice(&config).map_err(|_| unusable("is not a container image"))?;
    if let (Some(user), Some(fields)) = (user, config.as_object_mut()) {
        let mut run = fields.get("config").and_then(Value::as_object).cloned().unwrap_or_default();
        run.insert("User".into(), user.into());
        fields.insert("config".into(), Value::Object(run));
    }
    if architectures.is_empty() {
        architectures.push(architecture(&config).ok_or_else(|| unusable("is not a Linux image"))?);
    }
    let pinned = pinned.at(&named.descriptor.digest).to_string();
    let mut image = image::describe(pinned, &config, used(architectures, nodes));
    if json::to_value(&image.config).to_string().len() > LARGEST_SETTINGS {
        return Err(unusable("has an ENTRYPOINT, CMD and HEALTHCHECK of more than 16 KiB: move them into a script"));
    }
    while let Some((_, file)) = image::user::unknown(&image) {
        let text = layers::file(client, repository, &manifest.layers, file).await?;
        if !image::user::resolve(&mut image, &config, &text) {
            break;
        }
    }
    Ok((image, config))
}

/// Those of an image's architectures that its pods are to use. Only a single one keeps them from any node, so where the
/// image lacks that of some nodes, it is the first of `nodes` that the image has.
fn used(architectures: Vec<String>, nodes: &[String]) -> Vec<String> {
    let (had, lacked): (Vec<_>, Vec<_>) = nodes.iter().partition(|node| architectures.contains(node));
    had.first().filter(|_| !lacked.is_empty()).map_or(architectures, |first| vec![(*first).clone()])
}

/// That of a platform or a configuration, if it is for Linux.
fn architecture(platform: &Value) -> Option<String> {
    let is_name = |name: &&str| name.len() <= 32 && name.bytes().all(|byte| byte.is_ascii_alphanumeric());
    platform["architecture"].as_str().filter(is_name).filter(|_| platform["os"] == "linux").map(str::to_owned)
}

pub(crate) fn classify(error: Error) -> Unavailable {
    if matches!(error.status(), Some(401 | 403)) {
        let cure = "store one on the Deploy page or with `bko-install app credentials set registry HOST`";
        Unavailable::Missing(format!("{error}; a private image needs a login with pull access: {cure}"))
    } else if let Error::Tls { host, why } = &error {
        let advice = match **why {
            rustls::Error::InvalidMessage(_) => format!("add \"{host}\" to the value registries.http"),
            _ => "check its certificate, and add a private CA to the value registries.caBundle".to_owned(),
        };
        Unavailable::Away(format!("{error}; ask an administrator to {advice}; the nodes must allow it too"))
    } else if matches!(error, Error::Unreachable { .. }) || error.class() == Class::Passing {
        Unavailable::Away(error.to_string())
    } else {
        Unavailable::Missing(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn retried(error: Error) -> String {
        let Unavailable::Away(message) = classify(error) else { panic!("it is not retried") };
        message
    }

    #[test]
    fn a_failed_handshake_names_the_value_that_fixes_it() {
        let message = |why: rustls::Error| retried(Error::Tls { host: "a.test:5000".into(), why: Box::new(why) });
        let plain = message(rustls::Error::InvalidMessage(rustls::InvalidMessage::InvalidContentType));
        assert!(plain.contains("add \"a.test:5000\" to the value registries.http"), "{plain}");
        let private = message(rustls::Error::InvalidCertificate(rustls::CertificateError::UnknownIssuer));
        assert!(private.contains("registries.caBundle") && !private.contains("registries.http"), "{private}");
    }

    #[test]
    fn pods_go_to_no_node_whose_architecture_the_image_lacks() {
        let list = |names: &str| Vec::from_iter(names.split_whitespace().map(str::to_owned));
        for (image, nodes, want) in [
            ("amd64 arm64", "", "amd64 arm64"),
            ("amd64 arm64", "amd64", "amd64 arm64"),
            ("amd64 arm64", "arm64 amd64", "amd64 arm64"),
            ("386 amd64", "arm64 amd64", "amd64"),
            ("amd64 arm64", "s390x arm64 amd64", "arm64"),
            ("386 amd64", "arm64", "386 amd64"),
        ] {
            assert_eq!(used(list(image), &list(nodes)), list(want), "{image} on {nodes}");
        }
    }
}
