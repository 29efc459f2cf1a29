//! What clients do with a farm on this host: the real `docker buildx`, bake and
//! Compose files, registries of one's own.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use bko_testkit::eventually;
use bko_testkit::host::{Farm, Who, cached, context, printed};
use bko_testkit::process::Process;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use serde_json::json;

use crate::farm::Machine;

const REPO: &str = "github.com/acme/shop";

/// A bake and a Compose file in a folder to build.
fn furnished(name: &str) -> anyhow::Result<PathBuf> {
    let folder = context(name, 0.1)?;
    std::fs::write(
        folder.join("docker-bake.hcl"),
        "group \"default\" { targets = [\"web\", \"api\"] }\ntarget \"web\" { output = [\"type=local,dest=web\"] }\n\
         target \"api\" { output = [\"type=local,dest=api\"] }\n",
    )?;
    std::fs::write(folder.join("compose.yaml"), "services: {shop: {image: shop, build: .}}\n")?;
    Ok(folder)
}

fn bake(farm: &Farm, folder: &Path, arguments: &[&str]) -> anyhow::Result<std::process::Output> {
    let mut command = farm.prepared("bake", &["--repo", REPO, "--progress", "plain"]);
    Ok(command.args(arguments).current_dir(folder).output()?)
}

pub(crate) async fn bake_and_compose_build_on_the_daemon_of_the_project(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut farm = Farm::up(&machine.tools, Who::Root, &[]).await?;
    let folder = furnished("baked")?;
    printed(bake(&farm, &folder, &[])?)?;
    for target in ["web", "api"] {
        ensure!(folder.join(target).join("bin/busybox").is_file(), "{target} was not built");
    }
    let composed = ["--file", "compose.yaml", "--set", "*.output=type=local,dest=shop"];
    let text = printed(bake(&farm, &folder, &composed)?)?;
    ensure!(cached(&text) && folder.join("shop/bin/busybox").is_file(), "{text}");
    let keys: Vec<_> = farm.daemons().into_iter().map(|(_, key)| key).collect();
    let [key] = &keys[..] else { anyhow::bail!("{keys:?}") };
    let key = key.clone();
    farm.until("both are released", |farm| Ok(farm.project(&key)?.summary.in_flight.count == 0)).await?;
    crate::farm::until_no_build(&mut farm, &key).await?;
    // A target that is not there wakes nobody.
    let told: serde_json::Value = serde_json::from_str(&printed(farm.run("stop", &["--output=json", &key])?)?)?;
    ensure!(told == json!({"key": &key, "cut": false, "ended": true}), "{told}");
    farm.until("the daemon goes to zero", |farm| Ok(farm.daemons().is_empty())).await?;
    let output = bake(&farm, &folder, &["nothing"])?;
    ensure!(output.status.code() == Some(2) && farm.daemons().is_empty(), "{output:?}");
    let told: serde_json::Value = serde_json::from_str(&printed(farm.run("prune", &["--output=json", &key])?)?)?;
    ensure!(told["key"] == key.as_str() && told["removed"].is_boolean(), "{told}");
    let told: serde_json::Value = serde_json::from_str(&printed(farm.run("rm", &["--output=json", &key])?)?)?;
    ensure!(told == json!({"key": &key, "removed": true}), "{told}");
    let pruned = farm.run("prune", &["--output=json"])?;
    ensure!(pruned.status.success() && pruned.stdout.is_empty(), "nothing to prune is no line: {pruned:?}");
    Ok(())
}

pub(crate) async fn no_builder_is_left_that_wakes_a_daemon(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut farm = Farm::up(&machine.tools, Who::Root, &["--idle-seconds=1", "--adaptive-idle-max-seconds=0"]).await?;
    // Other tests have builders in the home that they share.
    let home = farm.state.with_extension("home");
    farm.set_env(&[("HOME", &home)]);
    let folder = furnished("left")?;
    let text = printed(farm.run("build", &["--repo", REPO, "--progress", "plain", &folder.display().to_string()])?)?;
    ensure!(text.contains("[2/2] RUN"), "{text}");
    printed(bake(&farm, &folder, &[])?)?;
    farm.until("the daemon goes to zero", |farm| Ok(farm.daemons().is_empty())).await?;
    let mut list = Command::new("/tmp/hostpath_pv/bin/buildx");
    list.arg("ls").env_clear().env("HOME", &home).env("PATH", "/usr/bin:/bin");
    let dials = || farm.metric("buildkit_operator_gateway_accepted_total");
    let before = dials()?;
    let listed = printed(list.output()?)?;
    ensure!(!listed.contains("bko-"), "{listed}");
    ensure!(before > 0.0 && dials()? <= before, "listing the builders dialled the gateway");
    ensure!(farm.daemons().is_empty(), "listing the builders woke {:?}", farm.daemons());
    Ok(())
}

/// What `docs/farm/mirrors.md` shows of `buildkitd.toml`.
fn example() -> anyhow::Result<String> {
    let page = std::fs::read_to_string("docs/farm/mirrors.md")?;
    let block = page.split("```toml\n").nth(1).and_then(|rest| rest.split("```").next());
    block.map(str::to_owned).context("docs/farm/mirrors.md has no example")
}

/// Another host, as far as this one can tell: a network namespace of its own.
const ANOTHER_HOST: &str = r"
ip netns add registries
ip link add registry-here type veth peer name registry-there
ip link set registry-there netns registries
ip address add 192.168.78.1/24 dev registry-here
ip link set registry-here up
ip -n registries address add 192.168.78.2/24 dev registry-there
ip -n registries link set registry-there up";

