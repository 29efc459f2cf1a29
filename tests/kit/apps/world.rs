//! What the story's parts share: a user's shell, the guide's commands, and looks at the cluster.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crate::executable::executable;
use crate::image::Archive;
use crate::installation::DOMAIN;
use crate::{Node, Part, eventually, in_time, k3s, load_balancer};
use anyhow::{Context as _, Result, ensure};
use bko_apps_core::edge;
use serde_json::{Value, json};
use tokio::process::Command;

use crate::apps::internet::{self, Internet, PUBLIC};
use crate::apps::trust;

/// The user's home, with a folder for each project.
pub const HOME: &str = "/run/bko/apps";
/// The image of `tests/tools/echo` in the node's registry.
pub const ECHO: &str = "echo:1";
/// An image there with what `examples/guestbook` installs.
pub const CLIENTS: &str = "clients:1";
/// Flags of `cluster init` that leave out what most stories do not need.
pub const SMALL: &str = "--set prometheus.enabled=false --set apps.buckets.enabled=false \
    --set apps.drains.enabled=false --set apps.watchSeconds=0 --set apps.defaultSize=tiny";

pub struct World {
    pub node: Arc<Node>,
    pub internet: Internet,
    /// The `sh` blocks of `docs/apps/start.md` that have not run yet.
    unread: Mutex<BTreeSet<String>>,
    begun: Instant,
}

pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub fn name(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

pub fn condition<'a>(object: &'a Value, kind: &str) -> &'a Value {
    items(&object["status"]["conditions"]).iter().find(|it| it["type"] == kind).unwrap_or(&Value::Null)
}

/// The condition `Ready`.
pub fn ready(object: &Value) -> &Value {
    condition(object, "Ready")
}

pub fn mentions(printed: &str, parts: &[&str]) -> Result<()> {
    let missing: Vec<_> = parts.iter().filter(|part| !printed.contains(**part)).collect();
    ensure!(missing.is_empty(), "want {missing:?} in:\n{printed}");
    Ok(())
}

/// Fails with every failure.
pub fn all(told: impl IntoIterator<Item = Result<()>>) -> Result<()> {
    let failed: Vec<_> = told.into_iter().filter_map(Result::err).map(|error| format!("{error:#}")).collect();
    ensure!(failed.is_empty(), "{}", failed.join("\n\n"));
    Ok(())
}

/// Writes a file below [`HOME`].
pub fn write(path: &str, content: impl AsRef<[u8]>) -> Result<()> {
    let path = Path::new(HOME).join(path);
    std::fs::create_dir_all(path.parent().context("no folder")?)?;
    Ok(std::fs::write(path, content)?)
}

/// The local registry as builds reach it. On k3s, policies close the node's own address to them.
pub fn hub(node: &Node) -> String {
    if k3s::is_chosen() { format!("{}:5000", k3s::OUTSIDE) } else { node.registry_address().to_owned() }
}

/// What differs from a real server: only what it would find on the internet.
fn outside(node: &Node, internet: &Internet, registry_image: &str, valkey_image: &str) -> Value {
    let hub = hub(node);
    json!({
        "registries": {"mirrors": {"docker.io": [hub]}, "http": [hub]},
        "apps": {
            "builder": "",
            "registry": {"image": registry_image},
            "addons": {"images": {"valkey": {"8": valkey_image}}},
        },
        "edge": {
            "domains": {"resolvers": [internet.dns.address()]},
            "certificates": {
                "acme": {"directory": internet.pebble.directory(), "caBundle": internet.pebble.ca_bundle},
            },
        },
    })
}

