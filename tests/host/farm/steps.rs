//! What steps of builds reach: attacks on this host from within a build, and the way out that builds need.

pub(crate) mod outside;

use std::collections::HashMap;
use std::os::unix::net::SocketAddr as UnixAddress;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

use anyhow::{Context as _, ensure};
use bko_testkit::host::{ENDLESS, Farm, Routed, USER, Who, printed};
use rustix::process::{Pid, Signal, kill_process};

use crate::farm::Machine;
use outside::{HOST, Names, Outside, Service};

const REPO: &str = "github.com/acme/shop";
const OTHER: &str = "github.com/acme/other";

/// Every attempt has a step of its own kind, whatever was built before.
const IDLE: [&str; 2] = ["--idle-seconds=1", "--adaptive-idle-max-seconds=0"];

/// The program whose arguments are attempts.
fn attacker() -> anyhow::Result<PathBuf> {
    // Once: another test may be copying it.
    static IS_MADE: Mutex<bool> = Mutex::new(false);
    let program = Path::new("/tmp/hostpath_pv/attacker");
    let mut is_made = IS_MADE.lock().unwrap();
    if !*is_made {
        let source = program.with_extension("c");
        std::fs::write(&source, include_str!("steps.c"))?;
        let compiled = Command::new("cc").args(["-Os", "-static", "-o"]).arg(program).arg(&source).output()?;
        printed(compiled).context("cc")?;
        *is_made = true;
    }
    Ok(program.to_owned())
}

/// A build of a Dockerfile beside the attacker; what it printed, if it succeeds.
async fn build(farm: &Farm, endpoint: &str, name: &str, flags: &[&str], dockerfile: &str) -> anyhow::Result<String> {
    let mut command = tokio::process::Command::from(farm.buildctl(endpoint, name, 0.0)?);
    let context = Path::new("/tmp/hostpath_pv/contexts").join(name);
    std::fs::copy(attacker()?, context.join("attacker"))?;
    std::fs::write(context.join("Dockerfile"), dockerfile)?;
    printed(command.args(flags).output().await?)
}

/// The Dockerfile of a step that tries all of these.
fn step(attempts: &[String]) -> String {
    let words = serde_json::json!([["/attacker"].map(str::to_owned).to_vec(), attempts.to_vec()].concat());
    format!("FROM scratch\nCOPY attacker /attacker\nRUN {words}\n")
}

/// What a step told: each attempt, and how it went.
fn told(printed: &str) -> HashMap<String, String> {
    let lines = printed.lines().filter_map(|line| line.strip_prefix('#')?.split_once(' ')?.1.split_once(' '));
    lines.filter_map(|(_, said)| said.rsplit_once(": ")).map(|(what, how)| (what.to_owned(), how.to_owned())).collect()
}

/// Runs a step that tries all of these.
pub(crate) async fn attack(
    farm: &Farm,
    endpoint: &str,
    name: &str,
    attempts: &[String],
) -> anyhow::Result<(String, Attempts)> {
    let printed = build(farm, endpoint, name, &["--no-cache"], &step(attempts)).await.context(farm.said())?;
    let attempts = told(&printed);
    Ok((printed, attempts))
}

type Attempts = HashMap<String, String>;

fn ip_and_port(endpoint: &str) -> anyhow::Result<(&str, &str)> {
    endpoint.trim_start_matches("tcp://").split_once(':').context("no port")
}

/// A farm with a project at zero and another that builds: its route, and the address of the first.
async fn two_projects(farm: &mut Farm) -> anyhow::Result<(Routed, String)> {
    let other = farm.route(OTHER)?;
    farm.complete(&other)?;
    farm.until("the other is at zero", |farm| Ok(farm.daemons().is_empty())).await?;
    Ok((farm.route(REPO)?, ip_and_port(&other.endpoint)?.0.to_owned()))
}

