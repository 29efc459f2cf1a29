//! The wildcard by DNS-01: the solver that the values name, and the issuer that follows from it. Pure.

use bko_base::printable;
use bko_base::value::{Format, Rule};
use bko_core::profile::Values;
use serde_json::{Map, Value};
use sha2::{Digest as _, Sha256};

pub(super) const SOLVER: Format = Format { name: "dns01", rule: Rule::Map(solver) };

const NAME: &str = "edge.certificates.certManager.name";
/// Those that are built into cert-manager.
const PROVIDERS: [&str; 9] =
    ["acmeDNS", "akamai", "azureDNS", "cloudDNS", "cloudflare", "digitalocean", "rfc2136", "route53", "webhook"];
/// How the names of fields end that hold a credential itself.
const CREDENTIALS: [&str; 8] =
    ["secret", "secretref", "token", "password", "apikey", "secretaccesskey", "privatekey", "credentials"];

/// Names the issuer that `manifests/edge/issuer.yaml.j2` makes. cert-manager orders again only if the issuer's name
/// changes, so each directory has its own.
pub(super) fn brings(values: &Values) -> Vec<(&'static str, Value)> {
    let text = |name: &str| values.get(name).and_then(Value::as_str).unwrap_or_default();
    let solver = values.get("edge.certificates.dns01").and_then(Value::as_object);
    if solver.is_none_or(Map::is_empty) || !text(NAME).is_empty() {
        return Vec::new();
    }
    let directory = Sha256::digest(text("edge.certificates.acme.directory"));
    vec![
        (NAME, format!("bko-edge-{}", hex::encode(&directory[..4])).into()),
        ("edge.certificates.certManager.kind", "ClusterIssuer".into()),
        ("edge.certificates.certManager.group", "cert-manager.io".into()),
        ("edge.certificates.certManager.wildcard", true.into()),
    ]
}

/// Beyond references to Secrets, the fields of a provider are cert-manager's to judge. No error shows a value.
fn solver(fields: &Map<String, Value>) -> Result<(), String> {
    if let Some(field) = credential(fields) {
        return Err(format!(
            "\"{}\" contains a plain-text credential, and values are stored in the cluster: put it into a \
                 Secret in cert-manager's namespace, and refer to it in the provider's field that ends in \
                 SecretRef, as {{name: SECRET, key: KEY}}",
            printable::line(&field, 200)
        ));
    }
    let providers = Vec::from_iter(fields.iter().filter(|(name, _)| *name != "cnameStrategy"));
    if fields.is_empty() {
        return Ok(());
    }
    if let [(name, Value::Object(settings))] = providers[..] {
        return provider(name, settings);
    }
    let names = Vec::from_iter(fields.keys());
    let example = "{rfc2136: {nameserver: …}}";
    Err(format!("expected one provider with its settings, such as {example}, found the keys {names:?}"))
}

fn provider(name: &str, settings: &Map<String, Value>) -> Result<(), String> {
    if !PROVIDERS.contains(&name) {
        let name = printable::line(name, 200);
        let hint = match PROVIDERS.iter().find(|known| known.eq_ignore_ascii_case(&name)) {
            Some(known) => format!("did you mean \"{known}\"?"),
            None if name == "dns01" => "remove that level, and start with the provider".to_owned(),
            None => format!("expected one of {}; others go through webhook", PROVIDERS.join(", ")),
        };
        return Err(format!("\"{name}\" is not a cert-manager provider: {hint}"));
    }
    // Only this one can take all from the surroundings of cert-manager's pod.
    if settings.is_empty() && name != "route53" {
        return Err(format!("\"{name}\" has no settings: add those that cert-manager documents for it"));
    }
    // Only the first level: what is below the `config` of a webhook has that webhook's own form.
    for (field, value) in settings.iter().filter(|(field, _)| field.to_ascii_lowercase().ends_with("secretref")) {
        let path = format!("{name}.{}", printable::line(field, 200));
        if !field.ends_with("SecretRef") {
            return Err(format!("\"{path}\" is misspelt: expected a name that ends in SecretRef"));
        }
        let has = |part: &str| value[part].as_str().is_some_and(|text| !text.is_empty());
        if !(has("name") && has("key") && value.as_object().is_some_and(|parts| parts.len() == 2)) {
            return Err(format!(
                "\"{path}\" must be {{name: SECRET, key: KEY}}, two strings and nothing else; the Secret is \
                     always in cert-manager's namespace"
            ));
        }
    }
    Ok(())
}

/// The path of the first.
fn credential(fields: &Map<String, Value>) -> Option<String> {
    fields.iter().find_map(|(name, value)| match value {
        Value::Object(inner) => credential(inner).map(|path| format!("{name}.{path}")),
        Value::Array(items) => {
            items.iter().filter_map(Value::as_object).find_map(credential).map(|path| format!("{name}.{path}"))
        }
        Value::String(_) => {
            let word = name.replace(['_', '-'], "").to_ascii_lowercase();
            CREDENTIALS.iter().any(|end| word.ends_with(end)).then(|| name.clone())
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_solver_has_one_provider_and_only_names_its_secrets() {
        let named = json!({"name": "dns", "key": "secret"});
        for (given, want) in [
            (json!({}), ""),
            (json!({"cnameStrategy": "Follow", "rfc2136": {"tsigKeyName": "a", "tsigSecretSecretRef": named}}), ""),
            (json!({"route53": {}}), ""),
            (json!({"webhook": {"config": {"secretName": "dns", "secretKey": "api-key"}}}), ""),
            (
                json!({"cloudflare": {"apiToken": "hunter2"}}),
                "\"cloudflare.apiToken\" contains a plain-text credential",
            ),
            (json!({"rfc2136": {"tsigSecretSecretRef": "hunter2"}}), "\"rfc2136.tsigSecretSecretRef\" contains a"),
            (json!({"webhook": {"config": {"zones": [{"api_key": "hunter2"}]}}}), "\"webhook.config.zones.api_key\""),
            (json!({"cloudflare": {"apiTokenSecretRef": named}}), ""),
            (json!({"webhook": {"config": {"keySecretRef": {"name": "dns", "namespace": "a"}}}}), ""),
            (json!({"Cloudflare": {}}), "\"Cloudflare\" is not a cert-manager provider: did you mean \"cloudflare\""),
            (json!({"hetzner": {}}), "\"hetzner\" is not a cert-manager provider: expected one of acmeDNS, "),
            (json!({"dns01": {"route53": {}}}), "\"dns01\" is not a cert-manager provider: remove that level"),
            (json!({"cloudflare": {}}), "\"cloudflare\" has no settings"),
            (json!({"cloudflare": {"apiTokenSecretref": named}}), "\"cloudflare.apiTokenSecretref\" is misspelt"),
            (json!({"acmeDNS": {"accountSecretRef": {"name": "hunter2"}}}), "\"acmeDNS.accountSecretRef\" must be"),
            (
                json!({"acmeDNS": {"accountSecretRef": {"name": "dns", "key": "a", "namespace": "b"}}}),
                "\"acmeDNS.accountSecretRef\" must be",
            ),
            (json!({"cloudflare": "hunter2"}), "expected one provider"),
            (json!({"cnameStrategy": "Follow"}), "expected one provider"),
            (json!({"route53": {}, "cloudDNS": {}}), "expected one provider"),
        ] {
            let said = solver(given.as_object().unwrap()).err().unwrap_or_default();
            assert!(said.starts_with(want) && said.is_empty() == want.is_empty(), "{given}: {said}");
            assert!(!said.contains("hunter2"), "{said}");
        }
    }
}
