//! Packages in real registries, beside `oras` and `skopeo`.

use std::sync::{Condvar, Mutex};

use bko_delivery::package::fetch;
use bko_testkit::http_proxy::{Fault, HttpProxy};
use bko_testkit::registries::{Kind, Registry};
use bko_testkit::service::program;
use serde_json::json;

use super::{command, image, pkg, shell};
use bko_testkit::desk::{Outcome, Source, bko, run};

async fn round_trip(kind: Kind) {
    let (registry, work) = (Registry::shared(kind), tempfile::tempdir().unwrap());
    let (prefix, source) = (registry.prefix(), Source::batch("trip", "1.0.0+a", "${REGISTRY}/trip-image:${VERSION}"));
    source.write(&format!("src/{}é", "long".repeat(40)), "x");
    let ours = |line: &str| run(command(work.path(), line).envs(registry.environment()).env("DK_REGISTRY", &prefix));
    let push = format!("push -o json {}", source.path().display());
    ours(&push).fails(1, &["cannot resolve the image", "trip-image:1.0.0_a", "--build"]);
    let pinned = image(registry, &format!("{prefix}/trip-image:1.0.0_a"), "first").await;
    let pushed = ours(&push).ok().json();
    assert_eq!(pushed["image"], format!("{prefix}/trip-image@{pinned}"));
    assert_eq!([&pushed["changed"], &ours(&push).ok().json()["changed"]], [true, false]);
    assert_eq!(ours(&format!("inspect {prefix}/sales/trip")).ok().stdout, "1.0.0+a\n");

    let plain = registry.ca().is_none();
    for (tool, line) in [
        ("oras", format!("cp --from-plain-http={plain} --to-oci-layout {prefix}/sales/trip:1.0.0_a oras:1")),
        ("oras", format!("cp --to-plain-http={plain} --from-oci-layout oras:1 {prefix}/trip-oras:1")),
        (
            "skopeo",
            format!("--insecure-policy copy --src-tls-verify=false docker://{prefix}/sales/trip:1.0.0_a oci:skopeo:1"),
        ),
        (
            "skopeo",
            format!("--insecure-policy copy --dest-tls-verify=false oci:skopeo:1 docker://{prefix}/trip-skopeo:1"),
        ),
    ] {
        run(program(tool).current_dir(&work).envs(registry.environment()).args(line.split(' '))).ok();
    }
    for tool in ["oras", "skopeo"] {
        assert_eq!(ours(&format!("pull -o json {prefix}/trip-{tool}:1 out")).ok().json()["digest"], pushed["digest"]);
        shell(work.path(), &format!("diff -r -x store out {:?}; rm -r out", source.path()));
    }
    assert_eq!(ours(&format!("push oras -o json --registry {prefix}/again")).ok().json()["digest"], pushed["digest"]);

    image(registry, &format!("{prefix}/trip-image:1.0.0_a"), "second").await;
    let refused = ours(&push).fails(5, &[pushed["digest"].as_str().unwrap()]);
    assert_eq!(refused.stderr.matches("sha256:").count(), 2, "{refused:?}");
    assert_eq!(ours(&format!("inspect -o json {prefix}/sales/trip:1.0.0+a")).ok().json()["image"], pushed["image"]);
    ours(&format!("inspect {prefix}/trip-image:1.0.0_a")).fails(1, &["not a package"]);
}

#[tokio::test]
#[ignore = "make test-full PART=variants"]
async fn in_variants_distribution_2() {
    round_trip(Kind::Distribution2).await;
}

#[tokio::test]
async fn distribution_3() {
    round_trip(Kind::Distribution3).await;
}

#[tokio::test]
#[ignore = "make test-full PART=variants"]
async fn in_variants_gitea() {
    round_trip(Kind::Gitea).await;
}

#[tokio::test]
async fn go_containerregistry() {
    round_trip(Kind::Referrers).await;
}

#[test]
fn inspect_shows_versions_and_signers_and_fetches_no_content() {
    let (proxy, source) = (HttpProxy::start(&Registry::shared(Kind::Referrers).url()), Source::new("shown", "1.10.0"));
    source.push(bko(), &proxy.host(), &[]);
    let pushed = source.push(bko(), &proxy.host(), &["--package-version", "1.9.0"]);
    let (inspect, before) = (format!("inspect -o json {}", pushed.reference), proxy.seen().len());
    source.push(bko(), &proxy.host(), &[]);
    let shown = pkg(source.path(), &inspect).ok().json();
    assert_eq!((&shown["version"], &shown["unverifiedSigners"]), (&json!("1.9.0"), &json!([])));
    let seen = proxy.seen().split_off(before);
    assert!(seen.iter().all(|request| ["GET", "HEAD"].contains(&request.method.as_str())));
    assert_eq!(seen.iter().filter(|request| request.path.contains("/blobs/")).count(), 2);

    source.write("key", rcgen::KeyPair::generate().unwrap().serialize_pem());
    for form in ["bundle", "sig"] {
        pkg(source.path(), &format!("sign {} --key key --form {form}", pushed.reference)).ok();
    }
    assert_eq!(pkg(source.path(), &inspect).ok().json()["unverifiedSigners"].as_array().unwrap().len(), 2);
    assert_eq!(pkg(source.path(), &format!("inspect {}", pushed.repository)).ok().stdout, "1.9.0\n1.10.0\n");
    proxy.set(|request| if request.path.contains("/referrers/") { Fault::Status(403) } else { Fault::None });
    pkg(source.path(), &inspect).fails(1, &["403"]);
}