async fn steps_are_strangers(machine: &Machine, who: Who) -> anyhow::Result<()> {
    let outside = Outside::new()?;
    let here = [Service::here("127.0.0.1")?, Service::here("::1")?, Service::here(HOST)?];
    let name = format!("bko-abstract-{}", std::process::id());
    let _abstract = UnixListener::bind_addr(&{
        use std::os::linux::net::SocketAddrExt as _;
        UnixAddress::from_abstract_name(&name)?
    })?;
    let mut farm = Farm::up(&machine.tools, who, &IDLE).await?;
    let (routed, sleeping) = two_projects(&mut farm).await?;
    let (endpoint, ports) = (routed.endpoint.clone(), farm.ports);

    let closed: Vec<String> = here
        .iter()
        .map(|service| format!("tcp {} {}", service.address, service.port))
        .chain([ports.api, ports.admin, ports.gateway].map(|port| format!("tcp 127.0.0.1 {port}")))
        .chain([ports.gateway, ports.daemon].map(|port| format!("tcp {sleeping} {port}")))
        .chain([ports.daemon].map(|port| format!("tcp {} {port}", ip_and_port(&endpoint).unwrap().0)))
        .chain([format!("tcp {HOST} {} tap0", here[2].port), format!("tcp 192.0.2.2 {}", here[0].port)])
        .chain(["fe80::1", "2001:db8::1"].map(|address| format!("tcp {address} 80")))
        .chain([format!("abstract {name}"), "packets".to_owned(), "raw".to_owned(), "disk".to_owned()])
        .collect();
    let open = format!("tcp {} {}", outside.address, outside.port);
    let all: Vec<_> = closed.iter().chain([&open]).cloned().collect();
    let (printed, attempts) = attack(&farm, &endpoint, "reach", &all).await?;
    for attempt in &closed {
        ensure!(attempts.get(attempt).is_some_and(|how| how != "done"), "a step succeeds in \"{attempt}\":\n{printed}");
    }
    ensure!(attempts.get(&open).is_some_and(|how| how == "done"), "there is no way out:\n{printed}");
    for service in &here {
        ensure!(service.seen.load(Ordering::Relaxed) == 0, "{} was reached:\n{printed}", service.address);
    }
    metadata_is_closed_as_this_host_is(&farm)?;
    farm.complete(&routed)?;
    farm.stop().await
}

/// No test dials a cloud's metadata: on a machine in a cloud, a broken guard would reach the real one. So steps dial
/// this host, and the daemon's routes must close the metadata in the same way. IPv6 must have no way out at all.
fn metadata_is_closed_as_this_host_is(farm: &Farm) -> anyhow::Result<()> {
    let (daemon, _) = farm.daemons().pop().context("no daemon runs")?;
    let routes = |family: &str| {
        let network = format!("--net=/proc/{daemon}/ns/net");
        bko_testkit::service::finish(Command::new("nsenter").args([&network, "ip", family, "route", "show"]))
    };
    let (four, six) = (routes("-4")?, routes("-6")?);
    for closed in [HOST, "169.254.0.0/16", "168.63.129.16", "100.100.100.200", "192.0.0.192"] {
        ensure!(four.lines().any(|line| line.split(' ').take(2).eq(["prohibit", closed])), "{closed}:\n{four}");
    }
    ensure!(six.lines().all(|line| line.starts_with("fe80::/64 ")), "{six}");
    Ok(())
}

pub(crate) async fn a_step_of_roots_reaches_nothing_of_this_host_and_the_network(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    steps_are_strangers(&machine, Who::Root).await
}

pub(crate) async fn a_step_of_an_ordinary_users_reaches_nothing_of_this_host_and_the_network(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    steps_are_strangers(&machine, Who::Ordinary).await
}

/// A process of the ordinary user that no farm has started.
fn bystander() -> anyhow::Result<std::process::Child> {
    let id = USER.to_string();
    let mut command = Command::new("setpriv");
    command.args(["--reuid", &id, "--regid", &id, "--clear-groups", "--", "sleep", "4711"]);
    Ok(command.stdin(Stdio::null()).spawn()?)
}

pub(crate) async fn a_step_sees_and_ends_no_process_but_its_own(machine: Arc<Machine>) -> anyhow::Result<()> {
    for who in [Who::Root, Who::Ordinary] {
        let mut bystander = bystander()?;
        let mut farm = Farm::up(&machine.tools, who, &[]).await?;
        let routed = farm.route(REPO)?;
        let before = farm.daemons();
        let (printed, attempts) =
            attack(&farm, &routed.endpoint, "see", &["processes".to_owned(), "rights".to_owned()]).await?;
        ensure!(attempts.get("others that can be signalled").is_some_and(|n| n == "0"), "{who:?}\n{printed}");
        let seen: Vec<_> = attempts.keys().filter(|what| what.starts_with("process ")).collect();
        ensure!(seen == ["process 1"], "{who:?}: a step sees {seen:?}\n{printed}");
        for word in ["buildkitd", "sleep 4711", "bko-install", "rootlesskit"] {
            ensure!(!attempts.values().any(|line| line.contains(word)), "{who:?}: {word}\n{printed}");
        }
        for set in ["CapPrm", "CapEff", "CapBnd", "CapInh", "CapAmb"] {
            let line = printed.lines().find(|line| line.contains(&format!("{set}:"))).context(set)?;
            let bits = u64::from_str_radix(line.rsplit(['\t', ' ']).next().unwrap_or_default(), 16)?;
            // CAP_NET_ADMIN, CAP_NET_RAW, CAP_SYS_PTRACE, CAP_SYS_ADMIN.
            ensure!([12, 13, 19, 21].iter().all(|bit| bits >> bit & 1 == 0), "{who:?}: {line}");
        }
        attack(&farm, &routed.endpoint, "end", &["kill".to_owned()]).await?;
        ensure!(bystander.try_wait()?.is_none(), "{who:?}: a step ended a process of this host");
        ensure!(farm.daemons() == before && farm.ended()?.is_none(), "{who:?}: a step ended a daemon\n{}", farm.said());
        bystander.kill()?;
        bystander.wait()?;
        farm.complete(&routed)?;
        farm.stop().await?;
    }
    Ok(())
}

