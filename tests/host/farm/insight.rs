//! What the cache saved real builds, against sums over the streams that their clients recorded.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use bko_farm_core::insight::Insight;
use bko_farm_core::provisioner::project::FinishedBuild;
use bko_testkit::host::{Farm, PROGRAMS, Routed, Who, context, printed};
use jiff::Timestamp;
use serde_json::Value;
use tokio::process::{Child, Command};

use crate::farm::Machine;

const REPO: &str = "github.com/acme/shop";

/// Five steps. `src.txt` is a script, so that its content decides what the fourth one does.
const DOCKERFILE: &str = r#"FROM scratch AS base
COPY busybox /bin/busybox
FROM base AS build
RUN ["/bin/busybox", "sleep", "2"]
COPY src.txt /src.txt
RUN ["/bin/busybox", "sh", "-ec", ". /src.txt; /bin/busybox sleep 1; /bin/busybox cp /src.txt /out"]
FROM base
COPY --from=build /out /out
"#;
const STEPS: [&str; 5] = ["[base 1/1]", "[build 1/3]", "[build 2/3]", "[build 3/3]", "[stage-2 1/1]"];

struct Bench {
    farm: Farm,
    routed: Routed,
    folder: PathBuf,
    buildx: bool,
    builds: usize,
    ended: BTreeMap<String, FinishedBuild>,
}

/// A client, and the file with its status stream.
struct Client(Child, PathBuf);

impl Client {
    fn events(&self, step: &str) -> Vec<Value> {
        let text = fs::read_to_string(&self.1).unwrap();
        let lines = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let events = lines.flat_map(|line| line["vertexes"].as_array().cloned().unwrap_or_default());
        events.filter(|event| event["name"].as_str().is_some_and(|name| name.starts_with(step))).collect()
    }

    /// Milliseconds that these steps took together.
    fn took(&self, steps: &[&str]) -> i64 {
        let time = |value: &Value| Some(value.as_str()?.parse::<Timestamp>().ok()?.as_microsecond());
        let events = steps.iter().flat_map(|step| self.events(step));
        let spans: BTreeMap<_, _> =
            events.filter_map(|event| time(&event["started"]).zip(time(&event["completed"]))).collect();
        spans.iter().map(|(start, end)| end - start).sum::<i64>() / 1000
    }

    async fn ends(&mut self, well: bool) -> anyhow::Result<()> {
        ensure!(self.0.wait().await?.success() == well, "{}", fs::read_to_string(&self.1)?);
        Ok(())
    }
}

impl Bench {
    async fn start(machine: &Machine, buildx: bool) -> anyhow::Result<Self> {
        let farm = Farm::up(&machine.tools, Who::Root, &[]).await?;
        let folder = context(&format!("insight-{buildx}"), 0.0)?;
        fs::write(folder.join("Dockerfile"), DOCKERFILE)?;
        let bench = Self { routed: farm.route(REPO)?, farm, folder, buildx, builds: 0, ended: BTreeMap::new() };
        if buildx {
            let certs = bench.farm.certificates_for(&bench.routed.endpoint);
            let options = format!("--driver-opt=cacert={0}/ca.pem,cert={0}/cert.pem,key={0}/key.pem", certs.display());
            let create = ["create", "--name=b", "--driver=remote", &options, &bench.routed.endpoint];
            printed(bench.buildx().args(create).output().await?)?;
        }
        Ok(bench)
    }

    fn buildx(&self) -> Command {
        let (mut command, config) =
            (Command::new(format!("{PROGRAMS}/buildx")), self.farm.state.with_extension("buildx"));
        command.env_clear().env("HOME", &config).env("BUILDX_CONFIG", &config);
        command
    }

    fn source(&self, script: &str) -> anyhow::Result<()> {
        Ok(fs::write(self.folder.join("src.txt"), script)?)
    }

