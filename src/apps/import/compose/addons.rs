//! The services that become add-ons, and what of them an add-on lacks. Pure.

use bko_apps_core::bindings::AddonKind;

use super::super::wiring::Addon;
use super::service::Service;

/// The last parts of the names of images: those of the plain server, and those that add to it.
const SERVERS: [(AddonKind, &str, &str); 3] = [
    (
        AddonKind::Postgres,
        "postgres postgresql pgautoupgrade",
        "postgis pgvector pgvecto-rs timescaledb timescaledb-ha",
    ),
    (AddonKind::Redis, "redis valkey keydb dragonfly", "redis-stack redis-stack-server redismod valkey-bundle"),
    (AddonKind::ObjectBucket, "minio", ""),
];
/// A server's image also runs these.
const CLIENTS: [&str; 6] = ["psql", "pg_dump", "redis-cli", "valkey-cli", "sentinel", "mc "];
const SETTINGS: &str = "an add-on does not accept server settings; check whether the app depends on these";
const OWN: &str = "an add-on has its own address, login, disk and health check";
const DEFAULT_POSTGRES: u8 = 17;

/// Its kind, and whether the image has more than the add-on.
pub(super) fn of_program(program: &str) -> Option<(AddonKind, bool)> {
    let is_among = |names: &str| names.split_whitespace().any(|name| name == program);
    let (kind, _, more) = SERVERS.into_iter().find(|(_, plain, more)| is_among(plain) || is_among(more))?;
    Some((kind, is_among(more)))
}

pub(super) fn kind(service: &Service<'_>) -> Option<AddonKind> {
    let starts = ["entrypoint", "command"].iter().filter_map(|key| service.keys.get(key).last());
    let line: String = starts.map(|node| node.peek().to_string()).collect();
    let is_client = CLIENTS.iter().any(|client| line.contains(client)) && !line.contains("server");
    of_program(service.program().0).filter(|_| !is_client).map(|(kind, _)| kind)
}

/// The servers, but for those that only other apps use.
pub(super) fn used<'s, 'a>(
    servers: &[&'s Service<'a>],
    own: &[&Service<'a>],
    others: &[&Service<'a>],
) -> Vec<&'s Service<'a>> {
    let mut used = Vec::new();
    for server in servers {
        let is_shared = others.iter().any(|other| !other.is_tool() && other.uses(server));
        if is_shared && !own.iter().any(|one| one.uses(server)) {
            server.keys.leave("only another app uses it");
            continue;
        }
        if is_shared {
            server.node.remark("another app uses it too, and an add-on serves only one app");
        }
        used.push(*server);
    }
    used
}

pub(super) fn of<'a>(server: &Service<'a>) -> Option<Addon<'a>> {
    Some(Addon { from: server.node.clone(), kind: server.addon?, name: server.name.clone() })
}

/// Names its keys, and what would differ.
pub(super) fn settings(server: &Service<'_>, name: &str) {
    let (keys, (program, tag)) = (&server.keys, server.program());
    let kept = ["image", "build", "command", "entrypoint"];
    for (_, value) in keys.entries().iter().filter(|(key, _)| !kept.contains(&key.as_str())) {
        value.needless(OWN);
    }
    keys.get("build").leave("an add-on runs the stock server, without what this build adds");
    if server.is_built() {
        keys.get("image").needless(OWN);
    }
    let image = if server.is_built() { keys.get("build") } else { keys.get("image") };
    let Some((kind, has_more)) = of_program(program) else { return };
    if has_more || ["vector", "gis"].iter().any(|extension| tag.contains(extension)) {
        image.leave("an add-on does not have the extensions of this image; if the app needs them, use a hosted server");
    }
    if kind == AddonKind::ObjectBucket {
        keys.get("command").needless(OWN);
        keys.get("entrypoint").needless(OWN);
        return server.node.remark(
            "this becomes one bucket, which clients address by path; the installation needs apps.buckets.enabled",
        );
    }
    keys.get("command").leave(SETTINGS);
    keys.get("entrypoint").leave(SETTINGS);
    for mount in keys.get("volumes").items() {
        let written = mount.peek().to_string();
        if written.contains("initdb") {
            mount.leave(&format!(
                "init scripts do not run in a new database; run the SQL with `bko-install app pg psql {name}`"
            ));
        } else if written.contains(".conf") {
            mount.leave(SETTINGS);
        }
    }
    let major = tag.trim_start_matches("pg").split(['.', '-']).next().and_then(|major| major.parse::<u8>().ok());
    if kind == AddonKind::Postgres && major.is_some_and(|major| major != DEFAULT_POSTGRES) {
        image.leave(&format!(
            "the add-on has PostgreSQL {DEFAULT_POSTGRES}; for 15 to 18, run `bko-install app pg create {name} \
             --version N` before the first deploy"
        ));
    }
}
