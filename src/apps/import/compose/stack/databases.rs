//! Which databases of a stack become add-ons. One does only if it needs nothing that the add-on lacks, and every
//! service that uses it can be given the add-on's address and login. Pure.

mod rewiring;

use bko_apps_core::bindings::AddonKind;

use self::rewiring::Server;
use super::super::addons;
use super::super::service::Service;
use super::member::{Kind, Member};
use super::variables::Variables;
use super::{ports, template};
use crate::import::Plan;

/// The last parts of the names of images whose files are consistent only while they are stopped.
const PROGRAMS: &str = "mysql mysql-server mariadb percona percona-server mongo mongodb mongodb-community-server \
                        clickhouse clickhouse-server cassandra scylla couchdb neo4j influxdb cockroach elasticsearch \
                        opensearch surrealdb arangodb memcached etcd";
/// The variables of the stock images that only create the login and the database, or that change nothing for clients.
const PLAIN_VARIABLES: &str = "USER PASSWORD DB DATABASE ROOT_PASSWORD RANDOM_ROOT_PASSWORD AUTO_UPGRADE PGDATA PGUSER \
                               TZ ALLOW_EMPTY_PASSWORD";
const FAMILIES: [&str; 5] = ["POSTGRES_", "MYSQL_", "MARIADB_", "REDIS_", "VALKEY_"];
const DATA_FOLDERS: [&str; 4] = ["/var/lib/postgresql", "/var/lib/postgresql/data", "/var/lib/mysql", "/data"];
const HAS_SETTINGS: &str = "it has settings or files of its own";

pub(super) fn is_database(service: &Service<'_>) -> bool {
    let program = service.program().0;
    let has_addon = addons::of_program(program).is_some_and(|(kind, _)| kind != AddonKind::ObjectBucket);
    has_addon || PROGRAMS.split_whitespace().any(|name| name == program)
}

/// The kind of add-on that replaces a stock image, and its port.
fn stock_kind(service: &Service<'_>) -> Option<(AddonKind, u16)> {
    let image = service.image.trim_start_matches("docker.io/").trim_start_matches("library/");
    let (kind, port) = match image.split([':', '@']).next()? {
        "postgres" => ("Postgres", 5432),
        "redis" | "valkey/valkey" => ("Redis", 6379),
        "mysql" | "mariadb" => ("MariaDB", 3306),
        _ => return None,
    };
    Some((kind.parse().ok()?, port)).filter(|_| !service.is_built())
}

/// The password in the command of a Redis. None if the command asks for something that the add-on does not do.
fn redis_password(words: &[String]) -> Option<String> {
    let words = Vec::from_iter(words.iter().map(|word| template::with_defaults(word)));
    let options = match words.split_first() {
        Some((program, options)) if ["redis-server", "valkey-server"].contains(&program.as_str()) => options,
        _ => words.as_slice(),
    };
    let mut password = String::new();
    for option in options.chunk_by(|_, next| !next.starts_with("--")) {
        match Vec::from_iter(option.iter().map(String::as_str))[..] {
            ["--requirepass", value] => value.clone_into(&mut password),
            ["--appendonly" | "--save" | "--loglevel", ..] | ["--port", "6379"] => {}
            _ => return None,
        }
    }
    Some(password)
}

/// The login and the database that a server creates, or what it needs that the add-on lacks.
fn server(member: &Member<'_, '_>, kind: AddonKind, port: u16) -> Result<Server, &'static str> {
    let (program, tag) = member.service.program();
    let major = tag.split(['.', '-']).next().and_then(|major| major.parse::<u32>().ok());
    let versions = match program {
        "postgres" => 14..=17,
        "mariadb" => 10..=11,
        "mysql" => 5..=8,
        _ => 0..=u32::MAX,
    };
    if major.is_some_and(|major| !versions.contains(&major)) {
        return Err("the add-on's version is too far from this one");
    }
    let is_plain = |name: &String| {
        let end = FAMILIES.iter().find_map(|family| name.strip_prefix(family)).unwrap_or(name);
        name.starts_with("SERVICE_") || PLAIN_VARIABLES.split_whitespace().any(|known| known == end)
    };
    let only_data = member.mounts.iter().all(|mount| match mount.kind {
        Kind::Volume { .. } => DATA_FOLDERS.contains(&mount.target.as_str()),
        Kind::Needless(_) => true,
        _ => false,
    });
    if !only_data || !member.env.keys().all(is_plain) || member.entrypoint.is_some() {
        return Err(HAS_SETTINGS);
    }
    let find = |end: &str| {
        let found = FAMILIES.iter().find_map(|family| member.env.get(&format!("{family}{end}")));
        found.map(|(_, value)| template::with_defaults(value)).filter(|value| !value.is_empty())
    };
    let command = member.command.as_ref().map(|command| command.words.as_slice()).unwrap_or_default();
    let root_password = find("ROOT_PASSWORD").unwrap_or_default();
    let mut server = Server { kind, port, hosts: member.service.hosts.clone(), root_password, fields: Vec::new() };
    if kind == AddonKind::Redis {
        server.fields.push(("PASSWORD", redis_password(command).ok_or(HAS_SETTINGS)?));
        return Ok(server);
    }
    if !command.is_empty() {
        return Err(HAS_SETTINGS);
    }
    let is_postgres = kind == AddonKind::Postgres;
    let user = find("USER").or(is_postgres.then(|| "postgres".to_owned())).filter(|user| user != "root");
    let database = if is_postgres { find("DB").or(user.clone()) } else { find("DATABASE") };
    let (Some(user), Some(password), Some(database)) = (user, find("PASSWORD"), database) else {
        return Err("it creates no ordinary user with a password and a database");
    };
    server.fields = vec![("USER", user), ("PASSWORD", password), ("NAME", database)];
    Ok(server)
}