    fn begin(&mut self) -> anyhow::Result<Client> {
        self.builds += 1;
        let stream = self.farm.state.with_extension(format!("stream{}", self.builds));
        let (mut command, flags): (Command, &[&str]) = if self.buildx {
            (self.buildx(), &["--builder=b", "."])
        } else {
            let flags = &["--frontend=dockerfile.v0", "--local=context=.", "--local=dockerfile=."];
            (self.farm.asked(&self.routed.endpoint).into(), flags)
        };
        command.args(["build", "--progress=rawjson"]).args(flags).current_dir(&self.folder).kill_on_drop(true);
        Ok(Client(command.stdout(Stdio::null()).stderr(fs::File::create(&stream)?).spawn()?, stream))
    }

    /// All builds so far, the last to begin first.
    async fn told(&mut self) -> anyhow::Result<Vec<FinishedBuild>> {
        let all_told = |farm: &mut Farm| {
            let builds = farm.project(&self.routed.key)?.builds;
            self.ended.extend(builds.into_iter().map(|build| (build.reference.clone(), build)));
            Ok(self.ended.len() == self.builds)
        };
        self.farm.until("the builds are told", all_told).await?;
        let mut builds: Vec<_> = self.ended.values().cloned().collect();
        builds.sort_by_key(|build| std::cmp::Reverse(build.started));
        Ok(builds)
    }

    async fn build(&mut self, well: bool) -> anyhow::Result<(Client, FinishedBuild)> {
        let mut client = self.begin()?;
        client.ends(well).await?;
        Ok((client, self.told().await?.remove(0)))
    }
}

/// Checks the cached, executed, shared, failed and skipped steps; and work executed, work avoided and time saved.
fn expect(build: &FinishedBuild, steps: [i32; 5], ms: [i64; 3]) -> anyhow::Result<&Insight> {
    let got = build.insight.as_deref().with_context(|| format!("no insight: {build:?}"))?;
    ensure!([got.cached, got.executed, got.shared, got.failed, got.skipped] == steps, "expected {steps:?}: {build:#?}");
    // Clients shift the times of a stream, which moves the rounding. The first build is not charged its wait.
    let charged = if got.cached == 0 { 0 } else { got.waited_ms };
    let figures = [got.executed_ms, got.avoided_ms, got.saved_ms + charged];
    ensure!(figures.iter().zip(ms).all(|(got, want)| got.abs_diff(want) <= 1), "expected {ms:?}: {build:#?}");
    ensure!(build.by.as_ref().is_some_and(|by| by.provider == "bearer"), "{build:#?}");
    Ok(got)
}

