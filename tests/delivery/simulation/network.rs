//! The way from a server to the model: requests that are late or lost, and watches that lag or end.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use bko_simulation::{Kind, ModelRefusal, NOT_FOUND, Write, qualified};
use http::{Request, Response};
use http_body_util::BodyExt;
use serde_json::{Value, json};
use tokio::sync::oneshot;
use tower::BoxError;

use crate::node::Node;
use crate::read;
use crate::user::CANARY;
use crate::world::{World, pause, percent};

/// No history needs nearly so many. A controller in a loop is stopped here.
const MOST_WRITES: usize = 600;
/// The longest that a request, a reply or an event is under way.
pub(crate) const LATEST_MS: u64 = 40_000;

/// How often each fault happens, in percent.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Weather {
    pub(crate) slow: u8,
    pub(crate) lost: u8,
    pub(crate) lagging: u8,
}

/// Waits for one write, and holds it back.
pub(crate) struct Trap {
    bait: Bait,
    sprung: oneshot::Sender<Held>,
}

type Bait = Box<dyn FnMut(&str, Kind) -> bool + Send>;

/// A request that arrives when this is dropped.
pub(crate) type Held = oneshot::Sender<()>;

impl World {
    /// Holds back the next write whose method and kind are wanted. Returns when it has been sent.
    pub(crate) async fn hold_if(&self, bait: impl FnMut(&str, Kind) -> bool + Send + 'static) -> Held {
        let (sprung, held) = oneshot::channel();
        self.state().trap = Some(Trap { bait: Box::new(bait), sprung });
        held.await.unwrap()
    }

    pub(crate) async fn hold(&self, method: &'static str, kind: Kind) -> Held {
        self.hold_if(move |sent, to| (sent, to) == (method, kind)).await
    }

    /// The time of one way.
    pub(crate) async fn travel(&self) {
        let slow = self.state().weather.slow;
        pause(delay(percent(slow))).await;
    }
}

fn delay(is_slow: bool) -> std::ops::Range<u64> {
    match is_slow {
        true if percent(20) => 3_000..LATEST_MS,
        true => 100..3_000,
        false => 1..15,
    }
}

/// A request for a modelled kind.
struct Call {
    method: String,
    kind: Kind,
    /// Empty for all.
    namespace: String,
    /// The name, and the subresource.
    rest: Vec<String>,
    query: BTreeMap<String, String>,
    body: Bytes,
}

impl Call {
    fn read(head: &http::request::Parts, body: Bytes) -> Option<Self> {
        let path = head.uri.path();
        let segments: Vec<&str> = path.split('/').skip(if path.starts_with("/apis") { 4 } else { 3 }).collect();
        let (namespace, rest) = match &segments[..] {
            ["namespaces", namespace, rest @ ..] => (*namespace, rest),
            rest => ("", rest),
        };
        Some(Self {
            method: head.method.to_string(),
            kind: Kind::from_plural(rest.first()?)?,
            namespace: namespace.to_owned(),
            rest: rest[1..].iter().map(|segment| (*segment).to_owned()).collect(),
            query: url::form_urlencoded::parse(head.uri.query().unwrap_or_default().as_bytes()).into_owned().collect(),
            body,
        })
    }

    fn selects(&self, object: &Value) -> bool {
        let labels = &object["metadata"]["labels"];
        let mut terms = self.query.get("labelSelector").into_iter().flat_map(|selector| selector.split(','));
        ["", read::namespace(object)].contains(&self.namespace.as_str())
            && terms.all(|term| term.split_once('=').map_or(!labels[term].is_null(), |(name, is)| labels[name] == is))
    }
}

/// One server's connection.
#[derive(Clone)]
pub(crate) struct Link {
    pub(crate) world: World,
    pub(crate) node: Arc<Node>,
}

