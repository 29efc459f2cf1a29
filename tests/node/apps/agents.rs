//! A coding agent deploys and debugs with the protocol's own client and a `deployer` token, and loses no data.
//!
//! With `BKO_HOLD`, the story ends by keeping an empty app for a trial by hand.

mod debugging;
mod migrations;
mod waiting;

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::location;
use bko_testkit::apps::world::{CLIENTS, HOME, SMALL, World, all, write};
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Node, load_balancer, repository};
use serde_json::{Value, json};

use crate::apps::console::{self, URL, as_admin, log_in, without_kubeconfig};
use crate::apps::{dumps, policies};

/// She is a developer of each app, and makes the agent's tokens.
const PERSON: &str = "ada";
/// The end of a command of `web` in the image [`CLIENTS`].
const SERVE: &str = "trap 'exit 0' TERM; httpd -f -p $PORT -h /etc & wait";

fn is_held() -> bool {
    std::env::var_os("BKO_HOLD").is_some()
}

/// How long the story may take, in seconds.
pub(crate) fn limit() -> u64 {
    if is_held() { 4 * 3600 } else { 1800 }
}

pub(crate) async fn an_agent_deploys_and_loses_no_data(node: Arc<Node>) -> Result<()> {
    let s3 = S3::start(node.tools(), ADDRESS).await?;
    let world = &World::new(node).await?;
    let _enforcer = policies::enforce(world).await?;
    world.stage("the protocol's client", write_client(world)).await?;
    let flags = format!("{SMALL} --set apps.drains.enabled=true --set apps.logs.enabled=true");
    world.stage("init with a backup location and a log store", dumps::install(world, &s3, &flags)).await?;
    world.stage("the console answers", console::answers(world)).await?;
    let browser = world.stage("a person signs in", log_in(world, PERSON, "")).await?;

    // Two lanes fill two cores, and no failure hides another.
    let code = async { all([Box::pin(debugging::story(world)).await, Box::pin(waiting::story(world)).await]) };
    let (code, data) = tokio::join!(code, Box::pin(migrations::story(world, &browser)));
    let told = all([code, data]);
    if let Err(error) = &told {
        eprintln!("{}\n{}\nthe story has failed: {error:#}", world.state().await, location::state(world).await);
    }
    if is_held() {
        world.stage("an app for a trial", offer_trial(world)).await?;
        tokio::time::sleep(Duration::from_secs(3 * 3600)).await;
    }
    told
}

/// Writes the script `agent`. Its arguments are the app whose token it uses, and then those of `client.cjs`.
async fn write_client(world: &World) -> Result<()> {
    let tools = world.node.tools();
    let (node, modules) = (tools.file("../dashboard/node"), tools.file("../mcp/node_modules"));
    let (node, modules) = (node.display(), modules.display());
    let installed = world.sh("", &format!("test -x '{node}'; test -d '{modules}'")).await;
    installed.context("run `tests/tools/install.sh integrations mcp`")?;
    let client = repository().join("tests/node/apps/agents/client.cjs");
    let script = format!(
        "token=$(cat {HOME}/\"$1\".token) && shift && exec env -i HOME={HOME} PATH={HOME}/bin:/usr/bin:/bin \
        SHPYRD_URL={URL} SHPYRD_CA_FILE={HOME}/roots.pem SHPYRD_TOKEN=\"$token\" \
        NODE_PATH='{modules}' '{node}' '{}' \"$@\"\n",
        client.display()
    );
    write("agent", script)
}

async fn offer_trial(world: &World) -> Result<()> {
    Agent::hire(world, "trial").await?.person("bko-install app pg create db --size shared-m").await?;
    eprintln!(
        "the app \"trial\" has the database \"db\", and is kept for three hours. In a folder of your own, run:\n  \
        nsenter --target \"$(pgrep -n kube-apiserver)\" --mount --net --pid env -C \"$PWD\" sh {HOME}/agent trial list"
    );
    Ok(())
}

/// Works on one app, in the folder of its name, with a token that is limited to `deployer` there.
struct Agent<'a> {
    world: &'a World,
    app: &'static str,
    /// All that the client and the server have printed.
    transcript: RefCell<String>,
}

