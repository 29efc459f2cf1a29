//! Dialects and failures, made by a proxy before a real registry.

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::{Duration, Instant};

use bko_testkit::http_proxy::{Fault, Seen};

use super::*;

/// Spoils the first request that `picked` accepts.
fn once(proxy: &HttpProxy, picked: fn(&Seen) -> bool, fault: Fault) {
    let count = AtomicUsize::new(0);
    proxy.set(move |seen| if picked(seen) && count.fetch_add(1, SeqCst) == 0 { fault.clone() } else { Fault::None });
}

fn writes(proxy: &HttpProxy) -> usize {
    proxy.seen().iter().filter(|seen| seen.method.starts_with('P')).count()
}

#[tokio::test]
async fn neither_head_nor_the_digest_header_is_needed() {
    let (client, (proxy, to)) = (anonymous(), proxied(Kind::Distribution3, "dialects"));
    for (tag, head) in [("1", Fault::Status(405)), ("2", Fault::DropHeader("docker-content-digest"))] {
        proxy.set(
            move |seen| if seen.method == "HEAD" { head.clone() } else { Fault::DropHeader("docker-content-digest") },
        );
        assert_eq!(client.find(&to.tagged(tag).unwrap()).await.unwrap(), None);
        let bytes = artifact(&client, &to, tag).await.to_bytes();
        client.publish(&to, tag, IMAGE_MANIFEST, bytes.clone().into()).await.unwrap();
        assert_eq!(client.resolve(&to.tagged(tag).unwrap()).await.unwrap(), Digest::of(&bytes));
    }
}

#[tokio::test]
async fn retry_after_is_obeyed_or_handed_to_the_caller() {
    let (client, (proxy, to)) = (anonymous(), proxied(Kind::Referrers, "throttled"));
    let reference = to.at(&tagged(&client, &to, "1", "x").await.digest);
    let throttle = |seconds: &str| Fault::Answer(429, vec![("retry-after", seconds.into())], String::new());
    once(&proxy, |_| true, throttle("1"));
    let begin = Instant::now();
    client.resolve(&reference).await.unwrap();
    assert!(begin.elapsed() >= Duration::from_secs(1));
    once(&proxy, |_| true, throttle("3600"));
    let error = client.resolve(&reference).await.unwrap_err();
    assert_eq!((error.class(), error.retry_after()), (Class::Passing, Some(Duration::from_secs(3600))));
}

#[tokio::test]
async fn a_cut_blob_is_resumed_and_a_changed_one_refused() {
    let (client, (proxy, to)) = (anonymous(), proxied(Kind::Distribution3, "cut"));
    let content: String = (0..2000).map(|n| format!("{n:05}")).collect();
    once(&proxy, |seen| seen.method == "PUT", Fault::Disconnect);
    let pinned = to.at(&tagged(&client, &to, "1", &content).await.digest);
    let layer = Descriptor::of("text/plain", content.as_bytes());
    proxy.set(|_| Fault::CutAfter(1000));
    assert_eq!(client.blob(&to, &layer, 1 << 20).await.unwrap(), content);
    let copy = repository(Kind::Distribution3, "cut-copy");
    client.copy(&pinned, &copy.tagged("1").unwrap()).await.unwrap();
    assert_eq!(client.blob(&copy, &layer, 1 << 20).await.unwrap(), content);
    proxy
        .set(|seen| if seen.headers.contains_key("range") { Fault::DropHeader("range") } else { Fault::CutAfter(999) });
    assert_eq!(client.blob(&to, &layer, 1 << 20).await.unwrap(), content, "from a registry without ranges");
    proxy.set(|_| Fault::Corrupt);
    assert!(matches!(client.blob(&to, &layer, 1 << 20).await, Err(Error::Mismatch { .. })));
    assert!(matches!(client.manifest(&pinned).await, Err(Error::Mismatch { .. })));
    let spoiled = repository(Kind::Distribution3, "spoiled-copy").tagged("1").unwrap();
    proxy.set(|seen| if seen.path.contains("/blobs/") { Fault::Corrupt } else { Fault::None });
    assert!(matches!(client.copy(&pinned, &spoiled).await, Err(Error::Mismatch { .. })));
    proxy.set(|_| Fault::Answer(200, vec![], " ".repeat((4 << 20) + 1)));
    assert!(matches!(client.blob(&to, &layer, 1 << 20).await, Err(Error::Invalid { .. })));
    assert!(client.manifest(&pinned).await.unwrap_err().to_string().contains("over 4 MiB"));
}

