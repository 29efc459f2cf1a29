//! Certificates that somebody else makes: what is told of them.

use bko_core::certificate::{Layout, SecretFault, misplaced, provided};
use bko_farm_core::bundle::bundle;

use super::*;

fn gaps(change: impl FnOnce(&mut SecretData), at: Timestamp) -> Vec<SecretFault> {
    let (specs, outcomes) = fresh(&["a.example"]);
    let mut live = written(&outcomes);
    change(&mut live.get_mut(&key_of(spec(&specs, "daemon"))).unwrap().data);
    provided(&specs, &live, Layout::Pem, at)
}

fn told(gaps: &[SecretFault]) -> Vec<(bool, &str)> {
    assert!(gaps.iter().all(|gap| gap.hint.starts_with("create it with:\n")), "{gaps:?}");
    gaps.iter().map(|gap| (gap.fatal, gap.why.as_str())).collect()
}

#[test]
fn what_is_as_wanted_is_not_spoken_of_and_the_authority_is_nobody_s_business() {
    assert_eq!(gaps(|_| {}, now()), []);
    let (specs, outcomes) = fresh(&["a.example"]);
    let mut live = written(&outcomes);
    live.remove(&key_of(spec(&specs, "ca")));
    assert_eq!(provided(&specs, &live, Layout::Pem, now()), []);
}

#[test]
fn what_cannot_work_is_fatal_and_what_will_end_is_told() {
    let (_, other) = fresh(&["a.example"]);
    let other = data(&other, "daemon").clone();
    let cases: [(&str, bool, Vec<SecretFault>); 6] = [
        ("key \"cert.pem\" is missing", true, gaps(|data| drop(data.remove("cert.pem")), now())),
        ("key \"key.pem\" is missing", true, gaps(|data| drop(data.remove("key.pem")), now())),
        (
            "its private key belongs to another certificate",
            true,
            gaps(|data| data.insert("key.pem", other.get("key.pem").unwrap()), now()),
        ),
        (
            "has keys of cert-manager (certs.layout=tls); expected \"ca.pem\", \"cert.pem\" and \"key.pem\"",
            true,
            gaps(
                |data| *data = renamed(data, &[("ca.pem", "ca.crt"), ("cert.pem", "tls.crt"), ("key.pem", "tls.key")]),
                now(),
            ),
        ),
        ("another authority signed it", false, gaps(|data| data.insert("ca.pem", other.get("ca.pem").unwrap()), now())),
        ("key \"ca.pem\" contains no PEM certificate", true, gaps(|data| data.insert("ca.pem", "nothing"), now())),
    ];
    for (why, fatal, gaps) in &cases {
        assert_eq!(told(gaps), [(*fatal, *why)]);
    }
    let ended = gaps(|_| {}, after(400));
    assert!(told(&ended).iter().all(|(fatal, why)| *fatal && why.starts_with("it expired at")), "{ended:?}");
    let ending = gaps(|_| {}, after(340));
    assert!(told(&ending).iter().all(|(fatal, why)| !fatal && why.starts_with("it expires at")), "{ending:?}");
}

#[test]
fn keys_of_cert_manager_are_wanted_where_that_is_said_and_never_overlooked() {
    let (specs, outcomes) = fresh(&["a.example"]);
    let names = [("ca.pem", "ca.crt"), ("cert.pem", "tls.crt"), ("key.pem", "tls.key")];
    let (pem, mut tls) = (written(&outcomes), written(&outcomes));
    for spec in specs.iter().filter(|spec| !spec.is_authority()) {
        let secret = tls.get_mut(&key_of(spec)).unwrap();
        secret.data = renamed(&secret.data, &names);
    }
    assert_eq!(provided(&specs, &tls, Layout::Tls, now()), []);
    let gaps = provided(&specs, &pem, Layout::Tls, now());
    let why = "has keys in the usual form (certs.layout=pem); expected \"ca.crt\", \"tls.crt\" and \"tls.key\"";
    assert!(!gaps.is_empty() && told(&gaps).iter().all(|(_, said)| *said == why), "{gaps:?}");
    assert!(gaps.iter().all(|gap| gap.hint.contains("--from-file=tls.crt")), "{gaps:?}");
    // An installation that makes its own would start daemons that find none of their keys.
    assert_eq!(misplaced(&specs, &pem), []);
    let gaps = misplaced(&specs, &tls);
    assert!(!gaps.is_empty() && gaps.iter().all(|gap| gap.fatal), "{gaps:?}");
    assert!(gaps[0].hint.contains("--set certs.layout=tls"), "{gaps:?}");
}

/// The commands are those that a shell takes: up to the signature, which is another's to give.
#[test]
#[ignore = "needs openssl; run make test"]
fn a_gap_comes_with_commands_that_make_what_is_wanted() {
    let (_, outcomes) = fresh(&["a.example"]);
    let wanted = specs(&["a.example", "b.example"]);
    let gaps = provided(&wanted, &written(&outcomes), Layout::Pem, now());
    assert_eq!(told(&gaps), [(false, "it does not cover *.b.example")]);
    assert_eq!(gaps[0].secret, "buildkit-builds/buildkit-daemon-certs");
    let dir = tempfile::tempdir().unwrap();
    let request = gaps[0].hint.lines().find(|line| line.contains("openssl req")).unwrap();
    let made = Command::new("sh").args(["-c", request]).current_dir(dir.path()).output().unwrap();
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    let path = |name: &str| dir.path().join(name).to_str().unwrap().to_owned();
    std::fs::write(path("ca.pem"), data(&outcomes, "ca").get("ca.pem").unwrap()).unwrap();
    std::fs::write(path("ca-key.pem"), data(&outcomes, "ca").get("ca-key.pem").unwrap()).unwrap();
    openssl(&format!(
        "x509 -req -in {} -CA {} -CAkey {} -CAcreateserial -days 3650 -copy_extensions copyall \
         -out {}",
        path("request.csr"),
        path("ca.pem"),
        path("ca-key.pem"),
        path("cert.pem"),
    ));
    let read = |name: &str| (name.to_owned(), std::fs::read(path(name)).unwrap());
    let secret: SecretData = ["ca.pem", "cert.pem", "key.pem"].into_iter().map(read).collect();
    let mut live = written(&outcomes);
    live.insert(key_of(spec(&wanted, "daemon")), LiveSecret { data: secret, ..LiveSecret::default() });
    assert_eq!(provided(&wanted, &live, Layout::Pem, now()), []);
}

#[test]
fn a_secret_that_is_missing_is_fatal_unless_it_is_optional() {
    let all = parse(&bundle().unwrap().certificates, &["a.example"]).unwrap();
    let gaps = provided(&all, &LiveSecrets::new(), Layout::Pem, now());
    let secrets: Vec<_> = gaps.iter().map(|gap| (gap.fatal, gap.secret.as_str())).collect();
    assert_eq!(
        secrets,
        [(true, "buildkit-builds/buildkit-client-certs"), (true, "buildkit-builds/buildkit-daemon-certs")]
    );
    assert!(gaps[0].hint.contains("kubectl --namespace buildkit-builds create secret generic buildkit-client-certs"));
}