async fn cases(machine: &Machine, buildx: bool) -> anyhow::Result<()> {
    let mut bench = Bench::start(machine, buildx).await?;
    bench.source(": first")?;
    let (cold, build) = bench.build(true).await?;
    let (all, head) = (cold.took(&STEPS), cold.took(&STEPS[..2]));
    let got = expect(&build, [0, 5, 0, 0, 0], [all, 0, 0])?;
    ensure!(all >= 3000 && got.waited_ms > 0 && got.misses[0].reason == "FirstBuild", "{got:?}");

    // Durations outlive the farm's process and BuildKit's history.
    bench.farm.complete(&bench.routed)?;
    bench.farm.stop().await?;
    let layout = bko_farm::host::layout::Layout::new(bench.farm.state.clone())?;
    fs::remove_file(layout.cache(&bench.routed.key).join("history.db"))?;
    bench.farm.start().await?;
    bench.routed = bench.farm.route(REPO)?;
    let (_, build) = bench.build(true).await?;
    let got = expect(&build, [5, 0, 0, 0, 0], [0, all, all])?;
    ensure!((got.hit_percent, got.coverage_percent) == (Some(100), Some(100)), "{got:?}");
    let table = printed(bench.farm.run("ps", &[])?)?;
    let line = format!("avoided {}", got.avoided_ms / 1000);
    ensure!(table.contains(" 5/5 ") && table.contains("coverage 100%"), "{table}");
    ensure!(got.avoided_ms >= 60_000 || table.contains(&line), "{table}");
    eprintln!("{table}");

    bench.source(": the second")?;
    let (changed, build) = bench.build(true).await?;
    let got = expect(&build, [2, 3, 0, 0, 0], [changed.took(&STEPS[2..]), head, head])?;
    ensure!(got.hit_percent == Some(40) && got.misses[1].input.as_deref() == Some("[build 2/3] COPY"), "{got:?}");
    let from_stage = got.misses.get(2).map(|miss| (miss.reason.as_str(), miss.input.as_deref()));
    ensure!(from_stage == Some(("Input", Some("[build 3/3] RUN"))), "{got:?}");

    two_at_once(&mut bench, head).await?;

    bench.source("exit 3")?;
    let (failing, build) = bench.build(false).await?;
    expect(&build, [2, 1, 0, 1, 1], [failing.took(&STEPS[2..4]), head, head])?;
    let mut curl = Command::new("curl");
    let metrics = printed(
        curl.args(["-s", "--noproxy", "*", &format!("127.0.0.1:{}/metrics", bench.farm.ports.admin)]).output().await?,
    )?;
    ensure!(metrics.contains("buildkit_operator_build_step_states_total{state=\"shared\"} 3\n"), "{metrics}");
    // The first build ended before the restart, and the last one failed.
    let builds = bench.told().await?;
    let counted: Vec<_> = builds[1..builds.len() - 1].iter().filter_map(|build| build.insight.as_deref()).collect();
    let seconds = |of: fn(&Insight) -> i64| counted.iter().map(|got| of(got)).sum::<i64>() as f64 / 1000.0;
    for (series, want) in [
        ("executed_seconds_total", seconds(|got| got.executed_ms)),
        ("avoided_seconds_total", seconds(|got| got.avoided_ms)),
        ("saved_seconds_total", seconds(|got| got.saved_ms + got.waited_ms)),
        ("coverage_ratio_sum", 4.0),
    ] {
        let got = metrics.lines().find_map(|line| line.strip_prefix(&format!("buildkit_operator_build_{series} ")));
        ensure!((got.context(series)?.parse::<f64>()? - want).abs() < 0.01, "expected {series} {want}: {metrics}");
    }
    usage_sums_the_builds(&mut bench.farm, &builds).await?;
    if !buildx {
        causes_after_the_first_miss(&mut bench).await?;
    }
    bench.farm.complete(&bench.routed)?;
    bench.farm.stop().await
}

/// A stage is edited twice. The first edit leaves the file that is copied from it as it was, and the second changes it.
async fn causes_after_the_first_miss(bench: &mut Bench) -> anyhow::Result<()> {
    for (script, source, want) in [
        ("echo 1 >/out", "a", ["NewStep -", "NewStep -", "Input [app 1/3] COPY"]),
        ("echo 1 >/out; :", "bb", ["NewStep -", "Content -", "Input [app 2/3] COPY"]),
        ("echo 2 >/out", "bb", ["NewStep -", "Input [tool 1/1] RUN", "Input [app 1/3] COPY"]),
    ] {
        let dockerfile = format!(
            r#"FROM scratch AS base
COPY busybox /bin/busybox
FROM base AS tool
RUN ["/bin/busybox", "sh", "-c", "{script}"]
FROM base AS app
COPY --from=tool /out /tool
COPY src.txt /src.txt
RUN ["/bin/busybox", "true"]
"#
        );
        fs::write(bench.folder.join("Dockerfile"), dockerfile)?;
        bench.source(source)?;
        let (_, build) = bench.build(true).await?;
        let misses = &build.insight.as_deref().context("the build has no insight")?.misses;
        let got = Vec::from_iter(
            misses.iter().map(|miss| format!("{} {}", miss.reason, miss.input.as_deref().unwrap_or("-"))),
        );
        ensure!(got == want, "expected {want:?} of {script:?}: {misses:#?}");
    }
    Ok(())
}

