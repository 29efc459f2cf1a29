//! Renders the objects of an export.

use std::collections::BTreeMap;

use bko_base::error::usage;
use bko_base::object::BOOTSTRAP;
use bko_core::manifest::export::{self, Recipe};
use bko_core::manifest::{GeneratedSecret, Rendered};
use bko_core::plan::Settings;
use bko_core::profile::{IMAGE, PULL_SECRET, Source, Values};
use serde_json::Value;

use super::replace::Resolved;
use crate::cli::exit::Failure;
use crate::cli::{Global, report};
use crate::commands::cluster::for_export;
use crate::image;

/// The bundle with the step that makes what no export holds, if there is anything to make,
/// and with what it was made from.
pub(super) fn render(resolved: &Resolved, global: &Global) -> Result<Rendered, Failure> {
    let Resolved { args, values, .. } = resolved;
    warn_of_unpushed_image(resolved, global);
    let (level, component) = BOOTSTRAP;
    let mut profile = resolved.profile.clone();
    profile.runlevels.entry(level).or_default().push(component.to_owned());
    let mut rendered = args.render(global, &profile, values)?;
    crate::cli::bundle::warn(global, rendered.own_images.warnings_with(values));
    let built_in = rendered.built_in();
    for warning in global.platform.of(&built_in).flat_map(|on| (on.family.warnings)(&built_in)) {
        report::message(global, &format!("warning: {warning}"));
    }
    for notice in global.platform.notices(values) {
        report::message(global, &format!("note: {notice}"));
    }
    if rendered.declarations().is_empty() {
        rendered.objects.retain(|object| object.component != component);
        rendered.policies.remove(component);
    }
    if values.makes_pull_secret() {
        let namespaces = for_export::pull_secret_namespaces(global, &built_in);
        rendered.expected.extend(namespaces.into_iter().map(pull_secret));
    }
    export::prepare(&mut rendered);
    let settings = Settings {
        profile: profile.name,
        overrides: values.overrides().clone(),
        defaults: values.defaults().clone(),
        image: image_of(values).to_owned(),
        executable: None,
    };
    Recipe::add_to(&mut rendered, settings);
    Ok(rendered)
}

/// Refuses the mistakes of patches and own components that a GitOps tool would drop or fail on.
pub(super) fn validate(rendered: &Rendered) -> Result<(), Failure> {
    let faults = export::schema_faults(rendered);
    if faults.is_empty() {
        return Ok(());
    }
    let error = format!("the export does not fit the schemas of Kubernetes\n  {}", faults.join("\n  "));
    Err(usage(error).hint(
        "nothing was written; correct the profile's patch or component, or pass --skip-validation if your cluster is \
         newer than this executable and has these fields",
    ))
}

fn image_of(values: &Values) -> &str {
    values.get(IMAGE).and_then(Value::as_str).unwrap_or_default()
}

fn warn_of_unpushed_image(resolved: &Resolved, global: &Global) {
    let (values, image) = (&resolved.values, image_of(&resolved.values));
    if values.image_source() == Some(&Source::Executable) && image.starts_with(image::DEFAULT_REPOSITORY) {
        let advice = "push it with `bko-install image --push REPOSITORY`, and pass the result as --image";
        report::message(global, &format!("warning: the export names {image}, which no registry has: {advice}"));
    } else if let Some(repository) = values.repository()
        && resolved.installed_image.as_deref() != Some(image)
    {
        let advice = format!("run `bko-install image --push {repository}` before you apply it");
        report::message(global, &format!("warning: the export names {image}, and does not push it: {advice}"));
    }
}

/// `cluster init` copies Docker's login into this Secret. An export holds no login, so the user has to create it.
fn pull_secret(namespace: String) -> GeneratedSecret {
    let (runlevel, component) = BOOTSTRAP;
    GeneratedSecret {
        component: component.to_owned(),
        runlevel,
        namespace,
        name: PULL_SECRET.to_owned(),
        key: ".dockerconfigjson".to_owned(),
        bytes: 0,
        within: None,
        labels: BTreeMap::new(),
    }
}
