//! The variables of a service that point at a server → the same with the variables of an add-on. Pure.

use bko_apps_core::bindings::AddonKind;

use super::super::member::Member;
use super::super::{names, template};
use super::server::{Server, values};

/// Words in the names of variables that hold a login with more rights than the add-on's.
const ADMINISTRATORS: [&str; 4] = ["ADMIN", "ROOT", "SUPERUSER", "SUPER"];

/// The ends of the names of variables that hold a field.
fn ends(field: &str) -> &'static [&'static str] {
    match field {
        "USER" => &["USER", "USERNAME", "USER_NAME"],
        "PASSWORD" => &["PASSWORD", "PASSWD", "PASS", "PWD"],
        "ACCESS_KEY_ID" => &["KEY_ID", "_KEY", "_USER"],
        "SECRET_ACCESS_KEY" => &["SECRET_ACCESS_KEY", "SECRET_KEY", "_SECRET", "_PASSWORD"],
        "BUCKET" => &["BUCKET", "BUCKET_NAME"],
        "REGION" => &["REGION", "REGION_NAME"],
        _ => &["NAME", "_DATABASE", "PGDATABASE", "_DB"],
    }
}

fn is_field(name: &str, field: &str) -> bool {
    let has_end = |ends: &[&str]| ends.iter().any(|end| name.ends_with(end));
    let is_switch = name.split('_').any(|word| ["CREATE", "USE", "ENABLE", "DISABLE", "SKIP", "CHECK"].contains(&word));
    let is_other = match field {
        "NAME" => {
            has_end(&["USERNAME", "USER_NAME", "HOSTNAME", "HOST_NAME", "CLASS_NAME", "CONTAINER_NAME", "APP_NAME"])
        }
        "ACCESS_KEY_ID" => name.contains("SECRET"),
        _ => false,
    };
    has_end(ends(field)) && !is_switch && !is_other
}

/// Whether the name says that `redis` or `postgres` is meant as a kind.
fn is_choice(name: &str) -> bool {
    let ends = "TYPE DRIVER ENGINE DIALECT ADAPTER CLIENT CONNECTION STORE STORAGE BACKEND PROVIDER VENDOR USER NAME \
                DATABASE DISK";
    ends.split_whitespace().any(|end| name.to_ascii_uppercase().ends_with(end))
}

/// A variable of a client, with the values that it is known to have.
struct Variable {
    name: String,
    upper: String,
    values: Vec<String>,
}

impl Server {
    fn is_subject(&self, name: &str) -> bool {
        let words: &[&str] = match self.kind {
            AddonKind::Redis => &["REDIS", "VALKEY"],
            AddonKind::ObjectBucket => &["S3", "MINIO", "AWS", "STORAGE"],
            _ => &["DB", "DATABASE", "POSTGRES", "POSTGRESQL", "PG", "MYSQL", "MARIADB", "SQL"],
        };
        // The last word is the field, as in `MONGO_DB`.
        name.rsplit('_').skip(1).any(|word| words.contains(&word))
    }

    /// Whether a variable is for this server's URL, and is left for the user to fill in.
    fn is_open_url(&self, variable: &Variable) -> bool {
        let is_open = |value: &String| value.is_empty() || *value == template::variable(&variable.name);
        self.kind != AddonKind::ObjectBucket
            && variable.upper == format!("{}_URL", self.kind.prefix())
            && variable.values.iter().all(is_open)
    }

