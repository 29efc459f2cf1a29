//! The profile `server` with three idle apps, and what it asks of the API server and of memory.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use jiff::Timestamp;
use serde_json::json;
use tokio::time::sleep;

use crate::apps::world::{World, all, items, name, ready, text, write};
use crate::audit::{Asked, Audit};
use crate::eventually;

const FIRST_APP: &str = "wiki";
/// Each has this add-on beside its database.
const FURTHER_APPS: [(&str, &str); 2] = [("shop", "Redis"), ("blog", "ObjectBucket")];
/// The group of the processes that are neither of an app nor of a build.
pub const PLATFORM: &str = "the platform";
/// For the passes that follow a deploy.
pub const SETTLING: Duration = Duration::from_secs(20);

/// Installs the profile, or finds it installed.
pub async fn install(world: &World) -> Result<()> {
    world.stage("init", world.install_server("--set apps.watchSeconds=0")).await.map(drop)
}

/// Installs the profile, and builds and deploys one app with a database.
pub async fn prepare(world: &World) -> Result<()> {
    install(world).await?;
    world.stage(FIRST_APP, deploy(world, FIRST_APP, None)).await?;
    sleep(SETTLING).await;
    Ok(())
}

/// Builds and deploys two more apps, one of them with the first bucket.
pub async fn add_apps(world: &World) -> Result<()> {
    let deploys = FURTHER_APPS.map(|(app, addon)| world.stage(app, deploy(world, app, Some(addon))));
    all(futures::future::join_all(deploys).await)?;
    sleep(SETTLING).await;
    Ok(())
}

/// The daemons of the deploys would stop two minutes later, and those requests do not recur.
pub async fn stop_daemons(world: &World) -> Result<()> {
    let script = "for project in $(kubectl -n buildkit-builds get buildprojects -o name); do
            bko-install stop --cluster ${project##*/}
        done
        kubectl -n buildkit-builds wait --for=delete pod --all --timeout=120s";
    world.sh("", script).await?;
    sleep(SETTLING).await;
    Ok(())
}

/// Waits until each pod has either ended or is ready, so that no part is missing from a measurement.
pub async fn await_pods(world: &World) -> Result<()> {
    eventually("all pods are ready", async || {
        let pods = world.get("/api/v1/pods").await?;
        let live = items(&pods["items"])
            .iter()
            .filter(|pod| !["Succeeded", "Failed"].contains(&text(&pod["status"]["phase"])));
        let unsettled =
            live.filter(|pod| ready(pod)["status"] != "True" || !pod["metadata"]["deletionTimestamp"].is_null());
        let names = Vec::from_iter(unsettled.map(name));
        ensure!(names.is_empty(), "these pods are starting or ending: {names:?}");
        Ok(())
    })
    .await
}

async fn deploy(world: &World, app: &str, addon: Option<&str>) -> Result<()> {
    let mut bindings = vec![json!({"kind": "Postgres", "name": "db"})];
    bindings.extend(addon.map(|kind| json!({"kind": kind, "name": "extra"})));
    let web = json!({"size": "tiny", "command": "exec httpd -f -p $PORT -h /www"});
    let file = json!({"name": app, "processes": {"web": web}, "bindings": bindings});
    write(&format!("{app}/shpyrd.yaml"), file.to_string())?;
    write(&format!("{app}/index.html"), app)?;
    write(&format!("{app}/Dockerfile"), "FROM docker.io/library/busybox:1.37\nCOPY index.html /www/\nUSER 1000\n")?;
    world.sh(app, &format!("bko-install app create {app}; bko-install app deploy --working-tree")).await.map(drop)
}

/// What the platform has asked of the API server, in requests a minute.
pub struct Requests(BTreeMap<Asked, f64>);

impl Requests {
    /// Waits for so long.
    pub async fn during(world: &World, time: Duration) -> Result<Self> {
        let since = Timestamp::now();
        sleep(time).await;
        let counts = Audit::new(world.node.client()).requests_of_pods(since..since + time).await?;
        Ok(Self(counts.into_iter().map(|(asked, count)| (asked, count as f64 * 60.0 / time.as_secs_f64())).collect()))
    }

    pub fn rate(&self, counts: impl Fn(&Asked) -> bool) -> f64 {
        self.0.iter().filter(|(asked, _)| counts(asked)).map(|(_, rate)| rate).sum()
    }
}

impl fmt::Display for Requests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| Account | User agent | Request | A minute |\n|---|---|---|---|")?;
        for (Asked { account, user_agent, verb, resource }, rate) in &self.0 {
            writeln!(f, "| {account} | {user_agent} | {verb} {resource} | {rate:.2} |")?;
        }
        writeln!(f, "| all | | watches | {:.1} |", self.rate(|asked| asked.verb == "watch"))?;
        writeln!(f, "| **all** | | | **{:.1}** |", self.rate(|_| true))
    }
}

