//! Says when the next deploy would undo an `attach` or a `detach`. Only [`after`] does IO.

use std::path::Path;

use bko_apps_core::api::Binding;

use crate::api::Backend;
use crate::deploy::cli::file;
use crate::deploy::ops::deploy::Settings;
use crate::deploy::ops::order::Order;

/// What is `said` of an order, and a warning if the app's file in the current folder disagrees with it.
pub(super) fn after(app: &Backend, order: &Order, said: String) -> String {
    // A faulty file is no reason to fail here. The deploy that reads it says what is wrong.
    let file = file::read(Path::new(".")).ok().flatten();
    let own = file.filter(|file| file.name.as_deref().is_none_or(|name| name == app.name()));
    match warning(own.map(Settings::from).as_ref(), order) {
        Some(warning) => format!("{said}\nwarning: {warning}"),
        None => said,
    }
}

fn warning(file: Option<&Settings>, order: &Order) -> Option<String> {
    let Some(Settings { place, spec }) = file else {
        let Order::Replace { name, old, .. } = order else { return None };
        return Some(format!("if the app's shpyrd.yaml lists {old} under `bindings`, replace it with {name}"));
    };
    // A file without bindings changes none.
    let listed = Some(&spec.bindings).filter(|listed| !listed.is_empty())?;
    let names = |kind, name: &str| listed.iter().any(|binding| binding.is_to(kind, name));
    match order {
        Order::Detach(kind, name) if names(*kind, name) => Some(format!(
            "{place} still lists {kind} {name}, so the next deploy attaches it again; remove it from `bindings`"
        )),
        Order::Replace { kind, name, old } if names(*kind, old) => Some(format!(
            "{place} still lists {kind} {old}, so the next deploy will ask for confirmation; write {name} under \
                 `bindings`"
        )),
        Order::Replace { kind, name, .. } if !names(*kind, name) => Some(lacks(place, &format!("{kind} {name}"))),
        Order::Attach(kind, name, prefix) => {
            let new = Binding { kind: kind.to_string(), name: name.clone(), prefix: prefix.clone(), version: None };
            match listed.iter().find(|binding| binding.variables() == new.variables()) {
                Some(same) if same.is_to(*kind, name) => None,
                Some(other) => Some(format!(
                    "{place} lists {other} for the same variables, so the next deploy will ask for \
                         confirmation; write {name} under `bindings`"
                )),
                None if names(*kind, name) => Some(lacks(place, &format!("{new} with this prefix"))),
                None => Some(lacks(place, &new.to_string())),
            }
        }
        _ => None,
    }
}

fn lacks(place: &str, what: &str) -> String {
    format!("{place} does not list {what}, so the next deploy detaches it; add it to `bindings`")
}

#[cfg(test)]
mod tests {
    use bko_apps_core::bindings::AddonKind::{Postgres, Redis};
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_file_that_would_undo_the_change_is_warned_of() {
        let spec = bko_base::json::from_value(&json!({"bindings": [{"kind": "Postgres", "name": "db"}]})).unwrap();
        let file = Settings { place: "shpyrd.yaml".into(), spec };
        let silent = Settings { place: "shpyrd.yaml".into(), spec: Default::default() };
        let replace = |name: &str, old: &str| Order::Replace { kind: Postgres, name: name.into(), old: old.into() };
        for (order, want) in [
            (Order::Attach(Postgres, "db".into(), Some("database".into())), ""),
            (Order::Attach(Postgres, "db".into(), Some("OLD".into())), "does not list Postgres db with this prefix"),
            (Order::Attach(Postgres, "db2".into(), None), "lists Postgres db for the same variables"),
            (Order::Attach(Redis, "db".into(), None), "does not list Redis db, so the next deploy detaches it"),
            (Order::Detach(Postgres, "db".into()), "attaches it again"),
            (Order::Detach(Postgres, "db2".into()), ""),
            (replace("db2", "db"), "still lists Postgres db, so the next deploy will ask"),
            (replace("db", "db2"), ""),
        ] {
            let said = warning(Some(&file), &order).unwrap_or_default();
            assert!(said.contains(want) && said.is_empty() == want.is_empty(), "{want}: {said}");
            assert_eq!(warning(Some(&silent), &order), None);
        }
        assert!(warning(None, &replace("db2", "db")).unwrap().contains("replace it with db2"));
    }
}
