//! `cluster setup` on a bare server: what it refuses, and its end after it was killed again and again.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bko_testkit::k3s::{self, BareServer};
use bko_testkit::{ADDRESS, ROOT};
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::release::Release;
use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::{World, mentions, text, write};

/// Where setup writes it by default.
pub(super) const RECOVERY_FILE: &str = "/run/bko/apps/bko-recovery.txt";
/// What the run that has finished has printed.
pub(super) const PRINTED: &str = "/run/bko/apps/setup.txt";
const KEY: &str = "/api/v1/namespaces/buildkit-operator/secrets/bko-backup-identity";
/// An address that is not the server's. Nothing is sent there.
const ELSEWHERE: &str = "203.0.113.9";
/// How long one run may take to reach a step.
const PATIENCE: Duration = Duration::from_secs(720);

/// How the test sees that setup has reached a step.
enum Sign {
    Started,
    File(&'static str),
    K3sRequested,
    Object(&'static str),
}

/// Each run is killed at a random moment after it has reached its step, at most so many milliseconds later.
const STEPS: [(&str, Sign, u64); 10] = [
    ("the checks", Sign::Started, 500),
    ("prepare", Sign::File("/etc/rancher/k3s/config.yaml.d/zz-bko-install.yaml"), 20),
    ("k3s's files", Sign::File("/usr/local/bin/k3s"), 400),
    ("k3s's installer", Sign::File("/etc/systemd/system/k3s.service"), 300),
    ("the start of k3s", Sign::K3sRequested, 5000),
    ("the wait for the node", Sign::File(k3s::KUBECONFIG), 2000),
    ("the checks and the image of init", Sign::File("/var/lib/bko-backups/BKO-BACKUP"), 8000),
    ("the key", Sign::Object(KEY), 500),
    ("the workloads", Sign::Object("/apis/apps/v1/namespaces/bko-apps/deployments/bko-apps"), 5000),
    ("the first archive", Sign::File(RECOVERY_FILE), 200),
];

/// The flags that a server without internet access needs, also for a restore.
pub(super) fn offline_flags(world: &World) -> String {
    let dns = world.internet.dns.address();
    format!("--k3s-files {} --dns-server {dns} --yes", k3s::RELEASE)
}

fn flags(world: &World) -> String {
    format!("--domain {DOMAIN} --local-backups --values values.yaml --values server.yaml {}", offline_flags(world))
}

/// Writes the values that name the stand-in for PostgreSQL.
pub(super) fn write_values(world: &World) -> Result<()> {
    // A log is replayed by the version that wrote it, and the tools' image of 17 really has 15.
    let postgres = world.node.archive("postgres.tar")?;
    write(
        "server.yaml",
        json!({"apps": {"addons": {"images": {"postgres": {"15": postgres.reference()}}}}}).to_string(),
    )
}

/// Runs a script that must end with this code, say these words, and leave the server as it was.
async fn changes_nothing(
    world: &World,
    server: &BareServer<'_>,
    code: i32,
    script: &str,
    words: &[&str],
) -> Result<()> {
    let before = server.files().await?;
    mentions(&world.exits(code, "", script).await?, words)?;
    let after = server.files().await?;
    let (before, after) = (BTreeSet::from_iter(before.lines()), BTreeSet::from_iter(after.lines()));
    ensure!(before == after, "`{script}` has changed {:#?}", &before ^ &after);
    ensure!(!server.is_k3s_requested() && !Path::new(RECOVERY_FILE).exists(), "`{script}` has begun to set up");
    Ok(())
}

pub(super) async fn a_damaged_archive_is_refused(
    world: &World,
    server: &BareServer<'_>,
    release: &Release,
) -> Result<()> {
    let pasted = release.pasted_with_damage(&flags(world));
    changes_nothing(world, server, 1, &pasted, &["the archive is damaged", "nothing was changed"]).await
}

/// The script has installed the executable before setup looks at the server, so that is done first.
pub(super) async fn faults_are_named(world: &World, server: &BareServer<'_>) -> Result<()> {
    let (setup, dns) = (format!("bko-install cluster setup {}", flags(world)), &world.internet.dns);
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, 443))?;
    changes_nothing(world, server, 1, &setup, &["port 443 is used by"]).await?;
    drop(listener);

