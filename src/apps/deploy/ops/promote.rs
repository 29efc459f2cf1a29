//! Releases the image that another app runs, and says beforehand what that brings. Shell.

mod commits;

use std::collections::BTreeSet;

use bko_apps_core::api::{App, AppPhase, Binding, Commit, Image, Process, Release, ReleaseSpec, annotation};
use bko_apps_core::config::Config;
use bko_apps_core::prediction::{self, Prediction};
use bko_apps_core::preview;
use bko_apps_core::promotion::{Promotion, complete_stack, private_digest};
use bko_base::error::{Code, Failure};
use bko_base::printable;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) use self::commits::{Commits, Witness};
use super::change::Change;
use super::deploy::Deploy;
use super::follow::Goal;
use super::store::Sources;
use crate::data::ops::switches;
use crate::ops::context::{Context, Outcome, refused, usage};
use crate::ops::version;
use crate::repositories::ops::credentials::Asker;
use crate::settings::ops::config;

/// What a promotion would do.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "PromotionPlan")]
pub(crate) struct Plan {
    /// The app that it comes from.
    pub(crate) from: String,
    /// The release that is live there.
    pub(crate) release: u32,
    /// Its image.
    pub(crate) image: String,
    /// The revision of its source.
    pub(crate) revision: Option<String>,
    /// The release that is live here.
    pub(crate) live_release: Option<u32>,
    /// The revision of that one.
    pub(crate) live_revision: Option<String>,
    /// Whether that one has the same image.
    pub(crate) is_current: bool,
    /// Whether it also runs that image in the same way, so that a promotion would only restart it.
    #[serde(default)]
    pub(crate) is_done: bool,
    #[serde(flatten)]
    pub(crate) brings: Commits,
    /// How the process types change, in sentences.
    pub(crate) processes: Vec<String>,
    /// What the image has there and would lack here, in sentences.
    pub(crate) warnings: Vec<String>,
    /// What the promotion keeps, what it loses, and what would not return.
    #[serde(default)]
    pub(crate) prediction: Prediction,
}

/// The app that a promotion comes from.
struct Origin {
    ctx: Context,
    app: App,
    live: ReleaseSpec,
    commit: Option<Commit>,
}

impl Origin {
    async fn read(to: &Context, from: &str) -> Outcome<Self> {
        if from == to.name {
            return Err(usage(format!("{from} cannot be promoted to itself"))
                .hint("specify the target app with --app, and the source app with --from"));
        }
        let ctx = Context::new(to.client.clone(), from, drop)?;
        let app = ctx.app().await?;
        // Its code may be a stranger's, approved for no more than a preview. And its roles are those of its parent.
        if let Some(parent) = preview::parent(&app.metadata) {
            return Err(refused(format!("{from} is a preview, and previews cannot be promoted"))
                .hint(format!("merge its pull request, and promote from {parent}")));
        }
        let live: Option<Release> = ctx.release(app.status.as_ref().and_then(|status| status.live_release)).await?;
        let live = live.ok_or_else(|| refused(format!("{from} has no live release")).hint("deploy it first"))?;
        Ok(Self { ctx, app, commit: live.commit(), live: live.spec })
    }

    fn apply(&self, app: &mut App, config: Option<&Config>) -> Outcome {
        let (promotion, live) = (Promotion::new(&self.live, app), &self.live);
        promotion.write(live, &self.app.spec.processes, app).map_err(|why| Failure::new(Code::Refused, why))?;
        complete_stack(live, &self.app.spec, app);
        let image = Some(promotion.image).filter(|_| !live.has_only_process_images());
        let subject = Some(format!("Promote {} v{}", live.app, live.number));
        Deploy { image, subject, ..Deploy::default() }.apply(app, config)?;
        Commit::write(self.commit.as_ref(), &mut app.metadata);
        Ok(())
    }

    /// Fails as the promotion would, and writes nothing. Returns the App as it would be.
    async fn check(&self, to: &Context, mut app: App, config: Option<&Config>) -> Outcome<App> {
        let before = app.clone();
        self.apply(&mut app, config)?;
        super::limits::check(to, &before, &app).await?;
        // A promotion releases the App's own bindings, which a rollback may have left behind.
        switches::require_consent(to, &Deploy::default()).await.map_err(|failure| match failure.code {
            Code::Refused => failure
                .hint("first choose which add-on the app uses with `bko-install app attach NAME --replace OTHER`"),
            _ => failure,
        })?;
        Ok(app)
    }
}

fn digest(image: &Image) -> &str {
    image.reference.rsplit('@').next().unwrap_or_default()
}

