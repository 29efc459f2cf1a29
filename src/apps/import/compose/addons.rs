//! The services for whose kind there is an add-on. Pure.

use bko_apps_core::bindings::AddonKind;

use super::service::Service;

/// The last parts of the names of images, also of those that add to the plain server.
const SERVERS: [(AddonKind, &str); 3] = [
    (AddonKind::Postgres, "postgres postgresql pgautoupgrade postgis pgvector pgvecto-rs timescaledb timescaledb-ha"),
    (AddonKind::Redis, "redis valkey keydb dragonfly redis-stack redis-stack-server redismod valkey-bundle"),
    (AddonKind::ObjectBucket, "minio"),
];
/// A server's image also runs these.
const CLIENTS: [&str; 6] = ["psql", "pg_dump", "redis-cli", "valkey-cli", "sentinel", "mc "];

pub(super) fn of_program(program: &str) -> Option<AddonKind> {
    SERVERS.into_iter().find(|(_, names)| names.split_whitespace().any(|name| name == program)).map(|(kind, _)| kind)
}

pub(super) fn kind(service: &Service<'_>) -> Option<AddonKind> {
    let starts = ["entrypoint", "command"].iter().filter_map(|key| service.keys.get(key).last());
    let line: String = starts.map(|node| node.peek().to_string()).collect();
    let is_client = CLIENTS.iter().any(|client| line.contains(client)) && !line.contains("server");
    of_program(service.program().0).filter(|_| !is_client)
}
