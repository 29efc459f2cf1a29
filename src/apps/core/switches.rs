//! A switch puts other data behind a variable that the app already has. No deploy does that unasked. Pure.

use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};

use bko_base::error::{Problem, Reason};
use kube_core::ResourceExt as _;

use crate::api::annotation::EARLIER_BINDINGS;
use crate::api::{App, AppPhase, Binding};

/// The main variable of a binding, what gives it now, and the add-on that would give it.
#[derive(Debug, PartialEq)]
pub struct Switch<'a> {
    variable: String,
    /// None stands for a config var.
    from: Option<&'a Binding>,
    to: &'a Binding,
}

impl Display for Switch<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self { variable, from, to } = self;
        let from = from.map_or("the config var".into(), Binding::to_string);
        write!(f, "{variable} from {from} to {to}")
    }
}

/// Every kind's first variable is `PREFIX_URL`, so two bindings that share any variable share this one.
fn main_variable(binding: &Binding) -> Option<String> {
    binding.variables().into_iter().next()
}

fn giver<'a>(bindings: &'a [Binding], variable: &str) -> Option<&'a Binding> {
    bindings.iter().find(|binding| main_variable(binding).as_deref() == Some(variable))
}

/// The variables that another add-on gives in `new` than in `old`.
pub fn between<'a>(old: &'a [Binding], new: &'a [Binding]) -> Vec<Switch<'a>> {
    let switch = |to: &'a Binding| {
        let variable = main_variable(to)?;
        let from = giver(old, &variable).filter(|from| (&from.kind, &from.name) != (&to.kind, &to.name))?;
        Some(Switch { variable, from: Some(from), to })
    };
    new.iter().filter_map(switch).collect()
}

/// The bindings of the app before this one, until this one has a live release.
pub fn earlier_bindings(app: &App) -> Vec<Binding> {
    let has_run = app.status.as_ref().is_some_and(|status| status.live_release.is_some());
    let text = app.annotations().get(EARLIER_BINDINGS).filter(|_| !has_run);
    text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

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

/// Whether a deploy may release the bindings of a file, given with its place, or else the App's own. `live` has the
/// bindings of the live release, and `switch_to` the add-ons that the deployer has agreed to.
///
/// # Errors
/// It would switch to another add-on.
pub fn check(
    app: &App,
    file: Option<(&str, &[Binding])>,
    live: Option<&[Binding]>,
    config_vars: &[String],
    switch_to: &[String],
) -> Result<(), Problem> {
    // A file without bindings changes none.
    let (place, new) = file.filter(|(_, bindings)| !bindings.is_empty()).unzip();
    let (new, earlier) = (new.unwrap_or(&app.spec.bindings), earlier_bindings(app));
    let mut switches = of_deploy(app, live, config_vars, new);
    // An app that was destroyed and made again has no binding yet, and the same data.
    let is_unbound = |switch: &Switch<'_>| giver(&app.spec.bindings, &switch.variable).is_none();
    switches.extend(between(&earlier, new).into_iter().filter(is_unbound));
    switches.retain(|switch| !switch_to.contains(&switch.to.name));
    if switches.is_empty() { Ok(()) } else { Err(refusal(place, &switches)) }
}

/// `place` is the file that has the bindings.
fn refusal(place: Option<&str>, switches: &[Switch<'_>]) -> Problem {
    let what = Vec::from_iter(switches.iter().map(Switch::to_string)).join(", and ");
    let names = Vec::from_iter(BTreeSet::from_iter(switches.iter().map(|switch| switch.to.name.clone())));
    let flags = Vec::from_iter(names.iter().map(|name| format!("--switch-to {name}"))).join(" ");
    let (cause, keep) = match place {
        Some(place) => (place, format!("change `bindings` in {place}")),
        None => ("this deploy", "run `bko-install app attach NAME --replace OTHER`".into()),
    };
    let problem =
        Problem::new(Reason::Refused, format!("{cause} would switch {what}, so the app would use different data"))
            .hint(format!(
                "to keep the data that it uses now, {keep}; to switch, pass {flags} (in the API, `switchTo`)"
            ));
    Problem { names, ..problem }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Databases by name, each with an optional `:PREFIX`.
    fn bindings(names: &str) -> Vec<Binding> {
        let one = |word: &str| {
            let (name, prefix) = word.split_once(':').map_or((word, None), |(name, to)| (name, Some(to.into())));
            Binding { kind: "Postgres".into(), name: name.into(), prefix, version: None }
        };
        names.split_whitespace().map(one).collect()
    }

    fn switched(phase: &str, live: Option<&str>, spec: &str, config_vars: &[String], file: &str) -> String {
        let mut app = App::default();
        (app.spec.bindings, app.status) =
            (bindings(spec), bko_base::json::from_value(&json!({"phase": phase})).unwrap());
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
        assert_eq!(refusal(Some("shpyrd.yaml"), &between(&old, &new)).names, ["c", "d"]);
    }
}
