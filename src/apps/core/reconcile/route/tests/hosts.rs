//! Which hosts are served, with which certificates, and what is told of them.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::ByteString;
use serde_json::{Value, json};

use super::{EDGE, OWN, World, image};
use crate::api::{AppPhase, CertificateState, DnsState, DomainStatus};
use crate::edge::{self, CertificateRecord, HostRecords};

const HOST: &str = "www.shop.example";
const ELSEWHERE: &str = "198.51.100.9";

/// An answer of aliases, addresses, and texts in quotes.
fn answer(words: &[&str]) -> HostRecords {
    let mut found = HostRecords::default();
    for word in words {
        match (word.parse(), word.strip_prefix('"')) {
            (Ok(address), _) => found.addresses.push(address),
            (_, Some(text)) => found.texts.push(text.trim_end_matches('"').into()),
            _ => found.aliases.push((*word).into()),
        }
    }
    found
}

impl World {
    pub(super) fn resolves(&mut self, host: &str, words: &[&str]) -> Vec<String> {
        self.dns.insert(host.into(), answer(words));
        self.settle()
    }

    pub(super) fn records(&mut self, name: &str, end: Option<i64>, reason: Option<&str>) {
        let not_after = end.map(|second| Timestamp::from_second(second).unwrap());
        let record = CertificateRecord { not_after, reason: reason.map(Into::into), ..CertificateRecord::default() };
        self.observed.edge.certificates.insert(name.into(), record);
        self.settle();
    }

    pub(super) fn domain(&self, host: &str) -> &DomainStatus {
        self.status().domains.iter().find(|domain| domain.host == host).unwrap()
    }

    fn requests(&self) -> Value {
        serde_json::from_str(&self.annotation("Ingress", "certificates")).unwrap_or_default()
    }
}

#[test]
fn a_host_is_served_only_once_dns_names_its_project() {
    for (words, state, is_served) in [
        (&[OWN, EDGE][..], DnsState::Ok, true),
        (&["cdn.example", OWN], DnsState::Ok, true),
        (&[EDGE, "\"shop\""], DnsState::Ok, true),
        (&[ELSEWHERE, "\"shop\""], DnsState::Wrong, true),
        (&["\"shop\""], DnsState::Missing, true),
        (&[], DnsState::Missing, false),
        (&[EDGE], DnsState::Missing, false),
        (&[EDGE, "\"shop2\""], DnsState::Wrong, false),
        (&["other.apps.example", EDGE], DnsState::Wrong, false),
        (&[ELSEWHERE], DnsState::Wrong, false),
    ] {
        let mut world = World::running(json!({"domains": [HOST]}));
        assert_eq!((world.domain(HOST).dns, world.hosts().len()), (DnsState::Unknown, 1));
        world.resolves(HOST, words);
        assert_eq!((world.domain(HOST).dns, world.domain(HOST).served), (state, is_served), "{words:?}");
        assert_eq!([world.hosts().len() == 2, world.requests()[0]["host"] == HOST], [is_served; 2], "{words:?}");
    }
}

#[test]
fn a_served_host_outlasts_its_dns_its_ingress_and_a_restart_until_it_is_removed() {
    let mut world = World::running(json!({"domains": [HOST]}));
    world.resolves(HOST, &[OWN]);
    world.resolves(HOST, &[ELSEWHERE]);
    assert_eq!(world.domain(HOST).answer.as_deref(), Some("A 198.51.100.9"));
    world.dns.clear();
    assert_eq!(world.settle(), [""; 0]);
    world.observed.edge.route.clear();
    world.settle();
    assert_eq!(world.hosts(), [OWN, HOST]);
    assert_eq!(world.warnings, ["DnsWrong"]);
    for domains in [json!([]), json!([HOST])] {
        world.edit(json!({"domains": domains}));
        world.settle();
        assert_eq!(world.hosts(), [OWN]);
    }
}

