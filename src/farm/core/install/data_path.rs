//! What a certificate for each daemon needs of an installation: `identity.dataPath: project`. Pure.

use bko_core::manifest::Rendered;
use bko_core::preflight::Finding;
use bko_core::preflight::requirements::{Listed, Observed};
use bko_core::profile::{Source, Values};
use serde_json::{Value, json};

use super::check;
use crate::certificates::AUTHORITY_SECRET;
use crate::settings::Settings;

const DATA_PATH: &str = "identity.dataPath";
const SEED: &str = "identity.seedSecret";

/// The values that follow from the user's, unless the user has set them too.
pub(super) fn brings(values: &Values) -> Vec<(&'static str, Value)> {
    let is = |name: &str, value: Value| values.get(name) == Some(&value);
    let is_unset = values.iter().any(|(name, entry)| name == DATA_PATH && entry.source == Source::Default);
    if is_unset && is("auth.open", json!(true)) {
        // An open API would give every daemon's certificate to anybody. The shared one is all that keeps them out.
        vec![(DATA_PATH, json!("shared"))]
    } else if is(DATA_PATH, json!("project")) && !is("certs.mode", json!("self")) && is(SEED, json!("")) {
        // Without the CA's key in the cluster, the certificates of clients need a seed of their own.
        vec![(SEED, json!("buildkit-operator-seed"))]
    } else {
        Vec::new()
    }
}

/// The API paths of the Secrets of the CA and of the daemons' certificate, if the server needs the CA's key. The
/// answers say only whether they exist.
pub(super) fn secrets(rendered: &Rendered, settings: &Settings) -> Option<[String; 2]> {
    let both = [
        (rendered.operator_namespace.as_str(), AUTHORITY_SECRET),
        (settings.namespace.as_str(), settings.certs_secret.as_str()),
    ];
    let path = |(namespace, name): (&str, &str)| format!("/api/v1/namespaces/{namespace}/secrets/{name}");
    settings.signs_daemons().then(|| both.map(path))
}

/// Refuses certificates of a CA that is kept elsewhere, such as those that were taken over from buildkit-operator.
pub(super) fn finding(rendered: &Rendered, settings: &Settings, observed: &Observed) -> Option<Finding> {
    let [authority, daemons] = secrets(rendered, settings)?;
    matches!((observed.list(&authority), observed.list(&daemons)), (Listed::Unserved, Listed::Items(_))).then(|| {
        check::CLIENT_CERTIFICATE.fail(
            "each daemon gets its own certificate, but the key of the farm's CA is not in the cluster",
            "if your CI uses the clients of buildkit-operator, run `bko-install cluster init --set \
             identity.dataPath=shared`; otherwise store the CA as docs/operate/certificates.md shows, or keep your \
             certificates with `--set certs.mode=provided`",
        )
    })
}
