//! How a daemon is run: its `buildkitd.toml` and its command line. Pure.

use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::{Path, PathBuf};

use bko_farm_core::build::config::{Base, buildkitd_toml};
use bko_farm_core::build::room::{Room, gib};
use bko_farm_core::cold_cache;
use sha2::{Digest, Sha256};
use toml::{Table, Value};

use super::layout::Layout;
use super::process::Invocation;
use super::steps::{NAMESERVER, Steps};
use bko_farm_companion::daemon::{Daemon, SocketAddress};

/// The programs that daemons are made of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Programs {
    /// `buildkitd`.
    pub buildkitd: PathBuf,
    /// `buildkit-runc`, or the `runc` of the host; looked for on `PATH` when absent.
    pub runc: Option<PathBuf>,
    /// `rootlesskit`, for an ordinary user.
    pub rootlesskit: Option<PathBuf>,
}

/// What all daemons have in common.
#[derive(Clone, Debug)]
pub struct Common {
    /// Where everything is.
    pub layout: Layout,
    /// The programs to run.
    pub programs: Programs,
    /// The user's configuration for all daemons.
    pub base: Base,
    /// Size of the disk that caches share, in bytes.
    pub disk: u64,
    /// Port that daemons listen on, each on its own address.
    pub port: u16,
    /// Variables for all daemons. Each daemon's own are added after them.
    pub environment: Vec<(String, OsString)>,
    /// Variables for the cold cache, with its key if that is shared. Forks and clones do not get them.
    pub bucket: Vec<(String, OsString)>,
    /// `PATH` of daemons: theirs first, then this process's.
    pub path: OsString,
    /// Name of the user that runs them, where it is known.
    pub user: Option<String>,
    /// How build steps are isolated from this host.
    pub steps: Steps,
}

/// One daemon.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Configuration {
    /// Its `buildkitd.toml`.
    pub toml: String,
    /// Its command line.
    pub invocation: Invocation,
}

impl Common {
    /// How the daemon of a project is run. `steps` is the cgroup that it puts its steps into.
    pub fn daemon(&self, key: &str, address: Ipv4Addr, cache_gi: i32, steps: Option<String>) -> Configuration {
        // An ordinary user's steps stay where their daemon is.
        let steps = steps.filter(|_| self.programs.rootlesskit.is_none());
        let toml = self.toml(key, address, cache_gi, steps);
        let mut words: Vec<OsString> = Vec::new();
        if let Some(rootlesskit) = &self.programs.rootlesskit {
            words.push(rootlesskit.into());
            // The daemon's listener belongs in the host's network. Its own network is created inside.
            words.extend(["--net=host", "--copy-up=/run"].map(OsString::from));
        }
        words.extend(self.steps.enter(Some(SocketAddrV4::new(address, self.port))));
        words.push((&self.programs.buildkitd).into());
        words.push("--config".into());
        words.push(self.layout.configuration(key).into());
        let mut environment = self.environment.clone();
        if key.parse().is_ok_and(|key| cold_cache::is_entitled(&key)) {
            environment.extend(self.bucket.iter().cloned());
        }
        environment.push(("PATH".to_owned(), self.path.clone()));
        if self.programs.rootlesskit.is_some() {
            // runc keeps its state here when it knows that it is not the real root.
            environment.push(("XDG_RUNTIME_DIR".to_owned(), self.layout.daemon(key).join("runtime").into()));
            environment.push(("USER".to_owned(), self.user.clone().unwrap_or_else(|| "user".to_owned()).into()));
        }
        Configuration { toml, invocation: Invocation { words, environment } }
    }

    /// The room of a cache that may have so many GiB.
    pub fn room(&self, cache_gi: i32) -> Room {
        Room::on_disk(gib(cache_gi), self.disk)
    }

    /// A client for a daemon. Needs a tokio runtime.
    ///
    /// # Errors
    /// When its socket has no address.
    pub fn client(&self, key: &str) -> Result<Daemon, String> {
        let address = format!("unix://{}", self.layout.socket(key).display()).parse::<SocketAddress>();
        address.map(Daemon::new).map_err(|error| error.to_string())
    }