#[tokio::test]
async fn only_a_404_means_free_or_none() {
    let client = Client::new(Settings { attempts: 1, ..Settings::default() }, Credentials::default()).unwrap();
    let (proxy, to) = proxied(Kind::Distribution3, "doubt");
    let manifest = artifact(&client, &to, "x").await;
    let digest = put(&client, &to, None, &manifest).await.digest;
    let (before, page) = (writes(&proxy), Fault::Answer(200, vec![("content-type", "text/html".into())], "<p>".into()));
    for fault in [401, 403, 429, 500].map(Fault::Status).into_iter().chain([Fault::Disconnect, page]) {
        for part in ["/manifests/1", "/referrers/", "/manifests/sha256-"] {
            // Any other answer than an index leads on to the tag.
            if part == "/referrers/" && matches!(fault, Fault::Answer(200, ..)) {
                continue;
            }
            let spoil = fault.clone();
            proxy.set(
                move |seen| if seen.method == "GET" && seen.path.contains(part) { spoil.clone() } else { Fault::None },
            );
            let error = match part {
                "/manifests/1" => client.publish(&to, "1", IMAGE_MANIFEST, manifest.to_bytes().into()).await.err(),
                _ => client.referrers(&to, &digest).await.err(),
            };
            assert_eq!(error.map(|error| error.class()), Some(Class::Passing), "{fault:?} at {part}");
        }
    }
    assert_eq!(writes(&proxy), before);
}

#[tokio::test]
async fn a_tag_that_moves_between_any_two_requests_changes_nothing() {
    let (client, direct) = (anonymous(), repository(Kind::Referrers, "moving"));
    let other = artifact(&client, &direct, "other").await;
    for moment in 1.. {
        let root = tagged(&client, &direct, "1", "first").await;
        attach(&client, &direct, &root, "signature").await;
        let (proxy, from) = proxied(Kind::Referrers, "moving");
        let (count, runtime) = (AtomicUsize::new(0), tokio::runtime::Handle::current());
        let (mover, direct, other) = (client.clone(), direct.clone(), other.clone());
        proxy.set(move |_| {
            if count.fetch_add(1, SeqCst) == moment {
                runtime.block_on(put(&mover, &direct, Some("1"), &other));
            }
            Fault::None
        });
        let to = repository(Kind::Distribution3, &format!("moved-{moment}")).tagged("1").unwrap();
        assert_eq!(client.copy(&from.tagged("1").unwrap(), &to).await.unwrap().attachments, 1);
        assert_eq!(client.resolve(&to).await.unwrap(), root.digest, "moved before request {moment}");
        if proxy.seen().len() <= moment {
            return assert!(moment > 5);
        }
    }
}

#[tokio::test]
async fn a_broken_copy_has_no_tag_and_a_repeated_one_writes_nothing() {
    let client = Client::new(Settings { concurrency: 1, ..Settings::default() }, Credentials::default()).unwrap();
    let (proxy, from) = proxied(Kind::Distribution3, "again");
    let root = tagged(&client, &from, "1", "x").await;
    attach(&client, &from, &root, "signature").await;
    tagged(&client, &from, &format!("sha256-{}.sig", root.digest.hex()), "signature").await;
    let (from, to) = (from.at(&root.digest), format!("{from}-copy:1").parse().unwrap());
    once(&proxy, |seen| seen.method == "PUT" && seen.path.contains("/sha256-"), Fault::Status(403));
    client.copy(&from, &to).await.unwrap_err();
    assert_eq!(client.find(&to).await.unwrap(), None);
    client.copy(&from, &to).await.unwrap();
    assert_eq!(client.referrers(&to.repository, &root.digest).await.unwrap().len(), 1);
    let before = writes(&proxy);
    client.copy(&from, &to).await.unwrap();
    assert_eq!(writes(&proxy), before);
}

#[tokio::test]
async fn a_list_is_read_to_its_last_page() {
    let (client, (proxy, to)) = (anonymous(), proxied(Kind::Distribution3, "pages"));
    for tag in ["1", "2", "3"] {
        tagged(&client, &to, tag, "x").await;
    }
    once(&proxy, |_| true, Fault::Answer(307, vec![("location", "?n=1".into())], String::new()));
    assert_eq!(client.tags(&to).await.unwrap(), ["1", "2", "3"]);
    assert!(proxy.seen().iter().any(|seen| seen.path.contains("last=2")));
}
