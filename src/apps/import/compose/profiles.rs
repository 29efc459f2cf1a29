//! Which profile runs if Compose would start no app without one. Pure.

use std::collections::BTreeSet;

use bko_base::printable;

use super::super::Node;
use super::interpolation::Dotenv;
use super::service::Service;

pub(super) fn is_for_production(profile: &str) -> bool {
    let lower = profile.to_ascii_lowercase();
    let mut words = lower.split(['-', '_', '.']);
    lower.contains("prod") || words.any(|word| ["prd", "live", "deploy"].contains(&word))
}

/// Switches on the profile for production, or the only one. Fails if nothing would run and the choice is the user's.
pub(super) fn choose(all: &[Service<'_>], about: &Node<'_>, dotenv: &mut Dotenv) -> Result<(), String> {
    let started = Vec::from_iter(all.iter().filter(|one| one.is_started(None, dotenv)));
    let is_chosen = dotenv.get("COMPOSE_PROFILES").is_some_and(|listed| !listed.template.is_empty());
    if is_chosen || started.iter().any(|one| one.is_built() || !one.is_tool()) {
        return Ok(());
    }
    // Beside running databases, a profile may as well start an optional tool.
    let apps = all.iter().filter(|one| started.is_empty() || one.is_built() || !one.is_tool());
    let profiles = BTreeSet::from_iter(apps.flat_map(Service::profiles));
    let production = Vec::from_iter(profiles.iter().filter(|profile| is_for_production(profile)));
    let is_clear = profiles.len() == 1 && (started.is_empty() || all.iter().any(Service::is_built));
    let names = printable::line(&Vec::from_iter(profiles.iter().cloned()).join(", "), 200);
    let advice = format!("name others in COMPOSE_PROFILES in {}", dotenv.file());
    let chosen =
        if production.len() == 1 { production.first().copied() } else { profiles.first().filter(|_| is_clear) };
    match chosen {
        Some(profile) => {
            let shown = printable::line(profile, 80);
            about.remark(&format!("no app starts without a profile, so {shown} is imported; to change that, {advice}"));
            dotenv.set("COMPOSE_PROFILES", Dotenv::default().expand(profile));
            Ok(())
        }
        None if started.is_empty() && !profiles.is_empty() => Err(format!(
            "every service has a profile ({names}); name those for production in COMPOSE_PROFILES in {}",
            dotenv.file()
        )),
        None => Ok(()),
    }
}
