//! The plan for a key-value store: one stock server of Valkey or Redis.

use bko_apps_core::api::{AddonStatus, DeletionPolicy, Redis, RedisSpec, annotation};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::config::Config;
use bko_apps_core::quantity::{millis, show};
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::names::{self, BACKUP_NAMESPACE, DUMP_OF};
use crate::pass::{Pass, Plan, State};
use crate::project::Project;
use crate::server::{self, DISK, Server, password, variable};
use crate::size::{self, MI, Wanted, invalid};
use crate::{network, unfilled};

/// The size of the disk of a persistent one.
pub const DEFAULT_STORAGE: &str = "1Gi";
const PORT: u16 = 6379;
/// The configuration comes through a pipe, so the password is in no command line and in no file.
const START: &str = "exec \"$ENGINE-server\" - <<END\nrequirepass $REDISCLI_AUTH\n$SETTINGS\nEND\n";
/// Appends the image's modules to a shell's arguments, as its entrypoint would if we ran it.
pub(crate) const ADD_MODULES: &str =
    r#"for file in /usr/local/lib/redis/modules/*.so; do [ ! -f "$file" ] || set -- "$@" --loadmodule "$file"; done"#;

/// `valkey` or `redis`, with which the names of its programs begin.
pub fn engine(spec: &RedisSpec) -> &str {
    spec.engine.as_deref().unwrap_or("valkey")
}

/// The major version that it runs.
pub fn version(spec: &RedisSpec) -> &str {
    spec.version.as_deref().unwrap_or(if engine(spec) == "redis" { "7" } else { "8" })
}

/// From version 8, Redis includes JSON, search, time series and Bloom filters as modules.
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

pub(crate) fn image(spec: &RedisSpec, config: &Config) -> Result<String, State> {
    let images = match engine(spec) {
        "valkey" => &config.addons.valkey,
        "redis" => &config.addons.redis,
        other => return Err(invalid(format!("engine: want valkey or redis, found {other:?}"))),
    };
    size::image(images, version(spec))
}

fn resolve(spec: &RedisSpec, config: &Config) -> Result<Wanted, State> {
    if !spec.persistent && (spec.backups.is_some() || spec.recovery.is_some()) {
        return Err(invalid("a cache has no backups; make it persistent, or leave backups and recovery out"));
    }
    if spec.storage.is_some() && !spec.persistent {
        return Err(invalid("storage: a cache has no disk; make it persistent, or leave storage out"));
    }
    let storage = spec.persistent.then(|| size::storage(spec.storage.as_deref().unwrap_or(DEFAULT_STORAGE), 64 * MI));
    Wanted::new(image(spec, config)?, spec.size.as_ref(), 64 * MI, storage.transpose()?, config)
}

/// What its data may take of the memory, in bytes.
fn most_data(wanted: &Wanted) -> i128 {
    wanted.limits.memory / 1000 * 3 / 4
}

/// The append-only file grows to twice its base, and the next base is written beside it.
fn enough_disk(wanted: &Wanted) -> i128 {
    (3000 * most_data(wanted) + MI - 1) / MI * MI
}

/// The next writes.
pub fn plan(store: &Redis, project: &Project, config: &Config, now: Timestamp) -> Plan {
    let mut pass = Pass::new(AddonKind::Redis, &store.metadata, project, config, now);
    let (name, bound) = (pass.name, pass.bound());
    if pass.is_deleted() && bound.is_none() {
        let deletes_data =
            store.spec.persistent && pass.deletes_data(store.spec.deletion_policy == DeletionPolicy::Delete);
        server::remove(&mut pass, &AddonKind::Redis.server(name), deletes_data);
        if deletes_data || project.object("PersistentVolumeClaim", &AddonKind::Redis.claim(name)).is_none() {
            pass.delete("Secret", &names::redis_secret(name));
        }
        return pass.release();
    }
    let mut status = store.status.clone().unwrap_or_default();
    let state = serve(&mut pass, &store.spec, &mut status.addon).unwrap_or_else(|problem| problem);
    pass.finish(&bound.unwrap_or(state), store.status.as_ref(), status, |status| &mut status.addon)
}

