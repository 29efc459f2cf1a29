//! How commands and clients on this host reach the farm.

use std::collections::HashSet;
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use bko_testkit::host::{Farm, USER, Who, printed};
use bko_testkit::in_time;

use crate::farm::Machine;

const REPO: &str = "github.com/acme/shop";

/// TCP ports that a process listens on.
fn listening(pid: u32) -> anyhow::Result<Vec<u16>> {
    let files = std::fs::read_dir(format!("/proc/{pid}/fd"))?.flatten();
    let links = files.filter_map(|file| std::fs::read_link(file.path()).ok());
    let sockets: HashSet<_> =
        links.filter_map(|link| Some(link.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.to_owned())).collect();
    let mut ports = Vec::new();
    for table in ["tcp", "tcp6"] {
        for line in std::fs::read_to_string(format!("/proc/{pid}/net/{table}"))?.lines().skip(1) {
            let fields: Vec<_> = line.split_whitespace().collect();
            if fields[3] == "0A" && sockets.contains(fields[9]) {
                let port = fields[1].rsplit_once(':').context("no port")?.1;
                ports.push(u16::from_str_radix(port, 16)?);
            }
        }
    }
    Ok(ports)
}

pub(crate) async fn the_routing_api_is_a_socket_of_its_owner_and_nothing_listens_beside_it(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    for who in [Who::Root, Who::Ordinary] {
        let mut farm = Farm::new(&machine.tools, who, &["--sockets-only"])?;
        farm.use_sockets_only();
        farm.start().await?;
        let ports = listening(farm.pid().context("it does not run")?)?;
        ensure!(ports == [farm.ports.gateway], "{who:?}: {ports:?}");
        for name in ["api.sock", "control.sock"] {
            let mode = std::fs::metadata(farm.state.join(name))?.permissions().mode() & 0o777;
            ensure!(mode == 0o600, "{name}: {mode:o}");
        }
        // Its permissions are not all there is.
        ensure!(farm.request_as("", "GET", "/projects", "")?.0 == 401);
        let other = if who == Who::Root { USER } else { 4343 }.to_string();
        let socket = farm.state.join("api.sock").display().to_string();
        let mut neighbour = Command::new("setpriv");
        neighbour.args(["--reuid", &other, "--regid", &other, "--clear-groups", "--", "curl", "-sS", "--unix-socket"]);
        let refused = neighbour.args([&socket, "http://localhost/healthz"]).output()?;
        ensure!(!refused.status.success(), "{refused:?}");

        // Commands find it by themselves, and so does `curl`.
        let curl =
            Command::new("curl").args(["-fsS", "--unix-socket", &socket, "http://localhost/healthz"]).output()?;
        ensure!(curl.status.success(), "{curl:?}");
        let context = farm.state.with_extension("context");
        std::fs::create_dir_all(&context)?;
        std::fs::write(context.join("Dockerfile"), "FROM scratch\nCOPY Dockerfile /\n")?;
        let context = context.display().to_string();
        printed(farm.run("build", &["--repo", REPO, "--builder", "buildctl", &context])?)?;
        ensure!(printed(farm.run("ps", &["--all"])?)?.contains(REPO));
        let given = format!("unix://{socket}");
        let token = std::fs::read_to_string(farm.state.join("token"))?;
        let mut ps = farm.elsewhere("ps");
        ps.args(["--all", "--buildd-url", &given]).env("BUILDKIT_OPERATOR_TOKEN", token.trim());
        ensure!(printed(ps.output()?)?.contains(REPO));
        let credentials = printed(farm.run("credentials", &["--format=json"])?)?;
        ensure!(credentials.contains(&given) && credentials.contains("on this host"), "{credentials}");
        let (status, metrics) = farm.request_on("control.sock", "", "GET", "/metrics", "")?;
        ensure!(status == 200 && metrics.contains("# EOF"), "{status} {metrics}");
        let (_, rules) = farm.request_on("control.sock", "", "GET", "/alerts.yaml", "")?;
        let words = rules.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        let used = Vec::from_iter(words.filter(|word| word.starts_with("buildkit_") || word.starts_with("cache_")));
        ensure!(
            used.len() > 5 && used.iter().all(|name| metrics.contains(&format!("\n{name}"))),
            "{used:?}\n{metrics}"
        );
        farm.stop().await?;
        ensure!(!farm.state.join("api.sock").exists());
    }
    Ok(())
}

