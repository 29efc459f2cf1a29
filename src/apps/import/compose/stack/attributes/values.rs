//! The attributes that are harmless with some values, and lost with others. Pure.

use super::super::super::jobs;
use super::super::super::ports::is_public_address;
use super::super::names::mentions;
use super::super::template;
use super::{Context, LIMITS, SCHEDULING, Verdict, is_among};
use crate::import::Node;
use crate::import::compose::hosts::in_variable;
use crate::import::placeholder::is_placeholder_host;

/// The capabilities of root in a stock image, once an administrator has allowed root.
const CAPABILITIES: &str = "chown dac_override fowner kill net_bind_service setgid setuid audit_write fsetid setfcap \
                            setpcap sys_chroot";
/// Capabilities that programs only use for tuning or debugging.
const OPTIONAL_CAPABILITIES: &str = "sys_nice sys_ptrace";
/// The starts of the kernel's parameters that only tune the network.
const TUNING: [&str; 3] = ["net.core.", "net.ipv4.tcp_", "net.ipv6.conf.all.disable_ipv6"];
const OF_PLATFORM: &str =
    "the platform decides what a process may do on its node; check whether the service runs without this";
const MAY_LOOP: &str =
    "a process also restarts after it succeeds; if this service is meant to end, give it `once: true`";

pub(super) fn of_value(attribute: &str, from: &Node<'_>, context: &Context<'_, '_, '_>) -> Option<Verdict> {
    let text = context.text(from);
    Some(match attribute {
        "restart" | "deploy.restart_policy" => Verdict::harmless_if(
            !jobs::may_loop(context.service, context.file.all, context.file.dotenv),
            "a process is restarted when it exits, unless it runs `once`",
            MAY_LOOP,
        ),
        "deploy.mode" => Verdict::harmless_if(
            text == "replicated",
            SCHEDULING,
            "a process has a number of instances; set its `replicas`, or `once` for a job",
        ),
        "stop_signal" => Verdict::harmless_if(
            is_among("sigterm term 15 sigkill kill 9", &text),
            "a process gets its image's signal, and is killed after its `stopTimeout`",
            "a process gets SIGTERM, and may not stop cleanly; set the signal in the image, with STOPSIGNAL",
        ),
        "platform" => Verdict::harmless_if(
            !text.starts_with("windows"),
            "the image is pulled or built for the architecture of the nodes",
            "Windows containers do not run here",
        ),
        "runtime" => Verdict::harmless_if(is_among("runc crun", &text), "this is the default", OF_PLATFORM),
        "volumes.bind" => Verdict::harmless_if(
            from.peek()["propagation"].as_str().is_none_or(|mode| mode.ends_with("private")),
            "this applies only to Docker",
            "a process cannot share mounts with its node",
        ),
        _ => return None,
    })
}

/// `name` is the key of an entry, or the text of a list's item up to its `=`.
pub(super) fn of_item(attribute: &str, name: &str, from: &Node<'_>, context: &Context<'_, '_, '_>) -> Option<Verdict> {
    let (lower, text) = (name.to_ascii_lowercase(), context.text(from));
    Some(match attribute {
        "networks" => network(name, from, context),
        "dns" => Verdict::harmless_if(
            is_public_address(&text),
            "the cluster's DNS resolves public names too",
            "a process has only the cluster's DNS, which may not know the names of this server",
        ),
        "extra_hosts" => Verdict::harmless_if(
            text.ends_with("host-gateway") && !context.is_mentioned(name.split(':').next().unwrap_or_default()),
            "this names the developer's machine, and no setting refers to it",
            "a process has only the cluster's DNS; use the address itself, or add the name to your DNS",
        ),
        "cap_add" => {
            let capability = lower.trim_start_matches("cap_");
            if is_among(OPTIONAL_CAPABILITIES, capability) {
                Verdict::Harmless("programs use this capability only for tuning or debugging")
            } else {
                let why = "root has this capability once `bko-install app allow-root` allows root";
                Verdict::harmless_if(is_among(CAPABILITIES, capability), why, OF_PLATFORM)
            }
        }
        "security_opt" => Verdict::harmless_if(
            lower.starts_with("no-new-privileges") || lower.starts_with("label"),
            "the platform confines each process itself",
            OF_PLATFORM,
        ),
        "sysctls" => Verdict::harmless_if(TUNING.iter().any(|start| lower.starts_with(start)), LIMITS, OF_PLATFORM),
        "ulimits" => {
            let environment = &context.service.environment;
            let locks_memory = environment.find(&["bootstrap.memory_lock"]) == Some("true");
            let is_needed = lower == "rtprio" || (lower == "memlock" && locks_memory);
            Verdict::harmless_if(!is_needed, LIMITS, OF_PLATFORM)
        }
        _ => return None,
    })
}

/// The schemes of URLs that name a driver, a file or a bucket where others have a host.
const WITHOUT_HOST: &str = "doctrine sync in-memory memory locmem file sqlite sqlite3 unix php s3 gs";

fn network(name: &str, from: &Node<'_>, context: &Context<'_, '_, '_>) -> Verdict {
    let definition = context.file.files.get("networks").get(name);
    let is_external = definition.get("external").nodes().last().is_some_and(|flag| context.text(flag) != "false");
    if let Some(host) = context.foreign_host().filter(|_| is_external) {
        return Verdict::Lost(format!(
            "the host {host} may be a container on this network, which does not exist here; add that service to the \
             file, or use an add-on"
        ));
    }
    let driver = definition.get("driver");
    let is_on_lan = driver.nodes().last().is_some_and(|driver| is_among("macvlan ipvlan host", &context.text(driver)));
    let mut options = from.children().into_iter();
    let has_used_address = options.any(|option| match option.key() {
        "ipv4_address" | "ipv6_address" => context.is_mentioned(&context.text(&option)),
        key => key == "mac_address",
    });
    Verdict::harmless_if(
        !is_on_lan && !has_used_address,
        "the app has one network of its own, which all its processes share",
        "a process has no fixed address, and is not on the node's network; refer to it by its name",
    )
}

impl Context<'_, '_, '_> {
    /// A host without a domain in the service's variables, to which no service of the file answers.
    fn foreign_host(&self) -> Option<&str> {
        let is_name = |host: &&str| {
            host.starts_with(|first: char| first.is_ascii_alphabetic())
                && host.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter))
                && !is_among("localhost true false on off none default null", host)
        };
        let environment = &self.service.environment;
        let is_meant = |host: &&str| {
            environment.entries.iter().any(|(name, entry)| {
                let text = &entry.value.template;
                let is_local = text.split_once("://").is_some_and(|(scheme, _)| is_among(WITHOUT_HOST, scheme));
                let mut written = in_variable(name, text).into_iter();
                !is_local && written.any(|one| one.eq_ignore_ascii_case(host) && !is_placeholder_host(one))
            })
        };
        let mut hosts = environment.hosts().filter(is_name).filter(is_meant);
        hosts.find(|host| self.file.all.iter().all(|service| !service.answers_to(&[*host])))
    }

    /// Whether a variable, a command or a mounted file of any process has this host.
    fn is_mentioned(&self, host: &str) -> bool {
        self.members.iter().any(|member| {
            let mut texts = member.env.values().map(|(_, value)| value).chain(member.texts());
            texts.any(|text| !mentions(&template::with_defaults(text), host).is_empty())
        })
    }
}
