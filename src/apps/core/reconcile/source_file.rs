//! The `shpyrd.yaml` that a build has read → the App. That happens only where a deploy has asked for it.

use bko_base::error;
use kube_core::DynamicObject;
use serde_json::json;

use super::context::{Pass, State, Step, Stop, ask};
use super::{Question, Write, environment};
use crate::api::{App, AppPhase, Build, BuildPhase, ReadySubject, label};
use crate::limited::{self, Rights};
use crate::rehearsal_request::is_rehearsal_build;
use crate::settings_file::opening::Guards;
use crate::settings_file::source::{Following, SourceFile};
use crate::{preview, settings_file, sites, switches, validate, volume_moves};

/// The folder in which a new build is to read the file, if it is to.
pub(super) fn folder(pass: &Pass<'_>, is_automatic: bool) -> Option<String> {
    Following::of(pass.app).filter(|following| is_automatic || !following.from_next_commit).map(|it| it.folder)
}

/// The last build that may lead to a release.
pub(super) fn last_build<'a>(pass: &Pass<'a>) -> Option<&'a Build> {
    pass.builds.iter().copied().rfind(|build| !is_rehearsal_build(build))
}

/// Whether a new build only repeats that of a new commit, with the build settings which that commit has brought.
pub(super) fn repeats_automatic_build(pass: &Pass<'_>) -> bool {
    let (last, applied) = (last_build(pass), Following::of(pass.app).and_then(|following| following.applied));
    let has_image = |build: &Build| build.status.as_ref().is_some_and(|status| status.image.is_some());
    last.is_some_and(|last| last.spec.automatic && applied == Some(last.spec.number) && !has_image(last))
}

fn file_of(build: &Build) -> Option<SourceFile> {
    let status = build.status.as_ref().filter(|_| build.phase().has_ended())?;
    serde_json::from_str(status.source_file.as_deref()?).ok()
}

/// Whether a build has ended without an image, since its file asks for other build settings.
pub(super) fn asks_for_another(build: &Build) -> bool {
    build.phase() == BuildPhase::Superseded
        && file_of(build)
            .is_some_and(|file| !file.is_built_by(&build.spec.source, &build.spec.settings, &build.spec.processes))
}

/// The App with the file of a build, or why it may not have that. None if there is no such file to take.
pub(super) fn applied(pass: &Pass<'_>, build: &Build) -> Option<Result<App, State>> {
    let (number, file) = (build.spec.number, file_of(build)?);
    let following = Following::of(pass.app).filter(|following| following.applied != Some(number))?;
    let folder = file.folder.clone();
    let mut app = match changed(pass, file, &following, build.spec.automatic) {
        Ok(app) => app,
        Err(state) => {
            let state = State { message: format!("build {number}: {}", state.message), ..state };
            return Some(Err(state.about(ReadySubject { build: Some(number), ..ReadySubject::default() })));
        }
    };
    Following { folder, from_next_commit: false, applied: Some(number), ..following }.write(&mut app);
    let opened = sites::opened(&pass.app.spec, &app.spec);
    Guards::of(pass.app).record_opening(&mut app, number, &opened);
    Some(Ok(app))
}

/// Writes the file of the latest build into the App, once. Returns why it may not.
pub(super) fn apply(pass: &Pass<'_>, build: &Build) -> Step<Option<State>> {
    let app = match applied(pass, build) {
        Some(Ok(app)) => app,
        other => return Ok(other.and_then(Result::err)),
    };
    // The add-ons come first, since a pass that is cut after the App's write does not get here again.
    let mut writes = missing_addons(pass, &app)?;
    writes.push(Write::update(&app));
    Err(Stop::Change(writes))
}

