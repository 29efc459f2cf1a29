//! Turns a command line of `server --backend local` into one of `up`, with notes on what is not as it was. Pure.

use std::ffi::OsString;

use bko_base::error::usage;
use bko_base::shell;
use bko_engine::cli::Global;
use bko_engine::cli::exit::Failure;
use bko_farm_core::names::DAEMON_PORT;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches as _};

use super::ServerCommand;
use super::local::{LocalArgs, Runtime};
use crate::cli::up::UpCommand;

/// Flags that mean nothing on one host. buildkit-operator accepts most of them there, so they get a note. Any other
/// flag that `up` lacks is refused, because it asks for something that would not happen.
const OF_A_CLUSTER: &str = "auto-grow-factor auto-grow-max-gi auto-grow-threshold-pct buildkit-image \
    buildkitd-configmap cert-manager-certs companion companion-image context daemon-certs-secret daemon-scheduling \
    default-storage-class gateway-host gateway-port keep-snapshots kubeconfig leader-elect namespace s3-creds-secret \
    require-network-policies sandbox-buildkit-image sandbox-runtime-class snapshot-class";

/// Flags that `up` has too, and those that set the same here.
const INSTEAD: [(&str, &str); 4] = [
    ("domain", "local-endpoint-domain"),
    ("idle-seconds", "local-idle-timeout"),
    ("listen", "port"),
    ("snapshot-every-seconds", "local-snapshot-every"),
];

/// Flags beside [`LocalArgs`] that do not go to `up` as they are.
const READ_HERE: [&str; 6] = ["api-listen", "backend", "no-color", "port", "quiet", "verbose"];

/// What `up` runs with.
#[derive(Debug)]
pub(super) struct Translation {
    pub(super) up: UpCommand,
    /// Each says what differs from buildkit-operator, and what to do about it.
    pub(super) notes: Vec<String>,
}

/// Flags of `up` as they are gathered.
#[derive(Default)]
struct Line {
    words: Vec<String>,
    notes: Vec<String>,
}

pub(super) fn translate(command: &ServerCommand) -> Result<Translation, Failure> {
    let (local, matches) = (&command.local, &command.given.0);
    let mut line = Line::default();
    line.daemons(local)?;
    line.lifecycle(local);
    line.addresses(command);
    // Its clients know only the shared certificate.
    line.set("data-path", "shared");
    if is_given(matches, "local_mount_path") {
        line.note("--local-mount-path has no effect: the farm sets each daemon's cache path itself");
    }
    // Only these are shown, because the others may hold tokens.
    let shown = shell::command_line(&line.words);
    let shared = line.shared(matches)?;
    let words = line.words.iter().map(OsString::from).chain(shared).chain(local.up_flags.iter().cloned());
    let parser = definition::<UpCommand>().bin_name("bko-install up").no_binary_name(true).args_override_self(true);
    let up = parser.try_get_matches_from(words).and_then(|matches| UpCommand::from_arg_matches(&matches));
    let up = up.map_err(|error| {
        let said = error.to_string();
        let said = said.trim_start_matches("error: ").split("\n\n").next().unwrap_or_default();
        usage(format!("--backend local: {said}"))
            .hint("this backend runs `up`; see `bko-install up --help` for its flags")
    })?;
    let route = &up.up.route;
    let has_identities = route.oidc_config.is_some() || route.oidc_providers.is_some();
    if route.auth_token.is_none() && route.auth_token_dir.is_none() && route.auth_open.is_none() && !has_identities {
        line.note(
            "without BUILDKIT_OPERATOR_AUTH_TOKEN the routing API still requires a token: callers need the \
                 admin token, or the one in the file `token` of the state folder. --auth-open allows calls without \
                 a token",
        );
    }
    line.notes
        .insert(0, format!("--backend local runs `bko-install up {shown}`, with the flags that both commands share"));
    Ok(Translation { up, notes: line.notes })
}

