//! The rules that each manifest must keep by itself. Pure.

use std::collections::{BTreeMap, BTreeSet};

use bko_base::dns;

use super::document::Document;
use super::lint::Parsed;
use super::workload::{self, NAME, ZONE};
use super::{ConnectorSpec, Files, Metadata, Transform, TransformSpec, TriggerPolicy, image};
use crate::api::{DataSetSpec, Mode};
use crate::label_syntax::is_plain;

pub(super) const LABEL: &str = "expected 1 to 63 of a-z, 0-9 and inner \"-\"";
pub(super) const UNCHECKED: &str = "the field is only informational; nothing is checked against it";

/// Checks a version, which becomes a tag and the value of a label.
///
/// # Errors
/// What is wrong with it.
pub fn check_version(version: &str) -> Result<(), String> {
    match semver::Version::parse(version) {
        Ok(_) if version.len() <= 63 => Ok(()),
        Ok(_) => Err("a version may have 63 characters at most".to_owned()),
        Err(_) => Err(format!("{version:?} is not a semantic version such as 1.4.0")),
    }
}

pub(super) fn check(parsed: &Parsed, files: &Files, is_zone: &dyn Fn(&str) -> bool) {
    let (contents, mut names) = (&parsed.contents, BTreeMap::new());
    if let Some(root) = parsed.root() {
        transform(&contents.transform, root);
        metadata(&contents.transform.metadata, root, &mut names);
        mode(&contents.transform.spec, files, root);
        trigger(&contents.transform.spec, root, is_zone);
        environment(&contents.transform.spec, root);
    }
    for (manifest, document) in contents.datasets.iter().zip(parsed.documents("DataSet")) {
        metadata(&manifest.metadata, document, &mut names);
        dataset(&manifest.spec, document);
    }
    for (manifest, document) in contents.connectors.iter().zip(parsed.documents("Connector")) {
        metadata(&manifest.metadata, document, &mut names);
        connector(&manifest.spec, document);
    }
    for (manifest, document) in parsed.stores.iter().zip(parsed.documents("Store")) {
        metadata(&manifest.metadata, document, &mut names);
        for (key, _) in manifest.spec.secrets.iter().filter(|(_, value)| !value.contains("${")) {
            document.warn(
                &format!("spec.secrets.{key}"),
                "the secret is written in plain text; use ${KEY} to read it from a Secret",
            );
        }
    }
}

/// `names` has the file of each kind and name so far.
fn metadata(metadata: &Metadata, document: &Document, names: &mut BTreeMap<String, String>) {
    document.require(dns::is_name(&metadata.name), "metadata.name", NAME);
    document.require(metadata.namespace.as_deref().is_none_or(dns::is_label), "metadata.namespace", LABEL);
    document.check("metadata.version", metadata.version.as_deref().map_or(Ok(()), check_version));
    let name = format!("{} {:?}", document.kind, metadata.name);
    if let Some(other) = names.insert(name.clone(), document.file.clone()) {
        document.fault("metadata.name", &format!("{name} is also defined in {other}"));
    }
}

fn transform(Transform { metadata, spec, .. }: &Transform, root: &Document) {
    root.require(dns::is_label(&metadata.name), "metadata.name", LABEL);
    let fits = metadata.name.len() <= 52 || spec.schedule().is_none();
    root.require(fits, "metadata.name", "the name of a scheduled package may have 52 characters at most");
    root.require(metadata.version.is_some(), "metadata.version", "the field is required");
    image_name(spec.image.as_deref(), "spec.image", root);
    let is_timeout = |text| humantime::parse_duration(text).is_ok_and(|timeout| timeout.as_secs() > 0);
    root.require(
        spec.timeout.as_deref().is_none_or(is_timeout),
        "spec.timeout",
        "expected a duration such as 90s or 1h30m",
    );
    root.require(spec.replicas.is_none_or(|replicas| replicas >= 0), "spec.replicas", "expected 0 or more");
    root.require(spec.service_account_name.as_deref().is_none_or(dns::is_name), "spec.serviceAccountName", NAME);
    let needs = spec.resources.clone().unwrap_or_default();
    for (name, quantity) in
        [("cpu", needs.cpu), ("memory", needs.memory), ("ephemeralStorage", needs.ephemeral_storage)]
    {
        let Some(quantity) = quantity else { continue };
        let field = format!("spec.resources.{name}");
        root.check(&field, workload::quantity(name, &quantity.0));
        root.doubt(&field, workload::limit(name, &quantity.0));
    }
    let emitter = spec.lineage.as_ref().and_then(|lineage| lineage.emitter.as_deref());
    root.require(
        matches!(emitter, None | Some("openlineage" | "marquez")),
        "spec.lineage.emitter",
        "expected openlineage",
    );
}

