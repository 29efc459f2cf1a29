//! `app run`, `shell`, `open` and `logs` of the project `hello`, in pipes and at a terminal.

use anyhow::{Context as _, Result, ensure};
use jiff::Timestamp;

use bko_testkit::apps::world::{World, mentions, write};

const APP: &str = "hello";

/// Types once the prompt is there, so that a prompt which is lost fails. Then makes the window smaller.
pub(crate) const AT_A_TERMINAL: &str = r#"
cat >../inner <<'END'
stty rows 33 cols 99; before=$(stty -g); tty >../tty
bko-install app run -- sh -c 'stty size; printf "name? "; read name; echo "hello $name"
    until [ "$(stty size)" = "20 99" ]; do sleep 0.1; done; echo resized; exec sleep 1000'
echo "code $?"
[ "$(stty -g)" = "$before" ] && echo restored
END
: >../screen
shows() { until grep -q -e "$1" -e 'code ' ../screen; do sleep 0.1; done; }
{ shows 'name? '; printf 'you\r'; shows 'hello you'; stty -F "$(cat ../tty)" rows 20
  shows resized; printf '\003'; shows 'code '; } | script --quiet --flush --command 'bash ../inner' ../screen
"#;

pub(crate) const OPEN: &str = r#"
: >../url; bko-install app open --port 0 >../url & trap 'kill $!' EXIT
until grep -q http ../url; do kill -0 $!; sleep 0.1; done
cat ../url; for round in 1 2; do curl --fail --silent --show-error "$(cat ../url)"; done
"#;

pub(crate) async fn story(world: &World) -> Result<()> {
    tokio::try_join!(in_pipes(world), at_a_terminal(world), in_an_instance(world)).map(drop)
}

async fn in_pipes(world: &World) -> Result<()> {
    let count = r#"seq 100000 | bko-install app run -- sh -c 'printf "\033[31mearly\033[0m\n"; wc -l; exit 3'"#;
    mentions(&world.exits(3, APP, count).await?, &["early\n100000\n"])?;
    // Its input never ends.
    let missing = "mkfifo ../idle; bko-install app run -- no-such-program <>../idle";
    mentions(&world.exits(127, APP, missing).await?, &["no-such-program", "not found"])?;
    mentions(&world.sh(APP, "bko-install app run -- 'echo a && echo b' <>../idle").await?, &["a\nb\n"])
}

async fn at_a_terminal(world: &World) -> Result<()> {
    let screen = world.sh(APP, AT_A_TERMINAL).await?;
    mentions(&screen, &["33 99", "name? you", "code 130", "restored"])
}

async fn in_an_instance(world: &World) -> Result<()> {
    write("bytes", Vec::from_iter((0..=255).cycle().take(20_000)))?;
    world.sh(APP, "bko-install app shell -- cat <../bytes | cmp - ../bytes").await?;
    let script = r#"echo 'echo "in $SHPYRD_PROCESS"; exit 4' | bko-install app shell worker"#;
    mentions(&world.exits(4, APP, script).await?, &["in worker"])?;
    mentions(&world.sh(APP, OPEN).await?, &["http://127.0.0.1:", "greeting: hello"])?;

    let log = world.sh(APP, "bko-install app logs -n 2 2>/dev/null").await?;
    let time = |line: &str| Ok(line.split(' ').next().context("an empty line")?.parse::<Timestamp>()?);
    let times = log.lines().map(time).collect::<Result<Vec<_>>>()?;
    ensure!(times.len() == 2 && times.is_sorted(), "{log}");
    let instances = world.sh(APP, "bko-install app ps").await?;
    ensure!(instances.contains("web.1") && !instances.contains("release."), "{instances}");
    Ok(())
}
