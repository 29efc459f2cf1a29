//! Daemons come and go.

use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bko_farm_core::provisioner::project::Phase;
use bko_testkit::held::Held;
use bko_testkit::host::{ENDLESS, Farm, Who, cached};
use bko_testkit::{in_time, repetitions};
use rustix::process::Signal;

use crate::farm::anonymous::is_refused;
use crate::farm::{Machine, until_no_build};

const REPO: &str = "github.com/acme/shop";

/// Daemons go as soon as nobody uses them.
const HASTY: [&str; 2] = ["--idle-seconds=1", "--adaptive-idle-max-seconds=0"];

/// For how long after a cut a dial wakes no daemon.
const AFTER_CUT: Duration = Duration::from_secs(5);

/// How long `stop` waits for a daemon to say that a build has ended.
const LATE: Duration = Duration::from_secs(2);

pub(crate) async fn two_first_routes_start_one_daemon(machine: Arc<Machine>) -> anyhow::Result<()> {
    let farm = Farm::up(&machine.tools, Who::Root, &[]).await?;
    let routed: Vec<_> = std::thread::scope(|scope| {
        let routes: Vec<_> = (0..20).map(|_| scope.spawn(|| farm.route(REPO))).collect();
        routes.into_iter().map(|route| route.join().unwrap()).collect::<anyhow::Result<_>>()
    })?;
    let mut ids: Vec<_> = routed.iter().map(|routed| &routed.build).collect();
    ids.sort();
    ids.dedup();
    ensure!(ids.len() == 20 && routed.iter().all(|r| r.endpoint == routed[0].endpoint));
    ensure!(farm.daemons().len() == 1, "{:?}", farm.daemons());
    let project = farm.project(&routed[0].key)?;
    ensure!(project.summary.in_flight.count == 20, "{:?}", project.summary.in_flight);
    Ok(())
}

pub(crate) async fn daemons_start_one_after_the_other_with_one_slot(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut farm = Farm::up(&machine.tools, Who::Root, &["--max-cold-starts=1"]).await?;
    std::thread::scope(|scope| {
        let routes = ["acme/a", "acme/b", "acme/c"].map(|repo| scope.spawn(|| farm.route(repo)));
        routes.into_iter().try_for_each(|route| route.join().unwrap().map(drop))
    })?;
    let steps = ["starting the daemon", "the daemon is ready"];
    farm.until("all are logged", |farm| Ok(farm.said().matches(steps[1]).count() == 3)).await?;
    let said = farm.said();
    let logged = said.lines().filter_map(|line| steps.into_iter().find(|step| line.contains(step)));
    ensure!(logged.eq(steps.repeat(3)), "{said}");
    Ok(())
}

pub(crate) async fn an_idle_daemon_goes_to_zero_and_a_dial_wakes_it(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut farm = Farm::up(&machine.tools, Who::Root, &HASTY).await?;
    let routed = farm.route(REPO)?;
    farm.build(&routed.endpoint, "idle").await?;
    // This one was used later, so the first would have gone before it.
    let later = farm.route("github.com/acme/later")?;
    let before = farm.daemons();
    farm.complete(&later)?;
    farm.until("the later one is at zero", |farm| Ok(farm.project(&later.key)?.summary.phase == Phase::Idle)).await?;
    farm.until("its daemon has ended", |farm| Ok(farm.daemons().iter().all(|(_, key)| *key != later.key))).await?;
    let left = farm.daemons();
    ensure!(left.len() == 1 && before.contains(&left[0]), "a build in flight does not hold its daemon");
    farm.complete(&routed)?;
    farm.until("the daemon goes to zero", |farm| Ok(farm.daemons().is_empty())).await?;
    farm.until("zero is told", |farm| Ok(farm.project(&routed.key)?.summary.phase == Phase::Idle)).await?;
    let woken = farm.build(&routed.endpoint, "idle").await?;
    ensure!(cached(&woken), "the cache did not outlive its daemon:\n{woken}");
    Ok(())
}

