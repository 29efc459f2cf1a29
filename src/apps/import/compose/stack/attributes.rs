//! The attributes of the Compose specification that no setting carries: why each is harmless in production, or what is
//! lost with it. An attribute that is neither here nor claimed by a reader is lost too. Pure.

mod labels;
mod values;

pub(super) use self::labels::is_for_proxy;
use super::super::service::Service;
use super::File;
use super::member::Member;
use super::process::NODE;
use crate::import::Node;

const LIMITS: &str = "this only tunes or limits a container, and the platform sets those limits";
const SCHEDULING: &str = "the platform schedules, restarts and replaces instances";

/// The attributes that are harmless with any value. One of an item's long syntax follows the name of its list.
const HARMLESS: [(&str, &str); 22] = [
    ("exclude_from_hc", "a process is restarted when it exits, unless it runs `once`"),
    ("expose links", "the app's processes reach each other by name on every port"),
    ("container_name", "the platform names the instances, and a name that DNS allows stays a host name"),
    ("logging attach", "`bko-install app logs` shows the output, and a drain can send it elsewhere"),
    ("stdin_open tty develop pull_policy pull_refresh_after profiles isolation", "this applies only to Docker"),
    ("annotations", "this only describes the container"),
    ("init", "the command runs as process 1, and is killed if it ignores SIGTERM until `stopTimeout`"),
    ("read_only", "the process works the same on its writable file system, which is discarded with its instance"),
    ("cap_drop", "the platform drops capabilities itself, and only root keeps some of Docker's default ones"),
    ("cpu_count cpu_percent cpu_shares cpu_period cpu_quota cpuset blkio_config cgroup_parent storage_opt", LIMITS),
    ("mem_swappiness memswap_limit oom_kill_disable oom_score_adj pids_limit deploy.resources.limits.pids", LIMITS),
    (
        "mem_reservation deploy.resources.reservations.cpus deploy.resources.reservations.memory",
        "this only affects scheduling; to reserve an amount, set the process's `resources.requests`",
    ),
    ("deploy.update_config deploy.rollback_config deploy.placement deploy.endpoint_mode", SCHEDULING),
    ("dns_opt", "this only tunes the resolver"),
    ("depends_on.restart", "a process restarts only when it changes or exits"),
    ("ports.name ports.mode ports.app_protocol", "this only describes the port, or how Docker publishes it"),
    ("volumes.is_directory volumes.isDirectory", "the source tells what is mounted"),
    ("volumes.consistency volumes.tmpfs", "this applies only to Docker"),
    (
        "configs.uid configs.gid configs.mode secrets.uid secrets.gid secrets.mode volumes.mode",
        "every user of the process can read a mounted file",
    ),
    (
        "build.cache_from build.cache_to build.no_cache build.no_cache_filter build.pull build.tags build.labels",
        "the platform keeps the cache, and names the image",
    ),
    ("build.provenance build.sbom", "this only describes the image"),
    ("build.network build.shm_size build.isolation build.ulimits", "the platform sets up the build's container"),
];

/// The attributes that change what a service does, with any value.
const LOST: [(&str, &str); 13] = [
    ("group_add", "a process has only the groups of its user; set one in its `user`, such as 1000:1000"),
    ("dns_search domainname", "a process has the cluster's DNS domains; use full host names"),
    ("external_links", "the process reaches no container outside the file; add that service to the file"),
    ("mac_address", "an instance gets a new MAC address, so a licence that is tied to one stops working"),
    ("label_file", "labels in a file are not read; move those of a proxy to `labels`"),
    ("pre_start post_start pre_stop", "hooks do not run; add them to the command, or to a process with `once`"),
    ("provider models", "Docker's providers and models do not exist here; run the server as a service"),
    ("credential_spec", "Windows containers do not run here"),
    ("cpu_rt_period cpu_rt_runtime", "a process cannot use real-time scheduling"),
    ("deploy.resources.reservations.generic_resources", "a process can reserve only CPU and memory"),
    ("build.additional_contexts", "a build has one context; copy those files into it, or build from a parent folder"),
    ("build.entitlements build.privileged", "a build runs without privileges"),
    ("build.extra_hosts", "a build has the cluster's DNS"),
];

