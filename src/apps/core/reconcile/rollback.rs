//! A rollback is a new release with the content of an old one, and the present credentials of its add-ons.

use k8s_openapi::api::core::v1::Secret;

use super::context::{Pass, State, Step, Stop};
use super::environment::{self, Environment, Variables};
use super::{
    Unavailable, bindings, config_vars, default_env, desired, images, kept_images, new_release, openness,
    process_secrets, quota, status, volumes,
};
use crate::api::{AppPhase, Basis, Reason, Release, ReleaseSpec, RollbackAnswer, annotation};
use crate::restore_point::Moves;
use crate::rollback::{self, ConfigChoice, ConfigReturn, Options};
use crate::volume_moves;

/// Answers the annotation, if it is new. Returns what goes on for it.
pub(super) fn answer(pass: &mut Pass<'_>) -> Step<Option<State>> {
    let request = pass.annotation(annotation::ROLLBACK_TO);
    if request.is_empty() {
        pass.status.rollback = None;
    }
    if request.is_empty() || pass.status.rollback.as_ref().is_some_and(|answer| answer.request == request) {
        return Ok(None);
    }
    let chosen = Moves::read(request).and_then(|(to, moves)| {
        let (to, options) = Options::read(to)?;
        let (old, environment) = choose(pass, to)?;
        Ok((old, with_config_vars(pass, old, environment, &options)?, moves, options.images))
    });
    let (old, (environment, config), moves, with_images) = match chosen {
        Ok(found) => found,
        Err(why) => return refuse(pass, request, why),
    };
    let (wanted, of_app) =
        (moves.apply(&old.spec.bindings), moves.for_app(&pass.app.spec.bindings, &old.spec.bindings));
    let is_moving = of_app != pass.app.spec.bindings;
    if let Some(why) = crate::bindings::check(&of_app).err().filter(|_| is_moving) {
        return refuse(pass, request, format!("bindings: {why}"));
    }
    let number = old.spec.number;
    let content = kept_images::content(pass, &old.spec, with_images);
    match unavailable_image(pass, &content)? {
        None => {}
        Some((reference, Unavailable::Missing(why))) => {
            return refuse(pass, request, format!("the image of v{number}, {reference}, no longer exists: {why}"));
        }
        Some((_, Unavailable::Away(why) | Unavailable::RateLimited(why))) => {
            pass.again(images::RETRY);
            let message = format!("cannot check the image of v{number}: {why}");
            return Ok(Some(State::new(AppPhase::Pending, "RegistryUnavailable", message)));
        }
    }
    let bound = match bindings::resolve(pass, &wanted) {
        Ok(bound) => bound,
        Err(state) if state.phase == AppPhase::Pending => return Ok(Some(state)),
        Err(state) => return refuse(pass, request, format!("v{number} cannot run: {}", state.message)),
    };
    if let Some(why) = super::restore_points::shortfall(pass, (&old.spec.bindings, &wanted), number) {
        return refuse(pass, request, why);
    }
    let basis = desired::basis(pass, &config, images::rolled_back(pass));
    let basis = Basis { rollback: request.to_owned(), bindings: bound.basis, ..basis };
    let environment = environment.with_bound(pass, &bound.values);
    let env_hash = environment.hash(pass);
    let spec = ReleaseSpec { basis, env_hash, reason: Reason::Rollback, rollback_to: Some(number), ..content };
    let spec = ReleaseSpec { bindings: wanted, ..spec };
    let unfilled = config_vars::unfilled(pass, &spec, &environment, config_vars::GOES_ON).or_else(|| {
        let default_env = default_env::resolve_in(pass, &spec, &environment);
        process_secrets::named(pass, ReleaseSpec { default_env, ..spec.clone() }, &environment).err()
    });
    if let Some(state) = unfilled {
        return refuse(pass, request, format!("v{number} cannot run: {}", state.message));
    }
    // Only now, since after a refusal the new bindings would release the latest image, which may have done the damage.
    if is_moving {
        return Err(pass.change_app(|app| app.spec.bindings = of_app));
    }
    let spec = match with_moved_volumes(pass, &moves, spec)? {
        Ok(spec) => spec,
        Err(state) => return Ok(Some(state)),
    };
    // Else the next `config set` would bring back the values that are left behind here.
    restore(pass, &config);
    Ok(Some(new_release::create(pass, spec)))
}

