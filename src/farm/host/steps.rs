//! Isolates build steps from this host.
//!
//! A daemon and its steps have a network of their own: [`launch`] makes it, and executes the daemon
//! in it. Its way out is slirp4netns, a program that connects from this host's network on their
//! behalf; forbidden addresses are [`closed`] by routes. [`relay`] forwards the allowed parts of
//! this host's loopback. [`runtime`] is what BuildKit runs steps with: it drops their privileges
//! and executes runc. Nothing of this is a part of the host's own network, so nothing is left of it
//! when the daemon has ended.
//!
//! In: the programs and the allowed exceptions. Out: command lines. IO: none in this file, except
//! [`Steps::install`].
//!
//! The network inside is always `192.0.2.0/24`. The listener that the gateway dials is opened before the namespace
//! is entered and handed over as `fd://`, so no step can take its address. A name server on a loopback or closed
//! address is relayed under the same address. slirp4netns ends when nobody holds a pipe that the daemon was given,
//! and the relay ends with its parent, so nothing is left even after SIGKILL.

pub mod closed;
pub mod launch;
mod netlink;
pub mod relay;
pub mod runtime;

use std::ffi::OsString;
use std::io;
use std::net::SocketAddrV4;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use super::certificates::replace;
use super::layout::Layout;

/// The network of slirp4netns. These addresses are reserved (RFC 5737), so they hide no real host.
pub(crate) const NETWORK: &str = "192.0.2.0/24";

/// Where it answers name lookups, with the answers of this host.
pub(crate) const NAMESERVER: &str = "192.0.2.3";

/// How steps are kept from this host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Steps {
    /// This program, which enters daemons into their network and takes rights from their steps.
    pub program: PathBuf,
    /// The daemons' own network; `None` if they may use the host's.
    pub network: Option<Network>,
    /// Whether an ordinary user's steps see no processes but their own. Root's never do.
    pub own_processes: bool,
}

/// A network of a daemon's own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Network {
    /// The program that provides outbound connections.
    pub slirp4netns: PathBuf,
    /// TCP ports of this host's loopback address that are reached from within.
    pub host_ports: Vec<u16>,
}

impl Steps {
    /// The prefix of a daemon's command line. `listen` is where it is reached, on this host.
    pub fn enter(&self, listen: Option<SocketAddrV4>) -> Vec<OsString> {
        let Some(network) = &self.network else { return vec![] };
        let mut words: Vec<OsString> = vec![(&self.program).into(), "step".into(), "enter".into()];
        words.extend(["--slirp4netns".into(), (&network.slirp4netns).into()]);
        words.extend(network.host_ports.iter().map(|port| format!("--host-port={port}").into()));
        words.extend(listen.map(|address| format!("--listen={address}").into()));
        words.push("--".into());
        words
    }

    /// The runtime that BuildKit is configured to run steps with.
    pub fn runtime(layout: &Layout) -> PathBuf {
        layout.run().join("step-runtime")
    }

    /// Writes the runtime's wrapper script, because BuildKit cannot pass our arguments.
    ///
    /// # Errors
    /// An error of the operating system.
    pub fn install(&self, layout: &Layout, runc: &Path) -> io::Result<()> {
        let file = Self::runtime(layout);
        replace(&file, script(&self.program, runc)?.as_bytes())?;
        std::fs::set_permissions(file, std::fs::Permissions::from_mode(0o700))
    }
}

fn script(program: &Path, runc: &Path) -> io::Result<String> {
    let quoted = |path: &Path| match path.to_str() {
        Some(text) => Ok(bko_base::shell::quote_always(text)),
        None => Err(io::Error::other(format!("the path \"{}\" is not UTF-8", path.display()))),
    };
    let (program, runc) = (quoted(program)?, quoted(runc)?);
    Ok(format!("#!/bin/sh\nexec {program} step run --runc {runc} -- \"$@\"\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_daemon_is_entered_into_a_network_unless_it_has_the_hosts() {
        let network = Network { slirp4netns: "/usr/bin/slirp4netns".into(), host_ports: vec![5000] };
        let mut steps = Steps { program: "/bin/bko-install".into(), network: Some(network), own_processes: true };
        let listen = "127.1.2.3:1235".parse().unwrap();
        let words: Vec<_> = steps.enter(Some(listen)).iter().map(|word| word.to_string_lossy().into_owned()).collect();
        assert_eq!(
            words.join(" "),
            "/bin/bko-install step enter --slirp4netns /usr/bin/slirp4netns --host-port=5000 --listen=127.1.2.3:1235 --"
        );
        steps.network = None;
        assert!(steps.enter(Some(listen)).is_empty());
    }

    #[test]
    fn the_script_quotes_paths() {
        let script = script(Path::new("/o'k/bko-install"), Path::new("/a b/runc")).unwrap();
        assert_eq!(script, "#!/bin/sh\nexec '/o'\\''k/bko-install' step run --runc '/a b/runc' -- \"$@\"\n");
    }
}
