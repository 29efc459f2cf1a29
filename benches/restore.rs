//! `cluster restore` of a lost server with ten apps on a real node, beside downloading and loading their data by hand.
//!
//! The data is backed up once, and each turn finds the backup location as the loss has left it. The time line of each
//! restore goes to standard error.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]
#![allow(clippy::unwrap_used, clippy::print_stderr, reason = "speaks to a person")]

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use bko_testkit::apps::location;
use bko_testkit::bench::orders;
use bko_testkit::bench::report;
use bko_testkit::host::ROOM;
use bko_testkit::postgres::Postgres;
use bko_testkit::s3::{BUCKET, Object, S3};
use bko_testkit::{ADDRESS, Node};
use futures::future::try_join_all;
use jiff::Timestamp;
use serde_json::{Value, json};

use bko_testkit::apps::location::PREFIX;
use bko_testkit::apps::world::{CLIENTS, SMALL, World, condition, mentions, text, write};
use bko_testkit::bench::report::{Table, each};

/// The apps with a database come first, since the floor should not end with one long job.
const APPS: [&str; 10] = ["shop0", "shop1", "shop2", "shop3", "shop4", "blog0", "blog1", "blog2", "blog3", "blog4"];
/// Of each app's database or volume.
const MEGABYTES: u64 = 200;
const FILE_BYTES: u64 = 200_000;
const ROUNDS: usize = 3;
/// For the data with its logs, two copies of the backup location, and four Jobs. A sixth must stay free.
const DISK_GIBIBYTES: u32 = 20;
/// Five servers of the size `shared-xl` would reserve most of the node's two cores.
const SIZE: &str = "--set 'apps.sizes.roomy={cpu: \"2\", cpuRequest: 10m, memory: 1Gi}'";
/// How long a base backup or a restore may take.
const PATIENCE: Duration = Duration::from_secs(900);
/// Of each role in the floor's server.
const PASSWORD: &str = "floor";
const ROWS_FINGERPRINT: &str = "SELECT count(*), sum(hashtext(orders::text)) FROM orders";
const FILES_FINGERPRINT: &str = "sha256sum */* | sha256sum";

/// What is left of the lost server.
struct Backups<'a> {
    world: &'a World,
    s3: &'a S3,
    /// What the backup location had at the loss.
    objects: BTreeMap<String, Object>,
    /// Of each app's data, in the order of [`APPS`].
    fingerprints: Vec<String>,
}

/// The seconds of one turn.
#[derive(Debug)]
struct Run {
    whole: f64,
    /// The part in which data moves.
    data: f64,
}

/// The others have a volume.
fn has_database(app: &str) -> bool {
    app.starts_with("shop")
}

async fn cli(world: &World, app: &str, words: &str) -> Result<()> {
    world.ends(0, app, &format!("bko-install app --app {app} {words}")).await.map(drop)
}

/// Runs a script in the volume of an app's instance.
async fn in_volume(world: &World, app: &str, script: &str) -> Result<String> {
    let (namespace, web) = (format!("app-{app}"), format!("deployment/{app}-web"));
    let script = format!("cd /data; {script}");
    Ok(world.node.exec(&namespace, &web, ["sh", "-ec", script.as_str()]).await?.trim().to_owned())
}

async fn fingerprint(world: &World, app: &str) -> Result<String> {
    if has_database(app) {
        orders::sql(&world.node, app, "db", ROWS_FINGERPRINT).await
    } else {
        in_volume(world, app, FILES_FINGERPRINT).await
    }
}

async fn deploy(world: &World, app: &str) -> Result<()> {
    let resources = json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "256Mi"}});
    let web = json!({
        "command": "exec httpd -f -p $PORT -h /tmp", "stopTimeout": "1s", "healthCheck": {"shutdownDelay": "0s"},
        "resources": resources,
    });
    let mut file = json!({"name": app, "processes": {"web": web}});
    let create = if has_database(app) {
        file["bindings"] = json!([{"kind": "Postgres", "name": "db"}]);
        "pg create db --version 15 --size roomy"
    } else {
        file["processes"]["web"]["volumes"] = json!([{"name": "files", "path": "/data"}]);
        "volumes create files --size 1Gi"
    };
    world.ends(0, "", &format!("mkdir {app}; bko-install app create {app}")).await?;
    cli(world, app, create).await?;
    write(&format!("{app}/shpyrd.yaml"), file.to_string())?;
    cli(world, app, &format!("deploy --image {}/{CLIENTS}", world.node.registry_address())).await
}

