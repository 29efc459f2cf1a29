//! The work queue on paused time, and a cache against a scripted API server.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_runtime::queue::{Key, Next, Queue};
use bko_runtime::watches::{Cache, Signal, Source};
use futures::{FutureExt as _, StreamExt as _};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt as _;
use kube::client::Body;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// When each pass begins, in ms. Two run at once, each takes 100 ms, and `outcome` gets its number.
async fn passes(adds: &[(u64, &str)], outcome: fn(usize) -> Next) -> String {
    let (queue, start, begun) = (Queue::default(), Instant::now(), Mutex::new(Vec::new()));
    let work = |key: Key| {
        let mut begun = begun.lock().unwrap();
        begun.push(format!("{key}@{}", start.elapsed().as_millis()));
        let number = begun.len();
        sleep(Duration::from_millis(100)).map(move |()| outcome(number)).boxed()
    };
    let add = async {
        for (at, name) in adds {
            sleep_until(start + Duration::from_millis(*at)).await;
            queue.add(Key::new("", *name));
        }
    };
    let _ = tokio::join!(timeout(Duration::from_secs(600), queue.run(2, &work)), add);
    begun.into_inner().unwrap().join(" ")
}

#[tokio::test(start_paused = true)]
async fn passes_are_bounded_and_those_of_one_object_never_overlap() {
    let adds = [(10, "a"), (20, "a"), (30, "a"), (40, "b"), (50, "c"), (60, "c")];
    assert_eq!(passes(&adds, |_| Next::Done).await, "a@10 b@40 c@110 a@140");
}

#[tokio::test(start_paused = true)]
async fn failures_and_panics_back_off_and_a_change_replaces_the_timer() {
    let outcome = |number| match number {
        1 | 4 => Next::Retry,
        2 => panic!("a bad object"),
        3 => Next::After(Duration::from_secs(60)),
        5 => Next::After(Duration::from_secs(1)),
        _ => Next::Done,
    };
    assert_eq!(passes(&[(100, "a"), (5000, "a")], outcome).await, "a@100 a@400 a@900 a@5000 a@5300 a@6400");
}

/// Gives these answers in order, and then none.
fn scripted(answers: Vec<(u16, Value)>) -> kube::Client {
    let mut answers = VecDeque::from(answers);
    let service = tower::service_fn(move |_: http::Request<Body>| {
        let answer = answers.pop_front();
        async move {
            let Some((code, body)) = answer else { return std::future::pending().await };
            let body = Body::from(format!("{body}\n").into_bytes());
            Ok::<_, Infallible>(http::Response::builder().status(code).body(body).unwrap())
        }
    });
    kube::Client::new(service, "n")
}

#[tokio::test(start_paused = true)]
async fn a_new_list_announces_what_changed_while_the_watch_was_broken() {
    let map = |name: &str, version: &str, app: &str| json!({"metadata": {"namespace": "n", "name": name, "resourceVersion": version, "labels": {"app": app}}});
    let list = |items: &[Value]| (200, json!({"metadata": {"resourceVersion": "9"}, "items": items}));
    let status = |code: u16| json!({"kind": "Status", "status": "Failure", "code": code});
    let mut unreadable = map("bad", "1", "x");
    unreadable["data"] = 5.into();
    let client = scripted(vec![
        (403, status(403)),
        list(&[unreadable, map("gone", "2", "x"), map("moved", "3", "x"), map("same", "4", "x")]),
        (200, json!({"type": "ERROR", "object": status(410)})),
        list(&[map("moved", "5", "y"), map("same", "4", "x")]),
    ]);
    let cache = Cache::<ConfigMap>::new(Source { index: Some("app"), ..Source::of::<ConfigMap>() });
    let names = |app| cache.indexed("n", app).iter().map(|map| map.name_any()).collect::<Vec<_>>().join(" ");
    let mut watch = cache.watch(&client, Some("n"));
    assert_eq!([watch.next().await, watch.next().await], [Some(Signal::Forbidden), Some(Signal::Filled)]);
    assert_eq!(names("x"), "gone moved same");

    let changes = Arc::new(Mutex::new(Vec::new()));
    let noted = Arc::clone(&changes);
    cache.on_change(move |old, new| noted.lock().unwrap().push((old.unwrap().name_any(), new.is_some())));
    assert!(timeout(Duration::from_secs(120), watch.next()).await.is_err());
    drop(cache.watch(&client, Some("another")));
    assert_eq!([names("x"), names("y")], ["same", "moved"]);
    drop(watch);
    assert!(cache.all().is_empty());
    assert_eq!(*changes.lock().unwrap(), [("gone".to_owned(), false), ("moved".to_owned(), true)]);
}
