//! Changes of what an app runs. Each is one request, in one update of the App. Shell.

use std::collections::BTreeSet;
use std::sync::Mutex;

use bko_apps_core::api::{App, Volume, annotation};
use bko_apps_core::config::{Config, DEFAULT_SIZE, named_size};
use bko_apps_core::reconcile::unshared_volume;
use bko_apps_core::settings_file::opening::Guards;
use bko_apps_core::settings_file::source::Following;
use bko_apps_core::{connection, sites, validate};
use bko_base::value::did_you_mean;
use bko_runtime::lock;
use kube::ResourceExt as _;

use super::follow::{Before, Goal, Request};
use super::limits;
use crate::ops::context::{Context, Outcome, Reason, because, refused, until, usage, uuid};
use crate::ops::update::set_annotation;
use crate::ops::version;

type Edit<'a> = dyn Fn(&mut App) -> Outcome + Send + Sync + 'a;

/// A request that is not written yet.
#[must_use = "nothing changes until it is submitted"]
pub struct Change {
    goal: Goal,
    edit: Box<Edit<'static>>,
}

impl Change {
    pub(crate) fn new(goal: Goal, edit: impl Fn(&mut App) -> Outcome + Send + Sync + 'static) -> Self {
        Self { goal, edit: Box::new(edit) }
    }

    /// Makes the build of this deploy or rebuild run without the cache.
    pub(crate) fn without_cache(self) -> Self {
        let Self { goal, edit } = self;
        Self::new(goal, move |app| {
            edit(app)?;
            if app.spec.source.is_none() {
                let hint = "`bko-install app redeploy --rebuild` looks up the image's tag again";
                return Err(refused("the app runs a prebuilt image, so it has no build cache to skip").hint(hint));
            }
            bko_apps_core::no_cache::request(app);
            Ok(())
        })
    }

    /// Sets the number of instances of process types.
    pub async fn scale(ctx: &Context, counts: Vec<(String, i32)>) -> Outcome<Self> {
        check_types(ctx, &counts).await?;
        check_volumes(ctx, &counts).await?;
        let config = ctx.config().await.ok();
        Ok(Self::new(Goal { counts: counts.iter().cloned().collect(), ..Goal::default() }, move |app| {
            for (name, count) in &counts {
                let process = app.spec.processes.entry(name.clone()).or_default();
                if name == "release" || process.schedule.is_some() {
                    let why = format!("\"{name}\" does not run continuously, so it has no instances to scale");
                    let verb = if *count == 0 { "pause" } else { "resume" };
                    let hint = format!("to {verb} this cron job, run `bko-install app schedules {verb} {name}`");
                    return Err(if name == "release" { usage(why) } else { usage(why).hint(hint) });
                }
                if process.once {
                    return Err(usage(format!("\"{name}\" runs once, so it has no instances to scale")));
                }
                if process.autoscale.is_some() {
                    let hint = "change its `autoscale` in shpyrd.yaml";
                    return Err(
                        usage(format!("\"{name}\" uses autoscaling, so it cannot be scaled manually")).hint(hint)
                    );
                }
                process.replicas = Some(*count);
            }
            check(app, config.as_ref())
        }))
    }

    /// Sets the size of the instances of process types.
    pub async fn resize(ctx: &Context, sizes: Vec<(String, String)>) -> Outcome<Self> {
        check_types(ctx, &sizes).await?;
        let config = ctx.config().await?;
        for (_, size) in &sizes {
            one_of("size", size, &config.sizes.keys().map(String::as_str).chain([DEFAULT_SIZE]).collect())?;
        }
        crate::settings::ops::fit::check_processes(ctx, &sizes, &config).await?;
        let types = Vec::from_iter(sizes.iter().map(|(name, _)| name.as_str())).join(",");
        Ok(Self::new(Goal::stamped(annotation::RESIZED_AT, format!("{types}@")), move |app| {
            for (name, size) in &sizes {
                let process = app.spec.processes.entry(name.clone()).or_default();
                (process.size, process.resources) = (named_size(Some(size), &config).cloned(), None);
            }
            let subject = Vec::from_iter(sizes.iter().map(|(name, size)| format!("{name}={size}"))).join(" ");
            app.annotations_mut().insert(annotation::SUBJECT.into(), subject);
            check(app, Some(&config))
        }))
    }

