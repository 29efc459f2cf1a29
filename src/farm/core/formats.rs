//! Formats of the farm's values. Each is checked by the parser that will read the value. Pure.

use std::net::IpAddr;

use bko_base::value::{Format, Rule, placement};
use bko_identity_core::authorities;
use serde_json::{Map, Value};

use crate::cold_cache::address;
use crate::defaults::ProjectDefaults;
use crate::domains::Domains;
use crate::identity::allowlist::Pattern;
use crate::identity::config::{check_event, check_providers};
use crate::scheduling::Scheduling;

/// All of them.
pub const FORMATS: &[Format] = &[
    Format::text("pattern", "\"*\", \"host/owner/*\" or \"host/owner/repository\"", |text| {
        Ok(text.parse::<Pattern>().is_ok())
    }),
    Format { name: "factor", rule: Rule::Number("a number from 1.01 to 10", |text| Ok(percent(text).is_some())) },
    Format::text("event", "an event such as issue_comment", |text| check_event(text).map(|()| true)),
    Format::text("authorities", AUTHORITIES, certificates),
    Format::text("s3-name", "a bucket or region name", |text| address::name(text).map(|_| true)),
    Format::text("url", "a URL", |text| address::url(text).map(|_| true)),
    Format::text("reserved-address", RESERVED, |text| Ok(is_reserved_address(text))),
    Format { name: "providers", rule: Rule::List(providers) },
    Format { name: "domains", rule: Rule::List(domains) },
    Format { name: "rules", rule: Rule::List(rules) },
    Format { name: "scheduling", rule: Rule::Map(scheduling) },
];

const AUTHORITIES: &str = "at least one usable certificate in PEM";

fn certificates(text: &str) -> Result<bool, String> {
    // The text is a whole file, too long for a message.
    if text.is_empty() || authorities::check(text).is_ok() {
        Ok(true)
    } else {
        Err(format!("expected {AUTHORITIES}, found none"))
    }
}

const RESERVED: &str = "an address such as 192.0.2.1, or AWS allocation IDs such as eipalloc-0a1b,eipalloc-2c3d";

fn is_reserved_address(text: &str) -> bool {
    let is_hex = |id: &str| !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    let is_allocation = |id: &str| id.strip_prefix("eipalloc-").is_some_and(is_hex);
    text.is_empty() || text.parse::<IpAddr>().is_ok() || text.split(',').all(is_allocation)
}

fn providers(items: &[Value]) -> Result<(), String> {
    check_providers(items).map_err(|faults| {
        let faults = faults.iter().map(|(position, what)| format!("an invalid one at item {position}: {what}"));
        format!("expected identity providers, found {}", faults.collect::<Vec<_>>().join("; "))
    })
}

fn domains(items: &[Value]) -> Result<(), String> {
    if items.is_empty() {
        return Ok(());
    }
    let names = items.iter().filter_map(Value::as_str).map(str::to_owned).collect();
    Domains::new(names).map(drop).map_err(|error| error.to_string())
}

fn rules(items: &[Value]) -> Result<(), String> {
    ProjectDefaults::from_values(items).map(drop).map_err(|fault| fault.to_string())
}

fn scheduling(map: &Map<String, Value>) -> Result<(), String> {
    let raw = Value::Object(map.clone());
    raw.to_string().parse::<Scheduling>().map_err(|error| error.to_string())?;
    placement::check(&raw)
}

/// A factor from 1.01 to 10, in percent.
pub fn percent(factor: &str) -> Option<u64> {
    let factor = factor.parse::<f64>().ok().filter(|factor| (1.01..=10.0).contains(factor))?;
    Some((factor * 100.0).round() as u64)
}

#[cfg(test)]
mod tests {
    use bko_base::value::ValueSpec;
    use serde_json::json;

    use super::*;

    #[test]
    fn each_format_takes_what_it_should_and_says_what_it_wants() {
        let table: &[(&str, Value, Result<Value, &str>)] = &[
            (
                "type: list, items: string, format: pattern",
                json!(["github.com/acme/*", "github.com/ac*"]),
                Err(
                    "expected \"*\", \"host/owner/*\" or \"host/owner/repository\", found \"github.com/ac*\" as item 1",
                ),
            ),
            (
                "type: list, items: map, format: providers",
                json!([{"type": "github"}, {"type": "forgejo"}]),
                Err(
                    "expected identity providers, found an invalid one at item 1: issuer: is missing; type \"forgejo\" needs it",
                ),
            ),
            ("type: list, items: map, format: providers", json!([{"type": "github"}]), Ok(json!([{"type": "github"}]))),
            (
                "type: list, items: map, format: providers",
                json!([{"type": "github", "issuer": "https://ghes.acme.example/_services/token"}]),
                Ok(json!([{"type": "github", "issuer": "https://ghes.acme.example/_services/token"}])),
            ),
            (
                "type: list, items: string, format: event",
                json!(["issue_comment", "deployment"]),
                Ok(json!(["issue_comment", "deployment"])),
            ),
            ("type: list, items: string, format: event", json!(["push"]), Err("push is always trusted as item 0")),
            (
                "type: list, items: map, format: providers",
                json!([{"type": "github", "caFile": "/ca.pem"}]),
                Err(
                    "expected identity providers, found an invalid one at item 0: caFile: this file is not mounted in a cluster; put the CA certificate into oidc.caBundle",
                ),
            ),
            ("type: string, format: authorities", json!(""), Ok(json!(""))),
            (
                "type: string, format: authorities",
                json!("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"),
                Err("expected at least one usable certificate in PEM, found none"),
            ),
            ("type: map, format: scheduling", json!({"pinArch": false}), Ok(json!({"pinArch": false}))),
            (
                "type: map, format: scheduling",
                json!({"nodeSelector": {"a": 1}}),
                Err("nodeSelector.a: expected a string in quotes, found 1"),
            ),
        ];
        for (yaml, value, expected) in table {
            let spec: ValueSpec =
                bko_base::yaml::from_str(&format!("{{default: null, description: d, {yaml}}}")).unwrap();
            assert_eq!(spec.bind(FORMATS).unwrap().accept(value), expected.clone().map_err(str::to_owned), "{yaml}");
        }
    }
}
