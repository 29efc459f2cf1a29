//! Receivers that end a connection early, as syslog-ng does at a frame of more than its `log-msg-size`.

use std::sync::{Arc, Mutex};

use anyhow::{Context as _, Result, ensure};
use bko_testkit::receivers::{Https, Mode};
use bko_testkit::{ADDRESS, Cluster, eventually};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::world::{Project, gets};

/// What becomes of the connection with this number.
type Rule = fn(usize) -> Conduct;

#[derive(Clone, Copy)]
enum Conduct {
    /// It takes frames up to the first of more than so many bytes.
    Takes(usize),
    /// It closes without reading, as a proxy without a server.
    Closes,
}

struct Seen {
    rule: Rule,
    connections: usize,
    records: Vec<Value>,
}

/// A receiver of syslog whose faults a test chooses.
#[derive(Clone)]
struct Syslog(Arc<Mutex<Seen>>);

impl Syslog {
    async fn drain(project: &Project, name: &str, rule: Rule) -> Result<Self> {
        let listener = TcpListener::bind((ADDRESS, 0)).await?;
        project.drain(name, json!({"url": format!("syslog://{}", listener.local_addr()?)})).await?;
        let receiver = Self(Arc::new(Mutex::new(Seen { rule, connections: 0, records: Vec::new() })));
        let shared = receiver.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                drop(shared.serve(stream).await);
            }
        });
        Ok(receiver)
    }

    async fn serve(&self, stream: TcpStream) -> Result<()> {
        let conduct = {
            let mut seen = self.0.lock().unwrap();
            seen.connections += 1;
            (seen.rule)(seen.connections)
        };
        let Conduct::Takes(longest) = conduct else { return Ok(()) };
        let mut stream = BufReader::with_capacity(1, stream);
        loop {
            let mut count = Vec::new();
            stream.read_until(b' ', &mut count).await?;
            let mut frame = vec![0; String::from_utf8(count)?.trim().parse()?];
            ensure!(frame.len() <= longest, "the frame is too long");
            stream.read_exact(&mut frame).await?;
            let frame = String::from_utf8(frame)?;
            let fields = Vec::from_iter(frame.splitn(8, ' '));
            self.0.lock().unwrap().records.push(json!({"id": fields[5], "msg": fields[7]}));
        }
    }

    /// Each once, since what precedes a cut is sent again.
    fn records(&self) -> Vec<Value> {
        let mut records = Vec::new();
        for record in &self.0.lock().unwrap().records {
            if !records.contains(record) {
                records.push(record.clone());
            }
        }
        records
    }
}

pub(super) async fn a_line_at_which_the_receiver_hangs_up_is_announced_and_blocks_no_other(
    cluster: Arc<Cluster>,
) -> Result<()> {
    let project = Project::create(&cluster, "drain-cut").await?;
    let receiver = Syslog::drain(&project, "a", |_| Conduct::Takes(2048)).await?;
    project.pod("web-a", "web").await?.print(["a", "b", &"x".repeat(3000), "c"]);
    gets(|| Ok(receiver.records()), &["a", "b", "GAP", "c"]).await?;
    let status = project.status("a", |status| (status.sent, status.gaps) == (3, 1)).await?;
    let gap = status.last_gap.context("no gap")?;
    ensure!(gap.contains("the receiver closed the connection") && status.phase.as_deref() == Some("Active"), "{gap}");
    project.event("Gap").await.map(drop)
}

pub(super) async fn a_receiver_that_is_down_or_unsteady_loses_nothing(cluster: Arc<Cluster>) -> Result<()> {
    const UP: Conduct = Conduct::Takes(8096);
    let project = Project::create(&cluster, "drain-outage").await?;
    let rules: [(&str, Rule); 4] = [
        ("closes", |number| if number > 6 { UP } else { Conduct::Closes }),
        // It takes empty batches, and is back just when the line would be given up.
        ("chokes", |number| if number > 16 { UP } else { Conduct::Takes(0) }),
        ("chokes-longer", |number| if number > 17 { UP } else { Conduct::Takes(0) }),
        ("balanced", |number| if number > 3 && number.is_multiple_of(2) { UP } else { Conduct::Closes }),
    ];
    let mut receivers = Vec::new();
    for (name, rule) in rules {
        receivers.push((name, Syslog::drain(&project, name, rule).await?));
    }
    project.pod("web-a", "web").await?.print(["a"]);
    for (name, receiver) in receivers {
        let has_it = async || receiver.records().iter().find(|it| it["msg"] == "a").map(drop).context("it has not");
        eventually(&format!("{name} has the line"), has_it).await?;
        project.status(name, |status| (status.sent, status.gaps) == (1, 0) && status.errors >= 3).await?;
    }
    Ok(())
}

/// A proxy stands before the receiver, and ends each connection after its first 16 KiB.
pub(super) async fn a_request_that_is_cut_off_is_halved_too(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "drain-proxy").await?;
    let (receiver, proxy) = (Https::start(Mode::Take).await?, TcpListener::bind((ADDRESS, 0)).await?);
    project.drain("a", json!({"url": format!("https://{}", proxy.local_addr()?)})).await?;
    let address = receiver.url.replace("https://", "");
    tokio::spawn(async move {
        while let Ok((near, _)) = proxy.accept().await {
            tokio::spawn(relay(near, address.clone()));
        }
    });
    project.pod("web-a", "web").await?.print(["a", "b", &"x".repeat(40 << 10), "c"]);
    gets(|| receiver.records(), &["a", "b", "GAP", "c"]).await?;
    project.status("a", |status| (status.sent, status.gaps) == (3, 1)).await.map(drop)
}

async fn relay(mut near: TcpStream, address: String) -> Result<()> {
    let mut far = TcpStream::connect(address).await?;
    let ((from_near, mut to_near), (mut from_far, mut to_far)) = (near.split(), far.split());
    let mut first = from_near.take(16 << 10);
    tokio::select! {
        copied = tokio::io::copy(&mut first, &mut to_far) => copied?,
        copied = tokio::io::copy(&mut from_far, &mut to_near) => copied?,
    };
    Ok(())
}