pub(crate) async fn a_build_that_nobody_registered_keeps_its_daemon(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut farm = Farm::up(&machine.tools, Who::Root, &HASTY).await?;
    let routed = farm.route(REPO)?;
    let held = Held::new();
    let build =
        tokio::process::Command::from(farm.buildctl_step(&routed.endpoint, "unregistered", &held.step())?).spawn()?;
    farm.until("the build runs", |farm| {
        Ok(farm.project(&routed.key)?.summary.active_builds.is_some_and(|active| !active.is_empty()))
    })
    .await?;
    farm.complete(&routed)?;
    farm.until("the daemon is kept", |farm| Ok(farm.said().contains("not scaled to zero"))).await?;
    held.release().await;
    let output = build.wait_with_output().await?;
    bko_testkit::host::printed(output).with_context(|| farm.said())?;
    farm.until("the daemon goes to zero", |farm| Ok(farm.daemons().is_empty())).await
}

pub(crate) async fn ctrl_c_lets_builds_end_first(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut farm = Farm::up(&machine.tools, Who::Root, &[]).await?;
    let routed = farm.route(REPO)?;
    let idle = farm.route("github.com/acme/idle")?;
    farm.complete(&idle)?;
    let held = Held::new();
    let build =
        tokio::process::Command::from(farm.buildctl_step(&routed.endpoint, "drained", &held.step())?).spawn()?;
    farm.until("the build runs", |farm| {
        Ok(farm.project(&routed.key)?.summary.active_builds.is_some_and(|active| !active.is_empty()))
    })
    .await?;
    farm.signal(Signal::INT)?;
    farm.until("the idle daemon goes", |farm| Ok(farm.daemons().len() == 1)).await?;
    let (status, said) = farm.post("/route", &serde_json::json!({"repo": REPO, "arch": "amd64"}))?;
    ensure!(status == 503 && said.contains("shutting down"), "{status} {said}");
    held.release().await;
    bko_testkit::host::printed(build.wait_with_output().await?).context("the build was cut")?;
    ensure!(farm.ended()?.is_none(), "it ended before its build was released");
    farm.complete(&routed)?;
    farm.until("up ends", |farm| Ok(farm.ended()?.is_some())).await?;
    ensure!(farm.daemons().is_empty());

    // The second signal ends builds.
    farm.start().await?;
    let routed = farm.route(REPO)?;
    let mut command = tokio::process::Command::from(farm.buildctl(&routed.endpoint, "cut", ENDLESS)?);
    let mut build = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
    farm.until("the build runs", |farm| {
        Ok(farm.project(&routed.key)?.summary.active_builds.is_some_and(|active| !active.is_empty()))
    })
    .await?;
    let told = |farm: &Farm| farm.said().matches("a second signal cancels them").count();
    let before = told(&farm);
    farm.signal(Signal::INT)?;
    farm.until("it says how to end at once", |farm| Ok(told(farm) > before)).await?;
    farm.signal(Signal::INT)?;
    farm.until("up ends", |farm| Ok(farm.ended()?.is_some())).await?;
    ensure!(farm.daemons().is_empty() && !build.wait().await?.success());
    Ok(())
}

