//! Generates the secrets that nobody outside a stack needs to know: the passwords with which its services sign in to
//! each other, and the keys with which an app signs its sessions. Pure.

mod remaining;

use std::collections::BTreeSet;

use serde_json::{Value, json};

pub(super) use self::remaining::settle;
use super::member::{Kind, Member};
use super::public::Host;
use super::variables::Variables;
use super::{names, template};
use crate::import::secret::{is_secret, words};

/// A kind of server. Each field is a list of words.
struct Server {
    /// The last parts of the names of its images.
    programs: &'static str,
    /// The variables that set its passwords.
    variables: &'static str,
    /// Words in the names of the variables that its clients read.
    subjects: &'static str,
}

const SERVERS: [Server; 9] = [
    Server {
        programs: "postgres postgresql postgis pgvector timescaledb timescaledb-ha",
        variables: "POSTGRES_PASSWORD POSTGRESQL_PASSWORD",
        subjects: "DB DATABASE DATASOURCE SQL POSTGRES POSTGRESQL PG PGPASSWORD CONNECTIONSTRINGS",
    },
    Server {
        programs: "mysql mysql-server mariadb percona",
        variables: "MYSQL_PASSWORD MARIADB_PASSWORD MYSQL_ROOT_PASSWORD MARIADB_ROOT_PASSWORD",
        subjects: "DB DATABASE DATASOURCE SQL MYSQL MARIADB CONNECTIONSTRINGS",
    },
    Server {
        programs: "mongo mongodb",
        variables: "MONGO_INITDB_ROOT_PASSWORD",
        subjects: "DB DATABASE MONGO MONGODB",
    },
    Server {
        programs: "redis valkey",
        variables: "REDIS_PASSWORD VALKEY_PASSWORD",
        subjects: "REDIS VALKEY CACHE BROKER",
    },
    Server { programs: "rabbitmq", variables: "RABBITMQ_DEFAULT_PASS", subjects: "RABBIT RABBITMQ AMQP BROKER" },
    Server { programs: "minio", variables: "MINIO_ROOT_PASSWORD", subjects: "MINIO S3 AWS STORAGE" },
    Server { programs: "meilisearch", variables: "MEILI_MASTER_KEY", subjects: "MEILI MEILISEARCH" },
    Server { programs: "elasticsearch", variables: "ELASTIC_PASSWORD", subjects: "ELASTIC ELASTICSEARCH ES" },
    Server { programs: "clickhouse clickhouse-server", variables: "CLICKHOUSE_PASSWORD", subjects: "CLICKHOUSE" },
];
/// The last words of the names of variables that hold a password, or an address with one.
const HOLDERS: &str = "PASSWORD PGPASSWORD PASSWD PASS PWD SECRET KEY URL URI DSN STRING";
const SIGNING_KEYS: &str = "SECRET_KEY SECRET_KEY_BASE DJANGO_SECRET_KEY FLASK_SECRET_KEY APP_SECRET_KEY APP_SECRET \
                            SESSION_SECRET COOKIE_SECRET AUTH_SECRET NEXTAUTH_SECRET BETTER_AUTH_SECRET JWT_SECRET \
                            JWT_SECRET_KEY JWT_ACCESS_SECRET JWT_REFRESH_SECRET";

fn has(list: &str, word: &str) -> bool {
    list.split_whitespace().any(|known| known == word)
}

/// Whether an app only signs its own sessions and tokens with this variable, so that any random value serves.
pub(super) fn is_signing_key(name: &str) -> bool {
    has(SIGNING_KEYS, &spelt(name))
}

/// `JWT_SECRET_KEY` for `Jwt__SecretKey`.
fn spelt(name: &str) -> String {
    Vec::from_iter(words(name).into_iter().filter(|word| !word.is_empty())).join("_")
}

/// Whether it signs sessions or tokens, perhaps with a key of a certain form or of another service.
fn may_sign(name: &str) -> bool {
    let name = spelt(name);
    let has_word = |list: &str| name.split('_').any(|word| has(list, word));
    let is_key = (name.ends_with("_SECRET") || name.ends_with("_KEY")) && !has_word("PUBLIC PRIVATE OLD PREVIOUS");
    is_signing_key(&name)
        || (is_key && has_word("JWT SESSION COOKIE"))
        || has("SIGNING_KEY SIGNING_SECRET TOKEN_SECRET ACCESS_TOKEN_SECRET REFRESH_TOKEN_SECRET", &name)
}

