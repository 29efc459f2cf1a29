//! A database's service → the login that it creates, and what it has that an add-on lacks. Pure.

use bko_apps_core::bindings::AddonKind;

use super::super::member::{Kind, Member};
use super::super::{names, template};

/// The variables that change what a stock server does. Any other creates the login, or is for its clients.
const SETTINGS: &str = "POSTGRES_INITDB_ARGS POSTGRES_MULTIPLE_DATABASES PGOPTIONS LANG LC_ALL LC_COLLATE \
                        VALKEY_EXTRA_FLAGS MARIADB_REPLICATION_USER MARIADB_MASTER_HOST";
/// The starts of PostgreSQL's settings that only tune it.
const TUNING: &str = "log tcp_ shared_buffers work_mem maintenance_work_mem effective_ random_page_cost checkpoint_";
pub(super) const DATA_FOLDERS: [&str; 3] = ["/var/lib/postgresql", "/var/lib/mysql", "/data"];
/// The version of PostgreSQL that a deploy creates by default, and the newest that it can create.
const DEFAULT_POSTGRES: u32 = 17;
const NEWEST_POSTGRES: u32 = 18;

/// A server as its clients know it. Its values are templates with all defaults written out.
pub(super) struct Server {
    pub(super) kind: AddonKind,
    pub(super) port: u16,
    pub(super) hosts: Vec<String>,
    /// What a client needs beside the address, by the end of the add-on's variable that replaces it.
    pub(super) fields: Vec<(&'static str, Vec<String>)>,
    root_passwords: Vec<String>,
    /// Whether the user has chosen the add-on, so that any login is replaced.
    pub(super) is_chosen: bool,
}

/// The value of a variable, and beside it that of an env file, whose secrets a member has only as config vars.
pub(super) fn values(member: &Member<'_, '_>, name: &str) -> Vec<String> {
    let own = member.env.get(name).map(|(_, value)| template::with_defaults(value));
    let entry = member.service.environment.entries.get(name).filter(|entry| entry.value.is_from_file);
    let entry = entry.filter(|_| !member.rewired.contains(name));
    own.into_iter().chain(entry.map(|entry| entry.value.template.clone())).collect()
}

/// The options in its command.
fn options(member: &Member<'_, '_>, programs: &[&str]) -> Vec<String> {
    let words = member.command.iter().flat_map(|command| &command.words).map(|word| template::with_defaults(word));
    let mut words = Vec::from_iter(words);
    if let [shell, flag, line] = words.as_slice()
        && shell.ends_with("sh")
        && flag == "-c"
        && let Some(inner) = shlex::split(line).filter(|_| !line.contains("$$"))
    {
        words = inner;
    }
    let has_program = words.first().is_some_and(|first| programs.contains(&first.as_str()));
    words.split_off(usize::from(has_program))
}

/// The password in the command of a Redis. None if the command asks for something that the add-on does not do.
fn redis_password(member: &Member<'_, '_>) -> Option<String> {
    let mut password = String::new();
    for option in options(member, &["redis-server", "valkey-server"]).chunk_by(|_, next| !next.starts_with("--")) {
        match Vec::from_iter(option.iter().map(String::as_str))[..] {
            ["--requirepass", value] => value.clone_into(&mut password),
            ["--appendonly" | "--appendfsync" | "--save" | "--loglevel", ..]
            | ["--port", "6379"]
            | ["--maxmemory-policy", "noeviction"] => {}
            _ => return None,
        }
    }
    Some(password)
}

fn major(member: &Member<'_, '_>) -> Option<u32> {
    member.service.program().1.trim_start_matches("pg").split(['.', '-']).next()?.parse().ok()
}

/// The version that the binding must name. A client of an older one works with the default.
pub(super) fn version(member: &Member<'_, '_>, kind: AddonKind) -> Option<String> {
    let major = major(member).filter(|major| kind == AddonKind::Postgres && *major > DEFAULT_POSTGRES)?;
    Some(major.min(NEWEST_POSTGRES).to_string())
}

fn has_settings(member: &Member<'_, '_>, kind: AddonKind) -> bool {
    let is_tuning = |setting: &String| TUNING.split(' ').any(|start| setting.starts_with(start));
    let has_command = match kind {
        AddonKind::Redis => redis_password(member).is_none(),
        AddonKind::Postgres => !options(member, &["postgres"])
            .chunks(2)
            .all(|it| matches!(it, [flag, setting] if flag == "-c" && is_tuning(setting))),
        AddonKind::MariaDb => member.command.is_some(),
        AddonKind::ObjectBucket => false,
    };
    let is_default = |value: &String| {
        let known = ["--data-checksums", "--encoding=UTF8", "--encoding=UTF-8", "C.UTF-8", "--locale=C.UTF-8"];
        value.split_whitespace().all(|word| known.contains(&word) || word.starts_with("--auth"))
    };
    let has_variable = SETTINGS.split_whitespace().any(|name| !values(member, name).iter().all(is_default));
    has_command || has_variable || member.entrypoint.is_some()
}

/// What the service has that the add-on lacks.
pub(super) fn lack(member: &Member<'_, '_>, kind: AddonKind) -> Option<&'static str> {
    let service = member.service;
    let image =
        service.image.trim_start_matches("docker.io/").trim_start_matches("quay.io/").trim_start_matches("library/");
    let is_stock =
        ["postgres", "redis", "valkey/valkey", "mariadb", "minio/minio"].contains(&image.split([':', '@']).next()?);
    let versions = match kind {
        AddonKind::Postgres => 12..=NEWEST_POSTGRES,
        AddonKind::MariaDb => 10..=11,
        _ => 0..=u32::MAX,
    };
    // A folder for init scripts becomes a volume only if it has none.
    let is_data =
        |target: &str| DATA_FOLDERS.iter().chain(&["/docker-entrypoint-initdb.d"]).any(|it| target.starts_with(it));
    let files = Vec::from_iter(member.mounts.iter().filter(|mount| match mount.kind {
        Kind::Volume { .. } => !is_data(&mount.target),
        Kind::Needless(_) => false,
        _ => true,
    }));
    if service.program().0.starts_with("mysql") {
        Some("MySQL is not MariaDB, and some apps work only with it")
    } else if !is_stock || service.is_built() {
        Some("its image is not the stock one, and may have extensions that the add-on lacks")
    } else if major(member).is_some_and(|major| !versions.contains(&major)) {
        Some("the add-on's version is too far from this one")
    } else if files.iter().any(|mount| mount.from.peek().to_string().contains("initdb")) {
        Some("an add-on cannot run its init scripts")
    } else {
        (!files.is_empty() || has_settings(member, kind)).then_some("it has settings or files of its own")
    }
}

