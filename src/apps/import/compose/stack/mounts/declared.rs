//! The folders that an image declares as `VOLUME`. Docker gives each a volume, and a deploy refuses one without. Pure.

use super::super::member::{Kind, Member, Mount};
use super::code::is_for_data;
use super::source::is_in;

/// The names of well-known servers, whose images are not pulled yet, and their folders.
const SERVERS: [(&str, &str); 22] = [
    ("mysql mysql-server mariadb percona percona-server", "/var/lib/mysql"),
    ("mongo mongodb-community-server", "/data/db /data/configdb"),
    ("redis valkey keydb dragonfly minio neo4j", "/data"),
    ("rabbitmq", "/var/lib/rabbitmq"),
    ("couchdb", "/opt/couchdb/data"),
    ("cassandra", "/var/lib/cassandra"),
    ("clickhouse clickhouse-server", "/var/lib/clickhouse"),
    ("arangodb", "/var/lib/arangodb3 /var/lib/arangodb3-apps"),
    ("zookeeper", "/data /datalog"),
    ("cp-zookeeper", "/var/lib/zookeeper/data /etc/zookeeper/secrets"),
    ("cp-kafka", "/var/lib/kafka/data /etc/kafka/secrets"),
    ("kafka", "/var/lib/kafka/data /etc/kafka/secrets /mnt/shared/config"),
    ("redpanda", "/var/lib/redpanda/data"),
    ("eclipse-mosquitto", "/mosquitto/data"),
    ("solr", "/var/solr"),
    ("searxng", "/etc/searxng"),
    ("prometheus", "/prometheus"),
    ("alertmanager", "/alertmanager"),
    ("wordpress nextcloud matomo", "/var/www/html"),
    ("ghost", "/var/lib/ghost/content"),
    ("pgadmin4", "/var/lib/pgadmin"),
    ("postgres-backup-local", "/backups"),
];
/// The ends of those folders that hold no data.
const WITHOUT_DATA: [&str; 3] = ["/secrets", "/shared/config", "/etc/searxng"];

fn of_server(program: &str, tag: &str) -> &'static str {
    let number = |text: &str| text.split(['.', '-']).next()?.parse::<u32>().ok();
    let stated = tag.split('-').find_map(|part| number(part.strip_prefix("pg")?));
    let major = stated.or_else(|| number(tag));
    match program {
        "postgres" | "postgis" | "pgvector" | "timescaledb" => match major {
            Some(18..) => "/var/lib/postgresql",
            None if program == "postgres" => "/var/lib/postgresql",
            _ => "/var/lib/postgresql/data",
        },
        "influxdb" => match major {
            Some(1) => "/var/lib/influxdb",
            Some(3..) => "",
            _ => "/var/lib/influxdb2 /etc/influxdb2",
        },
        _ => SERVERS.iter().find(|(names, _)| names.split(' ').any(|name| name == program)).map_or("", |found| found.1),
    }
}

/// Gives a member a volume for each such folder that it does not mount.
pub(in crate::import::compose::stack) fn add_declared(member: &mut Member<'_, '_>) {
    let (service, (program, tag)) = (member.service, member.service.program());
    // Bitnami's images have other folders.
    let known = if service.image.contains("bitnami") { "" } else { of_server(program, tag) };
    let stated = service.build.iter().flat_map(|build| &build.stage).flat_map(|stage| &stage.volumes);
    let temporary = ["tmpfs", "volumes"].iter().flat_map(|key| service.keys.get(key).items());
    let temporary = Vec::from_iter(temporary.filter_map(|item| {
        match item.peek().as_str() {
            Some(line) => line
                .starts_with('/')
                .then(|| line.split(':').next().unwrap_or_default().to_owned())
                .filter(|_| !line.contains(":/")),
            None => item.peek()["target"].as_str().filter(|_| item.peek()["type"] == "tmpfs").map(str::to_owned),
        }
    }));
    for folder in known.split_whitespace().chain(stated.map(String::as_str)) {
        let has_volume = |mount: &Mount<'_>| matches!(mount.kind, Kind::Volume { .. }) && is_in(folder, &mount.target);
        let has_code = member.mounts.iter().any(|mount| matches!(mount.kind, Kind::Code(_)) && mount.target == folder);
        let is_temporary = temporary.iter().any(|path| is_in(folder, path))
            || ["/tmp", "/run", "/var/log", "/var/cache"].iter().any(|it| is_in(folder, it));
        // A volume over code would keep that of the first release.
        let is_code = has_code || service.build.as_ref().is_some_and(|build| build.copies_to(folder));
        let is_mounted = |mount: &Mount<'_>| {
            has_volume(mount) || (mount.target == folder && matches!(mount.kind, Kind::Temporary | Kind::Copied { .. }))
        };
        if is_temporary || member.mounts.iter().any(is_mounted) {
            continue;
        }
        if (is_code && !is_for_data(folder)) || WITHOUT_DATA.iter().any(|end| folder.ends_with(end)) {
            service.node.remark(&format!("its image declares {folder} as a volume, whose changes are not kept"));
            member.mounts.push(Mount { from: service.node.clone(), target: folder.to_owned(), kind: Kind::Temporary });
        } else {
            let source = format!("{}{}", service.name, folder.replace('/', "-"));
            let kind = Kind::Volume { source, sub_path: None, is_read_only: false, starts_empty: false };
            service.node.remark(&format!("its image keeps data in {folder}, which gets a volume"));
            member.mounts.push(Mount { from: service.node.clone(), target: folder.to_owned(), kind });
        }
    }
}
