//! Which hosts of an App the edge serves. A host is served once DNS has proved it, and from then until it is removed.

use std::collections::BTreeSet;

use bko_base::printable;
use serde_json::Value;

use super::dns::{self, Claim};
use crate::api::{DnsState, DomainStatus};
use crate::marker::Subject;
use crate::reconcile::Question;
use crate::reconcile::context::{Pass, Step, ask};
use crate::validate::{self, Problem};
use crate::{edge, project};

/// Further hosts of one app. Each takes room in the App's status and in an annotation.
const MOST: usize = 200;

/// The status of each host, the platform's own first, without its certificate.
pub(super) fn judge(pass: &Pass<'_>, is_routed: bool) -> Step<Vec<DomainStatus>> {
    let own = project::host(pass.name, pass.config);
    let hosts = checked(pass, &own)?;
    let good = hosts.iter().filter(|(host, fault)| fault.is_none() && !dns::is_local(host));
    let asked = Vec::from_iter(good.map(|(host, _)| (*host).to_owned()));
    if !asked.is_empty() && pass.observed.answers.dns.is_none() {
        return ask(Question::Dns(asked));
    }
    let served = served(pass);
    // Its app may have no route for a long time after a restore, while its image is built again.
    let is_restored = |host: &str| pass.status.domains.iter().any(|old| old.restored && old.host == host);
    let is_held =
        |host: &str| host == own || served.contains(host) || is_restored(host) || !pass.config.edge.verify_domains;
    let proves = |host: &&str| Claim { pass, host, own: &own, is_held: is_held(host), proved: &[] }.proves_aliases();
    let proved = Vec::from_iter(asked.iter().map(String::as_str).filter(proves));
    let status = |(host, fault): (&str, Option<Problem>)| match fault {
        Some(problem) => refused(host, problem),
        None => {
            let status = accepted(&Claim { pass, host, own: &own, is_held: is_held(host), proved: &proved }, is_routed);
            DomainStatus { restored: is_restored(host) && !status.served, ..status }
        }
    };
    Ok(hosts.into_iter().map(status).collect())
}

/// Each host once, with what keeps it from being the app's.
fn checked<'a>(pass: &Pass<'a>, own: &'a str) -> Step<Vec<(&'a str, Option<Problem>)>> {
    let reserved = |what| Problem::new("HostTaken", format!("{own} is {what}: give the app another name, or a domain"));
    let of_console = (pass.name == edge::CONSOLE_LABEL).then(|| reserved("the console's host"));
    let of_buckets = (pass.config.bucket_host() == Some(own)).then(|| reserved("the host of buckets"));
    let (mut hosts, mut seen) = (vec![(own, of_console.or(of_buckets))], BTreeSet::from([own]));
    let further = pass.app.spec.domains.iter().map(String::as_str).filter(|host| seen.insert(host));
    for (index, host) in further.enumerate().take(MOST + 1) {
        let over = format!("domains: an app can have at most {MOST} hosts; remove this one and all after it");
        let fault = validate::host(host, pass.config).err();
        hosts.push((host, if index == MOST { Some(Problem::new("TooManyHosts", over)) } else { fault }));
    }
    let asked = Vec::from_iter(hosts[1..].iter().filter(|(_, fault)| fault.is_none()).map(|(host, _)| (*host).into()));
    let taken = match &pass.observed.answers.taken_hosts {
        _ if asked.is_empty() => return Ok(hosts),
        Some(taken) => taken,
        None => return ask(Question::Hosts(asked)),
    };
    for (host, fault) in hosts.iter_mut().filter(|(host, _)| taken.iter().any(|other| other == host)) {
        let message = Subject::Host(host).message("belongs to another project: remove it from one of the two");
        *fault = Some(Problem::new("HostTaken", message));
    }
    Ok(hosts)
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
        DnsState::Ok => (None, claim.surplus_advice(&finding.addresses)),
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
        records,
        // The platform's own names are the administrator's, and a resolver inside the cluster may not know them.
        reason: reason.filter(|_| !is_own).map(Into::into),
        message,
        ..DomainStatus::default()
    }
}
