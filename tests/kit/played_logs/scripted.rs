//! A played node of its own, whose pods print, restart and lose their logs when a test says so.
//!
//! It answers as the kubelet does: from a whole second on, and only with the present file of the last two containers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use anyhow::{Context as _, Result};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::{Api, Client};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;

use crate::ADDRESS;

const NODE: &str = "scripted";

#[derive(Default)]
struct Run {
    lines: Vec<(Timestamp, Vec<u8>)>,
    /// The lines before this one are rotated away.
    first: usize,
    ended: Option<Timestamp>,
}

#[derive(Default)]
struct Log {
    runs: Vec<Run>,
    /// Each new value ends the open streams, or lets them hang.
    cuts: u32,
    stalls: u32,
}

/// By `NAMESPACE/POD`.
type Logs = Arc<Mutex<BTreeMap<String, watch::Receiver<Log>>>>;

/// It serves until the process ends.
pub struct ScriptedNode {
    client: Client,
    logs: Logs,
}

pub struct ScriptedPod {
    pods: Api<Pod>,
    name: String,
    log: watch::Sender<Log>,
}

impl ScriptedNode {
    pub async fn start(client: Client) -> Result<Self> {
        let (listener, acceptor) = (TcpListener::bind((ADDRESS, 0)).await?, super::acceptor()?);
        let node = json!({"metadata": {"name": NODE}, "spec": {"unschedulable": true}, "status": {
            "addresses": [{"type": "InternalIP", "address": ADDRESS}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": listener.local_addr()?.port()}},
        }});
        Api::<Node>::all(client.clone()).create(&PostParams::default(), &serde_json::from_value(node)?).await?;
        let logs = Logs::default();
        let served = logs.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(answer(acceptor.clone(), stream, served.clone()));
            }
        });
        Ok(Self { client, logs })
    }

    /// A pod whose container runs.
    pub async fn pod(&self, namespace: &str, name: &str, labels: Value) -> Result<ScriptedPod> {
        let (log, seen) = watch::channel(Log { runs: vec![Run::default()], ..Log::default() });
        self.logs.lock().unwrap().insert(format!("{namespace}/{name}"), seen);
        let security = json!({
            "runAsNonRoot": true, "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"},
        });
        let container = json!({"name": "app", "image": "played", "securityContext": security});
        let spec = json!({"nodeName": NODE, "containers": [container]});
        let pod = serde_json::from_value(json!({"metadata": {"name": name, "labels": labels}, "spec": spec}))?;
        let pods = Api::<Pod>::namespaced(self.client.clone(), namespace);
        // A new namespace lacks its account for a moment.
        crate::eventually("the pod is made", async || Ok(pods.create(&PostParams::default(), &pod).await?)).await?;
        let pod = ScriptedPod { pods, name: name.into(), log };
        pod.report().await.map(|()| pod)
    }
}

impl ScriptedPod {
    /// All of these lines have one time.
    pub fn print(&self, lines: impl IntoIterator<Item = impl AsRef<[u8]>>) {
        let now = Timestamp::now();
        self.change(|run| run.lines.extend(lines.into_iter().map(|line| (now, line.as_ref().to_vec()))));
    }

    /// Only streams that are open get what it has printed so far.
    pub fn rotate(&self) {
        self.change(|run| run.first = run.lines.len());
    }

    /// The open streams end, though the container runs on.
    pub fn cut(&self) {
        self.log.send_modify(|log| log.cuts += 1);
    }

    /// The open streams bring nothing any more, and stay open.
    pub fn stall(&self) {
        self.log.send_modify(|log| log.stalls += 1);
    }

    pub async fn exit(&self) -> Result<()> {
        self.change(|run| run.ended = Some(Timestamp::now()));
        self.report().await
    }

    pub async fn restart(&self) -> Result<()> {
        self.change(|run| run.ended = Some(Timestamp::now()));
        self.log.send_modify(|log| log.runs.push(Run::default()));
        self.report().await
    }

    pub async fn delete(&self) -> Result<()> {
        Ok(self.pods.delete(&self.name, &DeleteParams::default().grace_period(0)).await.map(drop)?)
    }

    fn change(&self, edit: impl FnOnce(&mut Run)) {
        self.log.send_modify(|log| edit(log.runs.last_mut().unwrap()));
    }

    async fn report(&self) -> Result<()> {
        let ends = Vec::from_iter(self.log.borrow().runs.iter().map(|run| run.ended));
        let (id, last) = (|run: usize| format!("played://{}-{run}", self.name), ends.len() - 1);
        let state = |run: usize| match ends[run] {
            Some(end) => json!({"terminated": {"exitCode": 0, "containerID": id(run), "finishedAt": end}}),
            None => json!({"running": {}}),
        };
        let container = json!({
            "name": "app", "image": "played", "imageID": "", "ready": false, "restartCount": last,
            "containerID": id(last), "state": state(last), "lastState": last.checked_sub(1).map_or(json!({}), state),
        });
        let status = Patch::Merge(json!({"status": {"phase": "Running", "containerStatuses": [container]}}));
        Ok(self.pods.patch_status(&self.name, &PatchParams::default(), &status).await.map(drop)?)
    }
}

async fn answer(acceptor: TlsAcceptor, stream: TcpStream, logs: Logs) -> Result<()> {
    let (mut stream, mut head) = (BufReader::new(acceptor.accept(stream).await?), String::new());
    while !head.ends_with("\r\n\r\n") && stream.read_line(&mut head).await? > 0 {}
    // GET /containerLogs/NAMESPACE/POD/CONTAINER?…
    let pod = Vec::from_iter(head.split('/').skip(2).take(2)).join("/");
    let mut log = logs.lock().unwrap().get(&pod).context("no such pod")?.clone();
    let parameter = |name| head.split(['?', '&', ' ']).find_map(|pair| pair.strip_prefix(name));
    let since = parameter("sinceTime=").map(|time| time.replace("%3A", ":").parse::<Timestamp>()).transpose()?;
    let (run, mut next, faults) = {
        let log = log.borrow();
        let run = log.runs.len().saturating_sub(1 + usize::from(parameter("previous=true").is_some()));
        let tail = parameter("tailLines=").and_then(|lines| lines.parse().ok()).unwrap_or(usize::MAX);
        (run, log.runs[run].first.max(log.runs[run].lines.len().saturating_sub(tail)), (log.cuts, log.stalls))
    };
    stream.write_all(b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n").await?;
    loop {
        let (mut bytes, mut is_last) = (Vec::new(), parameter("follow=true").is_none());
        {
            let log = log.borrow_and_update();
            let Run { lines, ended, .. } = &log.runs[run];
            if (log.cuts, log.stalls) == faults {
                for (time, text) in lines[next..].iter().filter(|(time, _)| Some(*time) >= since) {
                    bytes.extend([format!("{time:.9} ").as_bytes(), text, b"\n"].concat());
                }
                (next, is_last) = (lines.len(), is_last || ended.is_some());
            }
            is_last |= log.cuts != faults.0;
        }
        stream.write_all(&bytes).await?;
        stream.flush().await?;
        if is_last {
            return Ok(stream.shutdown().await?);
        }
        tokio::select! {
            changed = log.changed() => changed?,
            _ = stream.read_u8() => return Ok(()),
        }
    }
}
