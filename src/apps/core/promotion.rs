//! An image that comes from the live release of another app. Pure.
//!
//! A promotion is the deploy of an image by its digest. What that image does not say about itself, such as the lines of
//! its Procfile, travels in an annotation of the App. The controller puts it into the Release, so a rollback has it too.

mod stack;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use bko_base::error::{Problem, Reason};
use bko_base::json;
use kube_core::ResourceExt as _;
use serde::{Deserialize, Serialize};

pub use self::stack::complete as complete_stack;
use crate::api::{App, Declared, Exposure, HealthCheck, Image, ImageConfig, Process, ReleaseSpec};
use crate::config::REGISTRY;
use crate::{command, project, validate};

/// On an App: its last [`Promotion`] in JSON.
pub const ANNOTATION: &str = "shpyrd.io/promotion";

/// A release of another app, as far as this one takes it over.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Promotion {
    /// The other app.
    pub from: String,
    /// The number of its release.
    pub release: u32,
    /// The image, as this app pulls it.
    pub image: String,
    /// The revision of its source.
    pub revision: Option<String>,
    /// Whether it runs as root there.
    root: bool,
    /// All process types, with the commands that run there.
    commands: BTreeMap<String, Vec<String>>,
    /// Those of them that buildpacks only offer.
    offered: Vec<String>,
    /// How its source closes the app.
    pub(crate) declared: Option<Declared>,
    /// The images of the process types that have their own build, as this app pulls them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub built: BTreeMap<String, String>,
}

/// The digest in hex of an image in a project's repository of the bundled registry. No other project may pull it there.
pub fn private_digest(reference: &str) -> Option<&str> {
    let rest = reference.strip_prefix(&format!("{REGISTRY}/{}", project::repository_path("")))?;
    rest.split_once("@sha256:").map(|(_, digest)| digest)
}

impl Promotion {
    /// That of a release to this App.
    pub fn new(release: &ReleaseSpec, to: &App) -> Self {
        let own = |digest: &str| format!("{REGISTRY}/{}@sha256:{digest}", project::repository_path(&project::id(to)));
        let here = |image: &Image| private_digest(&image.reference).map_or_else(|| image.reference.clone(), own);
        let (image, config) = (release.app_image(), release.app_image().config.clone().unwrap_or_default());
        let of_app_image = release.processes.iter().filter(|(_, one)| !one.has_own_image());
        Self {
            from: release.app.clone(),
            release: release.number,
            image: here(image),
            built: release.built_images().map(|(name, image)| (name.to_owned(), here(image))).collect(),
            revision: release.revision.clone(),
            root: release.run_as.as_ref().is_some_and(|user| user.uid == 0),
            commands: of_app_image.map(|(name, one)| (name.clone(), words(one, &config))).collect(),
            offered: config.offered,
            declared: image.declared.clone(),
        }
    }

    /// The last one to an App, whatever was deployed since.
    pub fn last(app: &App) -> Option<Self> {
        serde_json::from_str(app.annotations().get(ANNOTATION)?).ok()
    }

    /// The one whose images the App asks for.
    pub fn of(app: &App) -> Option<Self> {
        let spec = &app.spec;
        let is_asked = |own: &Self| match &spec.image {
            Some(image) => *image == own.image,
            None => !own.built.is_empty() && spec.has_process_builds(),
        };
        Self::last(app).filter(|own| spec.source.is_none() && is_asked(own))
    }

    /// Puts it on the App, with the ports, health checks and schedules of the release. `sizes` are the settings of the
    /// other App, whose sizes go to the process types that are new here.
    ///
    /// # Errors
    /// The source of the image wants the app more closed than it is.
    pub fn write(
        &self,
        release: &ReleaseSpec,
        sizes: &BTreeMap<String, Process>,
        app: &mut App,
    ) -> Result<(), Problem> {
        self.check_openness(release.app_image(), app)?;
        let mut all = std::mem::take(&mut app.spec.processes);
        // A type that the app has given a command or an image of its own does not depend on the image's list.
        all.retain(|name, own| {
            release.processes.contains_key(name)
                || !own.command.is_empty()
                || !own.args.is_empty()
                || own.has_own_image()
        });
        for (name, theirs) in &release.processes {
            let runs = app.status.as_ref().is_some_and(|status| status.processes.contains_key(name));
            let present = all.remove(name);
            let own = present.clone().unwrap_or_else(|| {
                let Process { size, resources, .. } = sizes.get(name).filter(|_| !runs).cloned().unwrap_or_default();
                Process { size, resources, ..Process::default() }
            });
            let access = app.spec.access.unwrap_or_default();
            all.insert(name.clone(), stack::corrected(merged(own, theirs), present.as_ref(), theirs, access));
        }
        app.spec.processes = all;
        app.annotations_mut().insert(ANNOTATION.into(), json::to_value(self).to_string());
        Ok(())
    }

