//! Which hosts of an App the edge serves. A host is served once DNS has proved it, and from then until it is removed.

use std::collections::BTreeSet;

use bko_base::printable;
use serde_json::Value;

use super::dns::{self, Claim};
use crate::api::{DnsState, DomainStatus};
use crate::reconcile::Question;
use crate::reconcile::context::{Pass, Step, ask};
use crate::validate::{self, Problem};
use crate::{edge, project, sites};

/// Further hosts of one app. Each takes room in the App's status and in an annotation.
const MOST: usize = 200;

/// The hosts that `web` or a site asks for.
pub(super) struct Group {
    /// The one below the platform's domain.
    pub(super) own: String,
    pub(super) domains: Vec<String>,
    pub(super) is_routed: bool,
}

/// Hosts, each with what keeps it from being the app's.
type Checked<'a> = Vec<(&'a str, Option<Problem>)>;

/// For each group the status of its hosts, the platform's own first, without their certificates. A pass asks each
/// question only once, so all groups are judged together.
pub(super) fn judge(pass: &Pass<'_>, groups: &[Group]) -> Step<Vec<Vec<DomainStatus>>> {
    let (mut all, mut seen) = (Vec::new(), BTreeSet::new());
    for group in groups {
        all.push(checked(pass, group, &mut seen));
    }
    refuse_taken(pass, &mut all)?;
    let asked = Vec::from_iter(all.iter().flat_map(|hosts| looked_up(hosts)).map(String::from));
    if !asked.is_empty() && pass.observed.answers.dns.is_none() {
        return ask(Question::Dns(asked));
    }
    Ok(groups.iter().zip(all).map(|(group, hosts)| statuses(pass, group, hosts)).collect())
}

/// The hosts that DNS is asked about.
fn looked_up<'a>(hosts: &[(&'a str, Option<Problem>)]) -> Vec<&'a str> {
    hosts.iter().filter(|(host, fault)| fault.is_none() && !dns::is_local(host)).map(|(host, _)| *host).collect()
}

fn statuses(pass: &Pass<'_>, group: &Group, hosts: Checked<'_>) -> Vec<DomainStatus> {
    // A CNAME to the host of a site proves nothing while another project has that host.
    let is_refused = hosts.first().is_some_and(|(_, fault)| fault.is_some());
    let own = if is_refused { project::host(pass.name, pass.config) } else { group.own.clone() };
    let served = served(pass);
    // Its app may have no route for a long time after a restore, while its image is built again.
    let is_restored = |host: &str| pass.status.domains.iter().any(|old| old.restored && old.host == host);
    let is_held =
        |host: &str| host == own || served.contains(host) || is_restored(host) || !pass.config.edge.verify_domains;
    let proves = |host: &&str| Claim { pass, host, own: &own, is_held: is_held(host), proved: &[] }.proves_aliases();
    let proved = Vec::from_iter(looked_up(&hosts).into_iter().filter(proves));
    let status = |(host, fault): (&str, Option<Problem>)| match fault {
        Some(problem) => refused(host, problem),
        None => {
            let claim = Claim { pass, host, own: &own, is_held: is_held(host), proved: &proved };
            let status = accepted(&claim, group.is_routed);
            DomainStatus { restored: is_restored(host) && !status.served, ..status }
        }
    };
    hosts.into_iter().map(status).collect()
}

/// The hosts of a group that are not among those `seen` before.
fn checked<'a>(pass: &Pass<'_>, group: &'a Group, seen: &mut BTreeSet<&'a str>) -> Checked<'a> {
    let own = group.own.as_str();
    let reserved = |what| Problem::new("HostTaken", format!("{own} is {what}: give the app another name, or a domain"));
    let of_console = (own == project::host(edge::CONSOLE_LABEL, pass.config)).then(|| reserved("the console's host"));
    let of_buckets = (pass.config.bucket_host() == Some(own)).then(|| reserved("the host of buckets"));
    let mut hosts = vec![(own, of_console.or(of_buckets))];
    seen.insert(own);
    let further = group.domains.iter().map(String::as_str).filter(|host| seen.insert(*host));
    for (index, host) in further.enumerate().take(MOST + 1) {
        let over = format!("domains: an app can have at most {MOST} hosts; remove this one and all after it");
        let fault = validate::host(host, pass.config).err();
        hosts.push((host, if index == MOST { Some(Problem::new("TooManyHosts", over)) } else { fault }));
    }
    hosts
}