/// Whether a process runs the same image in both releases, wherever they pull it from.
fn has_same_image(old: &ReleaseSpec, new: &ReleaseSpec, process: &str) -> bool {
    digest(old.image_of(process)) == digest(new.image_of(process))
}

impl Change {
    /// Releases the image that another app runs. It is refused if that app no longer runs `release`. The project has the
    /// built images in its own repository once this returns.
    pub async fn promote(ctx: &Context, from: &str, release: Option<u32>) -> Outcome<Self> {
        let (origin, app, config) = (Origin::read(ctx, from).await?, ctx.app().await?, ctx.config().await.ok());
        version::check(ctx, &app)?;
        if let Some(shown) = release.filter(|shown| *shown != origin.live.number) {
            return Err(refused(format!("{from} now runs v{}, not v{shown}", origin.live.number))
                .hint("nothing was changed; review the changes in that release, and promote again"));
        }
        let app = origin.check(ctx, app, config.as_ref()).await?;
        for sha256 in origin.live.own_images().into_iter().filter_map(|image| private_digest(&image.reference)) {
            let (own, other) = (Sources::of(ctx, &app).await?, Sources::of(&origin.ctx, &origin.app).await?);
            if !own.copy_image(&other, sha256).await? {
                return Err(refused(format!("the registry no longer has the image of {from} v{}", origin.live.number))
                    .hint(format!("run `bko-install app redeploy --rebuild -a {from}`")));
            }
        }
        let goal = Goal::stamped(annotation::DEPLOYED_AT, String::new());
        Ok(Self::new(goal, move |app| origin.apply(app, config.as_ref())))
    }
}

/// What a promotion from this app would do. It fails as the promotion would.
pub(crate) async fn plan(ctx: &Context, from: &str, asker: Asker) -> Outcome<Plan> {
    let (origin, before, config) = (Origin::read(ctx, from).await?, ctx.app().await?, ctx.config().await.ok());
    let after = origin.check(ctx, before.clone(), config.as_ref()).await?;
    let (releases, live) = (ctx.list::<Release>("").await?, before.status.as_ref().and_then(|it| it.live_release));
    let (new, old) = (&origin.live, releases.iter().map(|it| &it.spec).find(|it| Some(it.number) == live));
    let prediction =
        prediction::predict(&before, &releases, prediction::Change::Promotion { after: &after, from: new });
    let mut warnings = lacks(new, &after);
    let (theirs, own) = (variables(&origin.ctx, &origin.app).await?, variables(ctx, &after).await?);
    let missing = Vec::from_iter(theirs.difference(&own).map(String::as_str));
    if !missing.is_empty() {
        warnings.push(format!("{from} has variables that are missing in {}: {}", ctx.name, missing.join(", ")));
    }
    let is_current = old.is_some_and(|old| {
        digest(old.app_image()) == digest(new.app_image()) && new.resolved.keys().all(|it| has_same_image(old, new, it))
    });
    let is_done = is_current && old.is_some_and(|old| changes_nothing(old, new, &before, &after));
    if before.spec.source.is_some_and(|source| source.git.is_some()) {
        warnings.push(format!("{} will no longer deploy new commits of its repository", ctx.name));
    }
    let brings = commits::between(&origin.ctx, &origin.app, old, new, asker, &mut warnings).await?;
    Ok(Plan {
        from: from.into(),
        release: new.number,
        image: new.app_image().reference.clone(),
        revision: new.revision.clone(),
        live_release: old.map(|old| old.number),
        live_revision: old.and_then(|old| old.revision.clone()),
        is_current,
        is_done,
        brings,
        processes: process_changes(old, new, &after),
        warnings: warnings.iter().map(|warning| printable::line(warning, 1000)).collect(),
        prediction,
    })
}

/// Whether an App at rest already asks for all that a promotion would write, and runs it.
fn changes_nothing(old: &ReleaseSpec, new: &ReleaseSpec, before: &App, after: &App) -> bool {
    let is_at_rest = before.status.as_ref().is_some_and(|status| {
        matches!(status.phase, Some(AppPhase::Running | AppPhase::Sleeping))
            && status.latest_release == status.live_release
            && status.observed_generation >= before.metadata.generation
    });
    let mut shared = old.clone();
    shared.processes.retain(|name, _| new.processes.contains_key(name));
    is_at_rest && before.spec == after.spec && process_changes(Some(&shared), new, after).is_empty()
}

