//! The timers of a leader election, on paused time against a scripted API server.

use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_base::clock::Clock;
use bko_runtime::election::ElectionArgs;
use bko_runtime::lease;
use clap::Parser;
use http::{Method, Request, Response};
use kube::client::Body;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

#[derive(Parser)]
struct Flags {
    #[command(flatten)]
    election: ElectionArgs,
}

/// The API server answers the claim and two renewals, and then nothing. Returns the duration that the
/// Lease states, the seconds of these three writes, and the second at which the leader steps down.
async fn term(flags: &[&str]) -> (Value, Vec<u64>, u64) {
    let (start, writes) = (Instant::now(), Arc::new(Mutex::new(Vec::new())));
    let noted = writes.clone();
    let server = tower::service_fn(move |request: Request<Body>| {
        let writes = noted.clone();
        async move {
            let is_watch = request.uri().query().is_some_and(|query| query.contains("watch=true"));
            if is_watch || writes.lock().unwrap().len() == 3 {
                std::future::pending::<()>().await;
            }
            let answer = if request.method() == Method::GET {
                json!({"metadata": {"resourceVersion": "1"}, "items": []})
            } else {
                let lease: Value = serde_json::from_slice(&request.into_body().collect_bytes().await.unwrap()).unwrap();
                writes.lock().unwrap().push((start.elapsed().as_secs(), lease["spec"]["leaseDurationSeconds"].clone()));
                lease
            };
            Ok::<_, Infallible>(Response::new(Body::from(answer.to_string().into_bytes())))
        }
    });
    let timing = Flags::parse_from(["server"].iter().chain(flags)).election.timing().unwrap();
    let config =
        lease::Config { namespace: "a".into(), name: "b".into(), identity: "c".into(), clock: Clock::default() };
    let (sender, mut leading) = watch::channel(false);
    let run = lease::run(kube::Client::new(server, "a"), config, timing, sender, CancellationToken::new());
    let watched = async {
        leading.wait_for(|leads| *leads).await.unwrap();
        leading.wait_for(|leads| !leads).await.unwrap();
    };
    tokio::select! {
        () = run => panic!("the election has ended"),
        ended = tokio::time::timeout(Duration::from_secs(3600), watched) => ended.unwrap(),
    }
    let writes = writes.lock().unwrap();
    (writes[0].1.clone(), writes.iter().map(|write| write.0).collect(), start.elapsed().as_secs())
}

#[tokio::test(start_paused = true)]
async fn a_leader_renews_and_steps_down_as_its_flags_say() {
    assert_eq!(term(&[]).await, (json!(15), vec![0, 4, 8], 18));
    let flags =
        ["--leader-elect-lease-duration=137s", "--leader-elect-renew-deadline=107s", "--leader-elect-retry-period=26s"];
    assert_eq!(term(&flags).await, (json!(137), vec![0, 26, 52], 159));
}
