//! A switch puts other data behind a variable that the app already has. Pure.

pub(crate) mod consent;

use std::fmt::{self, Display, Formatter};

use bko_apps_core::api::{Binding, Release};

use super::context::{Outcome, refused};
use super::event::Event;

/// The main variable of a binding, what gives it now, and the add-on that would give it.
#[derive(Debug, PartialEq)]
struct Switch<'a> {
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
fn between<'a>(old: &'a [Binding], new: &'a [Binding]) -> Vec<Switch<'a>> {
    let switch = |to: &'a Binding| {
        let variable = main_variable(to)?;
        let from = giver(old, &variable).filter(|from| (&from.kind, &from.name) != (&to.kind, &to.name))?;
        Some(Switch { variable, from: Some(from), to })
    };
    new.iter().filter_map(switch).collect()
}

/// What a new release switches. A rollback does so as a side effect, which its user may not expect.
pub(super) fn events(live: Option<&Release>, new: &Release) -> Vec<Event> {
    let switches = between(live.map_or(&[][..], |live| &live.spec.bindings[..]), &new.spec.bindings);
    let event = if new.spec.rollback_to.is_some() { Event::Warning } else { Event::Step };
    switches.iter().map(|switch| event(format!("v{} moves {switch}", new.spec.number))).collect()
}

/// A change of bindings releases the latest image. If that has failed, its migration would run on the other data too.
pub(crate) fn refuse_failed_code(live: Option<&Release>, latest: Option<&Release>) -> Outcome {
    let Some((live, latest)) = live.zip(latest) else { return Ok(()) };
    if latest.spec.image.reference == live.spec.image.reference || latest.phase().is_under_way() {
        return Ok(());
    }
    let (live, latest) = (live.spec.number, latest.spec.number);
    Err(refused(format!("v{live} runs, but the move would try the image of v{latest} again, which did not go live"))
        .hint(format!("run `bko-install app rollback {live}` first")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn release(number: u32, image: &str, database: &str, phase: &str) -> Release {
        let mut release = Release::default();
        (release.spec.number, release.spec.image.reference) = (number, image.into());
        release.spec.bindings.push(Binding { kind: "Postgres".into(), name: database.into(), prefix: None });
        Release { status: serde_json::from_value(json!({"phase": phase})).unwrap(), ..release }
    }

    #[test]
    fn a_rollback_to_another_database_is_a_warning() {
        let (live, mut new) = (release(2, "a", "db2", "Live"), release(3, "a", "db", "Pending"));
        let said = "v3 moves DATABASE_URL from Postgres db2 to Postgres db";
        assert_eq!(events(Some(&live), &new), [Event::Step(said.into())]);
        new.spec.rollback_to = Some(1);
        assert_eq!(events(Some(&live), &new), [Event::Warning(said.into())]);
    }

    #[test]
    fn only_another_image_that_has_failed_stops_a_move() {
        let live = release(2, "a", "db", "Live");
        let hint = |image, phase| refuse_failed_code(Some(&live), Some(&release(3, image, "db", phase))).err()?.hint;
        assert_eq!(hint("b", "Failed").unwrap(), "run `bko-install app rollback 2` first");
        assert_eq!([hint("a", "Failed"), hint("b", "Pending")], [None, None]);
    }
}