/// No farm is configured here, so an attempt to build fails.
#[tokio::test]
async fn the_image_of_a_published_version_is_not_built_again() {
    let (registry, source) = (Registry::shared(Kind::Referrers), Source::batch("once", "1.0.0", "${REGISTRY}/once:1"));
    let push = |flags| pkg(source.path(), &format!("push --registry {} --build {flags}", registry.prefix()));
    push("-- --no-such-option").fails(2, &["--no-such-option", "no package was pushed"]);
    push("--image ${REGISTRY}/sales/once:${VERSION}").fails(2, &["would both be"]);
    image(registry, &format!("{}/once:1", registry.prefix()), "once").await;
    let pushed = source.push(bko(), &registry.prefix(), &[]);
    assert_eq!(push("").fails(0, &["not built again"]).stdout.trim(), pushed.reference);
    push("..").fails(5, &[&pushed.digest, "other files"]);
    source.write("new", "");
    push("").fails(5, &[&pushed.digest]);
}

/// Pushes different packages as one version, all at once.
fn race(source: &Source, host: &str, count: usize) -> Vec<Outcome> {
    std::thread::scope(|scope| {
        let push =
            |number| scope.spawn(move || pkg(source.path(), &format!("push --registry {host} --revision {number}")));
        (0..count).map(push).collect::<Vec<_>>().into_iter().map(|thread| thread.join().unwrap()).collect()
    })
}

/// Registries have no conditional write, so a push can succeed and lose the tag later. Its next push tells.
#[tokio::test]
#[ignore = "make test-full PART=variants"]
async fn in_variants_of_fifty_pushes_one_keeps_the_tag_and_every_reported_digest_stays() {
    let (registry, source) = (Registry::shared(Kind::Referrers), Source::new("fifty", "1.0.0"));
    let (client, outcomes) = (registry.client(), race(&source, &registry.host(), 50));
    let tagged = fetch(&client, &format!("{}/sales/fifty:1.0.0", registry.host()).parse().unwrap()).await.unwrap();
    eprintln!("{} of 50 were refused at once", outcomes.iter().filter(|outcome| outcome.code == 5).count());
    assert_eq!(outcomes.iter().filter(|outcome| outcome.stdout.contains(&tagged.digest)).count(), 1, "{outcomes:?}");
    for (number, outcome) in outcomes.into_iter().enumerate() {
        if outcome.code != 0 {
            assert_eq!(outcome.fails(5, &[]).stderr.matches("sha256:").count(), 2);
            continue;
        }
        let reported = fetch(&client, &outcome.stdout.trim().parse().unwrap()).await.unwrap();
        assert_eq!(reported.build_info.git_commit, Some(number.to_string()));
        if reported != tagged {
            let again = pkg(source.path(), &format!("push --registry {} --revision {number}", registry.host()));
            again.fails(5, &[&tagged.digest, &reported.digest]);
        }
    }
}

#[test]
fn of_pushes_that_all_found_the_tag_free_each_loser_knows() {
    const COUNT: usize = 3;
    let (proxy, source) = (HttpProxy::start(&Registry::shared(Kind::Referrers).url()), Source::new("tie", "1.0.0"));
    let (arrived, changed) = (Mutex::new([0, 0]), Condvar::new());
    // Nobody writes the tag before all want to, and nobody reads it back before all have written.
    proxy.set(move |request| {
        let mut arrived = arrived.lock().unwrap();
        if request.path.ends_with("/manifests/1.0.0") && (request.method == "PUT" || arrived[0] >= COUNT) {
            let step = usize::from(request.method != "PUT");
            arrived[step] += 1;
            changed.notify_all();
            drop(changed.wait_timeout_while(arrived, bko_testkit::DEADLINE, |arrived| arrived[step] < COUNT));
        }
        Fault::None
    });
    let mut outcomes = race(&source, &proxy.host(), COUNT);
    outcomes.sort_by_key(|outcome| outcome.code);
    let winner = outcomes.remove(0).ok().stdout;
    for loser in outcomes {
        loser.fails(5, &[winner.trim().split_once('@').unwrap().1]);
    }
}

#[test]
fn a_stale_mirror_hides_no_signature() {
    let host = Registry::shared(Kind::Referrers).host();
    for form in ["bundle", "sig"] {
        let source = Source::new(&format!("stale-{form}"), "1.0.0");
        let reference = source.push(bko(), &host, &[]).reference;
        let ok = |line: String| pkg(source.path(), &line).ok();
        let sign = || {
            let key = rcgen::KeyPair::generate().unwrap();
            source.write("key", key.serialize_pem()).write("public", key.public_key_pem());
            ok(format!("sign {reference} --key key --form {form}"));
        };
        sign();
        ok(format!("copy {reference} {host}/mirror/sales/stale-{form}"));
        sign();
        let mirror = format!("--registry-mirror {host}={host}/mirror");
        ok(format!("verify {reference} --key public {mirror}"));
        ok(format!("copy {reference} {host}/fresh-{form} {mirror}"));
        ok(format!("verify {host}/fresh-{form}:1.0.0 --key public"));
    }
}

#[tokio::test]
async fn a_stale_mirror_does_not_choose_the_image() {
    let registry = Registry::shared(Kind::Referrers);
    let (host, source) = (registry.host(), Source::batch("moved", "1.0.0", "${REGISTRY}/moved-image:1"));
    image(registry, &format!("{host}/mirror/moved-image:1"), "stale").await;
    let fresh = image(registry, &format!("{host}/moved-image:1"), "fresh").await;
    let pushed = pkg(source.path(), &format!("push -o json --registry {host} --registry-mirror {host}={host}/mirror"));
    assert_eq!(pushed.ok().json()["image"], format!("{host}/moved-image@{fresh}"));
}