    /// The variables that hold a field of the login for these hosts, or why the add-on's login would not do.
    fn holders<'v>(
        &self,
        field: &str,
        env: &'v [Variable],
        stems: &[&str],
        is_only: bool,
    ) -> Result<Vec<&'v Variable>, &'static str> {
        let mut holders = Vec::new();
        // `AWS_SES_REGION` is that of another service.
        for variable in env.iter().filter(|one| is_field(&one.upper, field) && !one.upper.contains("_SES_")) {
            let is_near = stems.iter().any(|stem| !stem.is_empty() && variable.upper.starts_with(stem));
            let is_about = is_near || (is_only && self.is_subject(&variable.upper));
            let is_same = variable.values.iter().any(|value| self.has(field, value));
            let is_empty = variable.values.iter().all(|value| ["", "null"].contains(&value.as_str()));
            let is_switch = variable.values.iter().any(|value| ["true", "false", "0", "1"].contains(&value.as_str()));
            let is_place = ["BUCKET", "REGION"].contains(&field) && !is_switch;
            // A short stem, such as that of `APP_HOST`, begins the names of other things too.
            let is_beside = stems.iter().any(|stem| {
                ends(field).iter().any(|end| {
                    variable
                        .upper
                        .strip_prefix(stem)
                        .is_some_and(|rest| rest.trim_matches('_') == end.trim_matches('_'))
                })
            });
            if is_about && (is_same || is_place || (is_beside && (is_empty || self.is_chosen))) {
                let is_administrator = variable.upper.split('_').any(|word| ADMINISTRATORS.contains(&word));
                if is_administrator && field == "USER" && !self.is_chosen {
                    return Err("logs in as an administrator, and the add-on's login is none");
                }
                holders.push(variable);
            } else if is_near
                && self.is_subject(&variable.upper)
                && !is_switch
                && !is_empty
                && !self.is_chosen
                && ["USER", "NAME"].contains(&field)
            {
                return Err("uses another user or database than the server's first, and the add-on has one of each");
            }
        }
        // A host without a login beside it relies on one that is built into the image.
        let has_holder = |stem: &&str| holders.iter().any(|one| stems.len() == 1 || one.upper.starts_with(stem));
        let is_other = |one: &&Variable| holders.first().is_some_and(|first| first.values != one.values);
        match field {
            _ if self.is_chosen => Ok(holders),
            "BUCKET" if holders.iter().any(is_other) => Err("uses several buckets, and the add-on is one"),
            _ if stems.iter().all(has_holder) => Ok(holders),
            "PASSWORD" => Err("has no variable for the password that the add-on needs"),
            "BUCKET" | "REGION" => Err("does not take its bucket and its region from variables"),
            _ => Err("does not take its whole login from variables"),
        }
    }

    /// The variables of a member that must change, with their new values. Fails unless these are all that it needs.
    /// `is_only` tells that the stack has no second server of this kind.
    pub(super) fn changes(
        &self,
        member: &Member<'_, '_>,
        prefix: &str,
        is_only: bool,
    ) -> Result<Vec<(String, String)>, &'static str> {
        let read = |name: &String| Variable {
            name: name.clone(),
            upper: name.to_ascii_uppercase(),
            values: values(member, name),
        };
        let env = Vec::from_iter(member.env.keys().map(read));
        let is_needed = member.dependencies().iter().any(|(name, _)| self.hosts.first() == Some(name));
        let is_own = member.service.is_built();
        let (mut changes, mut stems) = (Vec::new(), Vec::new());
        for variable in &env {
            let Variable { name, upper, values } = variable;
            if let Some((address, has_login)) =
                values.iter().find_map(|value| self.address(upper, value, prefix, is_own))
            {
                let end = upper.rfind("HOST").or(upper.rfind("ENDPOINT")).or(upper.rfind('_')).unwrap_or_default();
                // A JDBC URL names its database, and only its login is in other variables.
                stems.extend((!has_login).then(|| (&upper[..end], address.contains("_NAME}"))));
                changes.push((name.clone(), address));
            } else if is_own && is_needed && is_only && self.is_open_url(variable) {
                changes.push((name.clone(), format!("${{{prefix}_URL}}")));
            }
        }
        let is_connected = !changes.is_empty();
        for (field, _) in self.fields.iter().filter(|_| is_connected) {
            let needing = stems.iter().filter(|(_, has_name)| !has_name || *field != "NAME").map(|(stem, _)| *stem);
            let holders = self.holders(field, &env, &Vec::from_iter(needing), is_only)?;
            changes.extend(holders.into_iter().map(|one| (one.name.clone(), format!("${{{prefix}_{field}}}"))));
        }
        let mut others = env.iter().filter(|one| changes.iter().all(|(changed, _)| *changed != one.name));
        let has_leftover = others.any(|Variable { name, values, .. }| {
            values.iter().any(|value| {
                // `DB_TYPE=postgres` names a kind, and no host.
                let is_kind =
                    is_connected && is_choice(name) && !names::holds_host(name) && !value.contains([':', '/', '=']);
                (self.is_mentioned(value) && !is_kind) || self.has_password(value)
            })
        });
        if !self.is_chosen && (has_leftover || self.is_in_texts(member) || (is_needed && !is_connected)) {
            return Err("connects to it in a way that cannot be rewritten");
        }
        Ok(changes)
    }

    fn is_in_texts(&self, member: &Member<'_, '_>) -> bool {
        let commands = [&member.entrypoint, &member.command, &member.check].into_iter().flatten();
        let mut lines = commands.map(|command| template::with_defaults(&command.words.join(" ")));
        // In `rails db:migrate` and `flask db upgrade`, the word is no host.
        let names_host = |line: &str| {
            self.hosts
                .iter()
                .any(|host| names::has_address(line, host) || line.contains(&format!("{host} {}", self.port)))
        };
        let mut files = member.mounts.iter().filter_map(|mount| mount.text()).map(|text| template::with_defaults(text));
        lines.any(|line| names_host(&line) || self.has_password(&line))
            || files.any(|text| self.is_mentioned(&text) || self.has_password(&text))
    }
}
