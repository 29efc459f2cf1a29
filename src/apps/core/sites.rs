//! The sites of an app: further public hosts, each of which leads to one port of a process. Pure.
//!
//! A site's access and domains are the App's, so a change applies at once and no rollback undoes it. Its process and
//! port are those of the release that runs.

use std::collections::BTreeMap;

use bko_base::dns;

use crate::api::{Access, AppSpec, Exposure, Process, Site};
use crate::config::Config;

/// The longest name of a site.
pub(crate) const LONGEST_NAME: usize = 20;
/// What stands between the site and the app in a host. No site has it in its name, so no two sites share a host.
pub const SEPARATOR: &str = "--";

/// A site with the process that it belongs to.
#[derive(Clone, Copy, Debug)]
pub struct Declared<'a> {
    /// The name of the process.
    pub process_name: &'a str,
    /// The process.
    pub process: &'a Process,
    /// The site.
    pub site: &'a Site,
}

impl Declared<'_> {
    /// Who may open it, in an app with this spec.
    pub fn access(&self, spec: &AppSpec) -> Access {
        self.site.access.or(spec.access).unwrap_or_default()
    }
}

pub(crate) fn is_name(name: &str) -> bool {
    dns::is_label(name) && name.len() <= LONGEST_NAME && !name.contains(SEPARATOR)
}

/// The sites of these processes by name. Those with an invalid name are left out.
pub fn declared(processes: &BTreeMap<String, Process>) -> BTreeMap<&str, Declared<'_>> {
    let mut all = BTreeMap::new();
    for (process_name, process) in processes {
        for (name, site) in process.sites.iter().filter(|(name, _)| is_name(name)) {
            all.entry(name.as_str()).or_insert(Declared { process_name, process, site });
        }
    }
    all
}

/// The host of a site. It is one label below the platform's domain, so the wildcard record and certificate cover it.
pub fn host(app: &str, site: &str, config: &Config) -> String {
    // Labels with two hyphens after two characters are reserved (RFC 5890), and authorities refuse to sign them.
    let padding = if site.len() == 2 { "-site" } else { "" };
    format!("{site}{padding}{SEPARATOR}{app}.{}", config.routing.domain)
}

/// Whether a host is the default host or a custom domain of one of the app's sites.
pub fn has_host(app: &str, spec: &AppSpec, wanted: &str, config: &Config) -> bool {
    declared(&spec.processes)
        .into_iter()
        .any(|(name, one)| host(app, name, config) == wanted || one.site.domains.iter().any(|it| it == wanted))
}

/// The sites that a change opens, each with its new access: those that are more open than they were, new ones that
/// are more open than the app was, and all new ones of an internal app.
pub fn opened(before: &AppSpec, after: &AppSpec) -> Vec<(String, Access)> {
    let (known, mut opened) = (declared(&before.processes), Vec::new());
    for (name, site) in declared(&after.processes) {
        let access = site.access(after);
        let is_opened = match known.get(name) {
            Some(old) => access.is_more_open_than(old.access(before)),
            None if before.exposure == Some(Exposure::Internal) => true,
            None => access.is_more_open_than(before.access.unwrap_or_default()),
        };
        if is_opened {
            opened.push((name.to_owned(), access));
        }
    }
    opened
}

/// Keeps a site closed whose `access` the new settings leave out. A permission beyond the app's own access ends.
pub(crate) fn keep_access(present: &AppSpec, processes: &mut BTreeMap<String, Process>) {
    let (known, of_app) = (declared(&present.processes), present.access.unwrap_or_default());
    for (name, site) in processes.values_mut().flat_map(|process| &mut process.sites) {
        let earlier = known.get(name.as_str()).and_then(|old| old.site.access);
        site.access = site.access.or(earlier.filter(|access| !access.is_more_open_than(of_app)));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::api::App;
    use crate::settings_file::{apply, check_sites};

    fn spec(mut of_app: Value, sites: Value) -> AppSpec {
        of_app["processes"] = json!({"web": {"sites": sites}});
        bko_base::json::from_value(&of_app).unwrap()
    }

    #[test]
    fn a_host_is_one_label_that_an_authority_signs() {
        let mut config = Config::default();
        config.routing.domain = "apps.example".into();
        assert_eq!(host("shop", "admin", &config), "admin--shop.apps.example");
        assert_eq!(host("shop", "ui", &config), "ui-site--shop.apps.example");
    }

    #[test]
    fn only_an_admin_opens_a_site() {
        let (closed, internal) = (json!({"access": "authenticated"}), json!({"exposure": "internal"}));
        let with = |access: Option<&str>| json!({"admin": {"access": access}});
        let (public, signed_in) = (Some("public"), Some("authenticated"));
        for (of_app, present, wanted, is_allowed) in [
            (&json!({}), json!({}), with(public), true),
            (&json!({}), with(public), with(signed_in), true),
            (&json!({}), with(signed_in), with(public), false),
            (&json!({}), with(signed_in), with(None), true),
            (&closed, json!({}), with(None), true),
            (&closed, json!({}), with(public), false),
            (&closed, with(None), with(Some("identified")), false),
            (&closed, with(public), with(public), true),
            (&internal, json!({}), with(signed_in), false),
            (&internal, with(None), with(None), true),
        ] {
            let case = format!("{of_app}: {present} to {wanted}");
            let app = App::new("shop", spec(of_app.clone(), present));
            assert_eq!(check_sites("f", &app, &spec(json!({}), wanted)).is_ok(), is_allowed, "{case}");
        }
    }

    #[test]
    fn a_file_that_is_silent_keeps_a_site_closed_and_ends_a_permission() {
        let after = |of_app: &str, of_site: &str| {
            let mut app = App::new("shop", spec(json!({"access": of_app}), json!({"admin": {"access": of_site}})));
            apply(&spec(json!({}), json!({"admin": {}})), &mut app);
            declared(&app.spec.processes)["admin"].access(&app.spec)
        };
        assert_eq!(after("public", "authenticated"), Access::Authenticated);
        assert_eq!(after("authenticated", "public"), Access::Authenticated);
    }
}