/// The processes of all containers but those of Kubernetes.
pub struct Memory(pub Vec<Process>);

pub struct Process {
    /// Below `/proc`.
    pub folder: PathBuf,
    namespace: String,
    pod: String,
    pub program: String,
    /// In MiB. A page that several processes share counts for each in part.
    pub proportional: f64,
    /// The part of that which is not mapped from files.
    anonymous: f64,
}

impl Process {
    fn group(&self) -> &'static str {
        match self.namespace.as_str() {
            "buildkit-builds" => "build daemons",
            project if project.starts_with("app-") => "apps and their add-ons",
            _ => PLATFORM,
        }
    }
}

impl Memory {
    pub async fn now(world: &World) -> Result<Self> {
        let pods = world.get("/api/v1/pods?fieldSelector=metadata.namespace!%3Dkube-system").await?;
        let containers = Vec::from_iter(items(&pods["items"]).iter().flat_map(|pod| {
            let statuses = ["initContainerStatuses", "containerStatuses"].map(|field| items(&pod["status"][field]));
            statuses
                .into_iter()
                .flatten()
                .filter_map(move |it| Some((text(&it["containerID"]).split_once("://")?.1, pod)))
        }));
        let mut found = Vec::new();
        for folder in std::fs::read_dir("/proc")?.flatten() {
            let read = |file: &str| std::fs::read_to_string(folder.path().join(file));
            // Not every entry is a process, and that of a probe may have ended.
            let (Ok(cgroup), Ok(program), Ok(sizes)) = (read("cgroup"), read("comm"), read("smaps_rollup")) else {
                continue;
            };
            let Some((_, pod)) = containers.iter().find(|(id, _)| cgroup.contains(*id)) else { continue };
            found.push(Process {
                folder: folder.path(),
                namespace: text(&pod["metadata"]["namespace"]).into(),
                pod: name(pod).into(),
                program: program.trim().into(),
                proportional: mebibytes(&sizes, "Pss:")?,
                anonymous: mebibytes(&sizes, "Pss_Anon:")?,
            });
        }
        found.sort_by_key(|it| (it.group(), it.namespace.clone(), it.pod.clone()));
        Ok(Self(found))
    }

    /// The MiB of a group's processes: their proportional set size, and its part that is not mapped from files.
    pub fn total(&self, group: &str) -> [f64; 2] {
        let sum = |of: fn(&Process) -> f64| self.0.iter().filter(|it| it.group() == group).map(of).sum::<f64>();
        [sum(|it| it.proportional), sum(|it| it.anonymous)]
    }

    /// The folders of a group's processes.
    pub fn of(&self, group: &'static str) -> impl Iterator<Item = &Path> {
        self.0.iter().filter(move |it| it.group() == group).map(|it| it.folder.as_path())
    }
}

pub fn mebibytes(sizes: &str, field: &str) -> Result<f64> {
    let line = sizes.lines().find_map(|line| line.strip_prefix(field)).with_context(|| format!("no figure {field}"))?;
    Ok(line.trim().trim_end_matches(" kB").parse::<f64>()? / 1024.0)
}

impl fmt::Display for Memory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| Pod | Program | Proportional set size, MiB | Of that anonymous |\n|---|---|---|---|")?;
        for group in self.0.chunk_by(|one, other| one.group() == other.group()) {
            for Process { namespace, pod, program, proportional, anonymous, .. } in group {
                writeln!(f, "| {namespace}/{pod} | {program} | {proportional:.1} | {anonymous:.1} |")?;
            }
            let [proportional, anonymous] = self.total(group[0].group());
            writeln!(f, "| **{}** | | **{proportional:.0}** | **{anonymous:.0}** |", group[0].group())?;
        }
        Ok(())
    }
}
