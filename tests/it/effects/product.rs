//! What the product makes of values and projects, and which rights it has.

use std::collections::{BTreeMap, BTreeSet};

use bko_core::manifest;
use bko_core::profile::{self, Request};
use bko_farm_core::api::BuildProject;
use bko_farm_core::build::build;
use bko_farm_core::build::config::Base;
use bko_farm_core::settings::Settings;
use bko_farm_core::validate::{validate, without_effect};
use bko_farm_core::{lifecycle, snapshot};
use bko_install::PLATFORM;
use jiff::Timestamp;
use serde_json::{Value, json};

/// Everything that an installation with these values is made of.
pub(super) fn rendered(values: &BTreeMap<String, Value>) -> Result<String, String> {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let set = values.iter().map(|(name, value)| format!("{name}={}", text(value))).collect();
    let request = Request { set, ..Request::named("default", "registry.example.com/bko-install:1") };
    let bundle = PLATFORM.bundle().unwrap();
    let rendered = profile::resolve(bundle, &request)
        .and_then(|(profile, values)| manifest::render(bundle, &profile, &values))
        .map_err(|faults| format!("{:?}", faults.0.iter().map(ToString::to_string).collect::<Vec<_>>()))?;
    let objects: Vec<_> = rendered.objects.iter().map(|object| (&object.id, &object.body)).collect();
    let (made, found) = (rendered.declarations(), &rendered.expected);
    Ok(json!([objects, made, found, rendered.generated]).to_string())
}

/// All that follows from a project: its daemon, when that goes down, and what is refused or told.
pub(super) fn outcome(project: &BuildProject) -> String {
    let settings = Settings::default();
    let valid = match validate(project) {
        Ok(valid) => valid,
        Err(invalid) => return format!("{invalid:?}"),
    };
    let resources = build(&valid, &settings, &Base::default(), None);
    let seconds = (0..20).map(|n| Timestamp::from_second(1_767_225_600 + n * 120).unwrap());
    let wants: Vec<_> = seconds.map(|now| format!("{:?}", lifecycle::want(project, &settings, now))).collect();
    let wants = (wants, bko_farm_core::clones::numbers(project).count());
    let told = without_effect(&project.spec, &settings);
    let snapshots = (snapshot::interval(project), snapshot::object::request(&valid, "class"));
    json!([resources.stateful_set, resources.service, snapshots, wants, told]).to_string()
}

/// The resources and verbs of the Roles of the farm's server.
pub(super) fn granted() -> BTreeSet<(String, String)> {
    let mut request = Request::named("default", "registry.example.com/bko-install:1");
    request.set.extend(["snapshots.class=csi", "s3.bucket=cold", "s3.credsSecret=s3"].map(str::to_owned));
    let bundle = PLATFORM.bundle().unwrap();
    let (profile, values) = profile::resolve(bundle, &request).unwrap();
    let rendered = manifest::render(bundle, &profile, &values).unwrap();
    let names = ["buildkit-operator-buildd", "buildkit-operator-leader-election"];
    let roles = rendered.objects.iter().filter(|o| o.id.kind == "Role" && names.contains(&o.id.name.as_str()));
    let mut granted = BTreeSet::new();
    for rule in roles.flat_map(|role| role.body["rules"].as_array().unwrap()) {
        let texts = |field: &str| rule[field].as_array().unwrap().iter().map(|text| text.as_str().unwrap().to_owned());
        granted
            .extend(texts("resources").flat_map(|resource| texts("verbs").map(move |verb| (resource.clone(), verb))));
    }
    granted
}