/// No other test uses these three ports.
pub(crate) async fn the_usual_ports_are_served_unless_builds_could_reach_them(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    let mut farm = Farm::new(&machine.tools, Who::Root, &[])?;
    farm.use_sockets_only();
    for (flags, taken, served, told) in [
        (&[][..], false, &[8080, 8081, 8082][..], ""),
        (&[], true, &[8081, 8082], "not serving the routing API on 127.0.0.1:8080: Address already in use"),
        (&["--host-port=8081"], false, &[8080, 8082], "not serving metrics on 127.0.0.1:8081: builds could reach it"),
        (&["--host-port=8082"], false, &[8080, 8081], "not serving the dashboard on 127.0.0.1:8082: builds could"),
        (&["--allow-host-network"], false, &[], "(--allow-host-network). Set an address with --api-listen"),
        (&["--metrics-addr=127.0.0.1:8080"], false, &[8080, 8082], ""),
    ] {
        let _other = taken.then(|| std::net::TcpListener::bind("127.0.0.1:8080")).transpose()?;
        farm.set_flags(flags);
        farm.start().await?;
        let mut ports = listening(farm.pid().context("it does not run")?)?;
        ports.retain(|port| *port != farm.ports.gateway);
        ports.sort_unstable();
        ensure!(ports == served && farm.said().contains(told), "{flags:?}: {ports:?}\n{}", farm.said());
        // The first release reads no answer in which this is null.
        let (_, info) = farm.request_on("control.sock", "", "GET", "/info", "")?;
        ensure!(serde_json::from_str::<serde_json::Value>(&info)?["api"].is_string(), "{info}");
        if served.len() == 3 {
            let token = std::fs::read_to_string(farm.state.join("token"))?;
            let mut ps = farm.elsewhere("ps");
            ps.env("BUILDKIT_OPERATOR_BUILDD_URL", "http://127.0.0.1:8080");
            ensure!(!ps.output()?.status.success(), "it answers without the token");
            printed(ps.env("BUILDKIT_OPERATOR_TOKEN", token.trim()).output()?)?;
            ensure!(bko_testkit::process::get("http://127.0.0.1:8081/metrics").await?.contains("# EOF"));
        }
        farm.stop().await?;
    }
    ensure!(
        !farm.said().contains("now run in their own network"),
        "its own folder is taken for an older one: {}",
        farm.said()
    );
    Ok(())
}

pub(crate) async fn a_client_whose_farm_is_killed_is_told_and_ends(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut farm = Farm::up(&machine.tools, Who::Root, &[]).await?;
    let context = farm.state.with_extension("context");
    std::fs::create_dir_all(&context)?;
    std::fs::copy("/usr/bin/busybox", context.join("busybox"))?;
    let step = "RUN [\"/bin/busybox\", \"sleep\", \"3600\"]";
    std::fs::write(context.join("Dockerfile"), format!("FROM scratch\nCOPY busybox /bin/busybox\n{step}\n"))?;
    let context = context.display().to_string();
    let mut command = farm.prepared("build", &["--repo", REPO, "--builder", "buildctl", "--retries=0", &context]);
    let build = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    farm.until("the build runs", |farm| {
        let page = farm.projects()?;
        let mut active = page.projects.iter().flat_map(|project| project.active_builds.iter().flatten());
        Ok(active.any(|build| build.step.as_ref().is_some_and(|step| step.contains("RUN"))))
    })
    .await?;
    farm.kill()?;
    let output = in_time("the client ends", tokio::task::spawn_blocking(move || build.wait_with_output())).await???;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(!output.status.success(), "{said}");
    ensure!(said.contains("retrying to report the end of the build, for up to 8 s"), "{said}");
    Ok(())
}