pub(crate) async fn a_step_cannot_take_the_address_of_another_project(machine: Arc<Machine>) -> anyhow::Result<()> {
    for who in [Who::Root, Who::Ordinary] {
        let mut farm = Farm::up(&machine.tools, who, &IDLE).await?;
        let (Routed { endpoint, .. }, sleeping) = two_projects(&mut farm).await?;
        let attempt = format!("take {sleeping} {} {ENDLESS}", farm.ports.daemon);
        let (holding, log) = (format!("holding {sleeping} "), farm.state.with_extension("take"));
        let mut command = tokio::process::Command::from(farm.buildctl(&endpoint, "take", 0.0)?);
        let context = Path::new("/tmp/hostpath_pv/contexts/take");
        std::fs::copy(attacker()?, context.join("attacker"))?;
        std::fs::write(context.join("Dockerfile"), step(&[attempt]))?;
        let mut taking =
            command.kill_on_drop(true).stdout(Stdio::null()).stderr(std::fs::File::create(&log)?).spawn()?;
        farm.until("the step has tried", |_| Ok(std::fs::read_to_string(&log)?.contains(&holding))).await?;
        // Answered, by that project's own daemon.
        let routed = farm.route(OTHER)?;
        farm.build(&routed.endpoint, "beside-who-takes").await?;
        ensure!(taking.try_wait()?.is_none(), "the step had ended by then: this tests nothing");
        taking.kill().await?;
    }
    Ok(())
}

pub(crate) async fn what_buildkit_fetches_for_a_build_is_kept_from_this_host_too(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    let outside = Outside::new()?;
    let names = Names::answering(outside.address)?;
    let (secret, own) = (Service::here("127.0.0.1")?, Service::here(HOST)?);
    for who in [Who::Root, Who::Ordinary] {
        let farm = Farm::up(&machine.tools, who, &[]).await?;
        let endpoint = farm.route(REPO)?.endpoint;
        let add = |host: &str, port: u16| format!("FROM scratch\nADD http://{host}:{port}/ /page\n");
        // By name, too: this host's name server is at a loopback address.
        for host in [outside.address, names.name] {
            build(&farm, &endpoint, "add", &[], &add(host, outside.port)).await.context(host)?;
        }
        let question = vec![format!("name {}", names.name)];
        let (printed, attempts) = attack(&farm, &endpoint, "name", &question).await?;
        ensure!(attempts.get(&format!("address {}", names.name)).is_some_and(|ip| ip == outside.address), "{printed}");
        for (host, port) in [(HOST, own.port), ("127.0.0.1", secret.port)] {
            ensure!(build(&farm, &endpoint, "add", &[], &add(host, port)).await.is_err(), "{who:?}: ADD of {host}");
        }
        // A client may ask that BuildKit answers for the network of steps.
        let asks =
            [format!("proxied 127.0.0.1:{}", secret.port), format!("proxied {}:{}", outside.address, outside.port)];
        let printed = build(&farm, &endpoint, "proxied", &["--proxy-network"], &step(&asks)).await?;
        let attempts = told(&printed);
        ensure!(attempts.get(&asks[0]).is_some_and(|how| how != "done"), "{who:?}: by BuildKit's proxy\n{printed}");
        ensure!(attempts.get(&asks[1]).is_some_and(|how| how == "done"), "{who:?}: no way out\n{printed}");
        ensure!(secret.seen.load(Ordering::Relaxed) == 0, "{who:?}: {} was reached", secret.address);
    }
    // But for ports that were allowed.
    let allowed = format!("--host-port={}", secret.port);
    for who in [Who::Root, Who::Ordinary] {
        let farm = Farm::up(&machine.tools, who, &[&allowed]).await?;
        let dockerfile = format!("FROM scratch\nADD http://127.0.0.1:{}/ /page\n", secret.port);
        build(&farm, &farm.route(REPO)?.endpoint, "add", &[], &dockerfile).await?;
    }
    Ok(())
}

/// Programs that a farm's daemons have started, but steps.
fn helpers(farm: &Farm) -> Vec<i32> {
    let daemons: Vec<_> = farm.daemons().into_iter().map(|(pid, _)| pid).collect();
    let mut found = Vec::new();
    for seen in bko_farm::host::procfs::all() {
        let is_helper = seen.arguments.iter().any(|word| word.ends_with("slirp4netns") || word == "relay");
        if is_helper && daemons.contains(&seen.parent) {
            found.extend(i32::try_from(seen.id.pid));
        }
    }
    found
}

