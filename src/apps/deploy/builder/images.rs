//! The images of an app whose processes have their own builds. IO: all of a build's, for several at once.
//!
//! Each image is built as an app's single one is, from an order, a log and a work folder of its own.
#![expect(clippy::disallowed_methods, reason = "times the steps")]

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use bko_apps_core::api::{BuildFailure, BuildSettings, Step, Strategy};
use bko_apps_core::job::{APP_IMAGE, ImageReport, Order, Report};
use futures::future::join_all;
use tokio::time::Instant;

use crate::buildpacks::launch_procfile;
use crate::choose::choose;
use crate::farm::Farm;
use crate::log::Log;
use crate::recipe::{Recipe, unused_procfile};
use crate::report::broken;
use crate::tree::Tree;
use crate::{BuildArgs, inputs, registry};

/// One image to build.
struct Target<'a> {
    name: &'a str,
    order: Order,
    tree: Tree,
}

/// What came of it. Its texts hide its secrets, and name the image.
struct Made {
    report: Report,
    result: Result<ImageReport, BuildFailure>,
}

impl Made {
    fn lacked_memory(&self) -> bool {
        self.result.as_ref().is_err_and(|failure| failure.reason == "OutOfMemory")
    }
}

/// Builds all images of the order. `app` is the source as the app's own image sees it.
///
/// After a failure no further image begins. Those under way go on, since the next build finds their steps in the cache.
pub(crate) async fn build(farm: &Farm<'_>, app: &Tree, report: &mut Report) -> Result<(), BuildFailure> {
    let (targets, start) = (targets(farm.order, app)?, Instant::now());
    inputs::stamp_all(app.root()).map_err(|error| broken("prepare the source", &error))?;
    let lanes = farm.order.parallel.min(targets.len()).max(1);
    farm.log.say(&format!("building {}", Vec::from_iter(targets.iter().map(|target| target.name)).join(", ")));
    let (next, has_failed) = (AtomicUsize::new(0), AtomicBool::new(false));
    let lane = || async {
        let mut done = Vec::new();
        while !has_failed.load(Ordering::Relaxed) {
            let index = next.fetch_add(1, Ordering::Relaxed);
            let Some(target) = targets.get(index) else { break };
            let made = Box::pin(make(farm.args, target, format!("images/{index}"), start)).await;
            has_failed.fetch_or(made.result.is_err() && !(lanes > 1 && made.lacked_memory()), Ordering::Relaxed);
            done.push((index, made));
        }
        done
    };
    let mut all = BTreeMap::from_iter(join_all((0..lanes).map(|_| lane())).await.into_iter().flatten());
    for (index, made) in all.iter_mut().filter(|(_, made)| lanes > 1 && made.lacked_memory()) {
        let Some(target) = targets.get(*index).filter(|_| !has_failed.load(Ordering::Relaxed)) else { break };
        farm.log.say(&format!("{} ran out of memory beside other images, and is built again alone", target.name));
        *made = Box::pin(make(farm.args, target, format!("images/{index}-alone"), start)).await;
        has_failed.store(made.result.is_err(), Ordering::Relaxed);
    }
    collect(&targets, all, report)
}

/// Fails for a missing folder or Dockerfile before any image is built.
fn targets<'a>(order: &'a Order, app: &Tree) -> Result<Vec<Target<'a>>, BuildFailure> {
    let mut all = Vec::new();
    for (index, image) in order.processes.images.iter().enumerate() {
        let settings = BuildSettings { arch: order.settings.arch.clone(), ..image.build.settings.clone() };
        let name = format!("{}.{index}", order.image);
        let order = Order { settings, image: name, prefers_buildpacks: false, ..order.clone() };
        let tree = app.of_process(image.context()).map_err(|failure| about(image.name(), failure))?;
        all.push(Target { name: image.name(), order, tree });
    }
    if !order.processes.skips_app_image {
        all.push(Target { name: APP_IMAGE, order: order.clone(), tree: app.clone() });
    }
    for Target { name, order, tree } in &all {
        choose(order, tree).map_err(|failure| about(name, failure))?;
    }
    Ok(all)
}