    /// Writes the request into the App, with a note for its release. From here on the controller carries it out.
    pub async fn submit(self, ctx: &Context, note: Option<String>) -> Outcome<Request> {
        let (Self { mut goal, edit }, token) = (self, uuid()?);
        goal.stamp.iter_mut().for_each(|(_, value)| value.push_str(&token));
        let mut marks = vec![
            (annotation::REQUEST, Some(token.clone())),
            (annotation::ACTOR, ctx.actor.clone()),
            (annotation::RELEASE_NOTE, note),
        ];
        marks.extend(goal.stamp.clone().map(|(key, value)| (key, Some(value))));
        // A rollback that still waits would be answered after this, and undo it.
        marks.extend(goal.is_deploy().then_some((annotation::ROLLBACK_TO, None)));
        // After a rollback, the same update is a new request again.
        let is_rollback = goal.stamp.as_ref().is_some_and(|(key, _)| *key == annotation::ROLLBACK_TO);
        marks.extend(is_rollback.then_some((annotation::PINNED_IMAGES, None)));
        // A deploy replaces the change that has failed before it.
        marks.extend(goal.is_deploy().then_some((annotation::FAILED_CHANGE, None)));
        let is_rebuild = goal.stamp.as_ref().is_some_and(|(key, _)| *key == annotation::REBUILD_AT);
        let (guards, opened) = (Mutex::new(Guards::default()), Mutex::new(Vec::new()));
        let edit = |app: &mut App| -> Outcome {
            *lock(&guards) = Guards::of(app);
            if let Some(following) = Following::of(app).filter(|_| is_rebuild) {
                Following { is_rebuilt: true, ..following }.write(app);
            }
            // It speaks of one request.
            app.annotations_mut().remove(annotation::SUBJECT);
            // A deploy refers to its own stamp.
            app.annotations_mut().extend(goal.stamp.clone().map(|(key, value)| (key.into(), value)));
            let before = app.spec.clone();
            edit(app)?;
            *lock(&opened) = sites::opened(&before, &app.spec);
            if ctx.is_limited() {
                limits::mark(app, &goal);
            }
            Request::keep_handle(app, &token, &goal);
            Ok(())
        };
        let app = write(ctx, &marks, &edit).await?;
        for (name, access) in lock(&opened).iter() {
            ctx.warn(format!("the site {name} of {} is opened as {}", ctx.name, access.as_str()));
        }
        if let Some(warning) = lock(&guards).warning(&app) {
            ctx.warn(warning);
        }
        if is_rollback && connection::follows(&app) {
            let cure = format!("`bko-install app connect --resume -a {}`", ctx.name);
            ctx.warn(format!("a rollback pauses automatic deploys of pushes; resume them with {cure}"));
        }
        Ok(Request::new(ctx.clone(), goal, token, Before::of_app(&app)))
    }
}

pub(crate) fn deployed(app: &mut App) -> Outcome {
    if app.spec.source.is_none() && app.spec.image.is_none() && !app.spec.is_imageless() {
        return Err(because(Reason::Refused, "nothing is deployed yet").hint("run `bko-install app deploy`"));
    }
    Ok(())
}

/// An app whose processes have their own images has none for a further process type.
fn check_images(app: &App) -> Outcome {
    let spec = &app.spec;
    let has_own_images = spec.processes.values().any(|process| process.has_own_image());
    let lacking = spec.processes.iter().find(|(_, process)| !process.has_own_image());
    match lacking.filter(|_| has_own_images && spec.source.is_none() && spec.image.is_none()) {
        Some((name, _)) => Err(usage(format!("process type \"{name}\" has no image, and the app has none of its own"))
            .hint("give the process type an image, or choose another process whose image it runs")),
        None => Ok(()),
    }
}

pub(crate) fn check(app: &App, config: Option<&Config>) -> Outcome {
    check_images(app)?;
    let checked = config.map_or(Ok(()), |config| validate::spec(&app.spec, config));
    checked.map_err(|problem| usage(format!("{} ({})", problem.message, problem.reason)))
}

