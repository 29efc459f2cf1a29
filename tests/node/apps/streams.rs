//! A developer who has only signed in runs commands, moves a database and uses it from outside, all through Traefik.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::{Node, eventually};
use serde_json::json;

use crate::apps::console::{self, as_admin, log_in, without_kubeconfig};
use crate::apps::running::Running;
use crate::apps::terminal::{AT_A_TERMINAL, OPEN};
use bko_testkit::apps::world::{World, all, mentions, write};

const APP: &str = "shop";
const DEVELOPER: &str = "dana";

/// 200 MB, in two million rows.
const DUMP: &str = r#"
{ echo 'CREATE TABLE notes (id int, text text); COPY notes FROM stdin;' | sed 's/; /;\n/'
  awk 'BEGIN { for (id = 1; id <= 2000000; id++) printf "%d\t%093d\n", id, id * 7919 }'
  echo '\.'; } >../in.sql
"#;

/// Its output is read late, and is more than all buffers hold.
const SLOW_READER: &str = "bko-install app shell -- seq 3000000 | { sleep 5; cmp - <(seq 3000000); }";

/// It prints more than all buffers hold before it reads its input.
const PRINTS_FIRST: &str = "head -c 30000000 /dev/zero |
    bko-install app shell -q -- 'sleep 2; head -c 30000000 /dev/zero; cat >/dev/null' | wc -c";

const TUNNEL: &str = r#"
: >../url; bko-install app tunnel db >../url & trap 'kill $!' EXIT
until grep -q postgresql ../url; do kill -0 $!; sleep 0.1; done
for round in 1 2; do psql "$(cat ../url)" -Atc "SELECT 'round $round:', current_user, count(*) FROM notes"; done
"#;

pub(crate) async fn a_developer_needs_no_kubeconfig(node: Arc<Node>) -> Result<()> {
    World::tell(node, story).await
}

async fn story(world: &World) -> Result<()> {
    world.install_small("").await?;
    console::answers(world).await?;
    world.stage("an app with a database", begin(world)).await?;
    all([
        world.stage("bytes and exit codes", in_pipes(world)).await,
        world.stage("window sizes and Ctrl-C", at_a_terminal(world)).await,
        world.stage("a dump that is cut off", a_part_is_not_imported(world)).await,
        moves_a_database(world).await,
        world.stage("tunnels", tunnels(world)).await,
        a_lost_role_ends_a_shell(world).await,
    ])
}

/// Runs a script as the developer. A dump may take longer than one step is allowed.
async fn exits(world: &World, code: i32, script: &str) -> Result<String> {
    let ended = world.shell(APP, &without_kubeconfig(DEVELOPER, &format!("exec 2>&1\n{script}")))?.output().await?;
    let printed = String::from_utf8_lossy(&ended.stdout).into_owned();
    ensure!(ended.status.code() == Some(code), "`{script}` ended with {}, want {code}:\n{printed}", ended.status);
    Ok(printed)
}

async fn begin(world: &World) -> Result<()> {
    let command = ["sh", "-c", "echo 'greeting: hello' >/tmp/index.html; exec httpd -f -p $PORT -h /tmp"];
    let resources = json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "64Mi"}});
    let file = json!({"name": APP, "processes": {"web": {"command": command, "resources": resources}}});
    write("shop/shpyrd.yaml", file.to_string())?;
    log_in(world, DEVELOPER, "").await?;
    let script = format!(
        "bko-install app create {APP}; bko-install app create other
        bko-install members set {DEVELOPER}@example.org developer -a {APP}"
    );
    as_admin(world, &script).await?;
    let deploy = format!("bko-install app deploy --image {}/library/busybox:1.37", world.node.registry_address());
    // The node keeps its disks in memory, where they count against the limit of the server that writes them.
    tokio::try_join!(exits(world, 0, &deploy), exits(world, 0, "bko-install app pg create db --size shared-xl"))
        .map(drop)
}