fn serve(pass: &mut Pass<'_>, spec: &RedisSpec, status: &mut AddonStatus) -> Result<State, State> {
    let (wanted, engine) = (resolve(spec, pass.config)?, engine(spec));
    let remark = small_disk(pass, &wanted);
    let (service, secret) = (AddonKind::Redis.server(pass.name), names::redis_secret(pass.name));
    let servers = vec![wanted.resources()];
    network::check_service(pass, &service)?;
    size::check_quota(pass, &status.servers, &servers)?;
    let (word, host) = (server::kept_password(pass, &secret)?, names::host(&service, pass.namespace));
    let (port, url) = (PORT.to_string(), format!("redis://default:{word}@{host}:{PORT}"));
    pass.keep_secret(secret.clone(), "Opaque", &[("password", word), ("host", &host), ("port", &port), ("url", &url)])?;
    status.servers = servers;
    (status.endpoint, status.credentials_secret) = (Some(format!("{host}:{PORT}")), Some(secret.clone()));
    let (keeping, promise) = if spec.persistent {
        ("appendonly yes\nmaxmemory-policy noeviction", "it writes to its disk every second, and evicts nothing")
    } else {
        ("appendonly no\nmaxmemory-policy allkeys-lru", "a cache: it evicts old keys, and a restart empties it")
    };
    let settings = format!("dir {DISK}\nsave \"\"\nmaxmemory {}\n{keeping}", most_data(&wanted));
    let live = pass.own("StatefulSet", &service)?;
    let awaited = unfilled::state(spec.recovery.as_ref(), &status.conditions);
    let backups = json!({
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": BACKUP_NAMESPACE}},
        "podSelector": {"matchLabels": {DUMP_OF: pass.namespace}},
    });
    let script = script(spec, live, &wanted.image, &settings);
    let server = Server {
        wanted: &wanted,
        service,
        port: PORT,
        script: &script,
        first: None,
        env: vec![
            variable("ENGINE", engine),
            variable("SETTINGS", &settings),
            password("REDISCLI_AUTH", &secret),
            password("VALKEYCLI_AUTH", &secret),
        ],
        probe: probe(spec, live, &wanted.image, &settings),
        password: word,
        volumes: Vec::new(),
        notes: if awaited.is_some() { json!({annotation::UNFILLED: "true"}) } else { json!({}) },
        guests: Vec::from_iter((spec.persistent && pass.config.backup.volumes).then_some(backups)),
        summary: format!("one server of {engine} {}; {promise}{remark}", version(spec)),
    };
    // A server would begin a file of its own, and that would pass for data.
    let Some(awaited) = awaited else { return server.keep(pass) };
    match wanted.storage.filter(|_| live.is_none()) {
        Some(storage) => server.keep_claim(pass, storage, false).map(|_| awaited),
        None => server.keep(pass).map(|_| awaited),
    }
}

/// What the status adds of a disk that the append-only file alone can outgrow.
fn small_disk(pass: &Pass<'_>, wanted: &Wanted) -> String {
    let claim = pass.project.object("PersistentVolumeClaim", &AddonKind::Redis.claim(pass.name));
    let has = claim.and_then(|claim| millis(claim["spec"]["resources"]["requests"]["storage"].as_str()?));
    if wanted.storage.is_none_or(|asked| asked.max(has.unwrap_or(0)) >= 2000 * most_data(wanted)) {
        return String::new();
    }
    let (name, enough) = (pass.name, show("storage", enough_disk(wanted)));
    format!("; its disk may fill before its memory: run `bko-install app redis update {name} --storage {enough}`")
}

/// The script that starts the server. One that runs without its modules gets them when it has to restart anyway.
fn script(spec: &RedisSpec, live: Option<&Value>, image: &str, settings: &str) -> String {
    let running = &live.unwrap_or(&Value::Null)["spec"]["template"]["spec"]["containers"][0];
    let stays = running["command"][2] == START && running["image"] == image && running["env"][1]["value"] == settings;
    if stays || !has_modules(spec) {
        return START.into();
    }
    format!("{ADD_MODULES}\n{}", START.replace("<<END", "\"$@\" <<END"))
}

/// A server that cannot write to its disk answers `MISCONF`, and can still be read.
fn probe(spec: &RedisSpec, live: Option<&Value>, image: &str, settings: &str) -> String {
    let (ping, has) = (format!("$({}-cli ping)", engine(spec)), live.unwrap_or(&Value::Null));
    let (strict, has) = (format!("[ \"{ping}\" = PONG ]"), &has["spec"]["template"]["spec"]["containers"][0]);
    // No server is restarted for the sake of its probe.
    let stays = has["readinessProbe"]["exec"]["command"][2] == strict
        && has["image"] == image
        && has["env"][1]["value"] == settings;
    if stays || !spec.persistent {
        strict
    } else {
        format!("case \"{ping}\" in PONG | *MISCONF*) ;; *) exit 1 ;; esac")
    }
}