/// The names of those that an app gets from its own project.
async fn variables(ctx: &Context, app: &App) -> Outcome<BTreeSet<String>> {
    let (spec, (_, config_vars)) = (&app.spec, config::list(ctx).await?);
    // One that is only required or described has no value yet.
    let given = spec.config.iter().filter(|(_, one)| one.generate || one.from.is_some()).map(|(name, _)| name);
    let written = spec.env.iter().map(|one| &one.name).chain(given).cloned();
    Ok(written.chain(config_vars).chain(spec.bindings.iter().flat_map(Binding::variables)).collect())
}

/// What a release has beside its variables, and the App after its promotion has not.
fn lacks(new: &ReleaseSpec, after: &App) -> Vec<String> {
    let (from, to, mut all) = (&new.app, after.metadata.name.as_deref().unwrap_or_default(), Vec::new());
    for (name, process) in &new.processes {
        let own = after.spec.processes.get(name).map_or(&[][..], |own| &own.volumes);
        let unmounted = process.volumes.iter().filter(|mount| own.iter().all(|own| own.path != mount.path));
        all.extend(unmounted.map(|mount| format!("{name} has a volume at {} in {from}, but not in {to}", mount.path)));
    }
    if new.default_env.compatibility.is_some() && after.spec.compatibility.is_none() {
        all.push(format!("{from} has the setting `compatibility`, but {to} does not"));
    }
    let mut pinned = new.resolved.values().filter_map(|resolved| resolved.pinned.as_ref());
    if new.pull_secret.is_some() || pinned.any(|pinned| pinned.pull_secret.is_some()) {
        all.push(format!("{from} pulls the image with a registry login, so {to} needs its own login"));
    }
    all
}

fn process_changes(old: Option<&ReleaseSpec>, new: &ReleaseSpec, after: &App) -> Vec<String> {
    let (ran, mut all) = (old.map(|old| old.processes.clone()).unwrap_or_default(), Vec::new());
    for name in BTreeSet::from_iter(ran.keys().chain(new.processes.keys())) {
        match (ran.get(name), new.processes.get(name)) {
            (Some(was), Some(is)) => {
                let path = |one: &Process| one.health_check.as_ref()?.path.clone();
                let has_other_image = is.has_own_image() && old.is_some_and(|old| !has_same_image(old, new, name));
                let parts = [
                    ("image", was.image != is.image || has_other_image),
                    ("environment", was.env != is.env),
                    ("set of files", was.files != is.files),
                    ("user", was.user != is.user),
                    ("command", was.command.iter().chain(&was.args).ne(is.command.iter().chain(&is.args))),
                    ("port", was.port != is.port),
                    ("health check", path(was) != path(is)),
                    ("schedule", (&was.schedule, &was.time_zone) != (&is.schedule, &is.time_zone)),
                ];
                let changed = parts.into_iter().filter(|(_, differs)| *differs);
                all.extend(changed.map(|(part, _)| format!("{name} gets a different {part}")));
            }
            (None, _) => all.push(format!("{name} is added")),
            (Some(was), None) if was.has_own_image() => {
                all.push(format!("{name} is kept with its own image, although {} does not run it", new.app));
            }
            _ if after.spec.processes.contains_key(name) => {
                all.push(format!("{name} is kept with its own command, although {} does not run it", new.app));
            }
            _ => all.push(format!("{name} is removed")),
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn release(processes: Value) -> ReleaseSpec {
        let processes = bko_base::json::from_value(&processes).unwrap();
        ReleaseSpec { app: "staging".into(), processes, ..ReleaseSpec::default() }
    }

    fn app(processes: Value) -> App {
        App::new("shop", bko_base::json::from_value(&json!({"processes": processes})).unwrap())
    }

    #[test]
    fn a_plan_names_what_changes_in_the_processes_and_no_size() {
        let old = json!({"web": {"command": ["a", "b"], "port": 80, "size": "small"}, "old": {}, "own": {}});
        let new = json!({"web": {"command": ["a"], "args": ["b"], "port": 81}, "worker": {}});
        let said = process_changes(Some(&release(old)), &release(new), &app(json!({"own": {"command": ["x"]}})));
        let own = "own is kept with its own command, although staging does not run it";
        assert_eq!(said, ["old is removed", own, "web gets a different port", "worker is added"]);
    }

    #[test]
    fn a_folder_that_is_a_volume_only_in_the_other_app_is_a_warning() {
        let mount = |name: &str, path: &str| json!({"name": name, "path": path});
        let new = release(json!({"web": {"volumes": [mount("a", "/data"), mount("b", "/uploads")]}}));
        let said = lacks(&new, &app(json!({"web": {"volumes": [mount("other", "/data")]}})));
        assert_eq!(said, ["web has a volume at /uploads in staging, but not in shop"]);
    }
}
