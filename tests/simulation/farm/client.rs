//! CI jobs: each routes a build, runs it for a while, and releases it, or
//! vanishes at any step.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::Body;
use bko_farm_core::provisioner::BuildId;
use bko_simulation::{ms, pause, percent, reach, say, seconds};
use http::Request;
use http_body_util::BodyExt;
use serde_json::{Value, json};
use tokio::time::timeout;
use tower::ServiceExt;

use crate::farm::check;
use crate::farm::context::World;
use crate::farm::replica::Replica;

/// The servers that run at present.
pub(crate) type Servers = Arc<Mutex<Vec<Arc<Replica>>>>;

/// What a server said.
pub(crate) struct ServerAnswer {
    pub(crate) status: u16,
    pub(crate) body: Value,
}

/// A build that has its endpoint.
pub(crate) struct Routed {
    number: usize,
    pub(crate) key: String,
    /// The key that it sends to `/complete`.
    pub(crate) completes_as: String,
    id: String,
}

/// The body of a route.
pub(crate) fn request(repository: &str, name: &str, untrusted: bool) -> Value {
    json!({"repo": format!("https://github.com/acme/{repository}"), "name": name, "arch": "amd64", "untrusted": untrusted})
}

/// One job, from its route to its end.
pub(crate) async fn job(world: Arc<World>, servers: Servers, request: Value) {
    let Some(build) = route(&world, &servers, &request).await else { return };
    let (number, who) = (build.number, format!("build {}", build.number));
    if percent(10) {
        world.state().builds.over(number);
        world.state().builds.abandon(number);
        say(&who, "vanishes");
        return;
    }
    let longest = match (world.temper.long, percent(10)) {
        (true, false) => 9_000_000,
        (false, true) => 250_000,
        _ => 60_000,
    };
    pause(0..longest).await;
    world.state().builds.over(number);
    if percent(15) {
        world.state().builds.abandon(number);
        say(&who, "vanishes after its build");
        return;
    }
    complete(&world, &servers, &build).await;
}

/// Ends a build and releases it.
pub(crate) async fn complete(world: &World, servers: &Servers, Routed { number, key, completes_as, id }: &Routed) {
    let who = format!("build {number}");
    world.state().builds.over(*number);
    say(&who, "completes");
    // A stray name releases nothing.
    if percent(10) {
        let stray = json!({"key": key, "buildId": "0123456789abcdef"});
        call(world, servers, &who, "/complete", &stray).await;
    }
    let body = json!({"key": completes_as, "buildId": id});
    for _ in 0..5 {
        match call(world, servers, &who, "/complete", &body).await {
            Some(ServerAnswer { status: 204, .. }) => {
                let digest = BuildId::parse(id).unwrap().digest();
                check::released(&mut world.state(), &who, key, &digest);
                reach("entry released");
                return;
            }
            _ => pause(100..5_000).await,
        }
    }
}

/// Routes a build, and returns it once it has an endpoint.
pub(crate) async fn route(world: &World, servers: &Servers, request: &Value) -> Option<Routed> {
    let number = world.state().builds.number();
    let who = format!("build {number}");
    for _ in 0..4 {
        let asked = ms();
        let answer = call(world, servers, &who, "/route", request).await;
        if let Some(ServerAnswer { status: 200, body }) = answer {
            let (key, id) = (body["key"].as_str()?.to_owned(), body["buildId"].as_str()?.to_owned());
            let digest = BuildId::parse(&id).unwrap().digest();
            let mut state = world.state();
            check::placed(&mut state, &who, &key, request);
            let pod = check::answered(&mut state, &who, &key, &digest)?;
            check::discards::served(&mut state, &who, &key, asked, &body["cache"]);
            say(&who, format_args!("builds on {key} in {pod}"));
            state.builds.answered(number, &key, digest, pod, asked, world.temper.max_build());
            return Some(Routed { number, completes_as: key.clone(), key, id });
        }
        pause(200..5_000).await;
    }
    say(&who, "gives up");
    None
}

/// Calls some server that serves; nothing when it ends, or the client is
/// impatient.
pub(crate) async fn call(
    world: &World,
    servers: &Servers,
    who: &str,
    path: &str,
    body: &Value,
) -> Option<ServerAnswer> {
    let serving: Vec<_> = servers.lock().unwrap().iter().filter(|server| server.serves()).cloned().collect();
    if serving.is_empty() {
        seconds(1).await;
        return None;
    }
    let server = &serving[fastrand::usize(..serving.len())];
    let stormy = world.state().stormy;
    let patience = if stormy && percent(10) { fastrand::u64(..5_000) } else { 90_000 };
    say(who, format_args!("{path} {} at {}", body["repo"], server.node.name));
    let request = Request::post(path).body(Body::from(body.to_string())).unwrap();
    let exchange = async {
        let response = server.router.service().oneshot(request).await.unwrap();
        let status = response.status().as_u16();
        let bytes = response.into_body().collect().await.unwrap().to_bytes();
        let text = String::from_utf8_lossy(&bytes);
        let body = serde_json::from_slice(&bytes).unwrap_or_else(|_| Value::String(text.trim().to_owned()));
        ServerAnswer { status, body }
    };
    let answer = tokio::select! {
        biased;
        () = server.node.died() => None,
        answer = timeout(Duration::from_millis(patience), exchange) => answer.ok(),
    };
    match &answer {
        Some(ServerAnswer { status: 200 | 204, .. }) => {}
        Some(ServerAnswer { status, body }) => {
            if *status == 429 {
                reach("build refused at the limit");
            }
            say(who, format_args!("{path} is answered {status} {body}"));
        }
        None => say(who, format_args!("{path} is not answered")),
    }
    answer
}
