//! Variables that point at another service → references to an add-on's variables, or a note. Pure.

use bko_apps_core::bindings::AddonKind;

use super::super::Node;
use super::super::wiring::{Source, Variable};
use super::environment::Entry;
use super::hosts::{self, HOST_ENDS, LOCAL};
use super::service::Service;

mod address;

/// The ends of names, and the variable of the add-on that each means. The longer end comes first.
fn fields(kind: AddonKind) -> &'static [(&'static str, &'static str)] {
    match kind {
        AddonKind::Postgres | AddonKind::MariaDb => &[
            ("PASSWORD PASSWD PASS PWD", "PASSWORD"),
            ("USERNAME USER_NAME USER", "USER"),
            ("DATABASE_NAME DB_NAME DBNAME DATABASE DB NAME", "NAME"),
            ("PORT", "PORT"),
        ],
        AddonKind::Redis => &[("PASSWORD PASSWD PASS PWD AUTH", "PASSWORD"), ("PORT", "PORT")],
        AddonKind::ObjectBucket => &[
            ("SECRET_ACCESS_KEY ACCESS_SECRET SECRET_KEY SECRET ROOT_PASSWORD PASSWORD", "SECRET_ACCESS_KEY"),
            ("ACCESS_KEY_ID ACCESS_KEY KEY_ID KEY ROOT_USER USER", "ACCESS_KEY_ID"),
            ("BUCKET_NAME BUCKET", "BUCKET"),
            ("DEFAULT_REGION REGION_NAME REGION", "REGION"),
        ],
    }
}

/// Whether a word of a variable's name speaks of this kind.
fn is_about(kind: AddonKind, word: &str) -> bool {
    let words = match kind {
        AddonKind::Postgres => "POSTGRES POSTGRESQL PG PSQL SQL DB DATABASE",
        AddonKind::MariaDb => "MARIADB MYSQL SQL DB DATABASE",
        AddonKind::Redis => "REDIS VALKEY",
        AddonKind::ObjectBucket => "S3 MINIO AWS STORAGE",
    };
    words.split(' ').any(|known| known == word)
}

/// What the server's image was given for a field, or takes without that.
fn own_value<'s>(server: &'s Service<'_>, field: &str) -> Option<&'s str> {
    let find = |names| server.environment.find(names);
    let user = find(&["POSTGRES_USER", "POSTGRESQL_USERNAME"]).unwrap_or("postgres");
    match field {
        "USER" => Some(user),
        "NAME" => find(&["POSTGRES_DB", "POSTGRESQL_DATABASE"]).or(Some(user)),
        "PASSWORD" => find(&["POSTGRES_PASSWORD", "POSTGRESQL_PASSWORD", "REDIS_PASSWORD", "VALKEY_PASSWORD"]),
        "ACCESS_KEY_ID" => find(&["MINIO_ROOT_USER", "MINIO_ACCESS_KEY"]).or(Some("minioadmin")),
        "SECRET_ACCESS_KEY" => find(&["MINIO_ROOT_PASSWORD", "MINIO_SECRET_KEY"]).or(Some("minioadmin")),
        _ => None,
    }
}

/// Whether a variable can hold a field at all. `S3_CREATE_BUCKET=true` only ends like the name of a bucket.
fn can_hold(name: &str, value: &str, field: &str) -> bool {
    let is_switch = ["true", "false", "yes", "no", "on", "off", "0", "1", "enabled", "disabled"]
        .contains(&value.to_lowercase().as_str());
    let is_open = value.is_empty() || value.contains("${");
    let has_verb = name.split('_').any(|word| ["CREATE", "USE", "ENABLE", "DISABLE", "SKIP", "CHECK"].contains(&word));
    match field {
        _ if has_verb && (is_open || is_switch) => false,
        "PASSWORD" => !(is_switch && name.ends_with("AUTH")),
        "PORT" => is_open || value.parse::<u16>().is_ok(),
        "NAME" | "BUCKET" => !is_switch && !value.contains('/'),
        _ => !is_switch,
    }
}

/// `DB` of `DB_HOST`, and `PG` of `PGHOST`.
fn stem<'n>(name: &'n str, end: &str) -> Option<&'n str> {
    Some(name.strip_suffix(end)?.trim_end_matches('_'))
}

fn address_stem(name: &str) -> Option<&str> {
    ["ENDPOINT_URL", "URL", "URI", "DSN"].iter().chain(&HOST_ENDS).find_map(|end| stem(name, end))
}

#[derive(Default)]
struct Links<'s, 'a> {
    /// In the order of the add-ons.
    servers: Vec<(AddonKind, &'s Service<'a>)>,
    all: &'s [Service<'a>],
    /// The stems of the variables that hold the address of an add-on.
    stems: Vec<(usize, String)>,
    /// Those of the variables that hold the address of another server.
    foreign: Vec<String>,
    /// The database that each add-on replaces.
    databases: Vec<String>,
    /// The buckets that the variables name in each add-on.
    buckets: Vec<(usize, String)>,
}