#[test]
fn a_restored_host_needs_no_new_proof_however_late_its_route_comes_unless_another_project_has_it() {
    for (is_taken, is_served) in [(false, true), (true, false)] {
        let mut world = World::running(json!({"domains": [HOST], "exposure": "internal"}));
        let restored = DomainStatus { host: HOST.into(), restored: true, ..DomainStatus::default() };
        world.observed.app.status.as_mut().unwrap().domains = vec![restored];
        world.taken.extend(is_taken.then(|| HOST.to_owned()));
        world.resolves(HOST, &[EDGE]);
        assert!(!world.domain(HOST).served);
        world.edit(json!({"exposure": null}));
        world.settle();
        assert_eq!((world.domain(HOST).served, world.domain(HOST).restored), (is_served, false));
    }
}

#[test]
fn a_host_behind_a_cdn_is_no_trouble_while_its_text_names_the_project() {
    let mut world = World::running(json!({"domains": [HOST]}));
    world.resolves(HOST, &["cdn.example", ELSEWHERE, "\"shop\""]);
    world.records(edge::WILDCARD, Some(1000), None);
    world.records(&edge::certificate_name("shop", HOST), Some(1000), None);
    assert_eq!((&*world.conditions()[1], world.warnings.len()), ("DomainsReady True Served", 0));
    // A new leader has no answer yet.
    world.dns.clear();
    assert_eq!(world.settle(), [""; 0]);
    world.resolves(HOST, &["cdn.example", ELSEWHERE]);
    assert_eq!(world.warnings, ["DnsWrong"]);
}

#[test]
fn a_proved_host_that_leads_elsewhere_has_a_warning_once_its_certificate_fails() {
    let mut world = World::running(json!({"domains": [HOST], "tls": [{"host": HOST, "issuer": "acme"}]}));
    world.resolves(HOST, &[ELSEWHERE, "\"shop\""]);
    assert_eq!((world.domain(HOST).served, world.warnings.len()), (true, 0));
    world.records(&edge::certificate_name("shop", HOST), None, Some("Unreachable"));
    assert_eq!(world.warnings, ["Unreachable"]);
    assert_eq!(world.conditions()[1], "DomainsReady False Unreachable");
    assert!(world.domain(HOST).message.as_ref().unwrap().contains(ELSEWHERE));
}

#[test]
fn a_new_domain_of_the_platform_replaces_the_app_s_name_and_keeps_its_other_hosts() {
    let mut world = World::running(json!({"domains": [HOST]}));
    world.resolves(HOST, &[OWN, EDGE]);
    world.settings.config.routing.domain = "new.example".into();
    assert!(!world.settle().contains(&"Deployment".to_owned()));
    assert_eq!(world.hosts(), ["shop.new.example", HOST]);
    assert_eq!((world.domain(HOST).target.as_deref(), world.warnings.len()), (Some("shop.new.example"), 0));
}

#[test]
fn without_verification_and_below_localhost_a_host_needs_no_proof() {
    let mut world = World::running(json!({"domains": [HOST, "shop.localhost"]}));
    assert_eq!(world.hosts(), [OWN, "shop.localhost"]);
    world.settings.config.edge.verify_domains = false;
    world.settle();
    assert_eq!(world.hosts(), [OWN, HOST, "shop.localhost"]);
}