impl Link {
    pub(crate) async fn exchange(self, request: Request<kube::client::Body>) -> Result<Response<Body>, BoxError> {
        let (head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        self.node.passable().await;
        let Some(call) = Call::read(&head, body) else { return Ok(constant(&head)) };
        // What is sent arrives, even if its sender has died or given up.
        let reply = tokio::spawn(self.clone().deliver(call)).await?;
        self.node.passable().await;
        reply.ok_or_else(|| "connection reset by peer".into())
    }

    async fn deliver(self, call: Call) -> Option<Response<Body>> {
        let (world, who) = (&self.world, &self.node.name);
        let is_write = call.method != "GET" && !matches!(call.kind, Kind::Lease | Kind::Event);
        let trap = world.state().trap.take_if(|trap| is_write && (trap.bait)(&call.method, call.kind));
        if let Some(trap) = trap {
            world.say(who, format_args!("held back: {} {:?}", call.method, call.kind));
            let (held, released) = oneshot::channel();
            drop(trap.sprung.send(held));
            _ = released.await;
        }
        // Faults hit writes most. A term begins with dozens of reads, and would hardly ever get past them.
        let is_exposed = is_write || percent(20);
        let Weather { slow, lost, .. } = if is_exposed { world.state().weather } else { Weather::default() };
        pause(delay(percent(slow))).await;
        if percent(lost) {
            world.reach(who, "a request is lost or refused");
            let code = fastrand::choice([429, 500, 503]).filter(|_| percent(50))?;
            return Some(refusal(ModelRefusal { code, reason: "Storm" }));
        }
        let reply = if call.method == "GET" { self.read(call) } else { self.write(&call) };
        if percent(lost) {
            world.reach(who, if is_write { "the reply to a write is lost" } else { "a reply is lost" });
            return None;
        }
        pause(delay(percent(slow))).await;
        Some(reply.map_or_else(refusal, Response::new))
    }

    fn write(&self, call: &Call) -> Result<Body, ModelRefusal> {
        let (world, who, kind) = (&self.world, &self.node.name, call.kind);
        world.state().writers.extend((kind != Kind::Lease).then(|| who.clone()));
        if world.state().writers.len() > MOST_WRITES {
            world.violate("it never becomes still");
        }
        if kind != Kind::Secret && str::from_utf8(&call.body).unwrap().contains(CANARY) {
            world.violate(format_args!("a password is in a {kind:?}"));
        }
        if kind == Kind::Event {
            return Ok("{}".into());
        }
        let mut body: Value = serde_json::from_slice(&call.body).unwrap();
        body["metadata"]["namespace"] = call.namespace.clone().into();
        let name = &call.rest.first().map_or_else(|| qualified(&body), |name| format!("{}/{name}", call.namespace));
        let (status, dry_run) = (call.rest.len() > 1, call.query.contains_key("dryRun"));
        Ok(world.write(who, Write { method: &call.method, kind, name, status, dry_run, body: &body })?.json.into())
    }

    fn read(&self, call: Call) -> Result<Body, ModelRefusal> {
        let model = &self.world.state().model;
        if let Some(name) = call.rest.first() {
            return Ok(model
                .get(call.kind, &format!("{}/{name}", call.namespace))
                .ok_or(NOT_FOUND)?
                .json
                .clone()
                .into());
        }
        if call.query.contains_key("watch") {
            // The log has one entry for each version.
            let watch = Watch { link: self.clone(), next: call.query["resourceVersion"].parse().unwrap(), call };
            return Ok(Body::from_stream(futures::stream::unfold(watch, Watch::line)));
        }
        let selected = model.list(call.kind).filter(|(_, stored)| call.selects(&stored.value));
        let items: Vec<_> = selected.map(|(_, stored)| str::from_utf8(&stored.json).unwrap()).collect();
        Ok(format!(r#"{{"metadata":{{"resourceVersion":"{}"}},"items":[{}]}}"#, model.version(), items.join(","))
            .into())
    }
}

struct Watch {
    link: Link,
    call: Call,
    next: usize,
}

impl Watch {
    async fn line(mut self) -> Option<(Result<String, BoxError>, Self)> {
        let (Link { world, node }, kind) = (self.link.clone(), self.call.kind);
        let event = world.until(kind, || self.event()).await;
        let lagging = world.state().weather.lagging;
        let arrives = event.at + fastrand::u64(delay(percent(lagging)));
        tokio::time::sleep(Duration::from_millis(arrives.saturating_sub(world.ms()))).await;
        node.hears_of(kind).await;
        node.passable().await;
        let line = match (percent(lagging / 4), percent(50)) {
            (true, true) => return None,
            (true, false) => {
                world.reach(&node.name, "a watch expires");
                json!({"type": "ERROR", "object": status(ModelRefusal { code: 410, reason: "Expired" })}).to_string()
            }
            (false, _) => {
                let change = format!("{:?}", event.change).to_uppercase();
                format!(r#"{{"type":"{change}","object":{}}}"#, str::from_utf8(&event.json).unwrap())
            }
        };
        Some((Ok(line + "\n"), self))
    }

    fn event(&mut self) -> Option<bko_simulation::Event> {
        let state = self.link.world.state();
        loop {
            let (event, object) = (state.model.log.get(self.next)?, &state.logged[self.next]);
            self.next += 1;
            if event.id.0 == self.call.kind && self.call.selects(object) {
                return Some(event.clone());
            }
        }
    }
}

/// Every right is granted, no namespace has a label, and kinds that are not modelled have no objects.
fn constant(head: &http::request::Parts) -> Response<Body> {
    Response::new(match (head.method.as_str(), head.uri.query().unwrap_or_default()) {
        ("POST", _) if head.uri.path().ends_with("/selfsubjectaccessreviews") => {
            r#"{"status":{"allowed":true}}"#.into()
        }
        ("GET", query) if query.contains("watch=true") => {
            Body::from_stream(futures::stream::pending::<Result<String, BoxError>>())
        }
        ("GET", _) => r#"{"metadata":{"resourceVersion":"1"},"items":[]}"#.into(),
        (method, _) => panic!("the model knows no {method} {}", head.uri),
    })
}

fn status(ModelRefusal { code, reason }: ModelRefusal) -> Value {
    json!({"status": "Failure", "message": reason, "reason": reason, "code": code})
}

fn refusal(refused: ModelRefusal) -> Response<Body> {
    Response::builder().status(refused.code).body(status(refused).to_string().into()).unwrap()
}
