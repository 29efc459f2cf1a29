//! The request for a fork's virtual machine, as far as an Incus that runs none judges it.
//!
//! Such an Incus refuses the type before it looks at anything else. So a front tells `up` that there are virtual
//! machines and keeps its request. Incus then validates keys, values and devices as those of a profile, and its own
//! documentation says which keys only a container takes. No machine boots.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};

use anyhow::{Context as _, ensure};
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::response::Response;
use bko_testkit::host::{Farm, ROOM, Who};
use bko_testkit::incus::{Incus, move_to};
use bko_testkit::service::finish;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::net::{UnixListener, UnixStream};

use super::{REPO, ask};
use crate::farm::Machine;

struct Front {
    incus: PathBuf,
    /// The last request for an instance of each type.
    container: Mutex<Value>,
    machine: Mutex<Value>,
}

async fn pass(front: &Front, request: Request) -> anyhow::Result<Response> {
    let (head, mut body) = request.into_parts();
    let (mut is_refused, is_server) = (false, head.uri == "/1.0");
    if head.method == "POST" && head.uri == "/1.0/instances" {
        let asked: Value = serde_json::from_slice(&to_bytes(body, usize::MAX).await?)?;
        (body, is_refused) = (asked.to_string().into(), asked["type"] == "virtual-machine");
        *(if is_refused { &front.machine } else { &front.container }).lock().unwrap() = asked;
    }
    if is_refused {
        return Ok(Response::new(
            json!({"type": "error", "error": "only noted", "error_code": 400}).to_string().into(),
        ));
    }
    let stream = TokioIo::new(UnixStream::connect(&front.incus).await?);
    let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
    tokio::spawn(connection);
    let answer = sender.send_request(Request::from_parts(head, body)).await?.map(Body::new);
    if !is_server {
        return Ok(answer);
    }
    let mut server: Value = serde_json::from_slice(&to_bytes(answer.into_body(), usize::MAX).await?)?;
    server["metadata"]["environment"]["driver"] = "lxc | qemu".into();
    Ok(Response::new(server.to_string().into()))
}

fn front(incus: &Incus, socket: &Path) -> anyhow::Result<Arc<Front>> {
    let front = Arc::new(Front { incus: incus.socket(), container: Mutex::default(), machine: Mutex::default() });
    let answer = async |State(front): State<Arc<Front>>, request: Request| {
        pass(&front, request).await.map_err(|error| format!("{error:#}"))
    };
    let router = axum::Router::new().fallback(answer).with_state(front.clone());
    tokio::spawn(axum::serve(UnixListener::bind(socket)?, router).into_future());
    Ok(front)
}

/// The image of a virtual machine with nothing on its disk. Its fingerprint.
fn import_image(incus: &Incus) -> anyhow::Result<Value> {
    let folder = tempfile::tempdir()?;
    let metadata = json!({"architecture": std::env::consts::ARCH, "creation_date": 1});
    std::fs::write(folder.path().join("metadata.yaml"), metadata.to_string())?;
    std::fs::write(folder.path().join("rootfs.img"), [0; 512])?;
    let archive = folder.path().join("image.tar").display().to_string();
    finish(Command::new("tar").current_dir(&folder).args(["-cf", &archive, "metadata.yaml", "rootfs.img"]))?;
    incus.run(&["image", "import", &archive, "--alias=machine"])?;
    Ok(incus.get("/1.0/images/aliases/machine")?["target"].clone())
}

/// Incus takes the keys and devices of a request.
fn validate(incus: &Incus, asked: &Value) -> anyhow::Result<()> {
    let profile = json!({"name": "judged", "config": asked["config"], "devices": asked["devices"]});
    incus.run(&["query", "--request=POST", "--data", &profile.to_string(), "/1.0/profiles"])?;
    incus.run(&["profile", "delete", "judged"]).map(drop)
}

/// The keys of a request that Incus documents for containers only.
fn for_containers(incus: &Incus, asked: &Value) -> anyhow::Result<Vec<String>> {
    let documented = incus.get("/1.0/metadata/configuration")?;
    let groups = documented["configs"]["instance"].as_object().context("no keys of instances")?.values();
    let keys = groups.filter_map(|group| group["keys"].as_array()).flatten().filter_map(Value::as_object).flatten();
    let keys = keys.filter(|(_, key)| key["condition"].as_str().is_some_and(|only| only.ends_with("container")));
    Ok(keys.map(|(name, _)| name.clone()).filter(|name| asked["config"].get(name).is_some()).collect())
}

pub(crate) async fn incus_takes_what_a_forks_virtual_machine_is_asked_with(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    let incus = Incus::start(&machine.tools).await?;
    let socket = Path::new(ROOM).join("incus-front.socket");
    let (front, image) = (front(&incus, &socket)?, import_image(&incus)?);
    // A machine goes before the container that the second flag allows.
    let mut farm = Farm::new(&machine.tools, Who::Root, &["--incus-vm-image=machine", "--allow-shared-kernel-forks"])?;
    move_to(&machine.tools, &socket, &mut farm)?;
    farm.start().await?;
    let (status, said) = ask(&farm, REPO, true)?;
    ensure!(status >= 500 && incus.instances()?.is_empty(), "the fork runs without a machine: {status} {said}");

    let (asked, container) = (front.machine.lock().unwrap().clone(), front.container.lock().unwrap().clone());
    ensure!(asked["source"]["fingerprint"] == image, "{asked}\n{}", farm.said());
    validate(&incus, &asked)?;
    ensure!(for_containers(&incus, &asked)?.is_empty(), "{asked}");
    let bridge =
        incus.get(&format!("/1.0/networks/{}", asked["devices"]["eth0"]["network"].as_str().context("no NIC")?))?;
    let acl =
        incus.get(&format!("/1.0/network-acls/{}", bridge["config"]["security.acls"].as_str().context("no ACL")?))?;
    let closes = |rule: &Value| rule["action"] == "reject" && rule["destination"] == "10.0.0.0/8";
    ensure!(acl["egress"].as_array().is_some_and(|rules| rules.iter().any(closes)), "{acl}");

    // Both judges do refuse.
    ensure!(for_containers(&incus, &container)?.contains(&"security.nesting".to_owned()), "{container}");
    for place in ["/config/limits.memory", "/devices/root/size", "/devices/eth0/hwaddr", "/devices/certs/readonly"] {
        let mut spoiled = asked.clone();
        *spoiled.pointer_mut(place).context(place)? = "nonsense".into();
        ensure!(validate(&incus, &spoiled).is_err(), "Incus takes nonsense at {place}");
    }
    farm.stop().await
}
