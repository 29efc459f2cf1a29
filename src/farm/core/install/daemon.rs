//! The daemons' pods as the controller that is to be installed would make them.
//! Pure: the settings come from the server's rendered configuration.

use bko_base::arch::Arch;
use bko_core::manifest::Rendered;
use bko_core::preflight::pods::{self, DryRunPod, PodClass};
use bko_core::profile::Values;
use k8s_openapi::api::core::v1::PodTemplateSpec;
use serde_json::Value;

use super::{admission, check};
use crate::api::{BuildProject, BuildProjectSpec};
use crate::build::config::Base;
use crate::build::profile::rootful;
use crate::build::{build, pod};
use crate::config::{FarmConfig, SERVER_CONFIG_MAP};
use crate::settings::Settings;
use crate::validate::validate;

/// Key of the project that a daemon is tried for.
const KEY: &str = "preflight";

/// How checks and the list of images name a daemon in the sandbox.
const UNTRUSTED: &str = "daemon of untrusted builds";

/// What the server of this installation is told; nothing when none is installed.
pub fn settings(rendered: &Rendered) -> Option<Settings> {
    FarmConfig::rendered(rendered, SERVER_CONFIG_MAP).as_ref().map(Settings::from)
}

/// The pods to try: of a trusted build, and of an untrusted one where that has
/// a sandbox.
pub fn trials(settings: &Settings) -> Vec<DryRunPod> {
    let mut keys = vec![("daemon", KEY.to_owned())];
    if settings.sandbox.is_some() {
        keys.push((UNTRUSTED, format!("fork{KEY}")));
    }
    keys.into_iter().filter_map(|(what, key)| trial(settings, what, &key)).collect()
}

/// The images that daemons can run with these values. A project may have any security profile, whatever the default is.
pub(super) fn images(values: &Values) -> Vec<(String, &'static str)> {
    let text = |name: &str| values.get(name).and_then(Value::as_str).unwrap_or_default();
    let rootless = text("daemon.image");
    let mut images = vec![
        (rootless.to_owned(), "daemons with the security profile rootless"),
        (rootful(rootless), "daemons with the security profiles userns and privileged"),
    ];
    if !text("forks.sandbox.runtimeClass").is_empty() {
        let named = text("forks.sandbox.image");
        images.push((if named.is_empty() { rootful(rootless) } else { named.to_owned() }, UNTRUSTED));
    }
    images
}

fn trial(settings: &Settings, what: &str, key: &str) -> Option<DryRunPod> {
    let spec: BuildProjectSpec = bko_base::json::from_value(&serde_json::json!({
        "key": key,
        "arch": Arch::Amd64,
        "cacheVolumeGi": settings.cache_volume_gi,
        "securityProfile": settings.security_profile,
    }))
    .ok()?;
    let project = BuildProject::new(key, spec);
    let valid = validate(&project).ok()?;
    let resources = build(&valid, settings, &Base::default(), None);
    let set = resources.stateful_set.spec?;
    let mut template: PodTemplateSpec = set.template;
    // As the StatefulSet controller does for each claim template.
    if let Some(spec) = &mut template.spec {
        let claims = set.volume_claim_templates.into_iter().flatten().filter_map(|claim| claim.metadata.name);
        spec.volumes.get_or_insert_default().extend(claims.map(|name| pod::claimed(&name, &valid.key.cache_claim())));
    }
    Some(DryRunPod {
        what: what.to_owned(),
        class: PodClass { check: check::DAEMON_PODS, level: "privileged", effect: admission::effect },
        namespace: settings.namespace.clone(),
        pod: pods::pod(&format!("{}-0", valid.key.daemon()), &serde_json::to_value(template).ok()?),
    })
}
