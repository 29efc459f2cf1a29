//! No deploy switches a variable to other data unasked. Shell.

use std::collections::BTreeSet;

use bko_apps_core::api::{App, AppPhase, Binding};
use bko_base::error::{Code, Failure, Problem, Reason};

use super::{Switch, between, giver, main_variable};
use crate::ops::context::{Context, Outcome};
use crate::ops::deploy::Deploy;
use crate::ops::{config, kept};

/// What a release with the bindings `new` would switch. `live` has those of the live release, if there is one.
fn of_deploy<'a>(
    app: &'a App,
    live: Option<&'a [Binding]>,
    config_vars: &[String],
    new: &'a [Binding],
) -> Vec<Switch<'a>> {
    let mut all = between(live.unwrap_or_default(), new);
    // While the App is at rest, its spec differs from what runs only after a rollback, which is the later word.
    let is_at_rest = app.status.as_ref().is_some_and(|status| {
        matches!(status.phase, Some(AppPhase::Running | AppPhase::Sleeping))
            && status.observed_generation >= app.metadata.generation
    });
    for asked in between(&app.spec.bindings, new) {
        let runs = giver(live.unwrap_or_default(), &asked.variable).is_some();
        if !(runs && is_at_rest) && all.iter().all(|known| known.variable != asked.variable) {
            all.push(asked);
        }
    }
    let hidden = new.iter().filter_map(|to| {
        let variable = main_variable(to).filter(|variable| config_vars.contains(variable))?;
        let is_in_use = giver(live?, &variable).is_none() && giver(&app.spec.bindings, &variable).is_none();
        is_in_use.then_some(Switch { variable, from: None, to })
    });
    all.extend(hidden);
    all
}

/// Refuses a deploy that would switch to an add-on which it does not name.
pub(in crate::ops) async fn require(ctx: &Context, deploy: &Deploy) -> Outcome {
    let app = ctx.app().await?;
    let file = deploy.settings.as_ref().filter(|settings| !settings.spec.bindings.is_empty());
    let new = file.map_or(&app.spec.bindings, |settings| &settings.spec.bindings);
    if new.is_empty() {
        return Ok(());
    }
    let live = ctx.release(app.status.as_ref().and_then(|status| status.live_release)).await?;
    // Somebody who may deploy need not have the right to read config vars.
    let config_vars = config::list(ctx).await.map(|(_, names)| names).unwrap_or_default();
    let earlier = kept::earlier_bindings(&app);
    let mut switches = of_deploy(&app, live.as_ref().map(|live| &live.spec.bindings[..]), &config_vars, new);
    // An app that was destroyed and made again has no binding yet, and the same data.
    let is_unbound = |switch: &Switch<'_>| giver(&app.spec.bindings, &switch.variable).is_none();
    switches.extend(between(&earlier, new).into_iter().filter(is_unbound));
    switches.retain(|switch| !deploy.switch_to.contains(&switch.to.name));
    if switches.is_empty() { Ok(()) } else { Err(refusal(file.map(|settings| settings.place.as_str()), &switches)) }
}

/// `place` is the file that has the bindings.
fn refusal(place: Option<&str>, switches: &[Switch<'_>]) -> Failure {
    let what = Vec::from_iter(switches.iter().map(Switch::to_string)).join(", and ");
    let names = Vec::from_iter(BTreeSet::from_iter(switches.iter().map(|switch| switch.to.name.clone())));
    let flags = Vec::from_iter(names.iter().map(|name| format!("--switch-to {name}"))).join(" ");
    let (cause, keep) = match place {
        Some(place) => (place, format!("change `bindings` in {place}")),
        None => ("this deploy", "run `bko-install app attach NAME --replace OTHER`".into()),
    };
    let problem = Problem::new(Reason::Refused, format!("{cause} would move {what}, so the app would use other data"))
        .hint(format!("to keep the data that it uses now, {keep}; to switch, pass {flags} (in the API, `switchTo`)"));
    Failure::new(Code::Refused, Problem { names, ..problem })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Databases by name, each with an optional `:PREFIX`.
    fn bindings(names: &str) -> Vec<Binding> {
        let one = |word: &str| {
            let (name, prefix) = word.split_once(':').map_or((word, None), |(name, to)| (name, Some(to.into())));
            Binding { kind: "Postgres".into(), name: name.into(), prefix }
        };
        names.split_whitespace().map(one).collect()
    }

    fn switched(phase: &str, live: Option<&str>, spec: &str, config_vars: &[String], file: &str) -> String {
        let mut app = App::default();
        (app.spec.bindings, app.status) = (bindings(spec), serde_json::from_value(json!({"phase": phase})).unwrap());
        let (live, file) = (live.map(bindings), bindings(file));
        Vec::from_iter(of_deploy(&app, live.as_deref(), config_vars, &file).iter().map(Switch::to_string)).join(", ")
    }

    #[test]
    fn a_switch_is_other_data_behind_a_variable_that_runs_or_is_on_its_way() {
        let back = "DATABASE_URL from Postgres db2 to Postgres db";
        for (phase, live, spec, file, want) in [
            ("Running", Some("db2"), "db2", "db", back),
            ("Running", Some("db2"), "db2", "db:database db2:OLD", back),
            ("Running", Some("db2"), "db", "db", back),
            ("Pending", Some("db"), "db2", "db", back),
            ("Pending", None, "db2", "db", back),
            ("Running", Some("db"), "db2", "db", ""),
            ("Running", Some("db2"), "db2", "db2:database db:OLD", ""),
            ("Running", Some(""), "", "db", ""),
        ] {
            assert_eq!(switched(phase, live, spec, &[], file), want, "{phase} {live:?} {spec} {file}");
        }
    }

    #[test]
    fn a_config_var_counts_only_while_a_release_runs_with_it() {
        let names = ["DATABASE_URL".to_owned()];
        assert_eq!(switched("Running", Some(""), "", &names, "db"), "DATABASE_URL from the config var to Postgres db");
        assert_eq!(switched("Running", Some("db"), "db", &names, "db"), "");
        assert_eq!(switched("Pending", None, "", &names, "db"), "");
    }

    #[test]
    fn a_refusal_names_the_add_ons_that_it_wants_named() {
        let (old, new) = (bindings("a b:B"), bindings("c d:B"));
        assert_eq!(refusal(Some("shpyrd.yaml"), &between(&old, &new)).into_problem().names, ["c", "d"]);
    }
}
