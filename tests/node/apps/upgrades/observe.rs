//! What the phases look at: the version that runs, the app's requests, and the notifications.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_core::upgrade::{CONFIG_MAP, KEY, State};
use bko_testkit::installation::{BUILDS, OPERATOR};
use bko_testkit::receivers::Https;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use serde_json::Value;
use tokio::time::sleep;

use super::releases::{DOWNLOADS, INSTALLED};
use crate::apps::unattended::within;
use crate::apps::unattended::witness::{self, Outcome, Traffic};
use bko_testkit::apps::world::{World, all, items, mentions, name, ready, text};

/// Long enough for a few requests of the traffic.
const SOME_REQUESTS: Duration = Duration::from_secs(2);

/// The journal and the events of `cluster upgrade`.
pub(super) async fn state(world: &World) -> Result<State> {
    let map = Api::<ConfigMap>::namespaced(world.node.client(), OPERATOR).get_opt(CONFIG_MAP).await?;
    let stored = map.and_then(|map| map.data?.remove(KEY));
    Ok(stored.map(|stored| State::parse(&stored)).transpose()?.unwrap_or_default())
}

/// The installer's record.
pub(super) async fn record(world: &World) -> Result<Value> {
    let map = world.get(&format!("/api/v1/namespaces/{OPERATOR}/configmaps/bko-install")).await?;
    Ok(serde_json::from_str(text(&map["data"]["record.json"]))?)
}

pub(super) async fn executable_version(world: &World) -> Result<String> {
    let printed = world.sh("", &format!("{INSTALLED} --version")).await?;
    printed.split_whitespace().nth(1).map(str::to_owned).with_context(|| format!("no version in {printed:?}"))
}

/// The executable, the record and the platform's pods have this version, and nothing of an upgrade is left.
pub(super) async fn runs_only(world: &World, version: &str) -> Result<()> {
    let executable = executable_version(world).await?;
    ensure!(executable == version, "the executable is {executable}, want {version}");
    let record = record(world).await?;
    let (recorded, progress) = (text(&record["version"]), text(&record["state"]));
    ensure!(recorded == version && progress == "installed", "the record has {recorded} as {progress}, want {version}");
    let journal = state(world).await?.running;
    ensure!(journal.is_none(), "the upgrade has not ended: {journal:?}");
    ensure!(!Path::new(DOWNLOADS).exists(), "{DOWNLOADS} is left");
    within(3, &format!("all pods run {version}"), async || pods_run(world, version).await).await
}

/// The pods of apps and builds keep the image with which they have started.
async fn pods_run(world: &World, version: &str) -> Result<()> {
    let (pods, mut namespaces) = (world.get("/api/v1/pods?fieldSelector=status.phase!%3DFailed").await?, Vec::new());
    for pod in items(&pods["items"]) {
        let namespace = text(&pod["metadata"]["namespace"]);
        if pod["spec"]["restartPolicy"] != "Always" || namespace == BUILDS || namespace.starts_with("app-") {
            continue;
        }
        let containers = items(&pod["spec"]["initContainers"]).iter().chain(items(&pod["spec"]["containers"]));
        for (_, tag) in containers.filter_map(|container| text(&container["image"]).split_once("/bko-install:")) {
            ensure!(tag.starts_with(&format!("{version}-")), "{namespace}/{} runs {tag}", name(pod));
            ensure!(ready(pod)["status"] == "True", "{namespace}/{} is not ready", name(pod));
            namespaces.push(namespace);
        }
    }
    let has_servers = ["bko-apps", "bko-console"].iter().all(|namespace| namespaces.contains(namespace));
    ensure!(has_servers, "only {namespaces:?} have pods of the platform's image");
    Ok(())
}

/// How the app has answered during some work.
pub(super) struct Availability {
    /// The longest time between two acknowledged requests, which are sent about twice a second.
    pub(super) longest_absence: Duration,
    pub(super) failures: Vec<String>,
}

/// Does the work while the app takes requests. Afterwards the app must answer, and have every acknowledged row.
pub(super) async fn with_traffic(world: &World, work: impl Future<Output = Result<()>>) -> Result<Availability> {
    let (traffic, start) = (Traffic::start(world)?, Timestamp::now().as_millisecond());
    sleep(SOME_REQUESTS).await;
    let worked = Box::pin(work).await;
    let answers = within(3, "the witness answers", async || witness::rows(world).await).await.map(drop);
    sleep(SOME_REQUESTS).await;
    let end = Timestamp::now().as_millisecond();
    let (outcome, has_rows) = match traffic.stop(world).await {
        Ok(outcome) => (outcome, Ok(())),
        Err(error) => (Outcome::default(), Err(error)),
    };
    all([worked, answers, has_rows])?;
    let untrusted = outcome.failures.iter().find(|failure| failure.contains("invalid peer certificate"));
    ensure!(untrusted.is_none(), "the edge has shown a wrong certificate: {untrusted:?}");

    let times = Vec::from_iter([start].into_iter().chain(outcome.acknowledged).chain([end]));
    let longest = times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default();
    let longest_absence = Duration::from_millis(longest.unsigned_abs());
    eprintln!("the witness was away for at most {longest_absence:.1?}");
    Ok(Availability { longest_absence, failures: outcome.failures })
}

/// The notifications that arrive from now on.
pub(super) struct Inbox<'a> {
    hook: &'a Https,
    earlier: usize,
}

impl<'a> Inbox<'a> {
    pub(super) fn open(hook: &'a Https) -> Result<Self> {
        Ok(Self { hook, earlier: hook.records()?.len() })
    }

    /// Those that `is_counted` chooses.
    pub(super) fn messages(&self, is_counted: fn(&Value) -> bool) -> Result<Vec<Value>> {
        Ok(self.hook.records()?.into_iter().skip(self.earlier).filter(is_counted).collect())
    }

    /// Waits for the message with this title, which must have these words and be the only one that is counted.
    pub(super) async fn has_only(&self, is_counted: fn(&Value) -> bool, title: &str, words: &[&str]) -> Result<()> {
        let messages = within(5, &format!("the notification {title:?} arrives"), async || {
            let messages = self.messages(is_counted)?;
            ensure!(messages.iter().any(|message| message["title"] == title), "these have arrived: {messages:#?}");
            Ok(messages)
        })
        .await?;
        ensure!(messages.len() == 1, "want one notification, got {messages:#?}");
        mentions(text(&messages[0]["detail"]), words)
    }
}

/// Whether a message is more than the news that a release is available.
pub(super) fn is_not_news(message: &Value) -> bool {
    !text(&message["title"]).ends_with(" is available")
}

pub(super) fn is_about_upgrades(message: &Value) -> bool {
    message["kind"] == "upgrade"
}

pub(super) fn is_result_of_upgrade(message: &Value) -> bool {
    is_about_upgrades(message) && is_not_news(message)
}
