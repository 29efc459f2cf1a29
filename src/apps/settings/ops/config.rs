//! Config vars. Values go in and never come out, not in errors either. Shell.

use std::collections::BTreeMap;

use bko_apps_core::api::{App, annotation, label};
use bko_apps_core::{limited, project, validate};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;

use crate::deploy::ops::change::Change;
use crate::deploy::ops::follow::Goal;
use crate::deploy::ops::hidden::{self, Hidden};
use crate::deploy::ops::unused;
use crate::ops::context::{Context, Outcome, outdated, usage};
use crate::ops::update::set_annotation;

/// How many variables the subject of a release names.
const NAMED: usize = 5;

/// Names, and their new values or none.
pub type Changes = BTreeMap<String, Option<String>>;

/// A Secret that is not there yet has version 0.
fn version(secret: &Secret) -> String {
    secret.resource_version().unwrap_or_else(|| "0".into())
}

/// The version of the config vars, and their names.
pub async fn list(ctx: &Context) -> Outcome<(String, Vec<String>)> {
    names(ctx, &project::config_secret(&ctx.name)).await
}

/// The same for those in this Secret.
pub(crate) async fn names(ctx: &Context, secret: &str) -> Outcome<(String, Vec<String>)> {
    ctx.app().await?;
    let secret = ctx.get::<Secret>(secret).await?.unwrap_or_default();
    Ok((version(&secret), secret.data.unwrap_or_default().into_keys().collect()))
}

/// Writes config vars, if they still have the version `if_match`. Returns their new version, and the change to submit
/// for their release.
pub async fn write(
    ctx: &Context,
    changes: &Changes,
    if_match: Option<&str>,
    note: Option<String>,
) -> Outcome<(String, Change)> {
    check(changes)?;
    let app = ctx.app().await?;
    let hidden = Hidden::among(changes.keys(), &hidden::bindings(ctx, &app).await?);
    // It would have no effect now, and would take the add-on's place in a release without it.
    if let Some(one) = hidden.iter().find(|one| ctx.is_limited() && changes[&one.name].is_some()) {
        return Err(limited::forbidden(&format!("set {}, which an add-on provides", one.name)).into());
    }
    // The controller may make the release before the App is written.
    let marks = [
        (annotation::ACTOR, ctx.acting_as_caller().await.actor),
        (annotation::RELEASE_NOTE, note),
        (annotation::SUBJECT, subject(changes)),
        (annotation::LIMITED, ctx.is_limited().then(|| "true".into())),
    ];
    let version = store(ctx, &app, &project::config_secret(&ctx.name), changes, if_match, &marks).await?;
    let set = hidden.iter().filter(|one| changes[&one.name].is_some());
    set.for_each(|one| ctx.warn(one.as_config_var()));
    let assigned = Vec::from_iter(changes.iter().filter(|(_, value)| value.is_some()).map(|(name, _)| name.as_str()));
    unused::warn(ctx, &app, &assigned).await;
    let goal = Goal { is_without_effect: !hidden.is_empty() && hidden.len() == changes.len(), ..Goal::default() };
    Ok((version, Change::new(goal, |_| Ok(()))))
}

pub(crate) fn check(changes: &Changes) -> Outcome {
    for (name, value) in changes.iter().filter_map(|(name, value)| Some((name, value.as_ref()?))) {
        validate::variable(name).and_then(|()| validate::value(name, value.as_bytes())).map_err(usage)?;
    }
    Ok(())
}

/// Changes the Secret of this name, and returns its new version.
pub(crate) async fn store(
    ctx: &Context,
    app: &App,
    name: &str,
    changes: &Changes,
    if_match: Option<&str>,
    marks: &[(&str, Option<String>)],
) -> Outcome<String> {
    let edited = || async {
        let mut secret = ctx.get::<Secret>(name).await?.unwrap_or_default();
        if let Some(wanted) = if_match.filter(|wanted| *wanted != version(&secret)) {
            let failure = outdated(format!("the config vars are at version {}, not {wanted}", version(&secret)));
            let hint =
                "someone else changed the config vars, so your change was not saved; see `bko-install app config list`";
            return Err(failure.hint(hint));
        }
        let data = secret.data.get_or_insert_default();
        for (name, value) in changes {
            match value {
                Some(value) => drop(data.insert(name.clone(), ByteString(value.clone().into_bytes()))),
                None if data.remove(name).is_none() => ctx.warn(format!("{name} is not set")),
                None => {}
            }
        }
        // Removing is the way out of too many, so it is never refused.
        if changes.values().any(Option::is_some) {
            check_total(app, data)?;
        }
        secret.labels_mut().insert(label::APP.into(), ctx.name.clone());
        marks.iter().for_each(|(key, value)| set_annotation(&mut secret, key, value.clone()));
        Ok(secret)
    };
    Ok(version(&ctx.update(&format!("write Secret {name}"), name, edited).await?))
}

/// A release keeps the config vars in one Secret with the variables of `env` that they do not hide.
fn check_total(app: &App, config: &BTreeMap<String, ByteString>) -> Outcome {
    let env = app.spec.env.iter().filter(|one| !config.contains_key(&one.name));
    let env = env.map(|one| (one.name.as_str(), one.value.as_bytes()));
    let total = validate::Total::of(config.iter().map(|(name, value)| (name.as_str(), value.0.as_slice())).chain(env));
    let hint = "nothing was saved; unset some config vars, or store long values in a volume or a bucket";
    total.check().map_err(|fault| usage(format!("with this change, {fault}")).hint(hint))
}

/// What a change is called in the list of releases.
pub fn subject(changes: &Changes) -> Option<String> {
    let verb = match changes.values().next()?.is_some() {
        first if changes.values().any(|value| value.is_some() != first) => "Change",
        true => "Set",
        false => "Unset",
    };
    let names = Vec::from_iter(changes.keys().take(NAMED).map(String::as_str)).join(", ");
    Some(match changes.len().saturating_sub(NAMED) {
        0 => format!("{verb} {names}"),
        more => format!("{verb} {names} and {more} more"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_subject_has_names_and_no_values() {
        let of = |names: &str, value: Option<&str>| {
            subject(&names.chars().map(|name| (name.into(), value.map(Into::into))).collect())
        };
        assert_eq!(of("BA", Some("canary")).unwrap(), "Set A, B");
        assert_eq!(of("ABCDEFG", None).unwrap(), "Unset A, B, C, D, E and 2 more");
        assert_eq!(of("", None), None);
    }
}