/// Gives an app its data, and returns the bytes. Half of each file is random, and half is text.
async fn fill(world: &World, app: &str) -> Result<u64> {
    let megabytes = (MEGABYTES / report::divisor()).max(1);
    if has_database(app) {
        orders::sql(&world.node, app, "db", orders::TABLE).await?;
        return orders::fill(&world.node, app, megabytes).await;
    }
    let (files, half) = (megabytes * 1_000_000 / FILE_BYTES, FILE_BYTES / 2);
    let script = format!(
        "for n in $(seq {files}); do
            mkdir -p $((n / 100))
            {{ head -c {half} /dev/urandom; yes \"line of the file $n\" | head -c {half}; }} >$((n / 100))/$n
        done"
    );
    in_volume(world, app, &script).await.map(|_| files * FILE_BYTES)
}

/// Backs an app's data up as a night does. Without the base that follows a dump, a restore would replay the whole fill.
async fn back_up(world: &World, app: &str) -> Result<()> {
    if !has_database(app) {
        return cli(world, app, "volumes backup files").await;
    }
    let streams = format!("kubectl -n app-{app} wait postgres/db --for=condition=Log --timeout=15m");
    world.ends(0, "", &streams).await?;
    cli(world, app, "pg backup db").await?;
    let begun = Instant::now();
    loop {
        let status = world.object(app, "postgres/db").await?["status"].take();
        let (dump, base) = (&status["backups"][0], &status["log"]["bases"][0]);
        if text(&base["name"]) >= text(&dump["name"]) && base["phase"] != "Running" {
            ensure!(base["phase"] == "Proved", "the base backup of {app} is not proved: {status}");
            return Ok(());
        }
        ensure!(begun.elapsed() < PATIENCE, "no base backup has followed the dump of {app}: {status}");
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

impl<'a> Backups<'a> {
    /// Installs, deploys, fills, backs up, and loses the server. Also returns the bytes of all data.
    async fn make(world: &'a World, s3: &'a S3) -> Result<(Self, u64)> {
        // A log is replayed by the version that has written it, and the tools' image of 17 really has 15.
        let image = world.node.archive("postgres.tar")?;
        let flags = format!("{SMALL} {SIZE} --set apps.addons.images.postgres.15={}", image.reference());
        world.stage("init on an empty cluster", location::install(world, s3, &flags)).await?;
        world.stage("ten apps", try_join_all(APPS.map(|app| deploy(world, app)))).await?;
        let sizes = world.stage("their data", try_join_all(APPS.map(|app| fill(world, app)))).await?;
        let fingerprints = try_join_all(APPS.map(|app| fingerprint(world, app))).await?;
        world.stage("their backups", try_join_all(APPS.map(|app| back_up(world, app)))).await?;
        world.stage("the archive", world.ends(0, "", "bko-install cluster backup")).await?;
        world.stage("the server is lost", location::lose(world, s3)).await?;
        world.ends(0, "", &format!("cp -a {} {ROOM}/saved", s3.objects.display())).await?;
        Ok((Self { world, s3, objects: s3.list(PREFIX).await?, fingerprints }, sizes.iter().sum()))
    }

    /// Loses a restored server, and takes back the bases, logs, saves and marks that it has written to the location.
    async fn reset(&self) -> Result<()> {
        location::lose(self.world, self.s3).await?;
        let bucket = self.s3.objects.display();
        self.world.ends(0, "", &format!("rm -rf {bucket}/*; cp -a {ROOM}/saved/. {bucket}/")).await?;
        ensure!(self.s3.list(PREFIX).await? == self.objects, "the backup location is not as it was at the loss");
        Ok(())
    }

    fn expect(&self, found: &[String]) -> Result<()> {
        ensure!(found == self.fingerprints.as_slice(), "the data is {found:#?}, want {:#?}", self.fingerprints);
        Ok(())
    }

    /// The key of an app's newest backup in this folder of the location.
    fn newest(&self, folder: &str, app: &str, suffix: &str) -> Result<&str> {
        let prefix = format!("{PREFIX}/{folder}/app-{app}/");
        let found = self.objects.keys().rfind(|key| key.starts_with(&prefix) && key.ends_with(suffix));
        found.map(String::as_str).with_context(|| format!("nothing below {prefix} ends with {suffix}"))
    }

    /// The command that prints an object of the location.
    fn download(&self, key: &str) -> String {
        let flags = "--config=/dev/null --quiet --s3-provider=Other --s3-env-auth --s3-no-check-bucket";
        format!("rclone cat :s3:{BUCKET}/{key} {flags} --s3-endpoint {}", self.s3.endpoint())
    }

    /// Runs a script that has the location's key.
    async fn run(&self, script: &str) -> Result<String> {
        self.world.ends(0, "", &format!("set -a; . ./s3.env; set +a; {script}")).await
    }

    /// Prepares all that the floor needs for an app's data, and returns the command that downloads and loads it.
    async fn prepare_load(&self, postgres: &Postgres, app: &str) -> Result<String> {
        if has_database(app) {
            postgres.create(app, PASSWORD).await?;
            let download = self.download(self.newest("databases", app, ".dump.age")?);
            let url = format!("postgresql://{app}:{PASSWORD}@127.0.0.1:{}/{app}", postgres.port);
            let load = format!("pg_restore --no-owner --no-privileges --single-transaction -d {url}");
            return Ok(format!("{download} | age -d -i key.txt | {load}"));
        }
        let key = self.newest("volumes", app, ".password.age")?;
        self.run(&format!("{} | age -d -i key.txt >{app}.password", self.download(key))).await?;
        let record = self.run(&self.download(&format!("{key}.json"))).await?;
        let record: Value = serde_json::from_str(&record).with_context(|| format!("{key}.json has {record}"))?;
        let (repository, snapshot) = (text(&record["about"]["repository"]), text(&record["about"]["snapshot"]));
        let (folder, _) = key.rsplit_once('/').context("a backup is in no folder")?;
        Ok(format!(
            "restic -r s3:{}/{BUCKET}/{folder}/{repository} --password-file {app}.password --quiet --no-lock \
             --no-cache restore {snapshot}:/data --target {ROOM}/floor/{app}",
            self.s3.endpoint()
        ))
    }

    /// Loads each database into a server that runs already, and each volume into a folder, one on each core.
    async fn floor(&self, postgres: &Postgres) -> Result<Run> {
        for app in APPS {
            write(&format!("{app}.sh"), self.prepare_load(postgres, app).await?)?;
        }
        let all = format!("printf '%s.sh\\n' {} | xargs -P \"$(nproc)\" -n 1 bash -euo pipefail", APPS.join(" "));
        let begun = Instant::now();
        self.run(&all).await?;
        let seconds = begun.elapsed().as_secs_f64();
        let mut found = Vec::new();
        for app in APPS {
            if has_database(app) {
                found.push(postgres.sql(app, ROWS_FINGERPRINT).await?);
                postgres.sql("postgres", &format!("DROP DATABASE {app}")).await?;
                postgres.sql("postgres", &format!("DROP ROLE {app}")).await?;
            } else {
                found.push(self.run(&format!("cd {ROOM}/floor/{app}; {FILES_FINGERPRINT}")).await?.trim().to_owned());
            }
        }
        self.run(&format!("rm -r {ROOM}/floor")).await?;
        self.expect(&found).map(|()| Run { whole: seconds, data: seconds })
    }

    /// `--take-over` skips the watch for another writer, which has run out by the time a person has a new server.
    async fn restore(&self) -> Result<Run> {
        let command = format!(
            "stamped() {{ \"$@\" 2>&1 | while IFS= read -r line; do echo \"$EPOCHREALTIME $line\"; done; }}
            set -a; . ./s3.env; set +a; echo \"$EPOCHREALTIME begun\"
            stamped timeout {} bko-install cluster restore --from s3://{BUCKET}/{PREFIX} --s3-endpoint {} --take-over",
            PATIENCE.as_secs(),
            self.s3.endpoint()
        );
        let printed = location::restore_by(0, self.world, &command).await?;
        let lines: Vec<(f64, &str)> = printed.lines().filter_map(stamped).collect();
        let time_of = |end: &str| {
            let found = lines.iter().find(|(_, line)| line.ends_with(end));
            found.map(|(time, _)| *time).with_context(|| format!("no line ends with {end:?}:\n{printed}"))
        };
        // The plan, which is printed first, has no brackets.
        let (begun, resumed) = (time_of("begun")?, time_of("] resume the controllers")?);
        let ended = lines.last().map_or(begun, |(time, _)| *time);
        self.print_time_line(&lines, begun).await?;

        for app in APPS {
            mentions(&printed, &[&format!("app {app}: v1 is responding")])?;
        }
        let replayed = printed.matches("restored from the write-ahead log").count();
        let databases = APPS.into_iter().filter(|app| has_database(app)).count();
        ensure!(replayed == databases && !printed.contains("not verified"), "want {databases} logs:\n{printed}");
        self.expect(&try_join_all(APPS.map(|app| fingerprint(self.world, app))).await?)?;
        Ok(Run { whole: ended - begun, data: ended - resumed })
    }

    /// Prints the command's steps, the installer's levels, and the whole second in which each app's data was back.
    async fn print_time_line(&self, lines: &[(f64, &str)], begun: f64) -> Result<()> {
        let is_step = |line: &str| line.starts_with('[') || line.contains("ready after") || line.contains("; the plan");
        let mut events: Vec<(f64, String)> =
            lines.iter().filter(|(_, line)| is_step(line)).map(|(time, line)| (*time, (*line).to_owned())).collect();
        for app in APPS {
            let data = self.world.object(app, if has_database(app) { "postgres/db" } else { "volumes/files" }).await?;
            if let Ok(time) = text(&condition(&data, "Restored")["lastTransitionTime"]).parse::<Timestamp>() {
                events.push((time.as_second() as f64, format!("the data of {app} is restored")));
            }
        }
        events.sort_by(|one, other| one.0.total_cmp(&other.0));
        for (time, event) in events {
            eprintln!("{:>7.2} s  {event}", time - begun);
        }
        Ok(())
    }
}

/// The seconds since the epoch at which a line was printed, and that line.
fn stamped(line: &str) -> Option<(f64, &str)> {
    let (time, rest) = line.split_once(' ')?;
    Some((time.parse().ok()?, rest))
}

async fn compare(world: &World, s3: &S3) -> Result<()> {
    let (backups, bytes) = Box::pin(Backups::make(world, s3)).await?;
    let (postgres, mut is_restored) = (Postgres::start().await?, false);
    let turn = async |side: usize| {
        if is_restored {
            world.stage("the server is lost again", backups.reset()).await?;
        }
        is_restored = side == 1;
        // Neither side pays for the other's writes. The first takes them to the file that holds the sandbox's disk.
        world.ends(0, "", "sync; sync").await?;
        if is_restored { Box::pin(backups.restore()).await } else { Box::pin(backups.floor(&postgres)).await }
    };
    let work = format!("a server with ten apps and {} of data", orders::size(bytes));
    let rows = |table: &mut Table, [theirs, ours]: &[Vec<Run>; 2]| {
        let (peer, floor) = ("downloading and loading that data", each(theirs, |run| run.whole));
        table.row(&work, "s", &each(ours, |run| run.whole), peer, &floor)?;
        let part = "of that, from resuming the controllers until all apps answer";
        table.row(part, "s", &each(ours, |run| run.data), peer, &floor)
    };
    let mut table = Table::new("restore");
    table.compare(ROUNDS, turn, rows).await?;
    table.print();
    Ok(())
}

async fn measure(world: &World) -> Result<()> {
    let s3 = S3::start(world.node.tools(), ADDRESS).await?;
    let outcome = Box::pin(compare(world, &s3)).await;
    if outcome.is_err() {
        eprintln!("{}", location::state(world).await);
    }
    outcome
}

fn main() -> ExitCode {
    bko_testkit::enter_on_disk::<Node>(DISK_GIBIBYTES, |node, runtime| {
        report::exit(runtime.block_on(World::tell(node, async |world| Box::pin(measure(world)).await)))
    })
}
