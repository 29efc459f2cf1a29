//! Cloud Native Buildpacks as two builds of generated Dockerfiles (docs/develop/adr/0022-buildpacks.md). IO: the first build.
//!
//! The first runs the lifecycle's detector and builder, and exports what they wrote about their work. The second
//! finds those steps in the cache, and copies the launch layers onto the run image. BuildKit pushes it, so no step
//! ever has a credential of the registry.

mod catalog;
mod chosen;
mod facts;
mod order;
mod project;
mod stores;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;

use bko_apps_core::api::BuildFailure;
use bko_apps_core::buildpacks::classic;
use bko_apps_core::job::Report;
use bko_apps_core::{procfile, validate};
use sha2::{Digest as _, Sha256};

use crate::farm::{Farm, option};
use crate::progress::Progress;
use crate::report::{failure, json, refused};
use crate::tree::Tree;
use crate::{push, recipe};
use facts::Facts;
use stores::Stores;

/// Lifecycles know it from 0.17 on.
const PLATFORM_API: &str = "0.12";
const LAUNCHER: &str = "/cnb/lifecycle/launcher";
const DETECTOR: &str = "/cnb/lifecycle/detector";

/// The words that build the image, without those that push it. `stored` has the stores that a build of this Job has
/// left, before and afterwards.
pub(crate) async fn prepare(
    farm: &mut Farm<'_>,
    builder: &str,
    tree: &Tree,
    secrets: &[OsString],
    stored: &mut Option<BTreeMap<String, String>>,
    report: &mut Report,
) -> Result<Vec<OsString>, BuildFailure> {
    if !is_image(builder) {
        return Err(failure("InvalidSpec", format!("the builder \"{builder}\" is not a valid image name")));
    }
    farm.log.say(&format!("with the buildpacks of {builder}"));
    platform(farm)?;
    let chooser = chosen::follow(farm, builder, tree, report).await?;
    // Buildpacks look for it at the top.
    tree.lift("Procfile")?;
    if builder.contains("heroku/builder") {
        warn_of_classic_files(farm, tree);
    }
    // BuildKit applies the app's ignore file to generated Dockerfiles too, and would take the process types with it.
    if let Some(rules) = tree.bytes(".dockerignore")? {
        let rules = format!("{}\n!Procfile\n", String::from_utf8_lossy(&rules));
        for folder in ["first", "second"] {
            farm.write(&format!("{folder}/Dockerfile.dockerignore"), &rules)?;
        }
    }
    let mut stores = Stores::offer(farm, builder, stored.take())?;
    let secrets = &[secrets, &stores.secrets].concat()[..];
    let stage = build_stage(builder, &farm.order.settings.secrets, &stores.mounts, chooser.is_some());
    let out = farm.path("facts");
    let file = farm.write("first/Dockerfile", &format!("{stage}FROM scratch\nCOPY --from=build /tmp/facts/ /\n"))?;
    let words = |farm: &Farm<'_>, file: &Path, own: Vec<OsString>, contexts: &[&str]| {
        let mut words = [secrets, &own, &[option("--file", file), tree.context().into(), "--".into()]].concat();
        for name in contexts {
            words.push(option(&format!("--local={name}"), farm.path(name)));
            words.push(format!("--opt=context:{name}=local:{name}").into());
        }
        words
    };
    let ended = farm.build(&words(farm, &file, vec![option("--output=type=local,dest", &out)], &["platform"])).await?;
    push::count(report, &ended.progress);
    ended.result().map_err(|failed| match chooser {
        _ if !is_undetected(&ended.progress) => explain(failed),
        Some(place) => {
            let cure = "the log shows which ones failed: add the files that they look for, or choose other buildpacks";
            failure("NothingToBuild", format!("not every buildpack in {place} recognises the source; {cure}"))
        }
        None => {
            let cause = "no buildpack recognises the source; commit a Dockerfile, set another build.builder, or for a \
                         static site set build.strategy to static";
            failure("NothingToBuild", cause)
        }
    })?;

    let facts = Facts::read(&out)?;
    let mut labels: Vec<_> =
        facts.labels.iter().map(|(key, value)| option("--label", format!("{key}={value}"))).collect();
    labels.push(option("--label=io.buildpacks.build.metadata", json(&facts.metadata)));
    labels.extend(stores.label(farm, &facts)?);
    *stored = Some(stores.texts);
    if facts.processes.is_empty() {
        report.procfile = recipe::procfile(farm, tree)?;
        launch_procfile(report)?;
    } else {
        // Its commands are not used. Its names say which of the buildpacks' process types are meant to run.
        report.procfile = recipe::unused_procfile(farm, tree);
    }
    farm.write("plan/finish.sh", include_str!("buildpacks/finish.sh"))?;
    for (name, text) in &facts.kept {
        farm.write(&format!("plan/keep/{name}.toml"), text)?;
    }
    let file = farm.write("second/Dockerfile", &(stage + &image_stages(builder, &facts)))?;
    Ok(words(farm, &file, labels, &["platform", "plan"]))
}

fn warn_of_classic_files(farm: &Farm<'_>, tree: &Tree) {
    let load = |name: &str| {
        // This fails for a link that leaves the source, so none is followed below.
        let text = tree.bytes(name).ok()?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        text.or_else(|| tree.context().join(name).is_dir().then(String::new))
    };
    for (file, advice) in classic::differences(load) {
        farm.log.say(&format!("warning: {file}: {advice}"));
    }
}