/// The environment of a rollback to `old`, and the app's config vars afterwards.
fn with_config_vars(
    pass: &Pass<'_>,
    old: &Release,
    environment: Environment,
    options: &Options,
) -> Result<(Environment, Variables), String> {
    let present = environment::config_vars(pass);
    if options.config == Some(ConfigChoice::Keep) {
        let kept = environment.with_config(pass);
        kept.check().map_err(|problem| problem.message)?;
        return Ok((kept, present));
    }
    let ConfigReturn { config, undone } = ConfigReturn::new(&pass.app.spec, &present, &environment.secret(old));
    let version = environment::config_secret(pass).metadata.resource_version;
    let is_agreed = options.config == Some(ConfigChoice::Restore)
        && options.config_version.as_deref().is_none_or(|agreed| agreed == version.as_deref().unwrap_or("0"));
    if is_agreed || undone.is_empty() {
        return Ok((environment, config));
    }
    let late =
        if options.config.is_some() { "a config var was changed after the rollback was requested, and " } else { "" };
    let why = rollback::needs_choice(old.spec.number, &undone);
    Err(format!("{late}{why}; repeat it with --keep-config or --restore-config"))
}

/// An image of the rollback that its registry does not confirm. A process's own is not checked if it runs already.
fn unavailable_image(pass: &Pass<'_>, spec: &ReleaseSpec) -> Step<Option<(String, Unavailable)>> {
    let reference = &spec.app_image().reference;
    if !spec.is_imageless()
        && let Err(why) = images::inspect(pass, reference, spec.pull_secret.as_ref())?
    {
        return Ok(Some((reference.clone(), why)));
    }
    let running = pass.release(pass.status.live_release).map(|live| live.spec.images()).unwrap_or_default();
    let pins = spec.resolved.values().filter_map(|resolved| resolved.pinned.as_ref());
    let others = pins.filter(|pinned| running.iter().all(|image| image.reference != pinned.image.reference));
    let queries = Vec::from_iter(others.map(|it| images::query(pass, &it.image.reference, it.pull_secret.as_ref())));
    let answers = images::look_up_all(pass, &queries)?;
    Ok(queries.into_iter().zip(answers).find_map(|(query, answer)| Some((query.reference, answer.err()?))))
}

fn refuse<T>(pass: &mut Pass<'_>, request: &str, why: String) -> Step<T> {
    pass.status.rollback = Some(RollbackAnswer { request: request.to_owned(), refusal: Some(why) });
    Err(Stop::Commit)
}

fn choose<'a>(pass: &Pass<'a>, to: &str) -> Result<(&'a Release, Environment), String> {
    let old = match to {
        "previous" => rollback::previous(pass.releases.iter().copied(), pass.status.live_release)
            .ok_or("no earlier release was live; specify a release by its number, which may be the live one")?,
        text => {
            let number: u32 = text
                .trim_start_matches('v')
                .parse()
                .map_err(|_| "expected the number of a release, or \"previous\"")?;
            pass.release(Some(number)).ok_or_else(|| {
                format!("release v{number} does not exist; `app releases` lists the available releases")
            })?
        }
    };
    let (number, spec) = (old.spec.number, &old.spec);
    if old.is_trimmed() {
        return Err(format!(
            "the image of v{number} was deleted to free disk space; deploy its source again, or choose a release that \
             `app releases` does not list as trimmed"
        ));
    }
    let fits = volumes::check(pass, &spec.processes).and_then(|()| quota::check_release(pass, &spec.processes));
    fits.map_err(|problem| format!("v{number} cannot run: {problem}"))?;
    openness::check_rollback(pass, number, spec.app_image())?;
    let lost = || format!("the environment of v{number}, Secret \"{}\", no longer exists", spec.env_secret);
    Ok((old, Environment::find(pass, &spec.env_hash).ok_or_else(lost)?))
}

/// The release with the volumes that replace others. The App gets them first, so that its next release keeps them.
fn with_moved_volumes(pass: &Pass<'_>, moves: &Moves, mut spec: ReleaseSpec) -> Step<Result<ReleaseSpec, State>> {
    let before = spec.processes.clone();
    volume_moves::remount(moves, &mut spec.processes);
    if spec.processes == before {
        return Ok(Ok(spec));
    }
    // The volumes were created a moment before the request, so the controller may not have seen them yet.
    if let Err(problem) = volumes::check(pass, &spec.processes) {
        return Ok(Err(State::new(AppPhase::Pending, "WaitingForData", problem.message)));
    }
    let moved = volume_moves::for_app(moves, &pass.app.spec);
    if moved == pass.app.spec { Ok(Ok(spec)) } else { Err(pass.change_app(|app| app.spec = moved)) }
}

fn restore(pass: &mut Pass<'_>, config: &Variables) {
    if environment::config_vars(pass) == *config {
        return;
    }
    // The Secret was read after the App. This fails if the request has been answered meanwhile, and so the config
    // vars that were set since then stay.
    pass.write(status::write(pass.app, pass.app.status.clone().unwrap_or_default()));
    pass.write(environment::store(&Secret { data: Some(config.clone()), ..environment::config_secret(pass) }));
}
