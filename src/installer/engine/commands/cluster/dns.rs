//! The end of `cluster init`: its flags about DNS, and the wait for the entry points.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use bko_core::entry_point::{EntryPoint, Record};
use bko_core::manifest::Rendered;
use clap::Args;

use crate::cli::exit::{Code, Failure};
use crate::cli::session;
use crate::cluster::{Cluster, Event, Phase};
use crate::install::phases::{self, PhaseError, Unfinished, Wait};
use crate::install::{InstallError, Options};

/// Whether a run waits for DNS, and whom it asks.
#[derive(Clone, Debug, Args)]
pub struct DnsArgs {
    /// After installing, wait for each load balancer's address, its DNS records and its certificate [default: only
    /// while a certificate needs the records]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub wait_dns: Option<bool>,
    /// Ask this DNS server instead of this machine's, such as 192.0.2.53 or [2001:db8::53]:5353; may be repeated
    #[arg(long, value_name = "ADDRESS", value_parser = bko_dns::server)]
    pub dns_server: Vec<SocketAddr>,
}

impl DnsArgs {
    /// Checks that all names below `domain` lead to these addresses alone, unless the run ignores DNS.
    ///
    /// # Errors
    /// What DNS answers instead, with the record to create.
    pub async fn require_wildcard(&self, domain: &str, addresses: BTreeSet<IpAddr>) -> Result<(), Failure> {
        if self.wait_dns == Some(false) || domain.ends_with(".localhost") {
            return Ok(());
        }
        phases::require_wildcard(domain, addresses, &self.dns_server).await
    }

    /// The entry points of an installation, and how far this run waits for each.
    pub(super) fn entry_points(&self, rendered: &Rendered, options: &Options) -> Vec<(EntryPoint, Wait)> {
        let with_wait = |entry: EntryPoint| {
            let wait = if options.leaves(&entry.component) { Wait::No } else { Wait::of(&entry, self.wait_dns) };
            (entry, wait)
        };
        EntryPoint::all(rendered).into_iter().map(with_wait).collect()
    }

    /// Waits, and returns the records for programs and the instructions for people.
    pub(super) async fn wait(
        &self,
        cluster: &Cluster,
        entry_points: &[(EntryPoint, Wait)],
    ) -> Result<(Vec<Record>, Vec<String>), Failure> {
        if self.wait_dns == Some(true) && entry_points.iter().all(|(_, wait)| *wait == Wait::No) {
            let message = "--wait-dns changes nothing: this run has no load balancer with a domain".to_owned();
            cluster.report(Event::Warning { message });
        }
        let addresses = phases::run(cluster, entry_points, &self.dns_server).await.map_err(|error| match error {
            PhaseError::Unfinished(unfinished) => failure(unfinished),
            PhaseError::Request(error) => session::failure(InstallError::Apply(error)),
        })?;
        let (mut records, mut instructions) = (Vec::new(), Vec::new());
        for ((entry, _), addresses) in entry_points.iter().zip(&addresses) {
            records.extend(entry.records(addresses));
            instructions.extend(entry.instructions(addresses));
        }
        Ok((records, instructions))
    }
}

fn failure(unfinished: Unfinished) -> Failure {
    let code = if unfinished.is_interrupted { Code::Interrupted } else { Code::NotReady };
    let first = match unfinished.awaited.first() {
        Some((Phase::Address, _)) => "make sure that the cluster can create load balancers, and ",
        Some((Phase::Dns, _)) => "create these records, or ask another server with --dns-server, and ",
        _ => "",
    };
    let hint = format!("{first}run the same command again to continue; --wait-dns=false does not wait");
    Failure::new(code, unfinished).hint(hint)
}
