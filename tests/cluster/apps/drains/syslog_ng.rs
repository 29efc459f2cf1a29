//! The stock syslog-ng, with the sources that the manual names.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::process::Process;
use bko_testkit::{ADDRESS, Cluster, DEADLINE, ROOT, eventually};
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};
use tokio::net::TcpStream;

use super::numbered;
use super::world::{MANUAL, Project, TOKEN, gets};

const COUNTED: &str = "syslog()";
const LINES: &str = "network(flags(syslog-protocol))";

/// One source. It ends with the value.
struct SyslogNg {
    _process: Process,
    folder: String,
    host: String,
}

impl SyslogNg {
    async fn start(port: u16, source: &str, options: &str) -> Result<Self> {
        ensure!(std::fs::read_to_string(MANUAL)?.contains(source), "the manual does not name {source}");
        let (folder, source) = (format!("{ROOT}/syslog-ng-{port}"), source.strip_suffix(')').context("no source")?);
        let fields = "pod=$HOST project=$PROGRAM instance=$PID id=$MSGID msg=string($MESSAGE) \
            token=${.SDATA.logtail@11993.source_token}";
        let config = format!(
            r#"@version: 3.38
            options {{ keep-hostname(yes); use-dns(no); dns-cache(no); }};
            log {{
                source {{ {source} ip("{ADDRESS}") port({port}) {options}); }};
                destination {{ file("{folder}/lines" template("$(format-json --scope none {fields})\n")); }};
            }};
            "#
        );
        std::fs::create_dir_all(&folder)?;
        std::fs::write(format!("{folder}/conf"), config)?;
        std::fs::write(format!("{folder}/lines"), "")?;
        let mut command = Command::new(format!("{}/integrations/syslog-ng/syslog-ng", std::env::var("BKO_CACHE")?));
        command.args(["--foreground", "--stderr", "--no-caps"]);
        for (flag, file) in [("cfgfile", "conf"), ("persist-file", "state"), ("pidfile", "pid"), ("control", "ctl")] {
            command.arg(format!("--{flag}={folder}/{file}"));
        }
        let process = Process::spawn(format!("syslog-ng-{port}"), command);
        let process = process.context("run tests/tools/install.sh integrations syslog-ng")?;
        process.wait_until(DEADLINE, async || TcpStream::connect((ADDRESS, port)).await.is_ok()).await?;
        Ok(Self { _process: process, folder, host: format!("{ADDRESS}:{port}") })
    }

    fn records(&self) -> Result<Vec<Value>> {
        let text = std::fs::read_to_string(format!("{}/lines", self.folder))?;
        Ok(text.lines().map(serde_json::from_str).collect::<Result<_, _>>()?)
    }
}

const TCP: &str = r#"transport("tcp")"#;