/// Refuses the fields that the mode has no use for.
fn mode(spec: &TransformSpec, files: &Files, root: &Document) {
    let Some(mode) = spec.mode.filter(|_| root.is_sound("spec.mode")) else { return };
    let has_pods = mode != Mode::Semantic;
    let is_timed = spec.trigger.as_ref().is_some_and(|trigger| trigger.policy == TriggerPolicy::Schedule);
    if !is_timed && spec.schedule().is_some() && mode != Mode::Batch {
        root.warn("spec.trigger.schedule", &format!("the field has no effect in mode {}", mode.as_str()));
    }
    for (field, set, used) in [
        ("spec.trigger", is_timed && spec.schedule().is_some(), mode == Mode::Batch),
        ("spec.timeout", spec.timeout.is_some(), mode == Mode::Batch),
        ("spec.replicas", spec.replicas.is_some_and(|replicas| replicas != 1), mode == Mode::Streaming),
        ("spec.image", spec.image.is_some(), has_pods),
        ("spec.command", !spec.command.is_empty(), has_pods),
        ("spec.env", !spec.env.is_empty(), has_pods),
        ("spec.resources", spec.resources.is_some(), has_pods),
        ("spec.serviceAccountName", spec.service_account_name.is_some(), has_pods),
    ] {
        root.require(used || !set, field, &format!("the field has no effect in mode {}; remove it", mode.as_str()));
    }
    let has_model = files.keys().any(|path| path.starts_with("semantic/"));
    root.require(has_pods || has_model, "spec.mode", "mode semantic needs files in semantic/");
}

fn trigger(spec: &TransformSpec, root: &Document, is_zone: &dyn Fn(&str) -> bool) {
    let Some(trigger) = &spec.trigger else { return };
    let (policy, field) = ("spec.trigger.policy", "spec.trigger.schedule");
    match trigger.policy {
        _ if !root.is_sound(policy) => {}
        TriggerPolicy::Schedule => root.require(trigger.schedule.is_some(), field, "policy schedule needs this field"),
        TriggerPolicy::Manual => {
            root.require(trigger.schedule.is_none(), field, "policy manual does not allow a schedule")
        }
        TriggerPolicy::Composite
            if trigger.policies.contains(&TriggerPolicy::Schedule) || spec.schedule().is_some() =>
        {
            root.require(trigger.schedule.is_some(), field, "policy schedule needs this field");
            if trigger.policies.contains(&TriggerPolicy::OnChange) {
                root.warn(
                    "spec.trigger.policies",
                    "the on-change trigger is not implemented yet; the package runs on its schedule",
                );
            }
        }
        TriggerPolicy::OnChange | TriggerPolicy::Composite => {
            root.warn(policy, "this policy is not implemented yet; the package runs as with policy manual");
        }
    }
    if trigger.policy != TriggerPolicy::Composite && !trigger.policies.is_empty() && root.is_sound(policy) {
        root.warn("spec.trigger.policies", "the field has no effect without policy composite");
    }
    let Some(schedule) = &trigger.schedule else { return };
    root.check("spec.trigger.schedule.cron", bko_workload::cron::check(&schedule.cron));
    let known = schedule.timezone.as_deref().is_none_or(is_zone);
    root.require(known, "spec.trigger.schedule.timezone", ZONE);
}

fn environment(spec: &TransformSpec, root: &Document) {
    let mut names = BTreeSet::new();
    for (index, variable) in spec.env.iter().enumerate() {
        let (name, field) = (&variable.name, format!("spec.env[{index}].name"));
        let plain = !name.is_empty() && is_plain(name);
        root.require(plain, &field, "expected letters, digits, \"_\", \"-\" and \".\"");
        root.require(!name.starts_with("DK_STORE_"), &field, "the controller sets the variables DK_STORE_*");
        root.require(names.insert(name), &field, &format!("{name} is set twice"));
        let single = variable.value.is_none() || variable.value_from.is_none();
        root.require(single, &format!("spec.env[{index}].valueFrom"), "expected value or valueFrom, not both");
    }
}

fn dataset(spec: &DataSetSpec, document: &Document) {
    let places = [&spec.table, &spec.prefix, &spec.topic].into_iter().flatten().count();
    document.require(places <= 1, "spec.table", "expected exactly one of table, prefix and topic");
    // A source such as an API has no place within its store.
    if places == 0 && document.is_sound("spec.table") {
        document.warn("spec", "no table, prefix or topic is set, so the data set covers its whole store");
    }
    let single = spec.schema.is_empty() || spec.schema_ref.is_none();
    document.require(single, "spec.schemaRef", "expected schema or schemaRef, not both");
    if spec.schema_ref.is_some() {
        document.warn("spec.schemaRef", UNCHECKED);
    }
    let mut names = BTreeSet::new();
    for (index, column) in spec.schema.iter().enumerate() {
        document.require(
            names.insert(&column.name),
            &format!("spec.schema[{index}].name"),
            "the column is listed twice",
        );
        let qualified = column.from.as_ref().is_none_or(|from| from.contains('.'));
        document.require(qualified, &format!("spec.schema[{index}].from"), "expected <data set>.<column>");
    }
}

fn connector(spec: &ConnectorSpec, document: &Document) {
    document.check("spec.version", spec.version.as_deref().map_or(Ok(()), check_version));
    if let Some(plugin) = &spec.plugin {
        image_name(plugin.source.as_deref(), "spec.plugin.source", document);
        image_name(plugin.destination.as_deref(), "spec.plugin.destination", document);
    }
    if !spec.connection_schema.is_empty() {
        document.warn(
            "spec.connectionSchema",
            "the field is only informational; stores get neither checks nor defaults from it",
        );
    }
    if !spec.tools.is_empty() {
        document.warn("spec.tools", "bko-install does not run tools");
    }
}

fn image_name(template: Option<&str>, field: &str, document: &Document) {
    if let Some(template) = template {
        document.check(field, image::fill(template, "1.0.0", Some("registry.example.com")).map(drop));
    }
}