/// `usage` counts all builds, of which one has failed, as JSON, as CSV and in a table.
async fn usage_sums_the_builds(farm: &mut Farm, builds: &[FinishedBuild]) -> anyhow::Result<()> {
    let rows = |farm: &Farm, repo: &str| -> anyhow::Result<Vec<Value>> {
        let usage: Value = serde_json::from_str(&printed(farm.run("usage", &["--json", "--repo", repo])?)?)?;
        usage["rows"].as_array().cloned().with_context(|| format!("no rows: {usage}"))
    };
    // A month may end during the test, so the figures are summed over the rows.
    let sum = |rows: &[Value], field: &str| rows.iter().filter_map(|row| row[field].as_i64()).sum::<i64>();
    let (url, count) = (format!("https://{REPO}.git"), i64::try_from(builds.len())?);
    let has_all = |farm: &mut Farm| {
        let found = rows(farm, &url)?;
        Ok(sum(&found, "builds") == count && sum(&found, "untimedBuilds") == 0)
    };
    farm.until("the history has all builds", has_all).await?;
    let found = rows(farm, REPO)?;
    ensure!(sum(&found, "failed") == 1 && sum(&found, "savedMs") != 0, "{found:?}");
    // The first build alone sleeps for three seconds.
    ensure!((3000..sum(&found, "buildMs")).contains(&sum(&found, "succeededMs")), "{found:?}");
    ensure!(sum(&found, "cacheBytes") > 0 && sum(&found, "unmeasuredCaches") == 0, "{found:?}");
    ensure!(rows(farm, "github.com/acme/other")?.is_empty());

    let csv = printed(farm.run("usage", &["--csv"])?)?;
    ensure!(csv.starts_with("month,repo,") && csv.contains(&format!(",\"{REPO}\",,")), "{csv}");
    let table = printed(farm.run("usage", &[])?)?;
    ensure!(table.contains("BUILD MINUTES") && table.contains(REPO), "{table}");
    let earlier = printed(farm.run("usage", &["--month", "2001-01"])?)?;
    ensure!(earlier.contains("no matching builds") && earlier.contains("has nothing before"), "{earlier}");
    Ok(())
}

/// The fourth step holds 64 MiB until the second build has joined it.
async fn two_at_once(bench: &mut Bench, head: i64) -> anyhow::Result<()> {
    let marker = format!("/held-{}", bench.buildx);
    let hold = format!(
        "/bin/busybox head -c1; /bin/busybox touch {marker}; while [ -e {marker} ]; do /bin/busybox sleep 0.2; done"
    );
    bench.source(&format!("/bin/busybox dd if=/dev/zero bs=64M count=1 | ({hold})"))?;
    let held = || {
        let processes = fs::read_dir("/proc").unwrap().flatten();
        processes.map(|process| process.path().join(format!("root{marker}"))).find(|file| file.exists())
    };
    let mut first = bench.begin()?;
    bench.farm.until("the step is held", |_| Ok(held().is_some())).await?;
    let (mut second, key) = (bench.begin()?, bench.routed.key.clone());
    let joined = |farm: &mut Farm| {
        let observed = farm.project(&key)?.summary.active_builds.is_some_and(|active| active.len() == 2);
        Ok(observed && second.events(STEPS[3]).iter().any(|event| event["started"].is_string()))
    };
    bench.farm.until("the second build has joined", joined).await?;
    bench.farm.until("the step goes on", |_| Ok(held().is_some_and(|file| fs::remove_file(file).is_ok()))).await?;
    first.ends(true).await?;
    second.ends(true).await?;
    let builds = bench.told().await?;
    // Both builds reach the last step together, and either may be the one that runs it.
    let (middle, last) = (first.took(&STEPS[2..4]), first.took(&STEPS[4..]));
    let events = first.events(STEPS[4]);
    let got = if events.iter().all(|event| event["digest"] == events[0]["digest"]) {
        expect(&builds[1], [2, 3, 0, 0, 0], [first.took(&STEPS[2..]), head, head])?;
        expect(&builds[0], [2, 0, 3, 0, 0], [0, head + first.took(&STEPS[2..]), head])?
    } else {
        expect(&builds[1], [2, 2, 1, 0, 0], [middle, head + last, head])?;
        expect(&builds[0], [2, 1, 2, 0, 0], [last, head + middle, head])?
    };
    ensure!(got.hit_percent == Some(40) && got.peak_memory_bytes > Some(64 << 20), "{got:?}");
    eprintln!("the second of two: {got:?}; BuildKit counts {:?}", builds[0].steps);
    Ok(())
}

pub(crate) async fn builds_by_buildctl_tell_what_the_cache_saved(machine: Arc<Machine>) -> anyhow::Result<()> {
    cases(&machine, false).await
}

pub(crate) async fn builds_by_buildx_tell_what_the_cache_saved(machine: Arc<Machine>) -> anyhow::Result<()> {
    cases(&machine, true).await
}
