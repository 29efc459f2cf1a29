//! A tool: how it is described to a client, how its arguments are read, and how it runs a verb. Shell.

use std::fmt::Display;
use std::sync::Arc;

use bko_base::json::{from_value, to_value};
use clap::{Command, FromArgMatches as _, Subcommand as _};
use futures::future::LocalBoxFuture;
use rmcp::model::{JsonObject, ToolAnnotations};
use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::cli::session::Cli;
use crate::cli::verb::Verb;
use crate::ops::{Outcome, usage};

const APP: &str = "The app's name. Default: `name` in shpyrd.yaml.";

type Run = dyn Fn(Cli, JsonObject) -> LocalBoxFuture<'static, Outcome> + Send + Sync;

/// What a tool does to an app.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Effect {
    Reads,
    /// It starts work that leaves the running app alone.
    Tries,
    /// It changes what runs.
    Replaces,
}

pub(crate) struct Tool {
    pub(crate) name: &'static str,
    description: &'static str,
    effect: Effect,
    /// Of the arguments other than `app`.
    schema: Value,
    pub(crate) takes_app: bool,
    /// Whether its data is a log, whose end counts.
    pub(crate) keeps_end: bool,
    pub(crate) run: Arc<Run>,
}

impl Tool {
    pub(super) fn new<A: DeserializeOwned + JsonSchema + 'static, F: Future<Output = Outcome> + 'static>(
        name: &'static str,
        effect: Effect,
        description: &'static str,
        run: impl Fn(Cli, A) -> F + Copy + Send + Sync + 'static,
    ) -> Self {
        // Some clients do not resolve references.
        let generator = SchemaSettings::draft2020_12().with(|it| it.inline_subschemas = true).into_generator();
        let schema = to_value(&generator.into_root_schema_for::<A>());
        let run = move |cli: Cli, arguments: JsonObject| -> LocalBoxFuture<'static, Outcome> {
            Box::pin(async move { run(cli, read::<A>(&arguments)?).await })
        };
        Self { name, description, effect, schema, takes_app: true, keeps_end: false, run: Arc::new(run) }
    }

    pub(super) fn without_app(self) -> Self {
        Self { takes_app: false, ..self }
    }

    pub(super) fn keeping_end(self) -> Self {
        Self { keeps_end: true, ..self }
    }

    fn properties(&self) -> JsonObject {
        let app = self.takes_app.then(|| ("app".to_owned(), json!({"type": "string", "description": APP})));
        app.into_iter().chain(self.schema["properties"].as_object().cloned().unwrap_or_default()).collect()
    }

    /// Its entry in `tools/list`.
    pub(crate) fn describe(&self) -> rmcp::model::Tool {
        let mut schema = self.schema.as_object().cloned().unwrap_or_default();
        schema.retain(|key, _| !["$schema", "title", "description"].contains(&key.as_str()));
        schema.insert("properties".into(), self.properties().into());
        let annotations = ToolAnnotations::new()
            .read_only(self.effect == Effect::Reads)
            .idempotent(self.effect == Effect::Reads)
            .destructive(self.effect == Effect::Replaces);
        rmcp::model::Tool::new(self.name, self.description, Arc::new(schema)).with_annotations(annotations)
    }
}

/// Decodes arguments. An error names the argument and never quotes its value, which may be a secret.
fn read<A: DeserializeOwned>(arguments: &JsonObject) -> Outcome<A> {
    from_value(&to_value(arguments)).map_err(|error| {
        let fault = arguments.iter().find_map(|(name, value)| {
            let why = from_value::<A>(&json!({name: value})).err()?.to_string();
            if why.starts_with("unknown field") {
                return Some(why);
            }
            let expected = why.rsplit_once(", expected ").map_or("another value", |(_, expected)| expected);
            (!why.starts_with("missing field")).then(|| format!("{name}: expected {expected}"))
        });
        usage(fault.unwrap_or_else(|| error.to_string())).hint("the tool's input schema describes its arguments")
    })
}

/// A flag and its value as one word, so that no value is read as another flag. An empty value counts as none.
pub(super) fn flag(name: &str, value: Option<impl Display>) -> Option<String> {
    value.map(|value| value.to_string()).filter(|value| !value.is_empty()).map(|value| format!("--{name}={value}"))
}

/// Runs `app NAME` with those of the words that are present.
pub(super) async fn verb(cli: Cli, name: &'static str, words: Vec<Option<String>>) -> Outcome {
    let words = ["app".to_owned(), name.to_owned()].into_iter().chain(words.into_iter().flatten());
    let matches = Verb::augment_subcommands(Command::new("app")).try_get_matches_from(words);
    let verb = matches.and_then(|matches| Verb::from_arg_matches(&matches)).map_err(|error| {
        let text = error.to_string();
        usage(text.split("\n\n").next().unwrap_or_default().trim_start_matches("error: "))
    })?;
    Box::pin(verb.run(&cli)).await.map(drop)
}

/// The tools of `bko-install mcp` in Markdown, for the manual.
pub fn reference() -> String {
    let mut page = format!("## Instructions for the agent\n\n{}\n", super::INSTRUCTIONS);
    for tool in super::all() {
        page += &format!("\n## `{}`\n\n{}\n", tool.name, tool.description);
        for (at, (name, schema)) in tool.properties().iter().enumerate() {
            let head = if at == 0 { "\n| Argument | Meaning |\n|---|---|\n" } else { "" };
            let meaning = schema["description"].as_str().unwrap_or_default().replace('\n', " ");
            page += &format!("{head}| `{name}` | {meaning} |\n");
        }
    }
    page
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::deploy::api::bodies::{ConfigChange, Scale};

    fn fault<A: DeserializeOwned>(arguments: &Value) -> String {
        read::<A>(arguments.as_object().unwrap()).err().unwrap().into_problem().error
    }

    #[test]
    fn a_wrong_argument_is_named_and_its_value_is_not() {
        assert_eq!(fault::<ConfigChange>(&json!({"set": "KEY=canary, expected x"})), "set: expected a map");
        assert_eq!(fault::<ConfigChange>(&json!({"note": "n", "set": {"PIN": 471_100}})), "set: expected a string");
        assert!(fault::<ConfigChange>(&json!({"KEY": "canary"})).starts_with("unknown field `KEY`"));
        assert!(fault::<Scale>(&json!({"note": "n"})).starts_with("missing field `processes`"));
    }

    #[test]
    fn every_argument_is_described_in_a_closed_schema_without_references() {
        for tool in crate::mcp::tools::all() {
            let (name, schema) = (tool.name, tool.describe().schema_as_json_value());
            assert_eq!([&schema["type"], &schema["additionalProperties"]], [&json!("object"), &json!(false)], "{name}");
            assert!(!schema.to_string().contains("$ref"), "{name}");
            assert!(tool.properties().values().all(|argument| argument["description"].is_string()), "{name}");
        }
    }
}
