//! The progress of an operation, and the line that people read of it. Pure.

use std::fmt::{self, Display, Formatter};

use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Something that happens while an operation runs.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
#[schemars(transform = list_extended_variants_first)]
#[expect(missing_docs, reason = "a variant's sentence explains its fields")]
pub enum Event {
    /// Something is amiss, and the operation goes on.
    Warning(String),
    /// Something of a destroyed app, such as its cache, could not be kept, or not be deleted.
    CacheWarning(String),
    /// What is waited for or is missing, in a sentence.
    Notice(String),
    /// What the controller does now.
    Step(String),
    /// A line of the build or of the release command, or what holds the rollout up.
    Detail(String),
    /// The new release has process types that the live one lacks.
    TypesAdded { release: u32, names: Vec<String> },
    /// The new release lacks process types that the live one has.
    TypesRemoved { release: u32, names: Vec<String> },
    /// More instances of a process type are ready. Unless it is being scaled, only new ones count.
    Ready { process: String, ready: i32, desired: i32, only_new: bool },
    /// A step that begins or updates a stage of a deploy.
    #[serde(untagged)]
    Stage { stage: Stage, step: String },
    /// What delays the instances of one process type.
    #[serde(untagged)]
    Obstacle { process: String, detail: String },
    /// The report of a rehearsal that has ended.
    #[serde(untagged)]
    Rehearsed { passed: bool, notice: String },
}

/// The last three variants add a key to another variant. A generated client takes the first one that fits.
fn list_extended_variants_first(schema: &mut Schema) {
    if let Some(variants) = schema.get_mut("anyOf").and_then(Value::as_array_mut) {
        variants.rotate_right(3);
    }
}

/// A stage of a deploy, as a terminal shows it.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "DeployStage")]
pub struct Stage {
    /// How its lines are laid out.
    pub kind: StageKind,
    /// Its heading. A new title begins a new stage.
    pub title: String,
    /// What it does or waits for. It may be empty.
    pub note: String,
}

/// The kind of a stage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "DeployStageKind")]
pub enum StageKind {
    /// A build, whose details are its log.
    Build,
    /// A rehearsal, which ends with its report.
    Rehearsal,
    /// A rollout, whose details say what delays it.
    Rollout,
    /// The return to the live release after a failed rollout.
    Return,
    /// A release command or a wait, whose details are its output.
    Other,
    /// A single line that takes no time.
    News,
}

impl Event {
    /// A step with its sentence for plain output, and its stage for a terminal.
    pub(crate) fn stage(step: String, kind: StageKind, title: &str, note: &str) -> Self {
        Self::Stage { stage: Stage { kind, title: title.into(), note: note.into() }, step }
    }

    /// A step whose sentence is also the title of its stage.
    pub(crate) fn titled(kind: StageKind, step: &str) -> Self {
        Self::stage(step.into(), kind, step, "")
    }
}

impl Display for Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let types = |names: &[String]| {
            format!("the process type{} {}", if names.len() == 1 { "" } else { "s" }, names.join(", "))
        };
        match self {
            Self::Warning(why) | Self::CacheWarning(why) => write!(f, "warning: {why}"),
            Self::Notice(text) | Self::Rehearsed { notice: text, .. } => f.write_str(text),
            Self::Step(step) | Self::Stage { step, .. } => write!(f, "==> {step}"),
            Self::Detail(line) | Self::Obstacle { detail: line, .. } => write!(f, "    {line}"),
            Self::TypesAdded { release, names } => write!(f, "==> v{release} adds {}", types(names)),
            Self::TypesRemoved { release, names } => write!(f, "warning: v{release} removes {}", types(names)),
            Self::Ready { process, ready, desired, only_new } => {
                write!(f, "    {process}: {ready} of {desired} {}instances ready", if *only_new { "new " } else { "" })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_event_with_fields_keeps_the_key_of_its_text() {
        let stage = json!({"kind": "rollout", "title": "Starting v2", "note": ""});
        for (event, want) in [
            (Event::Step("v2".into()), json!({"step": "v2"})),
            (Event::titled(StageKind::Rollout, "Starting v2"), json!({"step": "Starting v2", "stage": stage})),
            (Event::Obstacle { process: "web".into(), detail: "d".into() }, json!({"detail": "d", "process": "web"})),
            (Event::Rehearsed { passed: true, notice: "n".into() }, json!({"notice": "n", "passed": true})),
        ] {
            assert_eq!(json!(event), want);
            assert_eq!(bko_base::json::from_value::<Event>(&want).unwrap(), event);
        }
    }
}