/// What differs from a real cluster.
fn values(node: &Node, internet: &Internet, images: [&str; 6]) -> Value {
    let [registry_image, traefik_image, postgres_image, valkey_image, garage_image, prometheus_image] = images;
    // The node's registry stands for Docker Hub.
    let hub = node.registry_address();
    json!({
        "registries": {"mirrors": {"docker.io": [hub]}, "http": [hub]},
        "apps": {
            // The node's registry does not have the default one.
            "builder": "",
            "registry": {"image": registry_image},
            "addons": {"storageClass": "local", "images": {"valkey": {"8": valkey_image}}},
            "buckets": {
                "enabled": true, "image": garage_image, "storageClass": "local",
                "resources": {"requests": {"cpu": "5m"}},
            },
            "drains": {
                "enabled": true, "allowedNetworks": [format!("{}/32", crate::ADDRESS)],
                "caBundle": crate::receivers::authority().unwrap(),
            },
            "nodes": {"containerdPath": trust::CONTAINERD, "crioPath": trust::CRIO},
        },
        "edge": {
            "image": traefik_image,
            "resources": {"requests": {"cpu": "20m"}},
            "domains": {"resolvers": [internet.dns.address()]},
            "certificates": {
                "acme": {"directory": internet.pebble.directory(), "caBundle": internet.pebble.ca_bundle},
            },
        },
        "console": {"replicas": 1, "database": {"image": postgres_image, "storageClass": "local"}},
        "prometheus": {
            "enabled": true, "image": prometheus_image, "storageClass": "local", "storageGi": 1, "scrapeSeconds": 5,
            "resources": {"requests": {"cpu": "5m", "memory": "64Mi"}},
        },
        "insight": {"storageClass": "local"},
        // Only the farm's other users need it. No pod can resolve its names.
        "gateway": {
            "domains": [DOMAIN], "replicas": 1, "service": {"type": "NodePort"},
            "resources": {"requests": {"cpu": "20m"}},
        },
        "server": {"replicas": 1, "resources": {"requests": {"cpu": "40m"}}},
        "cache": {"sizeGi": 1},
        "daemon": {"requests": {"cpu": "50m"}},
    })
}

impl World {
    pub async fn new(node: Arc<Node>) -> Result<Self> {
        Self::with_certificates_for(node, Duration::from_secs(90 * 86_400)).await
    }

    /// Runs a story in a world of its own, and prints the cluster's state if it fails.
    pub async fn tell(node: Arc<Node>, story: impl AsyncFnOnce(&Self) -> Result<()>) -> Result<()> {
        let world = Self::new(node).await?;
        world.explained(story(&world)).await
    }

    /// Prints the cluster's state if this work fails.
    pub async fn explained(&self, work: impl Future<Output = Result<()>>) -> Result<()> {
        let outcome = Box::pin(work).await;
        if outcome.is_err() {
            eprintln!("{}", self.state().await);
        }
        outcome
    }

    pub async fn with_certificates_for(node: Arc<Node>, lifetime: Duration) -> Result<Self> {
        // Chromium shares the node's network, and drops its requests when an interface gets an address, as that of each
        // new pod would. A kernel without IPv6 has no such file.
        drop(std::fs::write("/proc/sys/net/ipv6/conf/default/addr_gen_mode", "1"));
        let (registry, traefik) = (node.archive("registry.tar")?, node.archive("traefik.tar")?);
        let (busybox, echo) = (node.archive("busybox.tar")?, node.archive("echo.tar")?);
        let (postgres, valkey) = (node.archive("postgres.tar")?, node.archive("valkey.tar")?);
        let (garage, clients) = (node.archive("garage.tar")?, node.archive("clients.tar")?);
        let (prometheus, logs) = (node.archive("prometheus.tar")?, node.archive("victoria-logs.tar")?);
        let (internet, ..) = tokio::try_join!(
            Internet::start(lifetime),
            // On k3s, `cluster init` loads it.
            async { if k3s::is_chosen() { Ok("") } else { node.own_image().await } },
            node.import(registry.path()),
            node.import(traefik.path()),
            node.import(postgres.path()),
            node.push(&busybox, "library/busybox:1.37"),
            node.import(valkey.path()),
            node.import(garage.path()),
            node.import(prometheus.path()),
            node.import(logs.path()),
            node.push(&echo, ECHO),
            node.push(&clients, CLIENTS),
        )?;
        let values = if k3s::is_chosen() {
            node.add_host(node.address().parse()?, &[&format!("shpyrd.{}", internet::DOMAIN)])?;
            outside(&node, &internet, registry.reference(), valkey.reference())
        } else {
            values(
                &node,
                &internet,
                [&registry, &traefik, &postgres, &valkey, &garage, &prometheus].map(Archive::reference),
            )
        };
        write("values.yaml", values.to_string())?;
        write("roots.pem", &internet.pebble.root)?;
        write(".gitconfig", "[user]\nname = test\nemail = test@example.org\n[init]\ndefaultBranch = main\n")?;
        trust::leave_files_of_others()?;
        let page = std::fs::read_to_string("docs/apps/start.md")?;
        let blocks = page.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
        let world =
            Self { node, internet, unread: Mutex::new(blocks.map(str::to_owned).collect()), begun: Instant::now() };
        let (program, examples) = (std::path::absolute(executable()?)?, std::path::absolute("examples")?);
        world.sh("", &format!("mkdir bin; ln -s {program:?} bin/bko-install; cp -r {examples:?} .")).await?;
        if !Part::is_soak() {
            // On a busy machine kube-proxy may send requests to an ending pod for longer than the example allows.
            // No rollout waits for those pods.
            let longer = "sed -i 's/shutdownDelay: 3s/shutdownDelay: 15s/' shpyrd.yaml; grep -q 15s shpyrd.yaml";
            world.sh("examples/hello-web", longer).await?;
        }
        Ok(world)
    }

