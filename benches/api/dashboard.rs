//! The page `/ui/projects` of a small and of a tenfold farm. Each has a console, and a server of the role `insight`.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use bko_base::clock::Clock;
use bko_farm_core::insight::Insight;
use bko_farm_core::key::Project;
use bko_farm_core::names::GROUP;
use bko_farm_history::store::{Store, Told};
use bko_farm_history_core::bounds::Bounds;
use bko_farm_history_core::mirror::Origin;
use bko_farm_history_core::report::{self, Report, Status};
use bko_testkit::cluster::KUBECONFIG;
use bko_testkit::executable::executable;
use bko_testkit::process::Process;
use bko_testkit::{Cluster, ROOT, eventually};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use jiff::{SignedDuration, Timestamp};
use regex::Regex;
use serde_json::json;

use crate::{as_admin, millis};
use bko_testkit::api::console::{Console, Setup};
use bko_testkit::apps::platform::Platform;
use bko_testkit::bench::report::{Table, divisor};

/// Every fourth project is found by the search, so each query gives a full page in both farms.
const SMALL: usize = 400;
const LARGE: usize = 2000;
const BUILDS_EACH: usize = 5;
const TOKEN: &str = "the-token-of-insight";
const QUERIES: [(&str, &str); 3] =
    [("first page", ""), ("last page, sorted", "sort=-saved&page=9999"), ("search, sorted", "q=team-2&sort=-last")];

/// Of the last two weeks, without steps and logs, which lie in other tables.
fn build(key: &str, like: &report::Summary, random: &mut fastrand::Rng) -> Told {
    let (started, cached) = (like.started - SignedDuration::from_mins(random.i64(10..20_000)), random.i32(0..=10));
    let (hit_percent, saved_ms) = (Some(cached * 10), random.i64(-5000..300_000));
    let summary = report::Summary {
        reference: random.u64(..).to_string(),
        status: if random.u8(..10) == 0 { Status::Failed } else { Status::Succeeded },
        started,
        ended: Some(started + SignedDuration::from_secs(random.i64(1..300))),
        insight: Some(Insight { cached, executed: 10 - cached, hit_percent, saved_ms, ..Insight::default() }),
        ..like.clone()
    };
    Told { key: key.into(), report: Report { summary, steps: Vec::new() }, origin: Origin::default() }
}

/// Writes the builds of these projects into a history that no server has opened yet.
async fn record(folder: &Path, keys: &[String]) -> Result<()> {
    let store = Store::open(folder, Bounds::default(), Clock::default()).await?;
    let like: report::Summary = serde_json::from_value(json!({
        "reference": "", "status": "succeeded", "started": Timestamp::now(), "platforms": [], "images": [],
        "arguments": [], "warnings": [], "logLines": 0, "linesLeftOut": 0, "stepsLeftOut": 0,
    }))?;
    let mut random = fastrand::Rng::with_seed(1);
    for some in keys.chunks(250) {
        let keys = some.iter().flat_map(|key| [key; BUILDS_EACH]);
        store.record(keys.map(|key| build(key, &like, &mut random)).collect()).await?;
    }
    Ok(())
}

/// Makes a BuildProject, and returns its key.
async fn project(platform: &Platform, namespace: &str, number: usize) -> Result<String> {
    let repo = format!("github.com/team-{}/service-{number}", number % 4);
    let key = Project::new(&repo, "", "", "amd64", false)?.key().to_string();
    let object = json!({
        "apiVersion": format!("{GROUP}/v1alpha1"), "kind": "BuildProject", "metadata": {"name": key},
        "spec": {"key": key, "repo": repo, "arch": "amd64"},
    });
    platform.send("POST", &format!("/apis/{GROUP}/v1alpha1/namespaces/{namespace}/buildprojects"), &object).await?;
    Ok(key)
}

/// It ends with the value.
struct Farm {
    console: Console,
    insight: Process,
}

impl Farm {
    async fn start(cluster: &Cluster, number: u8, size: usize) -> Result<Self> {
        let (name, ip) = (format!("farm{number}"), format!("127.0.2.{number}"));
        let mut setup = Setup::with_database(cluster, &name).await?;
        let (platform, folder) = (setup.installation.platform, format!("{ROOT}/history-{name}"));
        let place = &mut setup.settings["parts"]["farm"]["insight"];
        place["url"] = json!(format!("http://{ip}:8083"));
        let metadata = json!({"name": "buildkit-operator-insight-token", "namespace": place["namespace"]});
        let secret =
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": {"token": TOKEN}});
        platform.put(&secret).await?;
        platform.send("POST", "/api/v1/namespaces", &json!({"metadata": {"name": name}})).await?;
        let projects = stream::iter(0..size).map(|number| project(platform, &name, number));
        record(Path::new(&folder), &projects.buffered(16).try_collect::<Vec<_>>().await?).await?;

        let mut command = Command::new(executable()?);
        command.args(["server", "--roles=insight", "--kubeconfig", KUBECONFIG, "--namespace", &name]);
        command.args(["--history-dir", &folder]).env("BUILDKIT_OPERATOR_INSIGHT_TOKEN", TOKEN);
        command.args([format!("--insight-listen={ip}:8083"), format!("--metrics-addr={ip}:8081")]);
        Ok(Self { insight: Process::spawn(format!("insight-{name}"), command)?, console: setup.start().await? })
    }

    /// Waits until a query gives a full page, and returns its address.
    async fn page(&self, query: &str) -> Result<String> {
        let (path, key) = (format!("/ui/projects?{query}"), Regex::new(r"p[0-9a-f]{16}\b")?);
        let is_full = async || {
            let page = self.console.admin.request(&format!("GET {path}")).send().await?.text().await?;
            let rows = BTreeSet::from_iter(key.find_iter(&page).map(|key| key.as_str())).len();
            ensure!(rows == 100, "it has {rows} projects");
            Ok(())
        };
        self.console.explained(eventually(&format!("{path} is full"), is_full).await)?;
        Ok(format!("{}{path}", self.console.url))
    }
}

impl Drop for Farm {
    fn drop(&mut self) {
        let _ = self.insight.kill();
    }
}

pub(crate) async fn measure(cluster: &Cluster, table: &mut Table) -> Result<()> {
    let large = (LARGE / divisor() as usize).next_multiple_of(SMALL);
    let farms = [Farm::start(cluster, 1, large).await?, Farm::start(cluster, 2, SMALL).await?];
    let as_a_browser = [as_admin(), vec!["--header".into(), "Accept-Encoding: gzip".into()]].concat();
    for (what, query) in QUERIES {
        let urls = [farms[0].page(query).await?, farms[1].page(query).await?];
        let side = async |farm: usize| millis(&as_a_browser, &urls[farm]).await;
        let (work, peer) = (format!("the dashboard of {large} projects: {what}"), format!("{SMALL} projects"));
        table.compare(5, side, |table, [ours, theirs]| table.row(&work, "ms", ours, &peer, theirs)).await?;
    }
    Ok(())
}