impl Server {
    pub(super) fn of(member: &Member<'_, '_>, kind: AddonKind, is_chosen: bool) -> Self {
        let find = |names: &str, default: &[String]| {
            let mut found = names.split(' ').map(|name| values(member, name));
            found.find(|all| all.iter().any(|value| !value.is_empty())).unwrap_or_else(|| default.to_vec())
        };
        let (port, fields) = match kind {
            AddonKind::Postgres => {
                let user = find("POSTGRES_USER", &["postgres".into()]);
                (
                    5432,
                    vec![
                        ("NAME", find("POSTGRES_DB", &user)),
                        ("USER", user),
                        ("PASSWORD", find("POSTGRES_PASSWORD", &[])),
                    ],
                )
            }
            AddonKind::MariaDb => {
                let (name, mut user) =
                    (find("MARIADB_DATABASE MYSQL_DATABASE", &[]), find("MARIADB_USER MYSQL_USER", &[]));
                user.retain(|user| user != "root");
                (3306, vec![("NAME", name), ("USER", user), ("PASSWORD", find("MARIADB_PASSWORD MYSQL_PASSWORD", &[]))])
            }
            AddonKind::Redis => (6379, vec![("PASSWORD", Vec::from_iter(redis_password(member)))]),
            AddonKind::ObjectBucket => {
                let key = find("MINIO_ROOT_USER MINIO_ACCESS_KEY", &["minioadmin".into()]);
                let secret = find("MINIO_ROOT_PASSWORD MINIO_SECRET_KEY", &["minioadmin".into()]);
                (
                    9000,
                    vec![("ACCESS_KEY_ID", key), ("SECRET_ACCESS_KEY", secret), ("BUCKET", vec![]), ("REGION", vec![])],
                )
            }
        };
        let root_passwords = find("MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD", &[]);
        Self { kind, port, hosts: member.service.hosts.clone(), fields, root_passwords, is_chosen }
    }

    fn field(&self, name: &str) -> &[String] {
        self.fields.iter().find(|(field, _)| *field == name).map_or(&[], |(_, values)| values.as_slice())
    }

    /// Whether a field of its login has this value.
    pub(super) fn has(&self, field: &str, value: &str) -> bool {
        !value.is_empty() && self.field(field).iter().any(|own| own == value)
    }

    pub(super) fn is_mentioned(&self, text: &str) -> bool {
        self.hosts.iter().any(|host| !names::mentions(text, host).is_empty())
    }

    /// Whether a text has a password that is a variable. A literal one, such as `postgres`, may be any word.
    pub(super) fn has_password(&self, text: &str) -> bool {
        let mut passwords = self.field("PASSWORD").iter().chain(&self.root_passwords);
        passwords.any(|password| password.contains("${") && text.contains(password))
    }
}
