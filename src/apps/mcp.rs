//! `bko-install mcp`: the verbs of apps as tools of the Model Context Protocol, on standard input and output. Shell.
//!
//! A tool runs a verb at the console, and a [`ToolCall`] takes what the verb would print. `tools` lists the tools,
//! `jobs` runs them beyond a client's timeout, `answer` bounds and marks their output, and `source` limits what a
//! deploy may read.

mod answer;
mod diagnosis;
mod jobs;
mod source;
mod tools;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_api::Reason;
use bko_api_client::Client;
use bko_base::mask::Masker;
use bko_engine::cli::Global;
use bko_engine::cli::screen::TerminalArgs;
use bko_runtime::os::Stops;
use rmcp::model::{
    CallToolRequestParams, CallToolResponse, CallToolResult, Implementation, JsonObject, ListToolsResult,
    PaginatedRequestParams, ProgressNotificationParam, ServerCapabilities, ServerConfig,
};
use rmcp::service::{RequestContext, ServerInitializeError};
use rmcp::{ErrorData, RoleServer, ServerHandler, ServiceExt as _};
use serde_json::Value;

pub(crate) use self::answer::ToolCall;
use self::jobs::{Job, Jobs};
pub(crate) use self::source::{confine, is_private};
pub use self::tools::reference;
use self::tools::{INSTRUCTIONS, Tool, WAIT};
use crate::cli::session::Cli;
use crate::ops::{Outcome, because, failed, instant, usage};

/// How long a call may take before it answers with a handle. Clients give up after about a minute.
const CALL_TIMEOUT: Duration = Duration::from_secs(45);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);

/// Serves until the input ends or a signal arrives. Changes that were submitted continue in the cluster.
pub(crate) fn serve(global: &Global) -> Outcome {
    let secrets = Arc::new(Mutex::new(Masker::new([])));
    let server = Server { global: global.clone(), tools: tools::all(), jobs: Jobs::default(), secrets };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let served = runtime.block_on(async {
        // A verb that follows a request handles these signals, so they would no longer end the process.
        let mut stops = Stops::listen()?;
        tokio::select! {
            served = Box::pin(server.run()) => served,
            _ = stops.next() => Ok(()),
        }
    });
    // A read of standard input cannot be interrupted.
    runtime.shutdown_background();
    served
}

/// The console of the environment or of the saved sign-in. It is looked up for each call, so `login` needs no restart.
pub(crate) fn console() -> Outcome<Client> {
    bko_api_client::find()?.ok_or_else(|| {
        because(Reason::Unauthenticated, "you are not signed in, and the tools never use a kubeconfig").hint(
            "ask a person to run `bko-install login URL`, or to set SHPYRD_URL and SHPYRD_TOKEN for this MCP server",
        )
    })
}

struct Server {
    global: Global,
    tools: Vec<Tool>,
    jobs: Jobs,
    /// Knows the values of the config vars that this process has set.
    secrets: Arc<Mutex<Masker>>,
}

impl Server {
    async fn run(self) -> Outcome {
        match self.serve(rmcp::transport::stdio()).await {
            Ok(running) => Ok(running.waiting().await.map(drop)?),
            Err(ServerInitializeError::ConnectionClosed(_)) => Ok(()),
            // The library's message quotes the client's request, which may hold a secret.
            Err(_) => Err(failed("the client did not begin with a handshake of the Model Context Protocol")
                .hint("add `bko-install mcp` to the MCP servers of a coding agent, which then starts it")),
        }
    }

    async fn answer(&self, tool: &Tool, arguments: JsonObject, context: &RequestContext<RoleServer>) -> Outcome<Value> {
        console()?;
        let handle = arguments.get("handle").and_then(Value::as_str).filter(|_| tool.name == WAIT);
        if let Some(handle) = handle {
            let job = self.jobs.find(handle)?;
            attend(&job, context).await;
            return Ok(job.answer());
        }
        let job = self.start(tool, arguments)?;
        attend(&job, context).await;
        if context.ct.is_cancelled() {
            // The call gets no answer, so nobody could use its handle.
            job.stop();
        } else if !job.has_ended() {
            self.jobs.keep(job.clone());
        }
        Ok(job.answer())
    }

    fn start(&self, tool: &Tool, mut arguments: JsonObject) -> Outcome<Job> {
        let app = match tool.takes_app.then(|| arguments.remove("app")).flatten() {
            None | Some(Value::Null) => None,
            Some(Value::String(name)) => Some(name),
            Some(_) => return Err(usage("app: expected the name of an app")),
        };
        let call = Arc::new(ToolCall::new(self.secrets.clone(), tool.keeps_end));
        let (global, terminal) = (self.global.clone(), TerminalArgs::default());
        let cli = Cli { global, app, json: true, terminal, tool: Some(call.clone()) };
        let run = tool.run.clone();
        Job::start(call, move || run(cli, arguments))
    }
}

/// Waits until the job ends, the client cancels, or the time of a call is over. Reports progress if that is wanted.
async fn attend(job: &Job, context: &RequestContext<RoleServer>) {
    let (start, token) = (instant(), context.meta.get_progress_token());
    while start.elapsed() < CALL_TIMEOUT {
        tokio::select! {
            () = job.ended() => return,
            () = context.ct.cancelled() => return,
            () = tokio::time::sleep(PROGRESS_INTERVAL) => {}
        }
        if let Some(token) = &token {
            let progress = ProgressNotificationParam::new(token.clone(), start.elapsed().as_secs_f64());
            drop(context.peer.notify_progress(progress.with_message(job.call.step())).await);
        }
    }
}

impl ServerHandler for Server {
    fn get_info(&self) -> ServerConfig {
        ServerConfig::new(ServerCapabilities::builder().enable_tools().build())
            .with_server_info(Implementation::new("bko-install", env!("CARGO_PKG_VERSION")))
            .with_instructions(INSTRUCTIONS)
    }

    async fn list_tools(
        &self,
        _: Option<PaginatedRequestParams>,
        _: RequestContext<RoleServer>,
    ) -> Result<ListToolsResult, ErrorData> {
        Ok(ListToolsResult::with_all_items(self.tools.iter().map(Tool::describe).collect()))
    }

    async fn call_tool(
        &self,
        request: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        let Some(tool) = self.tools.iter().find(|tool| request.name == tool.name) else {
            return Err(ErrorData::invalid_params("there is no such tool; tools/list names them", None));
        };
        let answer = self.answer(tool, request.arguments.unwrap_or_default(), &context).await;
        let answer = answer.unwrap_or_else(|failure| ToolCall::new(self.secrets.clone(), false).end(Err(failure)));
        let result = match answer["ok"].as_bool() {
            Some(true) => CallToolResult::structured(answer),
            _ => CallToolResult::structured_error(answer),
        };
        Ok(result.into())
    }
}