    fn toml(&self, key: &str, address: Ipv4Addr, cache_gi: i32, steps: Option<String>) -> String {
        let mut table: Table = buildkitd_toml(&self.base, self.room(cache_gi)).parse().unwrap_or_default();
        let text = |path: &Path| Value::String(path.display().to_string());
        let certificates = self.layout.daemon(key).join("certs");
        let tls = [("ca", crate::certificates::CLIENTS), ("cert", "cert.pem"), ("key", "key.pem")];
        let tls: Table =
            tls.into_iter().map(|(name, file)| (name.to_owned(), text(&certificates.join(file)))).collect();
        let socket = format!("unix://{}", self.layout.socket(key).display());
        let reached = match self.steps.network {
            // The daemon inherits a listener in the host's network.
            Some(_) => "fd://".to_owned(),
            None => format!("tcp://{address}:{}", self.port),
        };
        let addresses = [socket, reached].map(Value::String).to_vec();
        let grpc = table.entry("grpc").or_insert_with(|| Value::Table(Table::new()));
        if let Some(grpc) = grpc.as_table_mut() {
            grpc.insert("address".to_owned(), Value::Array(addresses));
            grpc.insert("tls".to_owned(), Value::Table(tls));
        }
        // Daemons must not share the default socket.
        let traces = [("socketPath".to_owned(), text(&self.layout.traces(key)))].into_iter().collect();
        table.insert("otel".to_owned(), Value::Table(traces));
        table.insert("root".to_owned(), text(&self.layout.cache(key)));
        if self.steps.network.is_some() {
            let dns = table.entry("dns").or_insert_with(|| Value::Table(Table::new()));
            if let Some(dns) = dns.as_table_mut() {
                let answers = || Value::Array(vec![Value::String(NAMESERVER.to_owned())]);
                dns.entry("nameservers").or_insert_with(answers);
            }
        }
        let worker = table.entry("worker").or_insert_with(|| Value::Table(Table::new()));
        if let Some(worker) = worker.as_table_mut() {
            let containerd: Table = [("enabled".to_owned(), Value::Boolean(false))].into_iter().collect();
            worker.insert("containerd".to_owned(), Value::Table(containerd));
            let oci = worker.entry("oci").or_insert_with(|| Value::Table(Table::new()));
            if let Some(oci) = oci.as_table_mut() {
                oci.insert("enabled".to_owned(), Value::Boolean(true));
                oci.insert("binary".to_owned(), text(&Steps::runtime(&self.layout)));
                if self.steps.network.is_some() {
                    // `host` means the daemon's network here, not this host's.
                    oci.entry("networkMode").or_insert_with(|| Value::String("host".to_owned()));
                }
                if let Some(steps) = steps {
                    oci.insert("defaultCgroupParent".to_owned(), Value::String(steps));
                }
                if self.programs.rootlesskit.is_some() {
                    oci.insert("rootless".to_owned(), Value::Boolean(true));
                    oci.insert("noProcessSandbox".to_owned(), Value::Boolean(!self.steps.own_processes));
                }
            }
        }
        toml::to_string(&table).unwrap_or_default()
    }
}

impl Configuration {
    /// Its `buildkitd.toml` while nobody but this process may reach it: it listens on its socket alone.
    pub fn alone(&self) -> String {
        let mut table: Table = self.toml.parse().unwrap_or_default();
        let addresses = table.get_mut("grpc").and_then(|grpc| grpc.get_mut("address")).and_then(Value::as_array_mut);
        if let Some(addresses) = addresses {
            addresses.retain(|address| address.as_str().is_some_and(|address| address.starts_with("unix://")));
        }
        toml::to_string(&table).unwrap_or_default()
    }

    /// Names the snapshotter, unless the user has.
    pub(super) fn use_snapshotter(&mut self, name: &str) {
        let mut table: Table = self.toml.parse().unwrap_or_default();
        let oci = table.get_mut("worker").and_then(|worker| worker.get_mut("oci")).and_then(Value::as_table_mut);
        if let Some(oci) = oci {
            oci.entry("snapshotter").or_insert_with(|| name.into());
        }
        self.toml = toml::to_string(&table).unwrap_or_default();
    }

