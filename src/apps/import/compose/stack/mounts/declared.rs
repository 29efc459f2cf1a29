//! The folders that an image declares as `VOLUME`. Docker gives each a volume, and a deploy refuses one without. Pure.

use super::super::member::{Kind, Member, Mount};
use super::source::is_in;

/// Those of well-known servers, whose images are not pulled yet.
fn of_server(program: &str, tag: &str) -> &'static [&'static str] {
    let major = tag.trim_start_matches("pg").split(['.', '-']).next().and_then(|major| major.parse::<u32>().ok());
    match program {
        "postgres" | "postgis" | "pgvector" if major.is_some_and(|major| major < 18) => &["/var/lib/postgresql/data"],
        "postgres" => &["/var/lib/postgresql"],
        "mysql" | "mariadb" => &["/var/lib/mysql"],
        "mongo" => &["/data/db", "/data/configdb"],
        "redis" | "valkey" | "minio" => &["/data"],
        "rabbitmq" => &["/var/lib/rabbitmq"],
        _ => &[],
    }
}

/// Gives a member a volume for each such folder that it does not mount.
pub(in crate::import::compose::stack) fn add_declared(member: &mut Member<'_, '_>) {
    let (service, (program, tag)) = (member.service, member.service.program());
    // Bitnami's images have other folders.
    let known = if service.image.contains("bitnami") { &[][..] } else { of_server(program, tag) };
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
    for folder in known.iter().copied().chain(stated.map(String::as_str)) {
        let has_volume = |mount: &Mount<'_>| matches!(mount.kind, Kind::Volume { .. }) && is_in(folder, &mount.target);
        let has_code = member.mounts.iter().any(|mount| matches!(mount.kind, Kind::Code(_)) && mount.target == folder);
        let is_temporary = temporary.iter().any(|path| is_in(folder, path))
            || ["/tmp", "/run", "/var/log", "/var/cache"].iter().any(|it| is_in(folder, it));
        // A volume over code would keep that of the first release.
        let is_code = has_code || service.build.as_ref().is_some_and(|build| build.copies_to(folder));
        if !is_temporary && !is_code && !member.mounts.iter().any(has_volume) {
            let source = format!("{}{}", service.name, folder.replace('/', "-"));
            let kind = Kind::Volume { source, sub_path: None, is_read_only: false, starts_empty: false };
            service.node.remark(&format!("its image keeps data in {folder}, which gets a volume"));
            member.mounts.push(Mount { from: service.node.clone(), target: folder.to_owned(), kind });
        }
    }
}