async fn in_pipes(world: &World) -> Result<()> {
    write("bytes", Vec::from_iter((0..=255).cycle().take(3_000_000)))?;
    exits(world, 0, "bko-install app shell -- cat <../bytes | cmp - ../bytes").await?;
    exits(world, 0, SLOW_READER).await?;
    mentions(&exits(world, 0, PRINTS_FIRST).await?, &["30000000"])?;
    let apart = "bko-install app shell -q -- 'echo out; echo err >&2; exit 4' 2>../err | cmp - <(echo out)";
    exits(world, 4, apart).await?;
    exits(world, 0, "cmp ../err <(echo err)").await?;
    mentions(&exits(world, 3, "seq 100000 | bko-install app run -- sh -c 'wc -l; exit 3'").await?, &["100000\n"])?;
    mentions(&exits(world, 127, "bko-install app shell -- no-such-program").await?, &["not found"])?;
    mentions(&exits(world, 6, "bko-install app shell -a other -- true").await?, &["needs at least the role developer"])
}

async fn at_a_terminal(world: &World) -> Result<()> {
    mentions(&exits(world, 0, AT_A_TERMINAL).await?, &["33 99", "name? you", "code 130", "restored"])?;
    let look = async || world.pods(APP, "run").await?.is_empty().then_some(()).context("a pod is left");
    eventually("the commands' pods are deleted", look).await
}

async fn a_part_is_not_imported(world: &World) -> Result<()> {
    let script =
        "{ echo 'CREATE TABLE part (n int);'; seq -f 'INSERT INTO part VALUES (%.0f);' 20000; } | gzip >../part.gz
        head -c -4 ../part.gz | bko-install app pg import db -";
    mentions(&exits(world, 2, script).await?, &["cannot read the dump", "nothing was changed"])?;
    let tables =
        "bko-install app pg psql db -- -Atc \"SELECT 'tables: ' || count(*) FROM pg_tables WHERE tablename = 'part'\"";
    mentions(&exits(world, 0, tables).await?, &["tables: 0"])
}

/// The most memory that the console has had, in kB.
async fn peak(world: &World) -> Result<u64> {
    let script = "awk '/VmHWM/ { print $2 }' /proc/$(pgrep -f 'roles[= ]consol[e]')/status";
    Ok(world.sh("", script).await?.trim().parse()?)
}

async fn moves_a_database(world: &World) -> Result<()> {
    exits(world, 0, DUMP).await?;
    let before = peak(world).await?;
    world.stage("import 200 MB", exits(world, 0, "bko-install app pg import db ../in.sql")).await?;
    world.stage("export them", exits(world, 0, "bko-install app pg export db ../out.sql --format plain")).await?;
    let after = peak(world).await?;
    eprintln!("the console's peak: {before} kB before, and {after} kB after");
    ensure!(after < before + 20_000, "the console has grown from {before} to {after} kB");
    let same = "rows() { grep -P '^\\d+\\t' $1; }; cmp <(rows ../in.sql) <(rows ../out.sql); rows ../out.sql | wc -l";
    mentions(&exits(world, 0, same).await?, &["2000000"])?;
    let again = "bko-install app pg psql db -- -c 'DELETE FROM notes WHERE id > 1000'
        bko-install app pg export db - | bko-install app pg import db2 -";
    exits(world, 0, "bko-install app pg create db2 --size shared-m").await?;
    world.stage("an archive, from one database into another", exits(world, 0, again)).await?;
    let rows = "bko-install app pg psql db2 -- -Atc \"SELECT 'rows: ' || count(*) FROM notes\"";
    mentions(&exits(world, 0, rows).await?, &["rows: 1000\n"])
}

async fn tunnels(world: &World) -> Result<()> {
    mentions(&exits(world, 0, TUNNEL).await?, &["round 1:|app|1000", "round 2:|app|1000"])?;
    mentions(&exits(world, 0, OPEN).await?, &["http://127.0.0.1:", "greeting: hello"])
}

async fn a_lost_role_ends_a_shell(world: &World) -> Result<()> {
    write("waits", without_kubeconfig(DEVELOPER, "exec bko-install app shell -- 'echo inside; sleep 1000'"))?;
    let mut shell = Running::start(world, APP, "bash ../waits")?;
    shell.prints("inside").await?;
    as_admin(world, &format!("bko-install members remove {DEVELOPER}@example.org -a {APP}")).await?;
    mentions(&world.stage("a lost role ends a shell", shell.ends(6)).await?, &["needs at least the role developer"])?;
    let actions = ["runCommand", "openShell", "openClient", "importDatabase", "exportDatabase", "connectToResource"];
    let trail = as_admin(world, &format!("bko-install audit -a {APP} -n 100 --json")).await?;
    mentions(&trail, &actions).and(mentions(&trail, &["connectToApp", "revealLogin", "program=cat"]))
}
