//! Which service becomes `web`, and so gets the app's own host. Pure.

use bko_apps_core::validate::WEB;

use super::super::service::Service;
use super::super::{jobs, nginx};
use super::public::Host;
use super::{File, databases, has_command, names};

/// Words in the names of services that show pages.
const FRONT_ENDS: [&str; 9] = ["frontend", "front", "client", "ui", "web", "webapp", "www", "site", "spa"];

/// The words in the names of secondary services, which do not serve the main pages.
const SIDES: [&str; 7] = ["admin", "backoffice", "cms", "docs", "flower", "monitor", "storybook"];

fn is_called(service: &Service<'_>, words: &[&str]) -> bool {
    service.name.split(['-', '_']).any(|word| words.contains(&word))
}

/// The service that visitors reach before the user's own code: a proxy, or any pulled server if that code has no public
/// host. A tool such as Adminer only stands beside it.
pub(super) fn front<'s, 'a>(hosts: &[Host<'s, 'a>]) -> Option<&'s Service<'a>> {
    let first = hosts.iter().map(|host| host.service).find(|one| one.is_proxy() || !one.is_tool())?;
    if first.is_proxy() || hosts.iter().any(|host| host.service.is_built()) {
        return first.is_proxy().then_some(first);
    }
    // A template names its main host first.
    let is_back = |one: &Service<'_>| is_called(one, &SIDES) || is_called(one, &["api", "backend"]);
    let mut others = hosts.iter().filter(|host| host.names.is_empty() && is_back(first)).map(|host| host.service);
    others
        .find(|one| !one.is_tool() && !is_back(one) && (is_called(one, &FRONT_ENDS) || one.uses(first)))
        .or(Some(first))
}

/// Whether a proxy has the host `web` in settings that can be rewritten, so that it can take that name itself.
fn names_web(proxy: &Service<'_>, file: &File<'_, '_>) -> bool {
    nginx::settings(proxy, file.folder, file.dotenv).iter().any(|text| names::has_address(text, WEB))
}

/// One that others reach by this name has it, unless it is own code behind a proxy. Otherwise it is the service in
/// front, and of a front end and an API the front end.
pub(super) fn choose<'s, 'a>(
    file: &File<'s, 'a>,
    services: &[&'s Service<'a>],
    hosts: &[Host<'s, 'a>],
) -> Option<&'s Service<'a>> {
    let lasting = Vec::from_iter(services.iter().copied().filter(|one| !jobs::runs_once(one, file.all, file.dotenv)));
    let is_behind = |one: &Service<'_>| {
        one.is_built()
            && front(hosts).is_some_and(|proxy| proxy.is_proxy() && proxy.name != one.name && names_web(proxy, file))
    };
    let has_app = lasting.iter().any(|one| !one.is_store() && (one.is_built() || one.is_proxy() || !one.is_tool()));
    let may_be_web = |one: &&Service<'_>| !(has_app && one.is_store());
    let public = || hosts.iter().map(|host| host.service).filter(may_be_web);
    let own = || {
        public().filter(|one| one.is_built()).min_by_key(|one| {
            let (is_named, is_side) = (is_called(one, &FRONT_ENDS), is_called(one, &SIDES));
            let is_used = public().any(|other| other.name != one.name && other.uses(one));
            (!is_named || is_side, !one.is_proxy() || is_side, is_used, is_side)
        })
    };
    let private =
        lasting.iter().copied().filter(|one| one.is_built() && !databases::is_database(one)).filter(may_be_web);
    lasting
        .iter()
        .copied()
        .find(|one| one.answers_to(&[WEB]) && !is_behind(one))
        .or_else(|| public().next().filter(|first| !first.proxied.routes.is_empty()))
        .or_else(|| front(hosts))
        .or_else(own)
        .or_else(|| private.min_by_key(|one| (!one.has_usual_name(), has_command(one))))
        .or_else(|| public().next())
}