/// The App with the file's settings, after the checks that a deploy with these settings would meet.
fn changed(pass: &Pass<'_>, mut file: SourceFile, following: &Following, is_automatic: bool) -> Result<App, State> {
    let refusal = |reason, problem: error::Problem| State {
        hint: problem.hint,
        ..State::new(AppPhase::Failed, reason, problem.error)
    };
    let (mut app, present) = (pass.app.clone(), pass.app.spec.access.unwrap_or_default());
    let is_preview = pass.preview.is_some();
    if is_preview {
        preview::confine(&mut file.settings, present);
        preview::sizes::keep_process_sizes(&mut file.settings, &app.spec);
    }
    if !following.may_open(is_automatic) {
        check_opens_nothing(&app, &file).map_err(|why| refusal("AccessForbidden", why))?;
    }
    let is_imageless = settings_file::has_only_process_images(&file.settings);
    // Without a build there is no image that could hold the release back.
    if let Some(wanted) = file.settings.access.filter(|_| is_imageless && !following.may_set_access) {
        settings_file::check_access(&file.place, present, wanted).map_err(|why| refusal("AccessForbidden", why))?;
    }
    // A stricter access holds the image back by itself, until an admin has closed the app.
    file.settings.access.take_if(|_| !following.may_set_access);
    let live = pass.release(pass.status.live_release).map(|live| &live.spec.bindings[..]);
    let config_vars = Vec::from_iter(environment::config_vars(pass).into_keys());
    let agreed = if is_automatic { &[][..] } else { &following.switch_to };
    // A preview has no data to lose, and no deployer who could agree.
    if !is_preview {
        switches::check(&app, Some((&file.place, &file.settings.bindings)), live, &config_vars, agreed)
            .and_then(|()| volume_moves::check(&app, &file.place, &file.settings, agreed))
            .map_err(|why| refusal("SwitchRefused", why))?;
    }
    settings_file::apply(&file.settings, &mut app);
    app.spec.source.take_if(|_| is_imageless);
    if let Some(source) = &mut app.spec.source {
        (source.sub_path, source.app_path) = (file.sub_path, file.app_path);
    }
    let invalid =
        |why: validate::Problem| State::new(AppPhase::Failed, why.reason, format!("{}: {}", file.place, why.message));
    validate::spec(&app.spec, pass.config).map_err(invalid)?;
    super::schedules::check(pass, &app.spec).map_err(invalid)?;
    let volumes = pass.observed.volumes.iter().map(|volume| &**volume);
    let before = limited::established(pass.app);
    limited::check(rights(pass, following, is_automatic), &before, &app.spec, volumes).map_err(|why| {
        let error = format!("{}: {}", file.place, why.error);
        refusal(limited::SETTINGS_FORBIDDEN, error::Problem { error, ..why })
    })?;
    Ok(app)
}

/// The rights with which a build's file is applied. As with opening the app, an admin's hold only for the own build.
fn rights(pass: &Pass<'_>, following: &Following, is_automatic: bool) -> Rights {
    if limited::has_deployed(pass.app) {
        Rights::Deployer
    } else if following.may_open(is_automatic) || pass.preview.is_some() {
        Rights::Admin
    } else {
        Rights::Developer
    }
}

fn check_opens_nothing(app: &App, file: &SourceFile) -> Result<(), error::Problem> {
    let present = app.spec.access.unwrap_or_default();
    if let Some(wanted) = file.settings.access.filter(|wanted| wanted.is_more_open_than(present)) {
        settings_file::check_access(&file.place, present, wanted)?;
    }
    // The sites of a preview are held to its own access and exposure.
    if preview::Terms::of(app).is_none() {
        settings_file::check_sites(&file.place, app, &file.settings)?;
    }
    settings_file::check_exposure(&file.place, app, file.settings.exposure)
}

/// Makes the add-ons that the App binds and the project lacks, as a deploy with settings does.
fn missing_addons(pass: &Pass<'_>, app: &App) -> Step<Vec<Write>> {
    let mut writes = Vec::new();
    for (kind, binding) in app.spec.bindings.iter().filter_map(|binding| Some((binding.addon_kind()?, binding))) {
        let name = &binding.name;
        let all = pass.observed.answers.addons.as_ref().map_or_else(|| ask(Question::Addons), Ok)?;
        let exists = all.get(&kind).into_iter().flatten().any(|addon| addon.metadata.name.as_ref() == Some(name));
        let mut spec = binding.new_spec();
        if pass.preview.is_some() {
            preview::sizes::shrink_addon(kind, &mut spec, pass.config);
        }
        let mut addon = DynamicObject::new(name, &kind.resource()).data(json!({"spec": spec}));
        addon.metadata.namespace.clone_from(&app.metadata.namespace);
        addon.metadata.labels = Some([(label::APP.into(), pass.name.into())].into());
        let write = Write::create(&addon);
        // One add-on may be bound under two prefixes.
        if !exists && !writes.contains(&write) {
            writes.push(write);
        }
    }
    Ok(writes)
}
