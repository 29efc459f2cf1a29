//! A service that Compose starts only with a profile: whether the app works without it. Pure.

use super::super::jobs::{self, Role};
use super::super::profiles;
use super::super::service::Service;
use super::{File, databases};
use crate::import::Node;

const PROFILE: &str = "this service starts only with a profile; to run it, name that in COMPOSE_PROFILES in";
const MIGRATION: &str =
    "this migration starts only with a profile, and no other service runs one; make its command that of `release`";

/// It is lost if its profile is for production, if it is the only migration, or if it is a database in use.
pub(super) fn name<'a>(service: &Service<'a>, chosen: Option<&Service<'a>>, file: &File<'_, 'a>) {
    let profiles = service.keys.get("profiles").items();
    let is_for_production = profiles.iter().filter_map(Node::text).any(|profile| profiles::is_for_production(&profile));
    let advice = format!("{PROFILE} {}", file.dotenv.file());
    let started = || file.all.iter().filter(|one| one.is_started(chosen, file.dotenv));
    let is_in_use = || started().any(|one| one.environment.addresses(&service.hosts));
    if is_for_production || (databases::is_database(service) && is_in_use()) {
        service.keys.leave(&advice);
    } else if jobs::is_named_migration(service)
        && jobs::role(service, file.all, file.dotenv) == Role::Release
        && !started().any(|one| jobs::migrates(one, file.dotenv))
    {
        service.keys.leave(MIGRATION);
    } else {
        service.keys.needless(&advice);
    }
}