/// The variables of each process.
pub(super) fn variables<'a>(
    processes: &[&Service<'a>],
    servers: &[&Service<'a>],
    all: &[Service<'a>],
) -> Vec<(Node<'a>, Vec<Variable<'a>>)> {
    let servers = servers.iter().filter_map(|server| Some((server.addon?, *server))).collect();
    let mut links = Links { servers, all, ..Links::default() };
    let entries = processes.iter().flat_map(|process| &process.environment.entries);
    for (name, entry) in entries.clone() {
        let Some(stem) = address_stem(&name.to_ascii_uppercase()).map(str::to_owned) else { continue };
        match links.pointed_at(name, entry) {
            Some(at) => links.stems.push((at, stem)),
            // An empty one is not in use, and a bucket's URL may be only where browsers find its files.
            None if entry.value.template.is_empty()
                || stem.split('_').any(|word| is_about(AddonKind::ObjectBucket, word)) => {}
            None => links.foreign.push(stem),
        }
    }
    for (name, entry) in entries {
        if let Some((at, "BUCKET")) = links.companion(name, &entry.value.template) {
            links.buckets.push((at, entry.value.template.clone()));
        }
    }
    links.databases = (0..links.servers.len()).map(|at| links.main_database(at, processes)).collect();
    let of = |process: &&Service<'a>| {
        process.environment.report();
        let variables = process.environment.entries.iter().filter_map(|(name, entry)| {
            Some(Variable { from: entry.from.clone(), name: name.clone(), source: links.source(name, entry)? })
        });
        (process.node.clone(), variables.collect())
    };
    processes.iter().map(of).collect()
}

impl Links<'_, '_> {
    /// The add-on whose address a variable holds. `DB_HOST` does that also if its value is unknown or for a laptop.
    fn pointed_at(&self, name: &str, entry: &Entry<'_>) -> Option<usize> {
        let (value, upper) = (entry.value.template.as_str(), name.to_ascii_uppercase());
        let hosts = hosts::in_variable(name, value);
        let is_local = hosts.iter().any(|host| LOCAL.contains(host));
        self.servers.iter().position(|(_, server)| server.answers_to(&hosts)).or_else(|| {
            let stem = address_stem(&upper).filter(|_| is_local || entry.value.is_unknown())?;
            self.servers.iter().position(|(kind, _)| {
                let is_ours = value.split_once("://").is_none_or(|(scheme, _)| address::speaks(*kind, scheme));
                *kind != AddonKind::ObjectBucket && is_ours && stem.split('_').all(|word| is_about(*kind, word))
            })
        })
    }

    /// `DB_USER` beside a `DB_HOST` that points at an add-on, or with the value that the server was given. The
    /// address with the same stem has the say.
    fn companion(&self, name: &str, value: &str) -> Option<(usize, &'static str)> {
        let name = name.to_ascii_uppercase();
        let mut found = Vec::new();
        for (at, (kind, server)) in self.servers.iter().enumerate() {
            let anchors = Vec::from_iter(self.stems.iter().filter(|(other, _)| *other == at).map(|(_, stem)| stem));
            for (ends, field) in fields(*kind).iter().filter(|(_, field)| can_hold(&name, value, field)) {
                for stem in ends.split(' ').filter_map(|end| stem(&name, end)) {
                    let is_ours = stem.split('_').any(|word| is_about(*kind, word));
                    let is_near = anchors.iter().any(|anchor| anchor.starts_with(stem));
                    // `AWS_SES_REGION` is that of another service.
                    let is_of_buckets =
                        stem.ends_with("AWS") || stem.split('_').any(|word| word != "AWS" && is_about(*kind, word));
                    let is_place = !anchors.is_empty() && (*field == "BUCKET" || (*field == "REGION" && is_of_buckets));
                    if anchors.iter().any(|anchor| *anchor == stem) {
                        found.push((0, at, *field));
                    } else if is_ours
                        && !self.foreign.iter().any(|other| other == stem)
                        && (is_near || is_place || own_value(server, field) == Some(value))
                    {
                        found.push((if is_near { 1 } else { 2 }, at, *field));
                    }
                }
            }
        }
        found.into_iter().min_by_key(|(distance, ..)| *distance).map(|(_, at, field)| (at, field))
    }

    /// The add-on of PostgreSQL, and the database in it, that a variable names.
    fn database(&self, name: &str, entry: &Entry<'_>) -> Option<(usize, String)> {
        let (at, written) = if let Some(at) = self.pointed_at(name, entry) {
            let (template, database) = address::of(self.servers[at].0, name, &entry.value)?;
            ["${_URL}", "${_NAME}"].iter().any(|part| template.contains(part)).then_some((at, database))?
        } else {
            let value = entry.value.template.as_str();
            let (at, _) = self.companion(name, value).filter(|(_, field)| *field == "NAME")?;
            (at, value)
        };
        let (kind, server) = self.servers[at];
        let database = if written.is_empty() { own_value(server, "NAME")? } else { written };
        (kind == AddonKind::Postgres).then(|| (at, database.to_owned()))
    }

    /// The database that an add-on replaces: that of the plainest variable, or else the one that the server makes.
    fn main_database(&self, at: usize, processes: &[&Service<'_>]) -> String {
        let own = own_value(self.servers[at].1, "NAME").unwrap_or_default();
        let entries = processes.iter().flat_map(|process| &process.environment.entries);
        let named = entries.filter_map(|(name, entry)| {
            let (_, database) = self.database(name, entry).filter(|(other, _)| *other == at)?;
            let upper = name.to_ascii_uppercase();
            let is_plain =
                ["DATABASE_URL", "DATABASE_NAME", "DB_URL", "DB_NAME", "DB_DATABASE"].contains(&upper.as_str());
            let is_scratch = upper.split('_').any(|word| ["TEST", "TESTS", "TESTING", "SHADOW"].contains(&word));
            (!is_scratch).then_some((is_plain, database))
        });
        let best = named.min_by_key(|(is_plain, database)| (!is_plain, database != own));
        best.map_or_else(|| own.to_owned(), |(_, database)| database)
    }

    /// Asks for a variable that names a second database of a server. With the add-on's only one, a test run could
    /// wipe the app's tables.
    fn second_database(&self, name: &str, entry: &Entry<'_>) -> Option<Source> {
        let (at, database) = self.database(name, entry)?;
        let (from, server) = (&entry.from, self.servers[at].1);
        if database != self.databases[at] {
            from.leave(&format!(
                "{name} refers to a second database in {}, but an add-on has only one; set it to another \
                     add-on's database, or remove it from `config`",
                server.name
            ));
            return Some(Source::Required(Some("A database other than the app's own.".into())));
        }
        if !database.contains("${") && own_value(server, "NAME") != Some(database.as_str()) {
            from.remark(&format!(
                "{name} refers to a database that the service does not create, and is set to the add-on's only \
                     database"
            ));
        }
        None
    }

    fn source(&self, name: &str, entry: &Entry<'_>) -> Option<Source> {
        let (from, value) = (&entry.from, entry.value.template.as_str());
        if name == "PORT" {
            from.remark("a process gets its `port` as PORT");
            from.take();
            return None;
        }
        if let Some(required) = self.second_database(name, entry) {
            return Some(required);
        }
        if let Some(at) = self.pointed_at(name, entry) {
            let (kind, server) = self.servers[at];
            let Some((template, _)) = address::of(kind, name, &entry.value) else {
                let server = &server.name;
                from.leave(&format!(
                    "{name} points at {server}; write it under `config`, `from` the add-on's variables"
                ));
                return Some(Source::Required(Some(format!("An address of the add-on {server}."))));
            };
            return Some(Source::Addon(at, template));
        }
        if let Some((at, field)) = self.companion(name, value) {
            if field == "BUCKET" && self.buckets.iter().any(|(other, bucket)| *other == at && bucket != value) {
                from.remark(
                    "these refer to different buckets, but all get the add-on's only bucket; to keep their \
                         files apart, attach more buckets",
                );
            }
            return Some(Source::field(at, field));
        }
        let hosts = hosts::in_variable(name, value);
        if let Some(other) = self.all.iter().find(|other| other.answers_to(&hosts)) {
            let other = &other.name;
            from.leave(&format!("{name} points at {other}, which has another address here; set it as a config var"));
            return Some(Source::Required(Some(format!("The address of what replaces the service {other}."))));
        }
        if value.starts_with("/run/secrets/") {
            from.leave(&format!("{name} refers to a secret file; change the app to read a config var instead"));
            return None;
        }
        if hosts.iter().any(|host| LOCAL.contains(host)) {
            from.remark(&format!("{name} points at your own machine; change it"));
        } else if let Some(other) = self.all.iter().find(|other| other.is_tool() && other.answers_to(&[value]))
            && !is_choice(name)
        {
            from.remark(&format!("if {name} is the host of the service {}, change it", other.name));
        }
        let plain = entry.value.plain().filter(|_| !entry.value.has_secret);
        if plain.is_none() {
            let why =
                if entry.value.has_secret { "contains a secret" } else { "needs a variable that .env does not set" };
            from.leave(&format!("{name} {why}; set it with `bko-install app config set`"));
        }
        Some(plain.map_or(Source::Required(None), Source::Text))
    }
}

/// Whether the name says that `redis` or `postgres` is meant as a kind.
pub(super) fn is_choice(name: &str) -> bool {
    let ends = "TYPE DRIVER ENGINE DIALECT ADAPTER CLIENT CONNECTION STORE STORAGE BACKEND PROVIDER VENDOR USER NAME";
    ends.split(' ').any(|end| name.to_ascii_uppercase().ends_with(end))
}
