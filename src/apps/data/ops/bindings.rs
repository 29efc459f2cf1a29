//! Attaches an add-on to the app, detaches it, or replaces it. Each is one release. Shell.

use bko_apps_core::api::{Binding, annotation};
use bko_apps_core::bindings::{self, AddonKind};
use kube::ResourceExt as _;

use super::{addons, switches};
use crate::deploy::ops::change::Change;
use crate::deploy::ops::follow::Goal;
use crate::deploy::ops::hidden;
use crate::ops::context::{Context, Failure, Outcome, Reason, because, usage};

impl Change {
    /// Gives the app the variables of an add-on that exists. Under another prefix, it may have them twice.
    pub async fn attach(ctx: &Context, kind: AddonKind, name: &str, prefix: Option<String>) -> Outcome<Self> {
        let new = Binding { kind: kind.to_string(), name: name.into(), prefix, version: None };
        bindings::check(std::slice::from_ref(&new)).map_err(usage)?;
        addons::get(ctx, kind, name).await?;
        let (variables, app) = (new.variables(), ctx.app().await?);
        for warning in hidden::warnings(ctx, &app, std::slice::from_ref(&new)).await {
            ctx.warn(warning);
        }
        Ok(Self::new(Goal::stamped(annotation::BOUND_AT, String::new()), move |app| {
            if !app.spec.bindings.iter().any(|old| old.is_to(kind, &new.name) && old.variables() == variables) {
                app.spec.bindings.push(new.clone());
            }
            app.annotations_mut().insert(annotation::SUBJECT.into(), format!("Attach {new}"));
            let all = &app.spec.bindings;
            bindings::check(all).map_err(|why| Failure { hint: conflict_hint(all, &new), ..usage(why) })
        }))
    }

    /// Gives an add-on all variables of the attached one `old`, under their prefixes. That one and its data stay.
    pub async fn replace(ctx: &Context, kind: AddonKind, name: &str, old: String) -> Outcome<Self> {
        addons::get(ctx, kind, name).await?;
        if name == old {
            return Err(usage(format!("{kind} {name} cannot replace itself")));
        }
        let status = ctx.app().await?.status.unwrap_or_default();
        let (live, latest) = tokio::try_join!(ctx.release(status.live_release), ctx.release(status.base_release()))?;
        switches::refuse_failed_code(live.as_ref(), latest.as_ref())?;
        let (live, name) = (live.map(|live| live.spec.bindings).unwrap_or_default(), name.to_owned());
        let app_name = ctx.name.clone();
        Ok(Self::new(Goal::stamped(annotation::BOUND_AT, String::new()), move |app| {
            // After a rollback, only the live release may have it.
            let leaving = app.spec.bindings.iter().chain(&live).filter(|binding| binding.is_to(kind, &old));
            let moved = Vec::from_iter(leaving.map(|binding| Binding { name: name.clone(), ..binding.clone() }));
            if moved.is_empty() {
                return Err(not_attached(&app_name, kind, &old));
            }
            for new in moved {
                match app.spec.bindings.iter_mut().find(|binding| binding.variables() == new.variables()) {
                    Some(binding) => *binding = new,
                    None => app.spec.bindings.push(new),
                }
            }
            app.annotations_mut().insert(annotation::SUBJECT.into(), format!("Replace {kind} {old} with {name}"));
            bindings::check(&app.spec.bindings).map_err(usage)
        }))
    }

    /// Takes them away, also if only a rollback has brought them back. The add-on and its data stay.
    pub async fn detach(ctx: &Context, kind: AddonKind, name: String) -> Outcome<Self> {
        if !addons::list(ctx).await?.iter().any(|one| one.attached && one.kind == kind && one.name == name) {
            return Err(not_attached(&ctx.name, kind, &name));
        }
        Ok(Self::new(Goal::stamped(annotation::BOUND_AT, String::new()), move |app| {
            app.spec.bindings.retain(|old| !old.is_to(kind, &name));
            app.annotations_mut().insert(annotation::SUBJECT.into(), format!("Detach {kind} {name}"));
            Ok(())
        }))
    }
}

/// The alternative to a prefix, if another add-on sets the variables of `new`. Only one of its kind can be replaced.
fn conflict_hint(all: &[Binding], new: &Binding) -> Option<String> {
    let is_other = |old: &&Binding| (&old.kind, &old.name) != (&new.kind, &new.name);
    let old = all.iter().filter(is_other).find(|old| old.variables().first() == new.variables().first())?;
    Some(if old.kind == new.kind {
        format!("to switch the app over in one release, pass --replace {}", old.name)
    } else {
        format!("to use {new} instead, detach {old} first")
    })
}

fn not_attached(app: &str, kind: AddonKind, name: &str) -> Failure {
    let name = bko_base::printable::line(name, 64);
    because(Reason::NotFound, format!("no {kind} \"{name}\" is attached to {app}")).hint("see `bko-install app info`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replacement_is_advised_only_within_one_kind() {
        let binding =
            |kind: &str, name: &str| Binding { kind: kind.into(), name: name.into(), prefix: None, version: None };
        let hint = |kind, name| conflict_hint(&[binding("Postgres", "db"), binding(kind, name)], &binding(kind, name));
        assert!(hint("Postgres", "copy").unwrap().ends_with("--replace db"));
        assert_eq!(hint("MariaDB", "db").unwrap(), "to use MariaDB db instead, detach Postgres db first");
        assert_eq!(hint("Redis", "cache"), None);
    }
}