    /// Gives the node an image of the tools that few stories need, such as `postgres18.tar`.
    pub async fn import(&self, archive: &str) -> Result<()> {
        self.node.import(self.node.archive(archive)?.path()).await.map(drop)
    }

    /// Installs as the guide does, and gives the edge's load balancer its address.
    pub async fn install(&self) -> Result<()> {
        let cloud = load_balancer::assign(self.node.client(), edge::NAMESPACE, edge::NAME, load_balancer::ADDRESS);
        tokio::try_join!(self.guide("cluster init"), cloud).map(drop)
    }

    /// Installs on an empty cluster at a public domain, with these further flags.
    pub async fn install_public(&self, flags: &str) -> Result<()> {
        let flags = format!("{PUBLIC} {flags}");
        let cloud = load_balancer::assign(self.node.client(), edge::NAMESPACE, edge::NAME, load_balancer::ADDRESS);
        tokio::try_join!(self.init(&flags), cloud).map(drop)
    }

    /// The same for the [`SMALL`] platform.
    pub async fn install_small(&self, flags: &str) -> Result<()> {
        self.stage("init on an empty cluster", self.install_public(&format!("{SMALL} {flags}"))).await
    }

    /// Installs the profile `server` at a public domain, with these further flags, and returns what is printed. The test
    /// must be registered with `on_k3s()`.
    pub async fn install_server(&self, flags: &str) -> Result<String> {
        self.ends(0, "", &self.server_line(&format!("--set apps.routing.domain={} {flags}", internet::DOMAIN))).await
    }

    /// Runs `cluster prepare` on the k3s node, and restarts k3s as that command asks on a host without systemd.
    pub async fn prepare_server(&self) -> Result<()> {
        self.sh("", "bko-install cluster prepare").await?;
        k3s::reload(&self.node).await
    }

    pub fn server_line(&self, flags: &str) -> String {
        format!("bko-install {} --profile server {flags}", self.init_here())
    }

    /// Runs `cluster init` with these flags.
    pub async fn init(&self, flags: &str) -> Result<()> {
        self.sh("", &self.init_line(flags)).await.map(drop)
    }

    pub fn init_line(&self, flags: &str) -> String {
        format!("bko-install {} --profile apps {flags}", self.init_here())
    }

    /// The verb with what this node needs.
    fn init_here(&self) -> String {
        format!("cluster init --values values.yaml --dns-server {}", self.internet.dns.address())
    }

    /// Runs a part of the story, and prints its time.
    pub async fn stage<T>(&self, what: &str, work: impl Future<Output = Result<T>>) -> Result<T> {
        let begun = Instant::now();
        let outcome = Box::pin(work).await;
        let (at, took) = (self.begun.elapsed().as_secs(), begun.elapsed().as_secs_f64());
        let failure = outcome.as_ref().err().map(|error| format!(" FAILED: {error:#}")).unwrap_or_default();
        eprintln!("[{at:>4} s] {took:>5.1} s  {what}{failure}");
        outcome.with_context(|| what.to_owned())
    }

    /// Runs the guide's block with these words, in the folder where its reader is by then.
    pub async fn guide(&self, words: &str) -> Result<String> {
        let found = self.unread.lock().unwrap().extract_if(.., |block| block.contains(words)).collect::<Vec<_>>();
        ensure!(found.len() == 1, "docs/apps/start.md has {} blocks with {words:?}", found.len());
        let folder = if Path::new(HOME).join("hello").exists() { "hello" } else { "" };
        self.sh(folder, &found[0].replace("cluster init", &self.init_here())).await
    }

    pub fn the_whole_guide_ran(&self) -> Result<()> {
        let unread = self.unread.lock().unwrap();
        ensure!(unread.is_empty(), "no test runs these blocks of docs/apps/start.md: {unread:#?}");
        Ok(())
    }

