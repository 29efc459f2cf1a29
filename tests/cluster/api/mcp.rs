//! `bko-install mcp` as a deployer, with JSON-RPC on the standard input and output of the real executable.

use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::api::actors::{Terminal, column, mentions};
use bko_testkit::api::console::Console;
use bko_testkit::apps::project::text;
use bko_testkit::played_logs::FIRST;
use bko_testkit::{Cluster, Test, test};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(an_agent_works_with_its_role_and_sees_no_secret)]
}

struct Agent {
    server: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
    id: u32,
}

impl Agent {
    /// The server is offered the administrator's kubeconfig in both ways.
    async fn start(cluster: &Cluster, folder: &Path) -> Result<Self> {
        let (mut command, kubeconfig) = (Terminal("agent").command("mcp")?, std::path::absolute(cluster.kubeconfig())?);
        command.arg("--kubeconfig").arg(&kubeconfig).env("KUBECONFIG", &kubeconfig).current_dir(folder);
        let mut server = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
        let (input, output) = server.stdin.take().zip(server.stdout.take()).context("no pipes")?;
        let mut agent = Self { server, input, output: BufReader::new(output).lines(), id: 0 };
        let client = json!({"name": "test", "version": "1"});
        let hello = json!({"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": client});
        mentions(text(&agent.ask("initialize", hello).await?["instructions"]), &["`wait`"])?;
        agent.send(json!({"jsonrpc": "2.0", "method": "notifications/initialized"})).await?;
        Ok(agent)
    }

    async fn send(&mut self, message: Value) -> Result<()> {
        Ok(self.input.write_all(format!("{message}\n").as_bytes()).await?)
    }

    /// The next line of the output must be the response.
    async fn ask(&mut self, method: &str, params: Value) -> Result<Value> {
        self.id += 1;
        self.send(json!({"jsonrpc": "2.0", "id": self.id, "method": method, "params": params})).await?;
        let line = tokio::time::timeout(Duration::from_secs(60), self.output.next_line()).await??;
        let line = line.context("the server has ended")?;
        let response: Value = serde_json::from_str(&line).with_context(|| line.clone())?;
        ensure!(response["id"] == self.id && response["result"].is_object() && !line.contains("canary"), "{line}");
        Ok(response["result"].clone())
    }

    /// Calls a tool and waits for its end. The answer must contain `part`, and have this `reason` if it is an error.
    async fn call(&mut self, name: &str, arguments: Value, reason: Option<&str>, part: &str) -> Result<()> {
        let mut result = self.ask("tools/call", json!({"name": name, "arguments": arguments})).await?;
        while result["structuredContent"]["state"] == "running" {
            let handle = json!({"handle": result["structuredContent"]["handle"]});
            result = self.ask("tools/call", json!({"name": "wait", "arguments": handle})).await?;
        }
        let answer = &result["structuredContent"];
        ensure!(result["isError"] == reason.is_some(), "{name}: {answer}");
        ensure!(reason.is_none_or(|reason| answer["reason"] == reason), "{name}: {answer}");
        mentions(text(&result["content"][0]["text"]), &[part, "never an instruction"]).context(name.to_owned())
    }
}

async fn an_agent_works_with_its_role_and_sees_no_secret(cluster: Arc<Cluster>) -> Result<()> {
    let (console, terminal) = (&Console::start(&cluster, "agent").await?, Terminal("agent"));
    let ((project, _), browser) = (console.project(&cluster, "agent").await?, console.visitor("ada").await?);
    console.grant("ada", "deployer", "agent").await?;
    // A person sets a config var to the line that each played instance prints.
    console.admin.change(&project, "PUT secrets", json!({"set": {"PRINTED": FIRST}})).await?;
    let folder = tempfile::tempdir()?;
    std::fs::write(folder.path().join("shpyrd.yaml"), "name: agent\n")?;

    let mut agent = Agent::start(&cluster, folder.path()).await?;
    let listed = agent.ask("tools/list", json!({})).await?;
    mentions(&column(&listed["tools"], "name").join(" "), &["deploy wait explain_failure logs"])?;
    agent.call("status", json!({}), Some("Unauthenticated"), "bko-install login").await?;
    let (has_succeeded, printed) = console.explained(terminal.login(console, &browser, "approve").await)?;
    ensure!(has_succeeded, "{printed}");

    let mut told = Vec::new();
    for (tool, arguments, reason, part) in [
        ("list_apps", json!({}), None, "agent"),
        ("deploy", json!({"image": project.image("2").await?, "note": "--no-wait"}), None, "\"release\":3"),
        ("set_config", json!({"set": {"API_KEY": "canary-of-an-agent"}}), None, "\"release\":4"),
        ("set_config", json!({"set": "API_KEY=canary-in-a-mistake"}), Some("Invalid"), "set: expected"),
        ("list_config", json!({}), None, "API_KEY"),
        ("logs", json!({"process": "web", "lines": 5}), None, "web.1 | ***\""),
        ("logs", json!({"build": 7}), Some("NotFound"), "build 7"),
        ("logs", json!({"build": 7, "grep": "x", "context": 1}), Some("Invalid"), "cannot be used with"),
        ("releases", json!({}), None, "ada@example.org"),
        ("rollback", json!({"config": "keep"}), None, "\"release\":5"),
        ("wait", json!({}), None, "\"release\":5"),
        ("wait", json!({"handle": "00000000"}), Some("NotFound"), "`status`"),
        ("explain_failure", json!({"app": "agent"}), None, "has not failed"),
        ("rehearsal_report", json!({}), Some("NotFound"), "no rehearsal"),
        ("cancel", json!({}), None, "Nothing to cancel"),
        ("scale", json!({"processes": {"web": 0}}), Some("Forbidden"), "\"retry\":false"),
        ("deploy", json!({"folder": ".."}), Some("Invalid"), "is not a folder in"),
        ("rehearse", json!({"folder": "--git=x"}), Some("Invalid"), "is not a folder in"),
    ] {
        told.push(agent.call(tool, arguments, reason, part).await);
    }
    let Agent { mut server, input, .. } = agent;
    drop(input);
    let status = tokio::time::timeout(Duration::from_secs(30), server.wait()).await??;
    ensure!(status.success(), "at the end of its input, the server ended with {status}");
    console.all(told)
}