/// The attributes that ask for a part of the node.
const OF_NODE: &str = "privileged devices device_cgroup_rules gpus deploy.resources.reservations.devices network_mode \
                       pid ipc uts cgroup userns_mode use_api_socket";
/// The attributes that configure a database's container, which an add-on replaces.
const OF_SERVER: &str = "image command environment env_file volumes tmpfs healthcheck restart hostname user shm_size \
                         depends_on deploy scale cpus mem_limit stop_grace_period stop_signal ulimits sysctls cap_add";

/// What decides about a value besides the value itself.
pub(super) struct Context<'c, 's, 'a> {
    pub(super) file: &'c File<'s, 'a>,
    pub(super) members: &'c [Member<'s, 'a>],
    pub(super) service: &'c Service<'a>,
}

enum Verdict {
    Carried,
    Harmless(&'static str),
    Lost(String),
}

impl Verdict {
    fn harmless_if(condition: bool, why: &'static str, advice: &str) -> Self {
        if condition { Self::Harmless(why) } else { Self::Lost(advice.to_owned()) }
    }
}

fn is_among(names: &str, name: &str) -> bool {
    names.split_whitespace().any(|known| known == name)
}

/// Names a value, if this module knows its attribute. For an item of a list or a mapping, `item` is its name.
pub(super) fn judge(attribute: &str, item: Option<&str>, from: &Node<'_>, context: &Context<'_, '_, '_>) {
    let verdict = match item {
        Some(name) if attribute.ends_with("labels") => Some(labels::judge(attribute, name, context)),
        Some(name) => values::of_item(attribute, name, from, context),
        None => of_any_value(attribute, from, context).or_else(|| values::of_value(attribute, from, context)),
    };
    match verdict {
        Some(Verdict::Carried) => from.take(),
        Some(Verdict::Harmless(why)) => from.needless(why),
        Some(Verdict::Lost(advice)) => from.leave(&advice),
        None => {}
    }
}

fn of_any_value(attribute: &str, from: &Node<'_>, context: &Context<'_, '_, '_>) -> Option<Verdict> {
    let find = |table: &[(&'static str, &'static str)]| {
        table.iter().find(|(names, _)| is_among(names, attribute)).map(|(_, reason)| *reason)
    };
    if from.key().starts_with("x-") {
        return Some(Verdict::Harmless("Compose ignores an extension"));
    }
    if is_among(OF_NODE, attribute) {
        return Some(match context.text(from).as_str() {
            "bridge" | "default" | "private" | "shareable" | "false" => Verdict::Harmless("this is the default"),
            mode if mode.contains(':') || mode == "none" => {
                Verdict::Lost("each process has its own network and processes, and reaches the others by name".into())
            }
            _ => Verdict::Lost(format!("this is refused, because {NODE}; the process runs without it")),
        });
    }
    find(&HARMLESS).map(Verdict::Harmless).or_else(|| find(&LOST).map(|advice| Verdict::Lost(advice.into())))
}

/// Names what an add-on replaces. The service's other attributes are judged as those of any process.
pub(super) fn name_those_of_addon(service: &Service<'_>) {
    for key in OF_SERVER.split_whitespace() {
        let value = service.keys.get(key);
        let unnamed = value.nodes().filter(|node| !node.is_named());
        unnamed.for_each(|node| node.needless("an add-on has its own server, login, disk and health check"));
    }
}

impl Context<'_, '_, '_> {
    /// A scalar after interpolation, in lower case. It is empty for any other value, and claims nothing.
    fn text(&self, from: &Node<'_>) -> String {
        self.file.dotenv.expand(&from.scalar().unwrap_or_default()).template.to_lowercase()
    }
}
