//! What `build.buildpacks` and `project.toml` change in `/platform`. IO: the source, the log and the catalog's build.
//!
//! A `project.toml` is often written for another platform, so what cannot be followed of it is only a warning.

use bko_apps_core::api::BuildFailure;
use bko_apps_core::job::Report;

use super::catalog::{Buildpack, Catalog};
use super::order;
use super::project::{self, Project};
use crate::farm::Farm;
use crate::report::failure;
use crate::tree::Tree;

const SETTING: &str = "build.buildpacks";

/// Writes `platform/order.toml` if buildpacks are chosen, and returns where they are.
pub(super) async fn follow(
    farm: &mut Farm<'_>,
    builder: &str,
    tree: &Tree,
    report: &mut Report,
) -> Result<Option<&'static str>, BuildFailure> {
    let (settings, mut project) = (&farm.order.settings, read(farm, builder, tree)?);
    let env = std::mem::take(&mut project.env);
    env.iter().for_each(|variable| farm.log.hide_variable(&variable.name, &variable.value));
    for variable in env.iter().filter(|one| farm.order.variables().all(|(name, _)| name != one.name)) {
        farm.write(&format!("platform/env/{}", variable.name), &variable.value)?;
    }
    let is_set = !settings.buildpacks.is_empty();
    if is_set {
        if project.names_buildpacks() {
            farm.log.say(&format!("{SETTING} replaces the buildpacks of {}", project::NAME));
        }
        project = Project { group: settings.buildpacks.clone(), ..Project::default() };
    }
    let variables = settings.env.iter().chain(&env).map(|one| &one.name).chain(&settings.secrets);
    let variables = Vec::from_iter(variables.map(String::as_str).filter(|name| order::is_of_a_maker(name)));
    if !project.names_buildpacks() && variables.is_empty() {
        return Ok(None);
    }
    let catalog = Catalog::of(farm, builder, report).await?;
    order::unread(&variables, &catalog).iter().for_each(|text| farm.log.say(&format!("warning: {text}")));
    if !project.names_buildpacks() {
        return Ok(None);
    }
    let order = match order::of(&project, &catalog) {
        Ok(order) => order,
        // Files for shpyrd name its builder's buildpacks without a maker, and earlier releases have built them.
        Err(fault) if is_set && project.group.iter().all(|one| !one.contains('/') || catalog.find(one).is_ok()) => {
            let cure = "use buildpacks that the builder includes, or set another build.builder";
            farm.log.say(&format!("warning: {SETTING} is ignored, because {fault}; {cure}"));
            return Ok(None);
        }
        Err(fault) if is_set => {
            let cure = "use buildpacks that the builder includes, set another build.builder, or commit a Dockerfile";
            return Err(failure("InvalidSpec", format!("{SETTING}: {fault}\n{cure}")));
        }
        Err(fault) => {
            warn(farm, &format!("the buildpacks in this file are ignored, because {fault}"));
            return Ok(None);
        }
    };
    let place = if is_set { SETTING } else { project::NAME };
    if let Some(first) = order.order.first().filter(|_| !project.group.is_empty() || order.order.len() == 1) {
        let named = first.group.iter().filter(|one| !one.optional).map(Buildpack::pinned);
        farm.log.say(&format!("{place} chooses {}", Vec::from_iter(named).join(", ")));
    }
    let text = toml::to_string(&order)
        .map_err(|error| failure("JobFailed", format!("cannot write the buildpack order: {error}")));
    farm.write("platform/order.toml", &text?).map(|_| Some(place))
}

/// The app's own file, else that of the folder which is built.
fn read(farm: &Farm<'_>, builder: &str, tree: &Tree) -> Result<Project, BuildFailure> {
    if matches!(tree.file(&tree.own(project::NAME)), Ok(Some(_))) {
        // Buildpacks look for their own tables in it at the top.
        tree.lift(project::NAME)?;
    }
    let text = tree.text(project::NAME).map_err(|failed| failed.cause);
    let project = text.and_then(|text| Project::parse(&text.unwrap_or_default()));
    let project =
        project.inspect_err(|fault| warn(farm, &format!("this file is ignored: {fault}"))).unwrap_or_default();
    if let Some(other) = project.other_builder(builder) {
        let other = bko_base::printable::line(other, 100);
        warn(farm, &format!("this file is written for the builder {other}; set build.builder to use that builder"));
    }
    if project.selects_files {
        warn(farm, "include and exclude have no effect; list the files to exclude in .dockerignore");
    }
    if !project.unread.is_empty() {
        let keys = bko_base::printable::line(&project.unread.join(", "), 200);
        warn(
            farm,
            &format!("these keys have no effect: {keys}; check their spelling, and use only one schema version"),
        );
    }
    Ok(project)
}

fn warn(farm: &Farm<'_>, text: &str) {
    farm.log.say(&format!("warning: {}: {text}", project::NAME));
}