    fn check_openness(&self, image: &Image, app: &App) -> Result<(), Problem> {
        let (present, least) = (app.spec.access.unwrap_or_default(), image.least_access());
        let (said, state, remedy) = if present.is_more_open_than(least) {
            let remedy =
                format!("ask an admin to run `bko-install app access {} -a {}`", least.as_str(), app.name_any());
            (format!("access: {}", least.as_str()), present.as_str(), remedy)
        } else if image.is_internal() && app.spec.exposure != Some(Exposure::Internal) {
            let remedy = format!("ask an admin to run `bko-install app exposure internal -a {}`", app.name_any());
            ("exposure: internal".into(), "external", remedy)
        } else {
            return Ok(());
        };
        let (from, file) = (&self.from, self.declared.as_ref().map_or("", |declared| &declared.file));
        let what = format!("the {file} that {from} was built with sets \"{said}\", but {} is {state}", app.name_any());
        Err(Problem::new(Reason::Refused, what).hint(format!(
            "to restrict it too, {remedy}; to leave it open, remove the key from that file and deploy {from} again"
        )))
    }
}

/// The command and the arguments of a released process, as one command that starts the same.
fn words(process: &Process, image: &ImageConfig) -> Vec<String> {
    let has_only_args = process.command.is_empty() && !process.args.is_empty();
    let mut words = if has_only_args { command::literal(&image.entrypoint) } else { process.command.clone() };
    words.extend(process.args.iter().cloned());
    // A bare line would be put behind the entrypoint, which it has skipped there. With a name for `$0` it stays as it is.
    if !image.entrypoint.is_empty() && command::line(&words).is_some() {
        words.push("sh".into());
    }
    words
}

/// The app's own settings of a process type, with how the other app starts it. The command comes with the image.
fn merged(own: Process, theirs: &Process) -> Process {
    let host = own.health_check.and_then(|check| check.host);
    let health_check = theirs.health_check.clone().map(|check| HealthCheck {
        host: host.filter(|_| check.path.is_some()),
        // Both together are the image's own check, which it brings along.
        tcp: check.tcp && check.command.is_empty(),
        command: if check.tcp { Vec::new() } else { check.command.clone() },
        ..check
    });
    let lasts = theirs.schedule.is_none();
    Process {
        command: Vec::new(),
        args: Vec::new(),
        health_check,
        replicas: own.replicas.filter(|_| lasts),
        autoscale: own.autoscale.filter(|_| lasts),
        size: own.size,
        resources: own.resources,
        volumes: own.volumes,
        sleep: own.sleep,
        ..theirs.clone()
    }
}

/// An image as its registry describes it, with what its promotion to this App adds.
pub fn completed(app: &App, mut image: Image) -> Image {
    let Some(Promotion { commands, offered, declared, .. }) = Promotion::of(app) else { return image };
    if let Some(config) = &mut image.config {
        config.offered = offered;
    }
    // Whoever may write the App may write its annotations.
    let usable = commands.into_iter().filter(|(name, _)| validate::process_type(name).is_ok());
    Image { processes: usable.take(crate::image::MOST_PROCESSES).collect(), declared, ..image }
}

/// The revision of the promoted image that the App asks for.
pub fn revision(app: &App) -> Option<String> {
    Promotion::of(app)?.revision
}

/// Whether the App asks for root: by `build.root`, or else as its promoted image has run.
pub fn root(app: &App) -> Option<bool> {
    app.spec.build.root.or_else(|| Some(Promotion::of(app)?.root))
}