impl Server {
    /// Whether the name of a variable says that it may have this server's password.
    fn may_be_in(&self, name: &str) -> bool {
        let upper = name.to_ascii_uppercase();
        let is_holder = upper.rsplit('_').next().is_some_and(|last| has(HOLDERS, last)) || upper.starts_with("CONN");
        is_holder && upper.split('_').any(|word| has(self.subjects, word))
    }
}

/// Whether the name of a variable says that it may have the password of a server with this image.
pub(super) fn is_for_server(name: &str, program: &str) -> bool {
    SERVERS.iter().any(|server| has(server.programs, program) && server.may_be_in(name))
}

/// One password of a member.
struct Password {
    server: &'static Server,
    /// The position of the member.
    owner: usize,
    /// The variable of the member that sets it. It is empty for an option of the command.
    key: String,
}

impl Password {
    fn template(&self, members: &[Member<'_, '_>]) -> Option<String> {
        let member = &members[self.owner];
        if !self.key.is_empty() {
            return member.env.get(&self.key).map(|(_, value)| value.clone());
        }
        let words = &member.command.as_ref()?.words;
        words.windows(2).find(|pair| pair[0] == "--requirepass").map(|pair| pair[1].clone())
    }

    /// The user that it is for. That of Redis has no name.
    fn user(&self, members: &[Member<'_, '_>]) -> String {
        let stem = self.key.rsplit_once('_').map_or("", |(stem, _)| stem);
        let named = ["USER", "USERNAME"].iter().find_map(|end| members[self.owner].env.get(&format!("{stem}_{end}")));
        let default = match stem {
            "POSTGRES" => "postgres",
            _ if stem.ends_with("_ROOT") => "root",
            _ => "",
        };
        named.map_or_else(|| default.to_owned(), |(_, user)| template::with_defaults(user))
    }
}

/// The name of the config var that is all of a template.
fn whole_variable(text: &str) -> Option<&str> {
    let inner = text.strip_prefix("${")?.strip_suffix('}')?;
    Some(inner.trim_end_matches([':', '-'])).filter(|name| !name.contains([':', '}']))
}

fn all(members: &[Member<'_, '_>]) -> Vec<Password> {
    let mut passwords = Vec::<Password>::new();
    for (owner, member) in members.iter().enumerate() {
        let Some(server) = SERVERS.iter().find(|server| has(server.programs, member.service.program().0)) else {
            continue;
        };
        let keys = server.variables.split(' ').chain([""]).map(|key| Password { server, owner, key: key.to_owned() });
        passwords.extend(keys.filter(|password| password.template(members).is_some()));
    }
    passwords
}

pub(super) fn generate(members: &mut [Member<'_, '_>], hosts: &[Host<'_, '_>], variables: &mut Variables) {
    let passwords = all(members);
    for password in &passwords {
        link(password, members, variables);
    }
    let own = BTreeSet::from_iter(
        passwords.iter().filter_map(|password| Some(whole_variable(&password.template(members)?)?.to_owned())),
    );
    let used = BTreeSet::from_iter(members.iter().flat_map(Member::variables));
    let open = Vec::from_iter(used.iter().filter(|name| variables.is_open(name)));
    for password in &passwords {
        let written = password.template(members).unwrap_or_default();
        let Some(name) = whole_variable(&written).filter(|name| variables.is_open(name)) else { continue };
        let is_public = hosts.iter().any(|host| host.service.name == members[password.owner].service.name);
        // The user could not write an unknown password into an address that they must set.
        let is_asked_for = open.iter().any(|other| !own.contains(*other) && password.server.may_be_in(other));
        if !is_public && !is_asked_for && only_joins(password, name, members) {
            let value = variables.generate(name, alphanumeric());
            replace(members, name, &value);
        }
    }
    // Beside an ID, these are the login of another service.
    let is_login = |name: &str| match spelt(name).as_str() {
        "SECRET_KEY" => used.iter().any(|other| spelt(other) == "ACCESS_KEY"),
        "APP_KEY" | "APP_SECRET" => used.iter().any(|other| spelt(other) == "APP_ID"),
        _ => false,
    };
    let entries = members.iter().flat_map(|member| &member.env).filter(|(key, _)| may_sign(key) && !is_login(key));
    let signing = BTreeSet::from_iter(entries.filter_map(|(_, (_, value))| whole_variable(value)).map(str::to_owned));
    for name in open.into_iter().filter(|name| !is_login(name)) {
        let entry = match name.as_str() {
            // A key that the user has may sign data that they bring along.
            _ if variables.has_real_value(name) => continue,
            // Laravel takes a key without `base64:` as it is, and needs 32 bytes.
            "APP_KEY" => alphanumeric(),
            _ if is_signing_key(name) => json!({"generate": true}),
            _ if signing.contains(name) => {
                let value = variables.require(name, "The key that signs sessions or tokens.");
                replace(members, name, &value);
                continue;
            }
            _ => continue,
        };
        let value = variables.generate(name, entry);
        replace(members, name, &value);
    }
}