/// A prefix whose variables no member reads yet, since a binding would replace their values.
fn free_prefix(members: &[Member<'_, '_>], kind: AddonKind, process: &str) -> Option<String> {
    let used = Vec::from_iter(members.iter().flat_map(Member::variables));
    let own = process.to_ascii_uppercase().replace('-', "_");
    let candidates = [kind.prefix().to_owned(), own.clone(), format!("{own}_ADDON")];
    candidates.into_iter().find(|prefix| !used.iter().any(|name| name.starts_with(&format!("{prefix}_"))))
}

fn shares_volume(one: &Member<'_, '_>, other: &Member<'_, '_>) -> bool {
    one.mounts.iter().any(|mount| {
        other.mounts.iter().any(|theirs| match (&mount.kind, &theirs.kind) {
            (Kind::Volume { source, .. }, Kind::Volume { source: same, .. }) => source == same,
            _ => false,
        })
    })
}

/// Points the other members at an add-on, and returns its prefix. Changes nothing if that fails, and says why.
fn rewire(members: &mut [Member<'_, '_>], index: usize, server: &Server) -> Result<String, String> {
    let own = &members[index];
    let prefix = free_prefix(members, server.kind, &own.process).ok_or("its variables would replace others")?;
    let of_kind = members.iter().filter(|one| one.service.program().0 == own.service.program().0);
    let is_only = of_kind.count() == 1;
    let mut changes = Vec::new();
    for (position, other) in members.iter().enumerate().filter(|(position, _)| *position != index) {
        let found = server.changes(other, &prefix, is_only).filter(|_| !shares_volume(own, other));
        let found = found.ok_or_else(|| format!("it is not certain how {} connects to it", other.service.name))?;
        changes.extend(found.into_iter().map(|(name, value)| (position, name, value)));
    }
    if changes.is_empty() {
        return Err("no variable of another service has its address".into());
    }
    for (position, name, value) in changes {
        members[position].env.entry(name).and_modify(|(_, old)| *old = value);
    }
    Ok(prefix)
}

fn is_client(member: &Member<'_, '_>) -> bool {
    super::has_command(member.service)
        && !member.mounts.iter().any(|mount| DATA_FOLDERS.contains(&mount.target.as_str()))
        && member.service.addon.is_none()
}

/// Takes the members that become add-ons out of the list.
pub(super) fn replace_by_addons(members: &mut Vec<Member<'_, '_>>, variables: &mut Variables, plan: &mut Plan) {
    let mut replaced = Vec::new();
    let services = Vec::from_iter(members.iter().map(|member| member.service));
    for (index, service) in services.into_iter().enumerate() {
        let Some((kind, port)) = stock_kind(service) else { continue };
        // The image of a server also runs its clients.
        if is_client(&members[index]) {
            continue;
        }
        let found = server(&members[index], kind, port).map_err(str::to_owned);
        match found.and_then(|server| rewire(members, index, &server)) {
            Ok(prefix) => {
                plan.addon(&service.node, kind, &service.name, Some(&prefix));
                service.keys.take();
                service.node.remark(&format!(
                    "becomes a {kind} add-on with its own version and login, which starts empty; the variables that \
                     pointed at it now read {prefix}_*"
                ));
                ports::name_those_of_addon(service, variables, plan);
                replaced.push(service.name.clone());
            }
            Err(why) => service.node.remark(&format!(
                "runs as a process instead of a {kind} add-on, because {why}; it stops briefly for each backup"
            )),
        }
    }
    members.retain(|member| !replaced.contains(&member.service.name));
}