    /// The shell of a user who has nothing but a kubeconfig. With k3s it is root's on the server, which names none.
    pub fn shell(&self, folder: &str, script: &str) -> Result<Command> {
        let mut command = Command::new("bash");
        command.args(["-euo", "pipefail", "-c", script]).current_dir(Path::new(HOME).join(folder));
        command.env_clear().env("HOME", HOME).env("CURL_CA_BUNDLE", format!("{HOME}/roots.pem"));
        let path = std::env::var("PATH")?;
        if k3s::is_chosen() {
            command.env("PATH", format!("{HOME}/bin:{}:{path}", k3s::BIN));
        } else {
            command.env("PATH", format!("{HOME}/bin:{path}")).env("KUBECONFIG", self.node.kubeconfig());
        }
        command.stdin(Stdio::null()).kill_on_drop(true);
        Ok(command)
    }

    /// Runs a script that must end with this code. Returns its output, then its error output.
    pub async fn exits(&self, code: i32, folder: &str, script: &str) -> Result<String> {
        in_time(script, self.ends(code, folder, script)).await?
    }

    /// The same for a script that may take longer than one step is allowed.
    pub async fn ends(&self, code: i32, folder: &str, script: &str) -> Result<String> {
        let output = self.shell(folder, script)?.output().await?;
        let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        ensure!(output.status.code() == Some(code), "`{script}` ended with {}, want {code}:\n{printed}", output.status);
        Ok(printed)
    }

    pub async fn sh(&self, folder: &str, script: &str) -> Result<String> {
        self.exits(0, folder, script).await
    }

    /// What the API server has at a path.
    pub async fn get(&self, path: &str) -> Result<Value> {
        let request = http::Request::get(path).body(Vec::new())?;
        self.node.client().request(request).await.with_context(|| format!("GET {path}"))
    }

    /// An object or a list of `shpyrd.io` in a project, such as `builds/hello-b1`.
    pub async fn object(&self, app: &str, path: &str) -> Result<Value> {
        self.get(&format!("/apis/shpyrd.io/v1alpha1/namespaces/app-{app}/{path}")).await
    }

    pub async fn app(&self, app: &str) -> Result<Value> {
        self.object(app, &format!("apps/{app}")).await
    }

    /// The pods of a process type, without those that are ending.
    pub async fn pods(&self, app: &str, process: &str) -> Result<Vec<Value>> {
        let path = format!("/api/v1/namespaces/app-{app}/pods?labelSelector=shpyrd.io/process%3D{process}");
        let list = self.get(&path).await?;
        Ok(items(&list["items"]).iter().filter(|pod| pod["metadata"]["deletionTimestamp"].is_null()).cloned().collect())
    }

    /// The ClusterIP of a Service.
    pub async fn address(&self, namespace: &str, service: &str) -> Result<String> {
        let service = self.get(&format!("/api/v1/namespaces/{namespace}/services/{service}")).await?;
        Ok(text(&service["spec"]["clusterIP"]).to_owned())
    }

    /// The App has failed for this reason, and one kind of Event says so too.
    pub async fn has_failed(&self, app: &str, reason: &str) -> Result<()> {
        let object = self.app(app).await?;
        ensure!(object["status"]["phase"] == "Failed" && ready(&object)["reason"] == reason, "{}", object["status"]);
        let path = format!("/api/v1/namespaces/app-{app}/events?fieldSelector=type%3DWarning,reason%3D{reason}");
        let is_told = async || items(&self.get(&path).await?["items"]).first().map(drop).context("there is none");
        eventually(&format!("an Event {reason}"), is_told).await
    }

    /// What a person would look at after a failure.
    pub async fn state(&self) -> String {
        let script = "set +e; kubectl get pods,apps,builds,releases -A
            kubectl get events -A --field-selector type=Warning | tail -n 30
            kubectl -n bko-apps logs deployment/registry --tail=30; true";
        self.sh("", script).await.unwrap_or_else(|error| error.to_string()) + &self.edge_logs().await
    }

    /// The last lines of each program that has a part in serving a host.
    pub async fn edge_logs(&self) -> String {
        let script = "set +e; for namespace in bko-apps-edge bko-console bko-apps; do
                kubectl -n $namespace get pods -o wide
                for pod in $(kubectl -n $namespace get pods -o name | grep -v registry); do
                    echo \"--- $pod\"; kubectl -n $namespace logs $pod --tail=40
                done
            done 2>&1; true";
        let (logs, pebble) = (self.sh("", script).await, self.internet.pebble.log());
        let last = pebble.lines().skip(pebble.lines().count().saturating_sub(15)).collect::<Vec<_>>().join("\n");
        format!("{}--- Pebble\n{last}", logs.unwrap_or_else(|error| error.to_string()))
    }
}