pub(crate) async fn the_least_recently_used_cache_makes_room(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut farm = Farm::up(&machine.tools, Who::Root, &HASTY).await?;
    let (mut routed, mut sizes) = (Vec::new(), Vec::new());
    for name in ["old", "new"] {
        let one = farm.route(&format!("github.com/acme/{name}"))?;
        farm.build(&one.endpoint, name).await?;
        farm.complete(&one)?;
        farm.until("the size of its cache is told", |farm| {
            Ok(farm.project(&one.key)?.summary.cache.is_some_and(|room| room.bytes_used > 0))
        })
        .await?;
        sizes.push(farm.project(&one.key)?.summary.cache.context("no cache")?.bytes_used);
        routed.push(one);
        farm.until("the daemon goes to zero", |farm| Ok(farm.daemons().is_empty())).await?;
    }
    farm.stop().await?;
    // One of them fits, both do not.
    let budget = format!("--cache-budget={}", sizes[1] + sizes[0] / 2);
    farm.set_flags(&[HASTY[0], HASTY[1], &budget, "--cache-budget-every=1s"]);
    farm.start().await?;
    let (old, new) = (&routed[0], farm.route("github.com/acme/new")?);
    let pruned = |key: &str| format!("pruned for the cache budget project.key=\"{key}\"");
    let told = pruned(&old.key);
    farm.until("the old cache is pruned", |farm| Ok(farm.said().contains(&told))).await?;
    ensure!(!farm.said().contains(&pruned(&new.key)), "{}", farm.said());
    ensure!(cached(&farm.build(&new.endpoint, "new").await?), "the cache of a build in flight was pruned");
    let left = |farm: &Farm| anyhow::Ok(farm.project(&old.key)?.summary.cache.context("no cache")?.bytes_used);
    farm.until("the old cache has given half of it", |farm| Ok(left(farm)? <= sizes[0] / 2)).await
}

pub(crate) async fn cut_builds_end_and_stay_away(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut farm = Farm::up(&machine.tools, Who::Root, &[]).await?;
    for (verb, name) in [("stop", "cut-by-stop"), ("rm", "cut-by-rm")] {
        let routed = farm.route(REPO)?;
        let key = routed.key.as_str();
        let mut command = tokio::process::Command::from(farm.buildctl(&routed.endpoint, name, ENDLESS)?);
        let mut build = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        farm.until("the build runs", |farm| {
            Ok(farm.project(key)?.summary.active_builds.is_some_and(|active| !active.is_empty()))
        })
        .await?;
        let refused = farm.run(verb, &[key])?;
        let said = String::from_utf8_lossy(&refused.stderr).into_owned();
        ensure!(refused.status.code() == Some(5) && said.contains("1 build is running"), "{refused:?}");
        let begun = Instant::now();
        bko_testkit::host::printed(farm.run(verb, &["--cut-builds", key])?)?;
        ensure!(farm.daemons().is_empty(), "{verb} returned before the daemon had ended");
        ensure!(!farm.is_registered(&routed)?, "the entry of a build that was cut is kept");
        ensure!(!in_time("the client ends", build.wait()).await??.success());
        // Who was cut dials again.
        let stays_away = is_refused(&routed.endpoint).await? && farm.daemons().is_empty();
        // A dial that a busy machine holds up for longer rightly wakes it.
        ensure!(stays_away || begun.elapsed() >= AFTER_CUT, "a dial after {verb} woke it\n{}", farm.said());
    }
    // Another project is not held up by that.
    let routed = farm.route("github.com/acme/other")?;
    farm.build(&routed.endpoint, "after-the-cut").await.map(drop)
}

pub(crate) async fn an_entry_that_nobody_uses_does_not_hold_the_end(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut farm = Farm::up(&machine.tools, Who::Root, &[]).await?;
    let routed = farm.route(REPO)?;
    farm.signal(Signal::INT)?;
    let told = format!("bko-install stop {} --cut-builds --state-dir", routed.key);
    farm.until("it says what it waits for", |farm| Ok(farm.said().contains(&told))).await?;
    farm.until("up ends", |farm| Ok(farm.ended()?.is_some())).await?;
    ensure!(farm.daemons().is_empty() && farm.said().contains("releasing entries that nobody uses"), "{}", farm.said());
    Ok(())
}