/// The process types that the app's spec or its latest release names.
pub(crate) async fn process_types(ctx: &Context, app: &App) -> Outcome<BTreeSet<String>> {
    let latest = ctx.release(app.status.as_ref().and_then(|status| status.latest_release)).await?;
    let released = latest.into_iter().flat_map(|release| release.spec.processes.into_keys());
    Ok(released.chain(app.spec.processes.keys().cloned()).collect())
}

/// Refuses more instances than the controller would start of a process whose volume is not shared.
async fn check_volumes(ctx: &Context, counts: &[(String, i32)]) -> Outcome {
    let app = ctx.app().await?;
    let release = ctx.release(app.status.as_ref().and_then(|status| status.target_release)).await?;
    let processes = release.as_ref().map_or(&app.spec.processes, |release| &release.spec.processes);
    for (name, _) in counts.iter().filter(|(_, count)| *count > 1) {
        let Some(process) = processes.get(name).filter(|process| !process.volumes.is_empty()) else { continue };
        if let Some(volume) = unshared_volume(process, &ctx.list::<Volume>("").await?) {
            let why = format!("\"{name}\" can have only one instance, because its volume {volume} is not shared");
            return Err(usage(why).hint("choose a larger size instead, or move the files to a shared volume"));
        }
    }
    Ok(())
}

async fn check_types<T>(ctx: &Context, named: &[(String, T)]) -> Outcome {
    let mut app = ctx.app().await?;
    let types = process_types(ctx, &app).await?;
    if app.spec.processes.is_empty() {
        deployed(&mut app)?;
    }
    let known = types.iter().map(String::as_str).collect();
    named.iter().try_for_each(|(name, _)| one_of("process type", name, &known))
}

fn one_of(what: &str, name: &str, known: &BTreeSet<&str>) -> Outcome {
    if known.contains(name) {
        return Ok(());
    }
    let all = if known.is_empty() { "none yet".into() } else { Vec::from_iter(known.iter().copied()).join(", ") };
    let near = did_you_mean(name, known.iter().copied());
    Err(usage(format!("{what} \"{name}\" does not exist{near}")).hint(format!("available: {all}")))
}

pub(crate) async fn write(ctx: &Context, marks: &[(&str, Option<String>)], edit: &Edit<'_>) -> Outcome<App> {
    ctx.update("update the App", &ctx.name, || async {
        let mut app = ctx.app().await?;
        // The update holds only if the App is still the one that was checked.
        version::check(ctx, &app)?;
        let before = Box::new(app.clone());
        edit(&mut app)?;
        limits::check(ctx, &before, &app).await?;
        marks.iter().for_each(|(key, value)| set_annotation(&mut app, key, value.clone()));
        Ok(app)
    })
    .await
}

/// Changes the App with an `edit` that cannot fail, and returns the App as written.
pub(crate) async fn assign(ctx: &Context, edit: &(dyn Fn(&mut App) + Send + Sync)) -> Outcome<App> {
    let edit = |app: &mut App| {
        edit(app);
        Ok(())
    };
    write(ctx, &[], &edit).await
}

/// The App, once its status describes this version of it or a later one.
pub(crate) async fn observed(ctx: &Context, written: &App) -> Outcome<App> {
    let generation = written.metadata.generation;
    let is_seen = |app: &App| app.status.as_ref().is_some_and(|status| status.observed_generation >= generation);
    until(|| async { Ok(Some(ctx.app().await?).filter(is_seen)) }).await
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn app(spec: Value) -> App {
        App::new("shop", bko_base::json::from_value(&spec).unwrap())
    }

    #[test]
    fn an_app_of_only_process_images_is_deployed_and_takes_no_process_without_an_image() {
        assert!(deployed(&mut app(json!({"processes": {"db": {"image": "mongo"}}}))).is_ok());
        assert!(deployed(&mut app(json!({"processes": {"web": {}}}))).is_err());
        let mixed = json!({"db": {"image": "mongo"}, "worker": {"command": ["work"]}});
        assert!(check(&app(json!({"processes": mixed})), None).is_err());
        assert!(check(&app(json!({"processes": mixed, "image": "shop"})), None).is_ok());
    }
}