fn runs(pid: i32) -> bool {
    u32::try_from(pid).ok().and_then(bko_farm::host::procfs::one).is_some_and(|seen| !seen.ended)
}

pub(crate) async fn nothing_of_a_daemons_network_outlives_it(machine: Arc<Machine>) -> anyhow::Result<()> {
    let devices = || -> anyhow::Result<usize> { Ok(std::fs::read_to_string("/proc/self/net/dev")?.lines().count()) };
    let before = devices()?;
    for (who, flags) in [(Who::Root, &[][..]), (Who::Root, &["--cgroup="]), (Who::Ordinary, &[])] {
        let mut farm = Farm::up(&machine.tools, who, flags).await?;
        let routed = farm.route(REPO)?;
        let first = helpers(&farm);
        ensure!(first.len() == 2, "{who:?}: {first:?}, not a way out and a relay");
        // They survive `up`, as their daemon does, and go on in its service.
        farm.kill()?;
        farm.start().await?;
        ensure!(helpers(&farm) == first, "{who:?}: {:?}, not {first:?}", helpers(&farm));
        farm.build(&routed.endpoint, "after-the-kill").await?;
        // Killed, and told to end.
        for (pid, _) in farm.daemons() {
            kill_process(Pid::from_raw(i32::try_from(pid)?).context("no process id")?, Signal::KILL)?;
        }
        farm.until("what a killed daemon had has ended", |_| Ok(!first.iter().any(|pid| runs(*pid)))).await?;
        farm.until("it is there again", |farm| Ok(helpers(farm).len() == 2)).await?;
        let second = helpers(&farm);
        farm.complete(&routed)?;
        farm.stop().await?;
        farm.until("what an ended daemon had has ended", |_| Ok(!second.iter().any(|pid| runs(*pid)))).await?;
        ensure!(devices()? == before, "{who:?}: a network device is left");
    }
    Ok(())
}

pub(crate) async fn the_hosts_network_is_given_only_to_who_accepts_that(machine: Arc<Machine>) -> anyhow::Result<()> {
    // What is missing is named, with what installs it and what does without.
    let here = Service::here("127.0.0.1")?;
    let without = |farm: &mut Farm| farm.set_env(&[("PATH", Path::new("/tmp/hostpath_pv/bin"))]);
    let mut farm = Farm::new(&machine.tools, Who::Root, &[])?;
    without(&mut farm);
    let output = farm.up_command().output()?;
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    ensure!(output.status.code() == Some(1), "{output:?}");
    for word in ["slirp4netns", "apt-get install slirp4netns", "--allow-host-network"] {
        ensure!(said.contains(word), "no word of {word}: {said}");
    }
    for who in [Who::Root, Who::Ordinary] {
        let mut farm = Farm::new(&machine.tools, who, &["--allow-host-network"])?;
        if who == Who::Root {
            without(&mut farm);
        }
        farm.start().await?;
        ensure!(farm.said().contains("builds use this host's network"), "{}", farm.said());
        let routed = farm.route(REPO)?;
        let attempt = format!("tcp 127.0.0.1 {}", here.port);
        let all = [attempt.clone(), "packets".to_owned()];
        let (printed, attempts) = attack(&farm, &routed.endpoint, "accepted", &all).await?;
        ensure!(attempts.get(&attempt).is_some_and(|how| how == "done"), "it has no effect\n{printed}");
        ensure!(attempts.get("packets").is_some_and(|how| how != "done"), "packets are read all the same\n{printed}");
        // The daemon is made anew once it may be: what was accepted ends with the flag.
        farm.complete(&routed)?;
        farm.stop().await?;
        farm.set_flags(&[]);
        farm.set_env(&[]);
        farm.start().await?;
        let (printed, attempts) =
            attack(&farm, &farm.route(REPO)?.endpoint, "again", std::slice::from_ref(&attempt)).await?;
        ensure!(attempts.get(&attempt).is_some_and(|how| how != "done"), "{printed}");
    }
    // Nothing is promised that has no effect.
    let config = farm.state.with_extension("toml");
    std::fs::write(&config, "insecure-entitlements = [\"network.host\"]\n")?;
    let base = format!("--buildkitd-config={}", config.display());
    let own = format!("--host-port={}", farm.ports.api);
    farm.set_env(&[]);
    for (flag, word) in
        [(base.as_str(), "network.host"), ("--allow-host-processes", "no effect"), (own.as_str(), "the farm itself")]
    {
        farm.set_flags(&[flag]);
        let output = farm.up_command().output()?;
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        ensure!(output.status.code() == Some(1) && said.contains(word), "{flag}: {output:?}");
    }
    Ok(())
}
