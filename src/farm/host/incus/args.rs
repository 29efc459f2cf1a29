//! Flags of `up --runtime incus`.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use bko_farm_core::build::room::quantity;
use clap::Args;

use super::network::Subnet;

/// How daemons are run under Incus.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Incus")]
pub struct IncusArgs {
    /// Socket of Incus [default: as the command `incus` finds it]
    #[arg(long, value_name = "FILE")]
    pub incus_socket: Option<PathBuf>,
    /// The socket that Incus's own client is told.
    #[arg(long, env = "INCUS_SOCKET", hide = true, hide_env = true)]
    pub incus_client_socket: Option<OsString>,
    /// The folder of Incus.
    #[arg(long, env = "INCUS_DIR", hide = true, hide_env = true)]
    pub incus_dir: Option<OsString>,
    /// Storage pool of Incus for the root disks of instances [default: that of its profile "default"]
    #[arg(long, value_name = "NAME")]
    pub incus_storage_pool: Option<String>,
    /// IPv4 addresses of instances, such as 10.99.0.0/23; forks get the second half [default: chosen by Incus]
    #[arg(long, value_name = "CIDR")]
    pub incus_subnet: Option<Subnet>,
    /// Alias or fingerprint of an Incus container image that contains BuildKit [default: built from --buildkit]
    #[arg(long, value_name = "IMAGE")]
    pub incus_image: Option<String>,
    /// Alias or fingerprint of an image with BuildKit for the virtual machines that untrusted builds run in
    #[arg(long, value_name = "IMAGE")]
    pub incus_vm_image: Option<String>,
    /// Number of CPUs for each daemon with its builds [default: half of this host's, at least 2]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub incus_cpus: Option<u16>,
    /// Memory of each daemon with its builds, such as 8Gi [default: half of this host's]
    #[arg(long, value_name = "QUANTITY", value_parser = memory)]
    pub incus_memory: Option<u64>,
    /// Let untrusted builds run in containers if virtual machines are not available; a kernel vulnerability then lets
    /// them take over the host
    #[arg(long)]
    pub allow_shared_kernel_forks: bool,
    /// Let untrusted builds reach private addresses, such as those of your own network
    #[arg(long)]
    pub allow_fork_private_networks: bool,
}

impl IncusArgs {
    /// The socket, found in the order of Incus's own client.
    pub fn socket(&self) -> PathBuf {
        let set = |variable: &Option<OsString>| variable.as_ref().filter(|text| !text.is_empty()).map(PathBuf::from);
        let named = self.incus_socket.clone().or_else(|| set(&self.incus_client_socket));
        let named = named.or_else(|| Some(set(&self.incus_dir)?.join("unix.socket")));
        let usual = || match Path::new("/run/incus/unix.socket") {
            socket if socket.exists() => socket.to_owned(),
            _ => "/var/lib/incus/unix.socket".into(),
        };
        named.map_or_else(usual, |socket| std::path::absolute(&socket).unwrap_or(socket))
    }

    /// One of these flags that was given.
    pub fn given(&self) -> Option<&'static str> {
        let flags = [
            ("--incus-socket", self.incus_socket.is_some()),
            ("--incus-storage-pool", self.incus_storage_pool.is_some()),
            ("--incus-subnet", self.incus_subnet.is_some()),
            ("--incus-image", self.incus_image.is_some()),
            ("--incus-vm-image", self.incus_vm_image.is_some()),
            ("--incus-cpus", self.incus_cpus.is_some()),
            ("--incus-memory", self.incus_memory.is_some()),
            ("--allow-shared-kernel-forks", self.allow_shared_kernel_forks),
            ("--allow-fork-private-networks", self.allow_fork_private_networks),
        ];
        flags.into_iter().find_map(|(flag, is_given)| is_given.then_some(flag))
    }
}

fn memory(text: &str) -> Result<u64, &'static str> {
    quantity(text).filter(|bytes| *bytes >= 128 << 20).ok_or("expected a quantity of at least 128Mi, such as 8Gi")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flag_goes_before_the_variables_of_the_client() {
        let mut args =
            IncusArgs { incus_dir: Some("/d".into()), incus_client_socket: Some("".into()), ..<_>::default() };
        assert_eq!((args.socket(), args.given()), ("/d/unix.socket".into(), None));
        args.incus_client_socket = Some("/v".into());
        assert_eq!(args.socket(), Path::new("/v"));
        args.incus_socket = Some("/f".into());
        assert_eq!((args.socket(), args.given()), ("/f".into(), Some("--incus-socket")));
    }

    #[test]
    fn memory_without_a_unit_is_a_typo() {
        assert_eq!(memory("8Gi"), Ok(8 << 30));
        assert!(["8", "0", "", "50%"].into_iter().all(|text| memory(text).is_err()));
    }
}