#[test]
fn an_apex_is_told_addresses_and_a_text_and_another_host_an_alias() {
    let mut world = World::running(json!({"domains": [HOST, "shop.example", "shop.co.uk"]}));
    let told = |world: &World, host: &str| {
        let records = world.domain(host).records.iter();
        Vec::from_iter(records.map(|one| format!("{} {} {}", one.name, one.r#type, one.value))).join(", ")
    };
    assert_eq!(told(&world, OWN), "*.apps.example A 192.0.2.1");
    assert_eq!(told(&world, HOST), "www.shop.example CNAME shop.apps.example");
    assert_eq!(told(&world, "shop.co.uk"), "shop.co.uk A 192.0.2.1, _shpyrd.shop.co.uk TXT shop");
    for (addresses, want) in [
        (&["2001:db8::1"][..], "AAAA 2001:db8::1"),
        (&["lb.example"], "ALIAS lb.example"),
        (&[], "ALIAS shop.apps.example"),
    ] {
        world.observed.edge.addresses = addresses.iter().map(|text| (*text).into()).collect();
        world.settle();
        assert_eq!(told(&world, "shop.example"), format!("shop.example {want}, _shpyrd.shop.example TXT shop"));
    }
}

#[test]
fn a_record_beside_the_right_one_is_named_and_the_host_is_still_served() {
    let mut world = World::running(json!({"domains": [HOST]}));
    for host in [OWN, HOST] {
        for (address, record) in [("2001:db8::1", "AAAA 2001:db8::1"), (ELSEWHERE, "A 198.51.100.9")] {
            world.resolves(host, &[EDGE, address, "\"shop\""]);
            let (domain, advice) = (world.domain(host), format!("DNS also resolves {host} to {record}: remove"));
            assert!(domain.served && domain.message.as_deref().unwrap().contains(&advice), "{domain:?}");
            // A restarted controller has no answer yet.
            let before = domain.clone();
            world.observed.answers.dns.get_or_insert_default().remove(host);
            world.settle();
            assert_eq!(*world.domain(host), before);
            world.observed.answers.dns = None;
        }
        world.resolves(host, &[EDGE, "\"shop\""]);
        assert!(!world.domain(host).message.as_deref().unwrap_or_default().contains("also resolves"));
    }
}

#[test]
fn addresses_that_rotate_cause_no_write() {
    let mut world = World::running(json!({"domains": [HOST]}));
    world.resolves(HOST, &["cdn.example", ELSEWHERE]);
    assert_eq!(world.resolves(HOST, &["cdn.example", "198.51.100.10"]), [""; 0]);
    for (address, is_first) in [(EDGE, true), (ELSEWHERE, false), (EDGE, false)] {
        world.dns.insert(HOST.into(), HostRecords { is_rotating: true, ..answer(&[address, "\"shop\""]) });
        assert_eq!((world.settle().is_empty(), world.domain(HOST).dns), (!is_first, DnsState::Ok));
    }
}

#[test]
fn each_bad_host_has_one_warning_and_harms_neither_the_others_nor_a_deploy() {
    let domains = ["no name`\u{1b}", "taken.example", "shpyrd.apps.example", "wrong.example", HOST, HOST, OWN];
    let mut world = World::new("edge", json!({"domains": domains, "tls": [{"host": "stray.example"}]}));
    world.taken.push("taken.example".into());
    world.dns.extend([("wrong.example".into(), answer(&[ELSEWHERE])), (HOST.into(), answer(&[OWN]))]);
    world.run();
    world.edit(json!({"image": image("2")}));
    world.run();
    assert_eq!(world.warnings, ["InvalidSpec", "HostTaken", "HostTaken", "DnsWrong", "InvalidTls"]);
    assert_eq!(world.conditions(), ["Ready True Running", "DomainsReady False InvalidSpec"]);
    assert_eq!((world.status().phase, world.status().live_release), (Some(AppPhase::Running), Some(2)));
    assert_eq!(world.hosts(), [OWN, HOST]);
    assert!(world.domain("shpyrd.apps.example").message.as_ref().unwrap().contains("the console's"));
    assert!(!world.status().domains[1].host.contains('\u{1b}'));
}

#[test]
fn the_hosts_beyond_the_limit_are_told_as_one() {
    let domains = Vec::from_iter((0..300).map(|number| format!("h{number}.localhost")));
    let world = World::running(json!({"domains": domains}));
    assert_eq!((world.hosts().len(), world.status().domains.len()), (201, 202));
    assert_eq!(world.warnings, ["TooManyHosts"]);
}

#[test]
fn a_certificate_is_listed_once_it_exists_and_a_failing_renewal_shows_before_its_end() {
    let (mut world, name) = (World::running(json!({"domains": [HOST]})), edge::certificate_name("shop", HOST));
    let told = |world: &World| {
        let condition = world.conditions()[1].replace("DomainsReady ", "");
        (world.domain(HOST).certificate, condition, world.routed("Ingress")["spec"]["tls"][0]["secretName"] == name)
    };
    world.records(edge::WILDCARD, Some(1000), None);
    assert_eq!(world.domain(OWN).certificate, Some(CertificateState::Wildcard));
    assert_eq!(told(&world), (None, "False WaitingForDns".into(), false));
    world.resolves(HOST, &[OWN]);
    assert_eq!(told(&world), (Some(CertificateState::Issuing), "False Issuing".into(), false));
    for (end, reason, state, condition) in [
        (None, Some("RateLimited"), CertificateState::Failed, "False RateLimited"),
        (Some(100), None, CertificateState::Ready, "True Served"),
        (Some(100), Some("Refused"), CertificateState::Ready, "False Refused"),
    ] {
        world.records(&name, end, reason);
        assert_eq!(told(&world), (Some(state), condition.into(), end.is_some()));
    }
    assert_eq!(world.plan().again, Some(Duration::from_secs(100)));
    world.second = 100;
    world.settle();
    assert_eq!(world.domain(HOST).certificate, Some(CertificateState::Failed));
    assert_eq!(world.warnings, ["RateLimited", "Refused", "Expired"]);
}

#[test]
fn a_request_names_the_source_of_its_host_and_the_version_of_a_secret() {
    let mut world = World::running(json!({"domains": ["a.localhost", "b.localhost"]}));
    let sources = |world: &World| {
        let requests = world.requests();
        Vec::from_iter(
            requests
                .as_array()
                .unwrap()
                .iter()
                .map(|one| format!("{} {}", super::text(&one["host"]), super::text(&one["issuer"]))),
        )
    };
    assert_eq!(sources(&world), ["a.localhost platform", "b.localhost platform"]);
    world.edit(json!({"tls": [{"host": OWN, "issuer": "acme"}, {"host": "b.localhost", "secretName": "own"}]}));
    for key in ["one", "two"] {
        let data = json!({"tls.key": ByteString(key.into())});
        world.put(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "own"}, "data": data}));
        let version = world.version.to_string();
        world.settle();
        assert_eq!(world.requests()[2]["version"], version);
    }
    assert_eq!(sources(&world), ["shop.apps.example acme", "a.localhost platform", "b.localhost secret"]);
    world.edit(json!({"tls": [{"host": "b.localhost", "secretName": "../other"}]}));
    world.settings.config.edge.wildcard = false;
    world.settle();
    assert_eq!(sources(&world), ["shop.apps.example platform", "a.localhost platform", "b.localhost platform"]);
    assert_eq!(world.warnings, ["InvalidTls"]);
}