impl<'a> Agent<'a> {
    /// Creates the app and the token `APP-agent`.
    async fn hire(world: &'a World, app: &'static str) -> Result<Self> {
        world.node.add_host(load_balancer::ADDRESS.parse()?, &[&format!("{app}.{DOMAIN}")])?;
        let grant = format!("bko-install members set {PERSON}@example.org developer -a {app}");
        as_admin(world, &format!("bko-install app create {app}; {grant}")).await?;
        let agent = Self { world, app, transcript: RefCell::default() };
        write(&format!("{app}/shpyrd.yaml"), json!({"name": app}).to_string())?;
        agent
            .person(&format!("bko-install tokens create {app}-agent --role deployer -a {app} >../{app}.token"))
            .await?;
        Ok(agent)
    }

    async fn stage<T>(&self, what: &str, work: impl Future<Output = Result<T>>) -> Result<T> {
        self.world.stage(&format!("{}: {what}", self.app), work).await
    }

    /// Writes `shpyrd.yaml`, with small processes that stop at once.
    fn configure(&self, mut file: Value) -> Result<()> {
        for process in file["processes"].as_object_mut().context("it has no processes")?.values_mut() {
            process["resources"] =
                json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "128Mi"}});
        }
        file["processes"]["web"]["healthCheck"] = json!({"shutdownDelay": "0s"});
        file["name"] = json!(self.app);
        write(&format!("{}/shpyrd.yaml", self.app), file.to_string())
    }

    /// An image that needs no build.
    fn image(&self) -> String {
        format!("{}/{CLIENTS}", self.world.node.registry_address())
    }

    /// Runs a script as the person.
    async fn person(&self, script: &str) -> Result<String> {
        self.world.ends(0, self.app, &without_kubeconfig(PERSON, script)).await
    }

    /// Runs a verb with the token, which must end with this code. Returns its standard output.
    async fn verb(&self, code: i32, words: &str) -> Result<String> {
        let script = format!("export SHPYRD_URL={URL} SHPYRD_TOKEN=$(cat ../{}.token)\nbko-install {words}", self.app);
        let output = self.world.shell(self.app, &without_kubeconfig("agent", &script))?.output().await?;
        let [printed, said] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
        let status = output.status;
        ensure!(status.code() == Some(code), "`{words}` ended with {status}, want {code}:\n{printed}{said}");
        Ok(printed.into_owned())
    }

    /// The same with `--json`. Returns the result, which is the last line.
    async fn result(&self, code: i32, words: &str) -> Result<Value> {
        last_json(&self.verb(code, &format!("{words} --json")).await?)
    }

    /// Runs `client.cjs`, and returns its last answer.
    async fn client(&self, words: &[&str]) -> Result<Value> {
        let mut command = self.world.shell(self.app, "exec sh ../agent \"$@\"")?;
        let output = command.args(["bash", self.app]).args(words).output().await?;
        let [printed, said] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
        self.transcript.borrow_mut().extend([&*printed, &*said]);
        eprintln!("{}> {}\n{:.3000}{said:.3000}", self.app, words.join(" "), printed.trim_end());
        let answer = last_json(&printed).with_context(|| said.to_string())?;
        ensure!(output.status.success() == (answer["ok"] != false), "the client ended with {}", output.status);
        Ok(answer)
    }

    /// Calls a tool that must succeed.
    async fn call(&self, tool: &str, input: Value) -> Result<Value> {
        let answer = self.client(&["call", tool, &input.to_string()]).await?;
        ensure!(answer["ok"] == true && answer["state"] == "done", "{tool}: {answer}");
        Ok(answer)
    }

    /// Calls a tool that must fail for this reason.
    async fn fails(&self, reason: &str, tool: &str, input: Value) -> Result<Value> {
        let answer = self.client(&["call", tool, &input.to_string()]).await?;
        ensure!(answer["ok"] == false && answer["reason"] == reason, "{tool}: want {reason}: {answer}");
        Ok(answer)
    }
}

/// The last of the JSON values in a program's output.
fn last_json(printed: &str) -> Result<Value> {
    let values = serde_json::Deserializer::from_str(printed).into_iter::<Value>().collect::<Result<Vec<_>, _>>();
    values.with_context(|| printed.to_owned())?.pop().context("nothing is printed")
}