pub(crate) async fn what_is_removed_is_removed_whoever_routes_meanwhile(machine: Arc<Machine>) -> anyhow::Result<()> {
    let farm = Farm::up(&machine.tools, Who::Root, &["--api-rate-limit=0"]).await?;
    for round in 0..repetitions(30) {
        let routed = farm.route(REPO)?;
        let marker = farm.state.join("caches").join(&routed.key).join("marker");
        std::fs::write(&marker, "")?;
        let (key, mut command) = (routed.key.clone(), farm.prepared("rm", &["--cut-builds", &routed.key]));
        let removing = std::thread::spawn(move || command.output());
        let mut answered = 0;
        while !removing.is_finished() {
            answered += usize::from(farm.route(REPO).is_ok());
        }
        let removed = removing.join().ok().context("a thread died")??;
        ensure!(removed.status.success(), "{removed:?}");
        ensure!(!marker.exists(), "round {round}: \"removed {key}\", and its cache is there; {answered} routes");
    }
    let routed = farm.route(REPO)?;
    farm.build(&routed.endpoint, "removed").await.map(drop)
}

pub(crate) async fn stop_logs_rm_and_prune_do_what_they_say(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut farm = Farm::up(&machine.tools, Who::Root, &[]).await?;
    let routed = farm.route(REPO)?;
    farm.build(&routed.endpoint, "verbs").await?;
    let key = routed.key.as_str();
    let refused = farm.run("stop", &[key])?;
    ensure!(refused.status.code() == Some(5), "{refused:?}");
    ensure!(farm.run("rm", &[key])?.status.code() == Some(5));
    farm.complete(&routed)?;
    // Its daemon says a moment after the client that the build has ended: that is waited for.
    let begun = Instant::now();
    let mut stopped = farm.run("stop", &[key])?;
    if stopped.status.code() == Some(5) && begun.elapsed() >= LATE {
        // It has waited in full; on a busy machine that moment can be longer.
        until_no_build(&mut farm, key).await?;
        stopped = farm.run("stop", &[key])?;
    }
    bko_testkit::host::printed(stopped)?;
    ensure!(farm.daemons().is_empty(), "it returned before the daemon had ended");
    let logs = farm.run("logs", &[key])?;
    ensure!(String::from_utf8_lossy(&logs.stdout).contains("running server on"), "{logs:?}");
    let again = farm.route(REPO)?;
    ensure!(cached(&farm.build(&again.endpoint, "verbs").await?));
    farm.complete(&again)?;
    until_no_build(&mut farm, key).await?;
    // BuildKit prunes where a daemon runs; elsewhere the cache goes whole.
    let pruned = farm.run("prune", &[key])?;
    ensure!(pruned.status.success() && String::from_utf8_lossy(&pruned.stderr).contains("freed"), "{pruned:?}");
    let pruned = farm.build(&routed.endpoint, "verbs").await?;
    ensure!(!cached(&pruned), "{pruned}");
    farm.until("the daemon may stop", |farm| Ok(farm.run("stop", &[key])?.status.success())).await?;
    farm.until("the daemon goes to zero", |farm| Ok(farm.daemons().is_empty())).await?;
    ensure!(farm.run("prune", &[key])?.status.success() && !farm.state.join("caches").join(key).exists());
    ensure!(farm.run("prune", &[])?.status.success());
    let again = farm.route(REPO)?;
    farm.complete(&again)?;
    // It is not said to be removed before its daemon and cache have gone, however long that takes.
    let late = farm.run("rm", &["--wait=0s", key])?;
    let said = String::from_utf8_lossy(&late.stderr);
    ensure!(late.status.code() == Some(1) && said.contains("but its cache is still being deleted"), "{late:?}");
    ensure!(!said.contains(&format!("removed {key}")), "{said}");
    farm.until("everything has gone", |farm| {
        Ok(farm.projects()?.projects.is_empty() && !farm.state.join("daemons").join(key).exists())
    })
    .await?;
    let unknown = farm.run("stop", &[key])?;
    ensure!(
        String::from_utf8_lossy(&unknown.stderr).contains("`bko-install ps --all` lists the projects"),
        "{unknown:?}"
    );
    farm.stop().await?;
    let nobody = farm.run("stop", &[key])?;
    ensure!(String::from_utf8_lossy(&nobody.stderr).contains("no farm is running on"), "{nobody:?}");
    Ok(())
}