fn tls() -> String {
    let files = format!(r#"key-file("{ROOT}/pki/apiserver.key") cert-file("{ROOT}/pki/apiserver.crt")"#);
    format!(r#"transport("tls") tls({files} peer-verify(optional-untrusted))"#)
}

pub(super) async fn every_line_arrives_in_both_framings(cluster: Arc<Cluster>) -> Result<()> {
    let (project, mut servers) = (Project::create(&cluster, "drain-framings").await?, Vec::new());
    for (port, format, source) in [(6601, "syslog", COUNTED), (6603, "syslog-lines", LINES)] {
        for (port, scheme, options) in [(port, "syslog", TCP.to_owned()), (port + 1, "syslog+tls", tls())] {
            let (name, server) = (format!("to-{port}"), SyslogNg::start(port, source, &options).await?);
            project.drain(&name, json!({"url": format!("{scheme}://{}", server.host), "format": format})).await?;
            servers.push((name, source, server));
        }
    }
    let pod = project.pod("web-a", "web").await?;
    // The first is longer than its log-msg-size.
    let (long, forged, many) = ("a€".repeat(25_000), "<14>1 - other other web.9 - - forged", numbered(0..3000));
    pod.print([&long, &format!("a\0{forged}"), &format!("a\r{forged}"), "", r#"[a@1 b="c"] d"#]);
    pod.print(&many);
    for (name, source, server) in &servers {
        let status = project.status(name, |status| status.sent > 3000).await?;
        ensure!((status.errors, status.gaps) == (0, 0), "{name}: {status:?}");
        let stored = async || {
            let records = server.records()?;
            ensure!(records.last().is_some_and(|last| last["msg"] == "line 2999"), "it has {}", records.len());
            Ok(records)
        };
        let records = eventually(&format!("{name} has stored what it took"), stored).await?;
        for record in &records {
            let origin = [&record["project"], &record["pod"], &record["instance"]];
            ensure!(origin == [project.name, "web-a", "web.1"], "{name} has a message of another: {record}");
        }
        let texts = Vec::from_iter(records.iter().filter_map(|record| record["msg"].as_str()));
        let (pieces, others) = texts.split_at(texts.len().saturating_sub(3004));
        ensure!(pieces.len() > 12 && pieces.concat() == long, "{name} has other pieces: {}", pieces.len());
        // Its JSON spells a NUL so.
        let [nul, ret] = if *source == COUNTED { [r"\x00", "\r"] } else { ["␀", "␍"] };
        let odd = [&format!("a{nul}{forged}"), &format!("a{ret}{forged}"), "", r#"[a@1 b="c"] d"#];
        ensure!(others[..4] == odd && others[4..] == many, "{name} has other lines: {:?}", &others[..6]);
    }
    Ok(())
}

pub(super) async fn a_token_arrives_as_structured_data_and_nowhere_else(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "drain-token").await?;
    let server = SyslogNg::start(6605, LINES, &format!("{} log-msg-size(8096)", tls())).await?;
    let printed = project.add_as_in_the_manual("syslog-token", &server.host).await?;
    let (pod, long) = (project.pod("web-a", "web").await?, "x".repeat(9000));
    pod.print(["first", &long]);
    let records = gets(|| server.records(), &["first", &long[..7517], &long[7517..]]).await?;
    ensure!(records.iter().all(|record| record["token"] == TOKEN), "{}", records[0]);
    let said = json!([printed, project.drains.get("syslog-token").await?, project.world.log()?]).to_string();
    ensure!(!said.contains(TOKEN), "{said}");
    Ok(())
}

pub(super) async fn a_framing_that_it_refuses_is_named_and_loses_nothing(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "drain-misframed").await?;
    let server = SyslogNg::start(6606, COUNTED, TCP).await?;
    project.drain("a", json!({"url": format!("syslog://{}", server.host), "format": "syslog-lines"})).await?;
    project.pod("web-a", "web").await?.print(["a", "b"]);
    let status = project.status("a", |it| it.conditions.iter().any(|it| it.message.ends_with("format syslog"))).await?;
    ensure!(status.phase.as_deref() == Some("Failing") && (status.sent, status.gaps) == (0, 0), "{status:?}");
    project.drains.patch("a", &PatchParams::default(), &Patch::Merge(json!({"spec": {"format": "syslog"}}))).await?;
    gets(|| server.records(), &["a", "b"]).await.map(drop)
}

pub(super) async fn a_line_beyond_a_lowered_limit_blocks_no_other(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "drain-lowered").await?;
    let server = SyslogNg::start(6607, COUNTED, &format!("{TCP} log-msg-size(2048)")).await?;
    project.drain("a", json!({"url": format!("syslog://{}", server.host)})).await?;
    project.pod("web-a", "web").await?.print(["before", &"x".repeat(4000), "after"]);
    project.status("a", |status| (status.sent, status.gaps) == (2, 1)).await?;
    // What precedes a cut is sent again.
    let once = || {
        let mut seen = BTreeSet::new();
        Ok(server.records()?.into_iter().filter(|record| seen.insert(record["msg"].to_string())).collect())
    };
    gets(once, &["before", "GAP", "after"]).await.map(drop)
}
