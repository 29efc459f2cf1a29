//! Every value of the installer and what each profile sets, from the bundle.

use std::collections::BTreeMap;

use bko_base::value::{Type, ValueSpec};
use bko_core::bundle::Bundle;
use bko_core::profile::{self, Request, Source, Values};
use bko_install::PLATFORM;
use serde_json::Value;

use super::{Page, in_code};

/// Headings, each with the beginnings of its values' names. The longest beginning wins.
const SECTIONS: [(&str, &[&str]); 17] = [
    ("Installation", &["image", "images", "imagePullSecrets", "namespaces", "cloud", "spread", "leaderElection"]),
    ("Upgrades", &["upgrades"]),
    ("Network", &["clusterDomain", "network", "networkPolicy", "proxy"]),
    ("Farm: server and routing API", &["farm", "server", "api", "routeWait", "maxColdStarts"]),
    ("Farm: identity and certificates", &["auth", "oidc", "identity", "certs"]),
    (
        "Farm: projects and daemons",
        &["projects", "daemon", "forks", "adaptiveIdle", "maxBuildSeconds", "unusedEntrySeconds", "warmPool"],
    ),
    ("Farm: caches", &["cache", "storage", "autoGrow", "snapshots", "sweep", "expiry", "lostNodes", "s3"]),
    ("Farm: registries and mirror", &["registries", "mirror"]),
    ("Farm: gateway", &["gateway"]),
    ("Farm: build history", &["insight"]),
    ("Apps", &["apps"]),
    ("Apps: registry and nodes", &["apps.registry", "apps.privateImages", "apps.nodes"]),
    ("Apps: routing and edge", &["apps.routing", "edge"]),
    ("Console", &["console"]),
    ("Delivery", &["delivery"]),
    ("Backups", &["backup", "drill", "drillComponents"]),
    ("Monitoring and notifications", &["monitors", "prometheus", "notify"]),
];

/// The beginning that a name has, and its heading.
fn section(name: &str) -> (&'static str, &'static str) {
    let begins = |start: &str| name.strip_prefix(start).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'));
    let starts = SECTIONS.iter().flat_map(|(heading, starts)| starts.iter().map(move |start| (*start, *heading)));
    let longest = starts.filter(|(start, _)| begins(start)).max_by_key(|(start, _)| start.len());
    longest.unwrap_or_else(|| panic!("SECTIONS has no heading for the value {name}"))
}

/// A value as `--set` and files take it, with one line for each entry of a list or map of several.
fn shown(value: &Value) -> String {
    let plain = |value: &Value| match value {
        Value::String(text) if !text.is_empty() => text.clone(),
        _ => value.to_string().replace("\":", "\": ").replace(",\"", ", \""),
    };
    let lines = match value {
        Value::Object(map) if !map.is_empty() => map.iter().map(|(key, it)| format!("{key}: {}", plain(it))).collect(),
        Value::Array(items) if items.iter().any(Value::is_object) => items.iter().map(plain).collect(),
        _ => vec![plain(value)],
    };
    Vec::from_iter(lines.iter().map(|line| format!("`{line}`"))).join("<br>")
}

fn type_name(spec: &ValueSpec) -> String {
    let unit = if spec.kind == Type::Duration { "s" } else { "" };
    let name = match (spec.kind, spec.items) {
        (Type::Enum, _) => in_code(&spec.choices),
        (_, Some(Type::Enum)) => format!("{} of {}", spec.kind, in_code(&spec.choices)),
        _ => spec.type_name(),
    };
    match (spec.min, spec.max) {
        (Some(min), Some(max)) => format!("{name}, {min}{unit} to {max}{unit}"),
        (Some(min), None) => format!("{name}, at least {min}{unit}"),
        (None, Some(max)) => format!("{name}, at most {max}{unit}"),
        (None, None) => name,
    }
}

/// A description is plain text, in which Markdown must find no emphasis and no tag.
fn escaped(text: &str) -> String {
    text.replace('*', "\\*").replace('<', "\\<")
}