/// Gives a fault to each host that belongs to another project.
fn refuse_taken(pass: &Pass<'_>, all: &mut [Checked<'_>]) -> Step {
    // Below the platform's domain, only a site and an app whose name looks like a site's can want the same host.
    let below = format!(".{}", pass.config.routing.domain);
    let is_contested = |host: &str| host.strip_suffix(below.as_str()).is_none_or(|it| it.contains(sites::SEPARATOR));
    let open = all.iter().flatten().filter(|(host, fault)| fault.is_none() && is_contested(host));
    let asked = Vec::from_iter(open.map(|(host, _)| (*host).to_owned()));
    let taken = match &pass.observed.answers.taken_hosts {
        _ if asked.is_empty() => return Ok(()),
        Some(taken) => taken,
        None => return ask(Question::Hosts(asked)),
    };
    for (host, fault) in all.iter_mut().flatten().filter(|(host, _)| taken.iter().any(|other| other == host)) {
        *fault = Some(Problem::host_taken(host, "belongs to another project: remove it from one of the two"));
    }
    Ok(())
}

/// The Ingress or HTTPRoute that another routing mode has left in the project, until the edge has its hosts.
pub(super) fn former_routes<'a>(pass: &Pass<'a>) -> impl Iterator<Item = &'a Value> + use<'a> {
    let (observed, app) = (pass.observed, pass.app);
    observed.objects.iter().map(AsRef::as_ref).filter(move |live| observed.edge.takes_over(live, &app.metadata))
}

/// The hosts that are served already. The status remembers them if the Ingress is lost.
fn served<'a>(pass: &Pass<'a>) -> BTreeSet<&'a str> {
    let routes = pass.observed.edge.route.iter().map(AsRef::as_ref).chain(former_routes(pass));
    let told = pass.app.status.iter().flat_map(|status| &status.domains).filter(|domain| domain.served);
    routes.flat_map(edge::hosts_of).chain(told.map(|domain| domain.host.as_str())).collect()
}

pub(super) fn refused(host: &str, problem: Problem) -> DomainStatus {
    let (reason, message) = (Some(problem.reason.into()), Some(problem.message));
    DomainStatus { host: printable::line(host, 253), reason, message, ..DomainStatus::default() }
}

fn accepted(claim: &Claim<'_, '_>, is_routed: bool) -> DomainStatus {
    let (host, is_own, finding) = (claim.host, claim.host == claim.own, claim.find());
    let (served, records) = (is_routed && (claim.is_held || finding.is_proved), claim.records());
    let wanted = Vec::from_iter(records.iter().map(|one| format!("{} {} {}", one.name, one.r#type, one.value)));
    let mend = if wanted.is_empty() { "point it to the edge".into() } else { format!("set {}", wanted.join(" and ")) };
    let answer = finding.answer.as_deref().unwrap_or("nothing");
    let (reason, message) = match finding.state {
        DnsState::Ok => (None, claim.surplus_advice(&finding.surplus)),
        DnsState::Unknown => (None, (!served).then(|| format!("the DNS lookup of {host} has not finished yet"))),
        // Until a host is served, a missing record is only the next step.
        DnsState::Missing => (served.then_some("DnsMissing"), Some(format!("{host} has no DNS record: {mend}"))),
        DnsState::Wrong if finding.is_fronted => {
            (None, Some(format!("DNS resolves {host} to {answer}: unless that is your CDN or proxy, {mend}")))
        }
        DnsState::Wrong => (Some("DnsWrong"), Some(format!("DNS resolves {host} to {answer}: {mend}"))),
    };
    DomainStatus {
        host: host.into(),
        served,
        target: (!is_own).then(|| claim.own.into()),
        address: claim.pass.observed.edge.addresses.first().cloned(),
        dns: finding.state,
        answer: finding.answer,
        surplus_addresses: finding.surplus.iter().map(ToString::to_string).collect(),
        records,
        // The platform's own names are the administrator's, and a resolver inside the cluster may not know them.
        reason: reason.filter(|_| !is_own).map(Into::into),
        message,
        ..DomainStatus::default()
    }
}