/// Refuses the flags of one host for a server in a cluster, where `--backend local` was most likely forgotten.
pub(super) fn refuse_local_flags(matches: &ArgMatches) -> Result<(), Failure> {
    match definition::<LocalArgs>().get_arguments().find(|flag| is_given(matches, flag.get_id().as_str())) {
        Some(flag) => {
            Err(usage(format!("{} has no effect in a cluster", name(flag)))
                .hint("add --backend local, or remove the flag"))
        }
        None => Ok(()),
    }
}

impl Line {
    fn set(&mut self, flag: &str, value: impl std::fmt::Display) {
        self.words.push(format!("--{flag}={value}"));
    }

    fn note(&mut self, note: impl Into<String>) {
        self.notes.push(note.into());
    }

    fn daemons(&mut self, local: &LocalArgs) -> Result<(), Failure> {
        let (Some(pool), Some(image)) = (text(&local.incus_pool), text(&local.incus_image)) else {
            let hint = "set both, as for buildd; `bko-install up` runs a farm on one host without either";
            return Err(usage("--backend local needs --incus-pool and --incus-image").hint(hint));
        };
        let vm_image = text(&local.incus_vm_image);
        if local.local_runtime == Runtime::Docker {
            self.set("runtime", "process");
            self.set("buildkit", image);
            self.note(
                "--local-runtime docker: daemons are processes of this host, with the BuildKit of --incus-image, and \
                 Docker is not used. Caches move from --incus-pool to the state folder",
            );
            if vm_image.is_some() || !local.fork_egress_strict {
                self.note(
                    "--incus-vm-image and --fork-egress-strict have no effect with docker: untrusted builds are \
                     refused, unless `-- --allow-unisolated-forks` ends the command line",
                );
            }
            return Ok(());
        }
        self.set("runtime", "incus");
        self.set("incus-image", image);
        self.set("storage", "zfs");
        self.set("zfs-dataset", pool);
        if let Some(image) = vm_image {
            self.set("incus-vm-image", image);
        }
        if !local.fork_egress_strict {
            self.words.push("--allow-fork-private-networks".to_owned());
        } else if vm_image.is_some() {
            self.note(
                "--fork-egress-strict: the farm's own rules block private addresses for untrusted builds, and \
                     allow all ports of public ones. The ACLs bko-fork-strict and bko-baseline are not used, so add \
                     any other rules from them to this host's firewall",
            );
        }
        Ok(())
    }

    fn lifecycle(&mut self, local: &LocalArgs) {
        // Every daemon has the same idle time there, however often it builds.
        self.set("idle-seconds", local.local_idle_timeout.max(1));
        self.set("fork-idle-seconds", local.local_idle_timeout.max(1));
        self.set("adaptive-idle-max-seconds", 0);
        self.set("snapshot-every-seconds", local.local_snapshot_every);
        self.set("keep-snapshots", if local.local_keep_snapshots > 0 { local.local_keep_snapshots } else { i32::MAX });
        if local.local_snapshot_every > 0 {
            self.note(
                "--local-snapshot-every: a due snapshot is taken only when its daemon scales to zero, so that \
                     it is consistent. A shorter --local-idle-timeout gives a busy project more snapshots",
            );
        }
    }