/// A registry on that host.
fn registry(machine: &Machine, address: &str, tls: Option<[&Path; 2]>) -> anyhow::Result<Process> {
    let name = address.replace([':', '.'], "-");
    let tls = tls.map(|[cert, key]| format!(", tls: {{certificate: {}, key: {}}}", cert.display(), key.display()));
    let text = format!(
        "version: 0.1\nlog: {{level: warn, accesslog: {{disabled: true}}}}\nstorage: {{filesystem: {{rootdirectory: \
         /tmp/hostpath_pv/registry-{name}}}}}\nhttp: {{addr: '{address}'{}}}\n",
        tls.unwrap_or_default()
    );
    let config = format!("/tmp/hostpath_pv/registry-{name}.yaml");
    std::fs::write(&config, text)?;
    let mut command = machine.tools.command("ip");
    command.args(["netns", "exec", "registries", "docker-registry", "serve", &config]);
    Process::spawn("registry", command)
}

pub(crate) async fn a_registry_without_tls_or_with_an_authority_of_its_own_is_told_and_then_used(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    // Another host: BuildKit asks loopback addresses without TLS by itself, and builds reach no other of this one.
    ensure!(Command::new("sh").args(["-ec", ANOTHER_HOST]).status()?.success(), "no other host");
    let (plain, secure) = ("192.168.78.2:25010", "192.168.78.2:25011");
    let at = |file: &str| Path::new("/tmp/hostpath_pv").join(file);
    let (ca, cert, key) = (at("registry-ca.pem"), at("registry.pem"), at("registry.key"));
    let mut params = CertificateParams::new(vec![])?;
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate()?)?;
    let own = KeyPair::generate()?;
    let leaf = CertificateParams::new(vec!["192.168.78.2".to_owned()])?.signed_by(&own, &authority)?;
    std::fs::write(&ca, CertifiedIssuer::as_ref(&authority).pem())?;
    std::fs::write(&cert, leaf.pem())?;
    std::fs::write(&key, own.serialize_pem())?;
    let _registries = [registry(&machine, plain, None)?, registry(&machine, secure, Some([&cert, &key]))?];
    for address in [plain, secure] {
        eventually("the registry serves", async || Ok(std::net::TcpStream::connect(address)?)).await?;
    }
    let folder = furnished("pushed")?.display().to_string();
    let push = |farm: &Farm, address: &str, builder: &str| {
        let image = format!("{address}/acme/shop:1");
        farm.run("build", &["--repo", REPO, "--builder", builder, "--push", "--tag", &image, &folder])
    };
    let mut farm = Farm::up(&machine.tools, Who::Root, &[]).await?;
    for builder in ["buildx", "buildctl"] {
        for (address, hint) in [
            (plain, "hint: that registry does not use TLS"),
            (secure, "hint: the daemon does not trust that registry's CA"),
        ] {
            let output = push(&farm, address, builder)?;
            let said = String::from_utf8_lossy(&output.stderr).into_owned();
            ensure!(output.status.code() == Some(1) && said.contains(hint), "{builder}: {said}");
            ensure!(said.contains("--buildkitd-config") && said.contains("docs/farm/mirrors.md"), "{said}");
        }
    }
    farm.stop().await?;
    let text = example()?.replace("registry.example.org:5000", plain).replace("registry.example.org:5443", secure);
    let text = text.replace("/etc/bko/registry-ca.pem", &ca.display().to_string());
    ensure!(text.contains(plain) && text.contains(secure) && text.contains("registry-ca.pem"), "{text}");
    let config = at("registries.toml");
    std::fs::write(&config, text)?;
    farm.set_flags(&[&format!("--buildkitd-config={}", config.display())]);
    farm.start().await?;
    for address in [plain, secure] {
        printed(push(&farm, address, "buildx")?)?;
    }
    Ok(())
}

/// Whether any file below holds these bytes.
fn holds(folder: &Path, needle: &[u8]) -> anyhow::Result<Option<PathBuf>> {
    for entry in std::fs::read_dir(folder)?.flatten() {
        let path = entry.path();
        if entry.file_type()?.is_dir() {
            if let Some(found) = holds(&path, needle)? {
                return Ok(Some(found));
            }
        } else if entry.file_type()?.is_file() && std::fs::read(&path)?.windows(needle.len()).any(|part| part == needle)
        {
            return Ok(Some(path));
        }
    }
    Ok(None)
}

pub(crate) async fn a_password_in_a_malformed_url_is_kept_nowhere(machine: Arc<Machine>) -> anyhow::Result<()> {
    let farm = Farm::up(&machine.tools, Who::Root, &[]).await?;
    let arch = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
    for repo in ["https:/alice:hunter2@github.com/acme/shop", "https:///alice:hunter2@github.com/acme/shop"] {
        let (status, said) = farm.post("/route", &json!({"repo": repo, "arch": arch}))?;
        ensure!(status == 400 && !said.contains("hunter2"), "{status} {said}");
        for verb in ["build", "key"] {
            let output = farm.prepared("build", &[]);
            let mut command = if verb == "build" { output } else { farm.elsewhere("key") };
            let output = command.args(["--repo", repo]).current_dir(furnished("secret")?).output()?;
            let said =
                format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
            ensure!(output.status.code() == Some(2) && !said.contains("hunter2"), "{verb}: {said}");
        }
    }
    let listed = printed(farm.run("ps", &["--all", "--output", "json"])?)?;
    ensure!(listed.trim() == "[]", "{listed}");
    ensure!(!farm.said().contains("hunter2"), "{}", farm.said());
    ensure!(holds(&farm.state, b"hunter2")?.is_none());
    Ok(())
}