    /// A fingerprint of the configuration and of the certificate that the daemon reads at startup.
    pub fn fingerprint(&self, certificate: &[u8]) -> String {
        let mut hash = Sha256::new();
        hash.update(&self.toml);
        for word in &self.invocation.words {
            hash.update(b"\0");
            hash.update(word.as_encoded_bytes());
        }
        hash.update(certificate);
        hex::encode(&hash.finalize()[..16])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::steps::Network;

    fn common(rootless: bool) -> Common {
        Common {
            layout: Layout::new("/var/lib/bko".into()).unwrap(),
            programs: Programs {
                buildkitd: "/usr/bin/buildkitd".into(),
                runc: rootless.then(|| "/var/lib/bko/bin/buildkit-runc".into()),
                rootlesskit: rootless.then(|| "/usr/bin/rootlesskit".into()),
            },
            base: Base::parse("[registry.\"docker.io\"]\nmirrors = [\"m\"]\n[grpc]\nuid = 5\n", None).unwrap(),
            disk: 1 << 40,
            port: 1235,
            environment: vec![],
            bucket: vec![],
            path: "/usr/bin".into(),
            user: Some("ci".into()),
            steps: Steps {
                program: "/usr/bin/bko-install".into(),
                network: Some(Network { slirp4netns: "/usr/bin/slirp4netns".into(), host_ports: vec![] }),
                own_processes: true,
            },
        }
    }

    #[test]
    fn a_daemon_is_told_everything_by_its_file() {
        let daemon = common(false).daemon("p1", [127, 1, 2, 3].into(), 60, Some("/bko/p1".into()));
        insta::assert_snapshot!(daemon.toml, @r#"
        root = "/var/lib/bko/caches/p1"

        [dns]
        nameservers = ["192.0.2.3"]

        [grpc]
        address = ["unix:///var/lib/bko/run/p1.sock", "fd://"]
        uid = 5

        [grpc.tls]
        ca = "/var/lib/bko/daemons/p1/certs/clients.pem"
        cert = "/var/lib/bko/daemons/p1/certs/cert.pem"
        key = "/var/lib/bko/daemons/p1/certs/key.pem"

        [otel]
        socketPath = "/var/lib/bko/run/p1.otel"

        [registry."docker.io"]
        mirrors = ["m"]

        [worker.containerd]
        enabled = false

        [worker.oci]
        binary = "/var/lib/bko/run/step-runtime"
        defaultCgroupParent = "/bko/p1"
        enabled = true
        gc = true
        networkMode = "host"

        [[worker.oci.gcpolicy]]
        all = true
        maxUsedSpace = "54760833024"
        minFreeSpace = "6442450944"
        reservedSpace = "25769803776"
        "#);
        let words: Vec<_> = daemon.invocation.words.iter().map(|word| word.to_string_lossy()).collect();
        assert_eq!(
            words.join(" "),
            "/usr/bin/bko-install step enter --slirp4netns /usr/bin/slirp4netns --listen=127.1.2.3:1235 -- \
             /usr/bin/buildkitd --config /var/lib/bko/daemons/p1/buildkitd.toml"
        );
    }

    #[test]
    fn a_cache_is_bounded_by_the_disk_that_it_shares() {
        let small = Common { disk: 1 << 30, ..common(false) };
        let table: Table = small.daemon("p1", [127, 1, 2, 3].into(), 60, None).toml.parse().unwrap();
        let policy = &table["worker"]["oci"]["gcpolicy"][0];
        let bytes = |name: &str| policy[name].as_str().unwrap().parse::<u64>().unwrap();
        let (floor, ceiling, margin) = (bytes("reservedSpace"), bytes("maxUsedSpace"), bytes("minFreeSpace"));
        assert!(floor < ceiling && ceiling <= small.disk - margin, "{floor} {ceiling} {margin}");
    }

    #[test]
    fn a_daemon_may_be_there_for_nobody_else() {
        let daemon = common(false).daemon("p1", [127, 1, 2, 3].into(), 60, None);
        let (whole, alone): (Table, Table) = (daemon.toml.parse().unwrap(), daemon.alone().parse().unwrap());
        assert_eq!(alone["grpc"]["address"].as_array().unwrap(), &[Value::from("unix:///var/lib/bko/run/p1.sock")]);
        assert_eq!((&whole["root"], &whole["worker"]), (&alone["root"], &alone["worker"]));
    }

    #[test]
    fn with_the_hosts_network_it_listens_itself_and_steps_keep_their_processes() {
        let mut common = common(true);
        (common.steps.network, common.steps.own_processes) = (None, false);
        let daemon = common.daemon("p1", [127, 1, 2, 3].into(), 60, None);
        assert!(!daemon.invocation.words.contains(&"enter".into()));
        let table: Table = daemon.toml.parse().unwrap();
        assert_eq!(table["grpc"]["address"][1].as_str(), Some("tcp://127.1.2.3:1235"));
        assert!(table.get("dns").is_none() && table["worker"]["oci"].get("networkMode").is_none());
        assert_eq!(table["worker"]["oci"]["noProcessSandbox"].as_bool(), Some(true));
        assert_eq!(table["worker"]["oci"]["binary"].as_str(), Some("/var/lib/bko/run/step-runtime"));
    }

    #[test]
    fn what_the_user_gave_for_names_is_kept() {
        let mut common = common(false);
        common.base = Base::parse("[dns]\nnameservers = [\"9.9.9.9\"]\noptions = [\"ndots:1\"]\n", None).unwrap();
        let table: Table = common.daemon("p1", [127, 1, 2, 3].into(), 60, None).toml.parse().unwrap();
        assert_eq!(table["dns"]["nameservers"][0].as_str(), Some("9.9.9.9"));
    }

    #[test]
    fn an_ordinary_user_runs_it_within_a_user_namespace() {
        let daemon = common(true).daemon("p1", [127, 1, 2, 3].into(), 60, Some("/bko/p1".into()));
        let words: Vec<_> = daemon.invocation.words.iter().map(|w| w.to_string_lossy()).collect();
        assert_eq!(words[0], "/usr/bin/rootlesskit");
        let environment: Vec<_> = daemon.invocation.environment.iter().map(|(name, _)| name.as_str()).collect();
        assert_eq!(environment, ["PATH", "XDG_RUNTIME_DIR", "USER"]);
        let table: Table = daemon.toml.parse().unwrap();
        let oci = &table["worker"]["oci"];
        assert_eq!(oci["noProcessSandbox"].as_bool(), Some(false));
        assert!(oci.get("defaultCgroupParent").is_none());
        assert!(words.contains(&"--listen=127.1.2.3:1235".into()), "{words:?}");
        assert_ne!(daemon.fingerprint(b"a"), daemon.fingerprint(b"b"));
        assert_ne!(
            daemon.fingerprint(b"a"),
            common(false).daemon("p1", [127, 1, 2, 3].into(), 60, Some("/bko/p1".into())).fingerprint(b"a")
        );
    }
}