pub(super) fn alphanumeric() -> Value {
    json!({"generate": true, "format": "alphanumeric", "length": 32})
}

/// Lets the secrets of env files that repeat a server's password, alone or in its URL, read that password instead.
fn link(password: &Password, members: &mut [Member<'_, '_>], variables: &Variables) {
    let Some(written) = password.template(members) else { return };
    let own = whole_variable(&written);
    let of_variable = |name: &str| variables.hidden().get(name).cloned().unwrap_or_else(|| template::variable(name));
    let clear = own.map_or_else(|| template::with_defaults(&written), of_variable);
    let (hosts, user) = (&members[password.owner].service.hosts, password.user(members));
    // The placeholders of an example need not be equal, so there the user tells which password is meant.
    let in_url = |url: &str, is_real: bool| {
        let ((scheme, login), place) =
            url.rsplit_once('@').and_then(|(start, place)| Some((start.split_once("://")?, place)))?;
        let (own_user, own_password) = login.split_once(':')?;
        let is_ours = (own_password == clear || (!is_real && own_user == user))
            && hosts.iter().any(|host| place.split([':', '/', '?']).next() == Some(host.as_str()));
        (is_ours && !is_secret("", &format!("scheme://{place}")))
            .then(|| format!("{scheme}://{own_user}:{written}@{place}"))
    };
    let mut changes = Vec::<(&String, String)>::new();
    for (name, value) in variables.hidden().iter().filter(|(name, _)| !clear.is_empty() && Some(name.as_str()) != own) {
        let is_same = *value == clear && password.server.may_be_in(name);
        let new = if is_same { Some(written.clone()) } else { in_url(value, variables.has_real_value(name)) };
        changes.extend(new.map(|new| (name, new)));
    }
    for (name, new) in changes {
        replace(members, name, &new);
    }
}

/// Whether a client reads the config var, and none takes it for anything but this server's password. A root password
/// needs no client. Otherwise, a password that no client reads reaches them in a way that is not known.
fn only_joins(password: &Password, name: &str, members: &[Member<'_, '_>]) -> bool {
    let owner = &members[password.owner];
    let reads = |text: &str| template::names(text).iter().any(|other| other == name);
    let has_host = |text: &str| owner.service.hosts.iter().any(|host| !names::mentions(text, host).is_empty());
    let mut has_client = ["MYSQL_ROOT_PASSWORD", "MARIADB_ROOT_PASSWORD"].contains(&password.key.as_str());
    for member in members.iter().filter(|member| member.process != owner.process) {
        for (key, (_, value)) in member.env.iter().filter(|(_, (_, value))| reads(value)) {
            if !(password.server.may_be_in(key) || has_host(value)) {
                return false;
            }
            has_client = true;
        }
        has_client |= member.texts().any(|text| reads(text));
    }
    has_client
}

/// Replaces a config var, with any default of it, wherever a member reads it.
pub(super) fn replace(members: &mut [Member<'_, '_>], name: &str, value: &str) {
    for member in members {
        let commands = [&mut member.entrypoint, &mut member.command, &mut member.check].into_iter().flatten();
        let files = member.mounts.iter_mut().filter_map(|mount| match &mut mount.kind {
            Kind::File { text, path: None } => Some(text),
            _ => None,
        });
        let values = member.env.values_mut().map(|(_, value)| value);
        for text in values.chain(commands.flat_map(|command| &mut command.words)).chain(files) {
            if text.contains(name) {
                *text = replaced(text, name, value);
            }
        }
    }
}

fn replaced(text: &str, name: &str, value: &str) -> String {
    template::replace(text, |found| match found.default {
        _ if found.name == name => value.to_owned(),
        Some(default) if default.contains(name) => format!("${{{}:-{}}}", found.name, replaced(default, name, value)),
        _ => found.written.to_owned(),
    })
}