    fn addresses(&mut self, command: &ServerCommand) {
        let api = command.server.api_listen;
        self.set("api-listen", api);
        if !api.is_loopback() {
            self.words.push("--allow-plain-api".to_owned());
        }
        let port = command.given.0.get_one::<u16>("port").copied().unwrap_or(DAEMON_PORT);
        if port == DAEMON_PORT + 1 {
            self.set("daemon-port", port + 1);
        }
        let certs = text(&command.local.local_certs_path);
        let Some(domain) = text(&command.local.local_endpoint_domain) else {
            self.set("listen", format!("lo:{port}"));
            self.note(format!(
                "without --local-endpoint-domain, endpoints are addresses such as tcp://127.26.45.80:{port}, \
                     which only this host can reach. Set a domain to serve other hosts, containers or instances"
            ));
            return self.own_certificates(match certs {
                Some(_) => "--local-certs-path has no effect without --local-endpoint-domain",
                None => "daemons always use TLS",
            });
        };
        self.set("listen", format!(":{port}"));
        self.set("domain", domain);
        self.note(format!(
            "--local-endpoint-domain: clients now connect to this host's port {port} instead of an instance, so \
                 *.{domain} must resolve to this host. If they use the DNS of an Incus bridge: incus network set \
                 BRIDGE raw.dnsmasq address=/{domain}/ADDRESS_OF_THIS_HOST"
        ));
        match certs {
            Some(folder) => self.set("daemon-certs", folder),
            None => self.own_certificates("daemons always use TLS, and --local-certs-path is not set"),
        }
    }

    fn own_certificates(&mut self, why: &str) {
        self.note(format!("{why}: clients need ca.pem, cert.pem and key.pem from `certs/client` in the state folder"));
    }

    /// The given flags that `up` has too. It reads their variables by itself.
    fn shared(&mut self, matches: &ArgMatches) -> Result<Vec<OsString>, Failure> {
        let (local, up) = (definition::<LocalArgs>(), definition::<UpCommand>());
        let server = Global::augment_args(definition::<ServerCommand>());
        let has = |command: &Command, long| command.get_arguments().any(|flag| flag.get_long() == Some(long));
        let has_bucket = matches.get_one::<String>("s3_bucket").is_some_and(|bucket| !bucket.is_empty());
        let mut words = Vec::new();
        for flag in server.get_arguments().filter(|flag| is_given(matches, flag.get_id().as_str())) {
            let Some(long) = flag.get_long().filter(|long| !has(&local, *long) && !READ_HERE.contains(long)) else {
                continue;
            };
            let id = flag.get_id().as_str();
            let variable = flag.get_env().filter(|_| matches.value_source(id) == Some(ValueSource::EnvVariable));
            let name = variable.map_or_else(|| name(flag), |variable| variable.display().to_string());
            if let Some((_, other)) = INSTEAD.iter().find(|(one, _)| *one == long) {
                return Err(usage(format!("{name} cannot be used with --backend local")).hint(format!("use --{other}")));
            } else if OF_A_CLUSTER.split(' ').any(|it| it == long) || (variable.is_some() && !has(&up, long)) {
                self.note(format!("{name} has no effect on one host; remove the flag"));
            } else if long.starts_with("s3-") && !has_bucket {
                self.note(format!("{name} has no effect without a bucket"));
            } else if !has(&up, long) {
                let hint = "remove the flag; `bko-install up --help` lists the flags for one host, which you can pass \
                         after `--`";
                return Err(usage(format!("{name} is not supported with --backend local")).hint(hint));
            } else if variable.is_none() {
                let values = matches.get_raw(id).into_iter().flatten();
                words.extend(
                    values.map(|value| [format!("--{long}=").as_ref(), value].into_iter().collect::<OsString>()),
                );
            }
        }
        Ok(words)
    }
}

fn definition<T: Args>() -> Command {
    T::augment_args(Command::new("bko-install"))
}

/// An empty variable counts as unset.
fn is_given(matches: &ArgMatches, id: &str) -> bool {
    match matches.value_source(id) {
        Some(ValueSource::CommandLine) => true,
        Some(ValueSource::EnvVariable) => matches.get_raw(id).into_iter().flatten().any(|value| !value.is_empty()),
        _ => false,
    }
}

fn name(flag: &Arg) -> String {
    flag.get_long().map_or_else(|| "what follows `--`".to_owned(), |long| format!("--{long}"))
}

/// To Go's flags, an empty text is the same as none.
fn text(value: &Option<String>) -> Option<&str> {
    value.as_deref().filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests;
