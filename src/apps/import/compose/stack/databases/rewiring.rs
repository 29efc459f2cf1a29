//! The variables of a service that point at a database → the same with the variables of an add-on. Pure.

use bko_apps_core::bindings::AddonKind;

use super::super::super::links::is_choice;
use super::super::member::Member;
use super::super::{names, template};

/// A database as its clients know it. Its values are templates with all defaults written out.
pub(super) struct Server {
    pub(super) kind: AddonKind,
    pub(super) port: u16,
    pub(super) hosts: Vec<String>,
    /// What a client needs beside the address, by the end of the add-on's variable that replaces it.
    pub(super) fields: Vec<(&'static str, String)>,
    pub(super) root_password: String,
}

/// The ends of the names of variables that hold a field.
fn ends(field: &str) -> &'static [&'static str] {
    match field {
        "USER" => &["USER", "USERNAME", "USER_NAME"],
        "PASSWORD" => &["PASSWORD", "PASSWD", "PASS", "PWD"],
        _ => &["NAME", "_DATABASE", "PGDATABASE", "_DB"],
    }
}

impl Server {
    fn field(&self, name: &str) -> &str {
        self.fields.iter().find(|(field, _)| *field == name).map_or("", |(_, value)| value.as_str())
    }

    fn is_mentioned(&self, text: &str) -> bool {
        self.hosts.iter().any(|host| !names::mentions(text, host).is_empty())
    }

    /// Whether a text has a password that is a variable. A literal one, such as `postgres`, may be any word.
    fn has_password(&self, text: &str) -> bool {
        let mut passwords = [self.field("PASSWORD"), self.root_password.as_str()].into_iter();
        passwords.any(|password| password.contains("${") && text.contains(password))
    }

    fn is_subject(&self, name: &str) -> bool {
        let words: &[&str] = if self.kind == AddonKind::Redis {
            &["REDIS", "VALKEY"]
        } else {
            &["DB", "DATABASE", "POSTGRES", "POSTGRESQL", "PG", "MYSQL", "MARIADB", "SQL"]
        };
        // The last word is the field, as in `MONGO_DB`.
        name.rsplit('_').skip(1).any(|word| words.contains(&word))
    }

    /// `HOST` or `HOST:PORT` with the add-on's host.
    fn address(&self, text: &str, prefix: &str) -> Option<String> {
        let (host, port) = text.split_at(text.find(':').unwrap_or(text.len()));
        let is_ours =
            self.hosts.iter().any(|own| own == host) && (port.is_empty() || port == format!(":{}", self.port));
        is_ours.then(|| format!("${{{prefix}_HOST}}{port}"))
    }

    /// A URL with exactly the server's login and database, made of the add-on's variables.
    fn url(&self, text: &str, prefix: &str) -> Option<String> {
        let (scheme, rest) = text.split_once("://")?;
        let (rest, query) = rest.split_at(rest.find('?').unwrap_or(rest.len()));
        let (login, place) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (address, path) = place.split_at(place.find('/').unwrap_or(place.len()));
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let address = self.address(address, prefix)?;
        if password != self.field("PASSWORD") || self.has_password(query) || self.is_mentioned(query) {
            return None;
        }
        if self.kind == AddonKind::Redis {
            let is_plain = scheme == "redis" && ["", "default"].contains(&user);
            return is_plain.then(|| format!("redis://{user}:${{{prefix}_PASSWORD}}@{address}{path}{query}"));
        }
        let is_same = user == self.field("USER") && path.strip_prefix('/') == Some(self.field("NAME"));
        let login = format!("${{{prefix}_USER}}:${{{prefix}_PASSWORD}}");
        is_same.then(|| format!("{scheme}://{login}@{address}/${{{prefix}_NAME}}{query}"))
    }

    /// The variables of a member that must change, with their new values. None unless these are all that it needs.
    /// `is_only` tells that the stack has no second server of this kind.
    pub(super) fn changes(
        &self,
        member: &Member<'_, '_>,
        prefix: &str,
        is_only: bool,
    ) -> Option<Vec<(String, String)>> {
        let env = Vec::from_iter(member.env.iter().map(|(name, (_, value))| (name, template::with_defaults(value))));
        let (mut changes, mut stems) = (Vec::new(), Vec::new());
        for (name, value) in &env {
            if let Some(url) = self.url(value, prefix) {
                changes.push((name.to_string(), url));
            } else if let Some(address) = self.address(value, prefix).filter(|_| names::holds_host(name)) {
                let upper = name.to_ascii_uppercase();
                let end = upper.rfind("HOST").or(upper.rfind('_')).unwrap_or_default();
                stems.push(upper[..end].to_owned());
                changes.push((name.to_string(), address));
            }
        }
        let is_connected = !changes.is_empty();
        for (field, wanted) in self.fields.iter().filter(|_| is_connected) {
            let mut holders = Vec::new();
            for (name, _) in env.iter().filter(|(_, value)| value == wanted) {
                let upper = name.to_ascii_uppercase();
                let is_near = stems.iter().any(|stem| !stem.is_empty() && upper.starts_with(stem.as_str()));
                let is_field = ends(field).iter().any(|end| upper.ends_with(end))
                    && (*field != "NAME"
                        || !["USERNAME", "USER_NAME", "HOSTNAME"].iter().any(|end| upper.ends_with(end)));
                if is_field && (is_near || (is_only && self.is_subject(&upper))) {
                    changes.push((name.to_string(), format!("${{{prefix}_{field}}}")));
                    holders.push(upper);
                }
            }
            // A host without a login beside it relies on one that is built into the image.
            let has_holder =
                |stem: &String| holders.iter().any(|name| stems.len() == 1 || name.starts_with(stem.as_str()));
            if !stems.iter().all(has_holder) {
                return None;
            }
        }
        let mut others = env.iter().filter(|(name, _)| changes.iter().all(|(changed, _)| changed != *name));
        let has_leftover = others.any(|(name, value)| {
            // `DB_TYPE=postgres` names a kind, and no host.
            let is_kind =
                is_connected && is_choice(name) && !names::holds_host(name) && !value.contains([':', '/', '=']);
            (self.is_mentioned(value) && !is_kind) || self.has_password(value)
        });
        let mut texts = member.texts().map(|text| template::with_defaults(text));
        let is_in_text = texts.any(|text| self.is_mentioned(&text) || self.has_password(&text));
        let is_needed = member.dependencies().iter().any(|(name, _)| self.hosts.first() == Some(name));
        (!has_leftover && !is_in_text && (is_connected || !is_needed)).then_some(changes)
    }
}
