//! Plans a key-value store: one server of Valkey or Redis, which is either a cache or persistent.
//!
//! In: a `Redis` object and its observed project. Out: the writes for its Secret, server and status. IO: none.

use bko_apps_core::api::{AddonStatus, Redis, RedisSpec, annotation};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::config::Config;
use bko_apps_core::quantity::show;
use bko_workload::parts::{secret_variable, variable};
use bko_workload::{capacity, single_server};
use jiff::Timestamp;

use crate::pass::{Pass, Plan, State};
use crate::project::Project;
use crate::server::{self, DISK, LiveServer, Server};
use crate::size::{self, MI, Wanted, invalid};
use crate::{lost, names, network, quota, resize, sleep, unfilled};

/// The default size of a persistent store's disk.
pub(crate) const DEFAULT_STORAGE: &str = "1Gi";
const PORT: u16 = AddonKind::Redis.endpoint().unwrap().port;
/// The start script. The configuration comes through a pipe, so the password is in no command line and in no file.
const START: &str = "exec \"$ENGINE-server\" - <<END\nrequirepass $REDISCLI_AUTH\n$SETTINGS\nEND\n";
/// Appends the image's modules to a shell's arguments, as its entrypoint would if we ran it.
pub(crate) const ADD_MODULES: &str =
    r#"for file in /usr/local/lib/redis/modules/*.so; do [ ! -f "$file" ] || set -- "$@" --loadmodule "$file"; done"#;

/// A store's engine, `valkey` or `redis`, which is also the prefix of its programs' names.
pub fn engine(spec: &RedisSpec) -> &str {
    spec.engine.as_deref().unwrap_or("valkey")
}

/// The major version of a store's engine.
pub fn version(spec: &RedisSpec) -> &str {
    spec.version.as_deref().unwrap_or(if engine(spec) == "redis" { "7" } else { "8" })
}

/// Whether the image has modules. From version 8, Redis ships JSON, search, time series and Bloom filters that way.
pub(crate) fn has_modules(spec: &RedisSpec) -> bool {
    engine(spec) == "redis" && version(spec).parse::<u32>().is_ok_and(|major| major >= 8)
}

/// What is wrong with a spec.
///
/// # Errors
/// The field, and what is wanted.
pub fn check(spec: &RedisSpec, config: &Config) -> Result<(), State> {
    resolve(spec, config).map(drop)
}

/// The installation's image for a store's engine and version.
pub(crate) fn image(spec: &RedisSpec, config: &Config) -> Result<String, State> {
    let images = match engine(spec) {
        "valkey" => &config.addons.valkey,
        "redis" => &config.addons.redis,
        other => return Err(invalid(format!("engine: expected valkey or redis, found {other:?}"))),
    };
    size::image(images, version(spec))
}

/// Validates a spec, and returns the server's image, resources and disk.
fn resolve(spec: &RedisSpec, config: &Config) -> Result<Wanted, State> {
    if !spec.persistent && (spec.backups.is_some() || spec.recovery.is_some()) {
        return Err(invalid("a cache has no backups; make it persistent, or remove backups and recovery"));
    }
    if spec.storage.is_some() && !spec.persistent {
        return Err(invalid("storage: a cache has no disk; make it persistent, or remove storage"));
    }
    let storage = spec.persistent.then(|| size::storage(spec.storage.as_deref().unwrap_or(DEFAULT_STORAGE), 64 * MI));
    Wanted::new(image(spec, config)?, spec.size.as_ref(), 64 * MI, storage.transpose()?, config)
}

/// The setting `maxmemory` in bytes: three quarters of the container's memory limit.
fn max_memory(wanted: &Wanted) -> i128 {
    wanted.limits.memory / 1000 * 3 / 4
}

/// The disk size to recommend, in thousandths of a byte: three times `maxmemory`, rounded up to mebibytes.
/// The append-only file grows to twice its base, and the next base is written beside it.
fn recommended_disk(wanted: &Wanted) -> i128 {
    (3000 * max_memory(wanted) + MI - 1) / MI * MI
}

/// The next writes for a store. A deleted store keeps running while its app still uses it.
pub fn plan(store: &Redis, project: &Project, config: &Config, now: Timestamp) -> Plan {
    let mut pass = Pass::new(AddonKind::Redis, &store.metadata, project, config, now);
    let (name, bound) = (pass.name, pass.bound());
    if pass.is_deleted() && bound.is_none() {
        let deletes_data = pass.deletion(&BackupSource::from(store)).deletes_data;
        server::remove(&mut pass, &AddonKind::Redis.server(name), deletes_data);
        if deletes_data || project.object("PersistentVolumeClaim", &AddonKind::Redis.claim(name)).is_none() {
            pass.delete("Secret", &names::redis_secret(name));
        }
        return pass.release();
    }
    let mut status = store.status.clone().unwrap_or_default();
    let state = lost::hold(&mut pass, &mut status.addon).unwrap_or_else(|| {
        let server = serve(&mut pass, &store.spec, &mut status.addon).unwrap_or_else(|problem| problem);
        lost::judge(&mut pass, &mut status.addon, server)
    });
    pass.finish(&bound.unwrap_or(state), store.status.as_ref(), status, |status| &mut status.addon)
}