/// Writes what the build sees in `/platform`.
fn platform(farm: &Farm<'_>) -> Result<(), BuildFailure> {
    for variable in &farm.order.settings.env {
        validate::build_variable(&variable.name)
            .map_err(|fault| failure("InvalidVariable", format!("build.env: {fault}")))?;
    }
    for (name, value) in farm.order.variables() {
        farm.write(&format!("platform/env/{name}"), value)?;
    }
    farm.write("platform/target.sh", include_str!("buildpacks/target.sh"))?;
    // Buildpacks look for newer runtimes, so every Build runs them. Its tag is its own.
    farm.write("platform/nonce", &farm.order.image)?;
    if farm.no_cache {
        // BuildKit's own flag would empty the cache mounts, which can hold the only copy of a buildpack's store.
        farm.write("platform/no-cache", "")?;
    }
    farm.write("platform/build.sh", include_str!("buildpacks/build.sh")).map(drop)
}

/// Another builder may have another user and other libraries.
fn cache(builder: &str) -> String {
    cache_at(builder, "/cache")
}

fn cache_at(builder: &str, target: &str) -> String {
    // The relay serves the same builder on both ports.
    let builder = builder.replace("bko-apps.svc:5002/", "bko-apps.svc:5001/");
    let id = hex::encode(Sha256::digest(builder).split_at(4).0);
    format!("--mount=type=cache,id=cnb-{id},target={target},mode=0777,sharing=locked")
}

fn build_stage(builder: &str, secrets: &[String], stores: &str, has_order: bool) -> String {
    let mount = |name| ["--mount=type=secret,mode=0444,id=", name, ",target=/platform/env/", name, " "];
    let secrets = std::collections::BTreeSet::from_iter(secrets.iter().map(String::as_str));
    let (secrets, cache) = (secrets.into_iter().flat_map(mount).collect::<String>(), cache(builder));
    let user = "${CNB_USER_ID}:${CNB_GROUP_ID}";
    let order = if has_order { "CNB_ORDER_PATH=/platform/order.toml " } else { "" };
    format!(
        "FROM {builder} AS build
USER 0:0
RUN mkdir -p /layers /workspace /platform/env && chown -R {user} /layers /workspace
COPY --chown={user} . /workspace
COPY --from=platform / /platform/
USER {user}
ENV CNB_PLATFORM_API={PLATFORM_API} CNB_APP_DIR=/workspace CNB_LAYERS_DIR=/layers CNB_PLATFORM_DIR=/platform
ARG TARGETARCH
RUN {secrets}sh /platform/target.sh && {order}{DETECTOR}
RUN {secrets}{stores}{cache} sh /platform/build.sh
"
    )
}

/// What the lifecycle's exporter would make.
fn image_stages(builder: &str, facts: &Facts) -> String {
    let layers = facts.launched.iter().map(|layer| format!("/layers/{layer}"));
    let paths = [LAUNCHER.into()].into_iter().chain(layers).chain(["/workspace".into(), "/layers/config".into()]);
    let copies: Vec<_> = paths.map(|path: String| format!("COPY --link --from=build {path} {path}")).collect();
    let entrypoint = facts.default.as_ref().map_or(LAUNCHER.into(), |name| format!("/cnb/process/{name}"));
    let (cache, types, image, copies) =
        (cache(builder), facts.processes.join(" "), &facts.run_image, copies.join("\n"));
    format!(
        "FROM build AS finish
RUN --mount=from=plan,target=/plan {cache} sh /plan/finish.sh {types}
FROM {image} AS image
{copies}
COPY --link --from=finish /tmp/process /cnb/process
COPY --link --from=finish /tmp/folders /
ENV CNB_PLATFORM_API={PLATFORM_API} CNB_APP_DIR=/workspace CNB_LAYERS_DIR=/layers CNB_DEPRECATION_MODE=quiet
ENV PATH=/cnb/process:/cnb/lifecycle:$PATH
WORKDIR /workspace
ENTRYPOINT [\"{entrypoint}\"]
"
    )
}

/// Only the launcher puts the layers into the search path.
pub(crate) fn launch_procfile(report: &mut Report) -> Result<(), BuildFailure> {
    if report.procfile.is_empty() {
        let cause = "the buildpacks declare no process type; commit a Procfile, such as web: ./server, or for a \
                     static site set build.strategy to static";
        return Err(failure("BuildFailed", cause));
    }
    for command in report.procfile.values_mut() {
        *command = format!("exec {LAUNCHER} -- /bin/sh -c {}", bko_base::shell::quote(command));
    }
    procfile::fits(&report.procfile).map_err(refused)
}

/// Nobody has seen the lines of a generated Dockerfile.
pub(crate) fn explain(failed: BuildFailure) -> BuildFailure {
    BuildFailure { line: None, ..failed }
}

/// Whether BuildKit reports the exit code by which the lifecycle's detector says that no buildpack fits.
fn is_undetected(progress: &Progress) -> bool {
    progress.culprit().is_some_and(|step| step.name.ends_with(DETECTOR) && step.error.ends_with("exit code: 20"))
}

pub(crate) fn is_image(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-/:@".contains(c))
}