    dns.set_default_address(ELSEWHERE).await?;
    let refused = changes_nothing(world, server, 1, &setup, &[&format!("*.{DOMAIN} resolves to {ELSEWHERE}")]).await;
    dns.set_default_address(ADDRESS).await?;
    refused?;
    changes_nothing(world, server, 0, &format!("{setup} --dry-run"), &["install k3s", "small-server"]).await
}

/// Kills a run at each of the [`STEPS`], and then pastes the guide's command. `BKO_SEED` chooses other moments.
pub(super) async fn it_finishes_after_ten_kills(
    world: &World,
    server: &BareServer<'_>,
    release: &Release,
) -> Result<()> {
    let seed = std::env::var("BKO_SEED").map_or(Ok(1), |seed| seed.parse::<u64>())?;
    let (mut random, mut keys) = (fastrand::Rng::with_seed(seed), BTreeSet::new());
    let key = async || world.get(KEY).await.map(|secret| text(&secret["data"]["seed"]).to_owned());
    for (number, (step, sign, most)) in STEPS.iter().enumerate() {
        let delay = Duration::from_millis(random.u64(..=*most));
        let what = format!("a kill {delay:?} after {step}, with BKO_SEED={seed}");
        world.stage(&what, kill(world, server, number, sign, delay)).await?;
        if Path::new(k3s::KUBECONFIG).exists() {
            keys.extend(key().await.ok());
        }
    }
    let printed = world.stage("the next run", world.ends(0, "", &release.pasted(&flags(world)))).await?;
    write(PRINTED, &printed)?;
    keys.insert(key().await?);
    ensure!(keys.len() == 1, "the runs have made {} keys", keys.len());
    Ok(())
}

/// Ends setup and its children by SIGKILL.
async fn kill(world: &World, server: &BareServer<'_>, number: usize, sign: &Sign, delay: Duration) -> Result<()> {
    let log = format!("{ROOT}/logs/setup-{number}.log");
    let script = format!("exec bko-install cluster setup {} >{log} 2>&1", flags(world));
    let mut setup = world.shell("", &script)?.process_group(0).spawn()?;
    let group = setup.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?)).context("it has no process ID")?;
    let moment = async {
        while !is_reached(world, server, sign).await {
            sleep(Duration::from_millis(if matches!(sign, Sign::Object(_)) { 200 } else { 5 })).await;
        }
        sleep(delay).await;
    };
    let printed = || std::fs::read_to_string(&log).unwrap_or_default();
    let reached = tokio::select! {
        status = setup.wait() => bail!("setup ended by itself with {}:\n{}", status?, printed()),
        reached = timeout(PATIENCE, moment) => reached,
    };
    kill_process_group(group, Signal::KILL)?;
    setup.wait().await?;
    reached.with_context(|| format!("setup has not reached the step:\n{}", printed()))?;
    eprintln!("{:>17}  its last line was: {}", "", printed().lines().last().unwrap_or_default());
    Ok(())
}

async fn is_reached(world: &World, server: &BareServer<'_>, sign: &Sign) -> bool {
    match sign {
        Sign::Started => true,
        Sign::File(path) => Path::new(path).exists(),
        Sign::K3sRequested => server.is_k3s_requested(),
        Sign::Object(path) => world.get(path).await.is_ok(),
    }
}

/// The recovery file is private, and has the key to which the pods encrypt. `cluster check` misses nothing.
pub(super) async fn the_server_is_complete(world: &World) -> Result<()> {
    let script = format!(
        "used=$(kubectl -n bko-backup get secret bko-backup-recipient -o jsonpath={{.data.recipient}} | base64 -d)
        [ \"$used\" = \"$(age-keygen -y {RECOVERY_FILE})\" ] || {{ echo 'the file has another key'; exit 1; }}
        stat -c 'mode %a' {RECOVERY_FILE}; bko-install cluster check"
    );
    let wanted = ["mode 600", "has reserved memory", "this machine is prepared for k3s"];
    mentions(&world.sh("", &script).await?, &wanted)?;
    world.sh("", &format!("! grep -rl AGE-SECRET-KEY-1 {ROOT}/logs")).await.map(drop)
}