/// Creates or updates a store's Secret and server, fills in `status`, and returns the store's state.
fn serve(pass: &mut Pass<'_>, spec: &RedisSpec, status: &mut AddonStatus) -> Result<State, State> {
    let (wanted, engine) = (resolve(spec, pass.config)?, engine(spec));
    let (service, secret) = (AddonKind::Redis.server(pass.name), names::redis_secret(pass.name));
    let wanted = resize::choose(pass, wanted, 1, status)?;
    let servers = vec![wanted.resources()];
    network::check_service(pass, &service)?;
    quota::check_servers(pass, &status.servers, &servers)?;
    let (password, host) = (server::kept_password(pass, &secret)?, names::host(&service, pass.namespace));
    let (port, url) = (PORT.to_string(), format!("redis://default:{password}@{host}:{PORT}"));
    let keys: [(&str, &str); 4] = [("password", password), ("host", &host), ("port", &port), ("url", &url)];
    pass.keep_secret(secret.clone(), "Opaque", &keys)?;
    status.servers = servers;
    (status.endpoint, status.credentials_secret) = (Some(format!("{host}:{PORT}")), Some(secret.clone()));

    let (persistence, durability) = if spec.persistent {
        ("appendonly yes\nmaxmemory-policy noeviction", "persistent: it writes to disk every second and evicts no keys")
    } else {
        ("appendonly no\nmaxmemory-policy allkeys-lru", "a cache: it evicts old keys, and a restart empties it")
    };
    let settings = format!("dir {DISK}\nsave \"\"\nmaxmemory {}\n{persistence}", max_memory(&wanted));
    let live = LiveServer::read(pass, &wanted)?;
    let remark = small_disk_remark(pass.name, &wanted, &live);
    let restore = unfilled::state(spec.recovery.as_ref(), &status.conditions);
    // A cache would lose its keys in a sleep.
    if spec.persistent
        && restore.is_none()
        && let Some(asleep) = sleep::keep(pass, status)
    {
        return Ok(asleep);
    }
    // A cache keeps the script of an earlier release until a new image or new settings restart it anyway.
    let same_image =
        live.container().filter(|container| !spec.persistent && container.image.as_ref() == Some(&wanted.image));
    let unchanged =
        same_image.filter(|live| single_server::variable_value(live, "SETTINGS") == Some(settings.as_str()));
    let script = script(spec, unchanged.and_then(single_server::start_script));
    let server = Server {
        wanted: &wanted,
        service,
        port: PORT,
        script: &script,
        init: None,
        env: vec![
            variable("ENGINE", engine),
            variable("SETTINGS", &settings),
            secret_variable("REDISCLI_AUTH", &secret, "password"),
            secret_variable("VALKEYCLI_AUTH", &secret, "password"),
        ],
        probe: probe(spec),
        finds_data: lost::finds("appendonly*", ""),
        password,
        volumes: Vec::new(),
        claim_annotations: Vec::from_iter(restore.is_some().then_some((annotation::UNFILLED, "true"))),
        allows_backups: spec.persistent && pass.config.backup.volumes,
        summary: format!("a single {engine} {} server; {durability}{remark}", version(spec)),
    };
    match restore {
        // No server starts before the restore has finished, because its new, empty file would be mistaken for the data.
        Some(state) if live.set.is_none() => server.keep_claim(pass, &live).map(|_| state),
        Some(state) => server.keep(pass, &live).map(|_| state),
        None => server.keep(pass, &live),
    }
}

/// A warning to append to the status message if the append-only file alone can outgrow the disk. Otherwise empty.
fn small_disk_remark(name: &str, wanted: &Wanted, live: &LiveServer) -> String {
    let requested = live.claim.as_ref().and_then(capacity::requested_size).unwrap_or(0);
    if wanted.storage.is_none_or(|size| size.max(requested) >= 2000 * max_memory(wanted)) {
        return String::new();
    }
    let size = show("storage", recommended_disk(wanted));
    format!("; its disk may fill before its memory: run `bko-install app redis update {name} --storage {size}`")
}

/// The script that starts the server. `running` is the script of a live server that must not be restarted.
fn script(spec: &RedisSpec, running: Option<&str>) -> String {
    if running == Some(START) || !has_modules(spec) {
        return START.into();
    }
    format!("{ADD_MODULES}\n{}", START.replace("<<END", "\"$@\" <<END"))
}

/// The script of the server's probes.
fn probe(spec: &RedisSpec) -> String {
    let ping = format!("$({}-cli ping)", engine(spec));
    if !spec.persistent {
        return format!("[ \"{ping}\" = PONG ]");
    }
    // A server that cannot write to its disk answers `MISCONF`, and can still be read.
    format!("case \"{ping}\" in PONG | *MISCONF*) ;; *) exit 1 ;; esac")
}
