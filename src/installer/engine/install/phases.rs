//! What follows an installation: each entry point gets its address, its DNS records and its certificate.
//!
//! In: entry points. Out: their addresses, or what is still awaited. IO: reads of the API server, and DNS. Nothing is
//! written and no lock is held, since a person may take hours over a record. So any run continues where one stopped.

mod decide;
mod follow;

use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bko_base::error::{Failure, failed};
use bko_base::network::ranges;
use bko_core::entry_point::{Addresses, EntryPoint};
use bko_dns::{Answer, Resolver};

use super::clock::clock;
use crate::cluster::{Cluster, Phase, RequestError};
pub(crate) use decide::Wait;
use follow::Follower;

/// The shortest and the longest pause between two looks.
const PAUSE: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(5));

/// Why the phases did not end.
#[derive(Debug)]
pub(crate) enum PhaseError {
    /// The deadline passed, or the run was interrupted.
    Unfinished(Unfinished),
    /// A request was refused.
    Request(RequestError),
}

/// What a complete installation still waits for.
#[derive(Debug, thiserror::Error)]
pub(crate) struct Unfinished {
    pub(crate) is_interrupted: bool,
    /// The phase of each entry point that is not done, and all about it in words.
    pub(crate) awaited: Vec<(Phase, String)>,
}

impl fmt::Display for Unfinished {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let how = if self.is_interrupted { "was interrupted" } else { "timed out" };
        write!(f, "everything is installed, but the run {how} while it waited")?;
        self.awaited.iter().try_for_each(|(_, text)| write!(f, "\n  for {text}"))
    }
}

/// Waits for each entry point as far as it is asked to, and returns the addresses of all, in their order. `servers`
/// are DNS servers to ask instead of this machine's.
pub(crate) async fn run(
    cluster: &Cluster,
    entry_points: &[(EntryPoint, Wait)],
    servers: &[SocketAddr],
) -> Result<Vec<Addresses>, PhaseError> {
    let mut followers: Vec<_> = entry_points.iter().map(|(entry, wait)| Follower::new(entry, *wait, servers)).collect();
    let ended = cluster.within_limits("wait for DNS", follow(cluster, &mut followers)).await.and_then(|ended| ended);
    match ended {
        // Addresses that are only printed fail no run.
        Err(error) if followers.iter().any(Follower::waits) => Err(match error {
            RequestError::Deadline { .. } | RequestError::Interrupted => PhaseError::Unfinished(Unfinished {
                is_interrupted: cluster.is_interrupted(),
                awaited: followers.iter().filter_map(Follower::awaited).collect(),
            }),
            error => PhaseError::Request(error),
        }),
        _ => Ok(followers.into_iter().map(|follower| follower.addresses).collect()),
    }
}

async fn follow(cluster: &Cluster, followers: &mut [Follower<'_>]) -> Result<(), RequestError> {
    let began = clock();
    loop {
        for follower in followers.iter_mut() {
            follower.look(cluster).await?;
        }
        if !followers.iter().any(Follower::waits) {
            return Ok(());
        }
        // Also the records that nothing waits for, so that all are made in one go.
        followers.iter_mut().for_each(|follower| follower.tell(cluster));
        tokio::time::sleep((began.elapsed() / 10).clamp(PAUSE.0, PAUSE.1)).await;
    }
}

/// Asks DNS once, before there is a cluster, whether all names below `domain` lead to a server with these addresses.
pub(crate) async fn require_wildcard(
    domain: &str,
    ips: BTreeSet<IpAddr>,
    servers: &[SocketAddr],
) -> Result<(), Failure> {
    let asked = format!("{}.{domain}", follow::fresh_label());
    let answer = async { Resolver::new(servers)?.resolve(&asked).await }.await.map_err(|error| {
        let error = error.to_string().replace(&asked, &format!("*.{domain}"));
        failed(error).hint("ask another server with --dns-server; --wait-dns=false skips this check")
    })?;
    judge_wildcard(&format!("*.{domain}"), &answer, &Addresses { ips, ..Addresses::default() })
}

fn judge_wildcard(name: &str, answer: &Answer, server: &Addresses) -> Result<(), Failure> {
    let Some(fault) = decide::dns(name, answer, server, &BTreeSet::new()) else { return Ok(()) };
    let is_private = |ip: &IpAddr| ranges::contain(ranges::PRIVATE, *ip);
    let hint = match server.records(name).first() {
        _ if fault.is_surplus => "change the DNS records; this k3s serves only IPv4".to_owned(),
        Some(record) if !server.ips.iter().all(is_private) => format!("create the record `{record}`, and no other"),
        // A server behind a cloud's address translation knows only its private address.
        record => {
            let public = answer.addresses.iter().find(|ip| ip.is_ipv4() && !is_private(ip));
            let public = public.map_or_else(|| "ADDRESS".to_owned(), IpAddr::to_string);
            let private = record.map(|record| format!("; in a private network, create the record `{record}`"));
            format!(
                "this server sees no public address of its own: if {public} is its public address and the record names \
                 that, pass `--set edge.publicAddress={public}`{}",
                private.unwrap_or_default()
            )
        }
    };
    Err(failed(fault.message).hint(format!("{hint}; behind a CDN, pass --wait-dns=false")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fault(own: &str, records: &[&str]) -> Option<String> {
        let answer = Answer { aliases: Vec::new(), addresses: records.iter().map(|ip| ip.parse().unwrap()).collect() };
        let server = Addresses { ips: BTreeSet::from([own.parse().unwrap()]), ..Addresses::default() };
        judge_wildcard("*.a.test", &answer, &server).err().map(|failure| failure.into_problem().line())
    }

    #[test]
    fn a_wrong_wildcard_record_is_named_with_its_fix() {
        assert_eq!(fault("203.0.113.7", &["203.0.113.7"]), None);
        assert_eq!(fault("10.0.0.5", &["10.0.0.5"]), None);
        for (own, records, words) in [
            ("203.0.113.7", &[][..], "has no record; hint: create the record `*.a.test. A 203.0.113.7`"),
            ("203.0.113.7", &["203.0.113.8"], "resolves to 203.0.113.8; hint: create the record"),
            ("203.0.113.7", &["203.0.113.7", "2001:db8::1"], "remove AAAA 2001:db8::1"),
            ("10.0.0.5", &["203.0.113.7"], "pass `--set edge.publicAddress=203.0.113.7`"),
        ] {
            let fault = fault(own, records).unwrap();
            assert!(fault.contains(words), "{fault}");
        }
    }
}