fn values_table(page: &mut Page, bundle: &Bundle, heading: &str) {
    let earlier: BTreeMap<_, _> = bundle.components.values().flat_map(|it| &it.earlier_defaults).collect();
    let mut own = Vec::from_iter(bundle.values.iter().filter(|(name, _)| section(name).1 == heading));
    // Within a component the order stays, since a description may refer to the one before it.
    own.sort_by_key(|(name, declared)| (section(name).0, declared.owner != section(name).0));
    let rows = own.into_iter().map(|(name, declared)| {
        let (spec, mut meaning) = (&declared.spec, escaped(&declared.spec.description));
        if let Some(value) = earlier.get(name) {
            meaning += &format!(". An installation that began before this default keeps {}", shown(value));
        }
        [format!("`{name}`"), type_name(spec), shown(&spec.default), meaning]
    });
    page.table(["Value", "Type", "Default", "Meaning"], rows);
}

fn resolved(bundle: &Bundle, name: &str, set: &[&str]) -> Values {
    let request = Request { set: set.iter().map(|&it| it.to_owned()).collect(), ..Request::named(name, "i:1") };
    profile::resolve(bundle, &request).unwrap().1
}

fn profile_table(page: &mut Page, bundle: &Bundle, name: &str, description: &str) {
    let file: Value = serde_yaml::from_str(&bundle.profiles[name]).unwrap();
    let base = file["extends"].as_str().map(|base| format!(" It extends [`{base}`](#{base})."));
    page.block(&format!("### `{name}`"));
    page.paragraph(&format!("{}.{}", escaped(description), base.unwrap_or_default()));
    let (values, own) = (resolved(bundle, name, &[]), format!("profiles/{name}.yaml:"));
    let set = values.iter().filter(|(_, it)| it.source.to_string().starts_with(&own));
    let rows = Vec::from_iter(set.map(|(name, it)| [format!("`{name}`"), shown(&it.value)]));
    assert_eq!(rows.is_empty(), file["values"].is_null(), "{name}");
    if !rows.is_empty() {
        page.table(["Value", "Set to"], rows);
    }
}

#[test]
fn the_page_has_every_value_and_every_profile() {
    let (bundle, mut page) = (PLATFORM.bundle().unwrap(), Page::new("values", "Installer values"));
    page.paragraph(
        "This page lists every value that you can give with `--set NAME=VALUE` or in a values file, and what \
         [each profile](#profiles) sets. [Profiles and values](../operate/profiles.md) explains how they combine, and \
         `bko-install profile show NAME` prints the result. A duration is written as `90s` or `1h 30m`, a quantity as \
         `500m`, and a size as `512Mi`. An image needs a digest, or a tag other than `latest`.",
    );
    page.paragraph(
        "A first `cluster init` also reads some values from the cluster. It sets `cache.keepFreePct` to 18 if the \
         storage class ignores sizes, as `local-path` does. For apps on one server, it sets `daemon.limits.memory` to \
         3/8 of the server's memory, and at least 512 MiB, and it turns `apps.buckets.startOnFirstUse` on. \
         Every `cluster init` reads `network.nodeNetworks` again.",
    );
    for (heading, _) in SECTIONS {
        page.block(&format!("## {heading}"));
        values_table(&mut page, bundle, heading);
    }
    page.block("## What `apps.enabled` adds");
    page.paragraph("With apps, these values of the farm are set or extended in any profile. A list keeps your items.");
    let with_apps = resolved(bundle, "default", &["apps.enabled=true"]);
    let brought = with_apps.iter().filter(|(_, it)| matches!(it.source, Source::Brought { by: "apps", .. }));
    page.table(["Value", "Gets"], brought.map(|(name, it)| [format!("`{name}`"), shown(&it.value)]));
    page.paragraph(
        "An `oidc.repoAllowlist` that is not empty also gets `apps/*`, and with `edge.hostPorts`, \
         `network.serverAddresses` gets `edge.publicAddress`.",
    );
    page.block("## Profiles");
    for (name, description) in profile::list(bundle).unwrap() {
        profile_table(&mut page, bundle, &name, &description);
    }
    page.block("## Retired values");
    page.paragraph("These are accepted with a warning, and change nothing.");
    let retired = bundle.retired.iter().map(|(name, instead)| [format!("`{name}`"), escaped(instead)]);
    page.table(["Value", "What to do"], retired);
    page.is_current();
}
