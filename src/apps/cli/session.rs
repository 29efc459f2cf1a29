//! What all verbs share: the app's name, the connection, and how results are printed. Shell.

use std::fmt::Display;
use std::io::IsTerminal as _;
use std::path::Path;
use std::sync::Arc;

use bko_api_client::Invocation;
use bko_apps_core::validate;
use bko_base::elapsed;
use bko_base::printable::{self, printable};
use bko_engine::cli::exit::{Code, Failure};
use bko_engine::cli::screen::{Screen, TerminalArgs};
use bko_engine::cli::{Global, connect, report};
use bko_engine::cluster::client::ConnectError;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::Client;
use serde::Serialize;
use serde_json::Value;

use crate::api::{Backend, Connection};
use crate::deploy::cli::file;
use crate::mcp::{self, ToolCall};
use crate::ops::{Event, Outcome, usage};

/// The flags of every verb.
#[derive(Clone)]
pub(crate) struct Cli {
    pub(crate) global: Global,
    pub(crate) app: Option<String>,
    pub(crate) json: bool,
    pub(crate) terminal: TerminalArgs,
    /// The call of `mcp` that runs the verb. It gets the output, and allows no kubeconfig.
    pub(crate) tool: Option<Arc<ToolCall>>,
}

impl Cli {
    /// The console, if somebody has signed in and no flag names a cluster.
    fn console(&self) -> Outcome<Option<bko_api_client::Client>> {
        if self.tool.is_some() {
            return mcp::console().map(Some);
        }
        if self.global.kubeconfig.is_some() || self.global.context.is_some() {
            return Ok(None);
        }
        let console = bko_api_client::find()?;
        if let Some(console) = console.as_ref().filter(|_| self.global.verbose > 0) {
            self.say(&format!("Using the console {}", console.address()));
        }
        Ok(console)
    }

    pub(crate) async fn connect(&self) -> Outcome<Connection> {
        Ok(match self.console()? {
            Some(console) => Connection::Api(console),
            None => Connection::Cluster(connect::connect(&self.global).await.map_err(suggest_login)?),
        })
    }

    /// For what the API does not offer. A kubeconfig that no flag names may be of another cluster than the console.
    pub(crate) async fn cluster(&self, what: &str) -> Outcome<Client> {
        let Some(console) = self.console()? else { return connect::connect(&self.global).await };
        let why = format!("{what} needs a kubeconfig, and does not work through {}", console.address());
        Err(usage(why).hint("pass --kubeconfig FILE or --context NAME"))
    }

    pub(crate) async fn open(&self) -> Outcome<Backend> {
        self.open_or(None).await
    }

    pub(crate) async fn open_or(&self, name: Option<String>) -> Outcome<Backend> {
        let name = self.name(name)?;
        self.connect().await?.open(&name, self.events())
    }

    /// The app is that of `--app`, else this one, else that of the current folder.
    fn name(&self, name: Option<String>) -> Outcome<String> {
        let name = self.app.clone().or(name).map_or_else(of_folder, |name| Ok(Some(name)))?;
        let hint = match self.tool {
            Some(_) => "pass `app`; `list_apps` names them",
            None => "pass --app NAME, or create shpyrd.yaml with `bko-install app init`",
        };
        let name = name.ok_or_else(|| usage("no app was specified").hint(hint))?;
        validate::name(&name).map_err(usage)?;
        Ok(name)
    }

    /// None if progress is wanted as plain lines: in a pipe, beside JSON, or with `--verbose`.
    pub(crate) fn screen(&self) -> Option<Screen> {
        let is_wanted = std::io::stderr().is_terminal() && !self.json && self.global.verbose == 0;
        self.terminal.screen(&self.global).filter(|_| is_wanted)
    }

    pub(crate) fn events(&self) -> impl Fn(Event) + Send + Sync + 'static {
        let (cli, is_calm) = (self.clone(), self.screen().is_some());
        move |event| match event {
            // The arrow sets a step apart among plain lines.
            Event::Step(sentence) if is_calm => cli.say(&sentence),
            // What is left behind is said in spite of --quiet.
            Event::CacheWarning(_) => cli.warn(&event.to_string()),
            _ => cli.say(&event.to_string()),
        }
    }

    /// For the verbs about people.
    pub(crate) fn invocation(&self) -> Invocation<'_> {
        Invocation { global: &self.global, json: self.json, project: self.app.clone(), of_folder }
    }

    /// Progress, on standard error.
    pub(crate) fn say(&self, text: &str) {
        match &self.tool {
            Some(call) => call.note(text),
            None => report::message(&self.global, text),
        }
    }

    /// The same in spite of `--quiet`.
    pub(crate) fn warn(&self, text: &str) {
        match &self.tool {
            Some(call) => call.note(text),
            None => report::complain(text),
        }
    }

    /// Prints the error of a failed result. A tool has it in its answer, where secrets are masked.
    pub(crate) fn explain(&self, error: &impl Display) {
        if self.tool.is_none() {
            report::complain(&format!("error: {error}"));
        }
    }

    /// Prints a typed result on standard output: as JSON if that was asked for, and otherwise as `text`.
    pub(crate) fn print(&self, result: &impl Serialize, text: &str) -> Outcome {
        self.show(&bko_base::json::to_value(result), text)
    }

    /// The result, on standard output.
    pub(crate) fn show(&self, json: &Value, text: &str) -> Outcome {
        if let Some(call) = &self.tool {
            call.show(json, text);
            return Ok(());
        }
        report::print(&if self.json { printable::json(&json.to_string()) } else { printable(text) })
    }
}

/// Somebody who has no kubeconfig may need none.
fn suggest_login(failure: Failure) -> Failure {
    match (failure.error.as_ref().and_then(anyhow::Error::downcast_ref), &failure.hint) {
        (Some(ConnectError::NoConfiguration), Some(hint)) => {
            let hint = format!("{hint}; or sign in with `bko-install login URL`");
            Failure { code: Code::Unauthenticated, ..failure.hint(hint) }
        }
        _ => failure,
    }
}

fn of_folder() -> Outcome<Option<String>> {
    Ok(file::read(Path::new("."))?.and_then(|file| file.name))
}

#[expect(clippy::disallowed_methods, reason = "the shell reads the clock")]
pub(crate) fn age(since: Option<&Time>) -> String {
    cell(since.map(|since| elapsed::one_unit(elapsed::between(since.0, Timestamp::now()))))
}

/// The names with commas between them, or `None` if there are no names.
pub(crate) fn list(names: &[String]) -> Option<String> {
    (!names.is_empty()).then(|| names.join(", "))
}

pub(crate) fn cell(value: Option<impl Display>) -> String {
    value.map_or_else(|| "-".into(), |value| value.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_lack_of_a_kubeconfig_suggests_login() {
        let hint = |failure: Failure| suggest_login(failure.hint("mend it")).hint.unwrap();
        let lack = Failure::new(Code::Failed, ConnectError::NoConfiguration);
        assert_eq!(hint(lack), "mend it; or sign in with `bko-install login URL`");
        assert_eq!(hint(usage("another fault")), "mend it");
    }
}