/// The failure with the name of its image, which its step has as the steps of the report do.
fn about(name: &str, failure: BuildFailure) -> BuildFailure {
    match failure.step.as_ref().map(|step| format!("{name} {step}")) {
        None => BuildFailure { cause: format!("{name}: {}", failure.cause), ..failure },
        step => BuildFailure { step, ..failure },
    }
}

async fn make(args: &BuildArgs, target: &Target<'_>, folder: String, start: Instant) -> Made {
    let args = BuildArgs { work_dir: args.work_dir.join(folder), ..args.clone() };
    let (mut log, mut report) = (Log::of_image(target.name), Report::default());
    let offset = u32::try_from(start.elapsed().as_millis()).unwrap_or(u32::MAX);
    let result = image(&args, target, &mut log, &mut report).await.map_err(|failure| {
        let (cause, step) = (log.clean(&failure.cause), failure.step.as_deref().map(|step| log.clean(step)));
        about(target.name, BuildFailure { cause, step, ..failure })
    });
    for Step { name, start, .. } in &mut report.steps {
        (*name, *start) = (format!("{} {}", target.name, log.clean(name)), start.map(|at| at.saturating_add(offset)));
    }
    Made { report, result }
}

async fn image(
    args: &BuildArgs,
    target: &Target<'_>,
    log: &mut Log,
    report: &mut Report,
) -> Result<ImageReport, BuildFailure> {
    let mut farm = Farm::open(args, &target.order, log)?;
    let mut recipe = Recipe::new(&mut farm, target.tree.clone())?;
    let mut image = ImageReport { strategy: Some(recipe.choice.strategy()), ..ImageReport::default() };
    // The processes of the app's own image restart with each release in any case.
    if target.name != APP_IMAGE {
        recipe.uses_procfile = false;
        image.inputs = inputs::hash(&mut farm, &recipe).await?;
        if let Some(digest) = target.order.reusable.get(&image.inputs).filter(|_| !target.order.no_cache)
            && registry::has(&mut farm, digest).await?
        {
            farm.log.say("its files and settings are unchanged, so it keeps its image");
            return Ok(ImageReport {
                digest: digest.clone(),
                reused: true,
                procfile: procfile_of(&farm, &recipe),
                ..image
            });
        }
    }
    let digest = recipe.make(&mut farm, report).await?;
    Ok(ImageReport { digest, procfile: std::mem::take(&mut report.procfile), ..image })
}

/// The Procfile of a reused image, as its build has reported it. It counts only if the buildpacks declare no type.
fn procfile_of(farm: &Farm<'_>, recipe: &Recipe) -> BTreeMap<String, String> {
    if recipe.choice.strategy() != Strategy::Buildpacks {
        return BTreeMap::new();
    }
    let mut report = Report { procfile: unused_procfile(farm, &recipe.tree), ..Report::default() };
    launch_procfile(&mut report).map(|()| report.procfile).unwrap_or_default()
}

/// Puts all into one report. Of several failures, one that is not about memory comes first.
fn collect(targets: &[Target<'_>], all: BTreeMap<usize, Made>, report: &mut Report) -> Result<(), BuildFailure> {
    let mut failures = Vec::new();
    for (index, made) in all {
        let lacked_memory = made.lacked_memory();
        report.steps.extend(made.report.steps);
        report.total_steps += made.report.total_steps;
        report.cached_steps += made.report.cached_steps;
        match made.result {
            Ok(image) if targets.get(index).is_some_and(|target| target.name == APP_IMAGE) => {
                (report.digest, report.strategy, report.procfile) =
                    (Some(image.digest), image.strategy, image.procfile);
            }
            Ok(image) => report.images.push(image),
            Err(failure) => failures.push((lacked_memory, failure)),
        }
    }
    let Some((_, failure)) = failures.into_iter().min_by_key(|(lacked_memory, _)| *lacked_memory) else {
        return Ok(());
    };
    report.digest = None;
    Err(failure)
}

/// The end of the log's last line, which names the images that were not built again.
pub(crate) fn unchanged(order: &Order, report: &Report) -> String {
    let reused = order.processes.images.iter().zip(&report.images).filter(|(_, made)| made.reused);
    let names = Vec::from_iter(reused.map(|(asked, _)| asked.name()));
    if names.is_empty() { String::new() } else { format!("; unchanged: {}", names.join(", ")) }
}