#[test]
fn a_change_of_source_is_issuing_until_that_source_has_answered() {
    let mut world = World::running(json!({"domains": [HOST], "tls": [{"host": HOST, "issuer": "acme"}]}));
    world.resolves(HOST, &[OWN]);
    for (source, obtained_from, reason, want) in [
        ("platform", "platform", None, (CertificateState::Issuing, None)),
        ("cert-manager", "platform", Some("NotConfigured"), (CertificateState::Issuing, None)),
        ("acme", "platform", None, (CertificateState::Issuing, None)),
        ("acme", "platform", Some("Refused"), (CertificateState::Failed, Some("Refused"))),
        ("acme", "acme", None, (CertificateState::Ready, None)),
        ("acme", "acme", Some("Refused"), (CertificateState::Ready, Some("Refused"))),
    ] {
        let record = CertificateRecord {
            not_after: Timestamp::from_second(1000).ok(),
            reason: reason.map(Into::into),
            source: Some(source.into()),
            obtained_from: Some(obtained_from.into()),
            ..CertificateRecord::default()
        };
        let name = edge::certificate_name("shop", HOST);
        world.observed.edge.certificates.insert(name.clone(), record);
        world.settle();
        let domain = world.domain(HOST);
        assert_eq!((domain.certificate.unwrap(), domain.reason.as_deref()), want, "{source} {obtained_from}");
        assert_eq!(domain.source.as_deref(), Some("acme"));
        assert_eq!(world.routed("Ingress")["spec"]["tls"][0]["secretName"], name);
    }
}

#[test]
fn a_host_of_an_app_without_a_route_says_why() {
    let mut world = World::running(json!({"domains": [HOST]}));
    world.edit(json!({"exposure": "internal"}));
    world.resolves(HOST, &[OWN, EDGE]);
    assert_eq!(world.domain(HOST).message.as_deref(), Some("the app has no route: exposure is internal"));
}
