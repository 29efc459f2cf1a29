//! The progress of an operation, and the line that people read of it. Pure.

use std::fmt::{self, Display, Formatter};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Something that happens while an operation runs.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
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
}

impl Display for Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let types = |names: &[String]| {
            format!("the process type{} {}", if names.len() == 1 { "" } else { "s" }, names.join(", "))
        };
        match self {
            Self::Warning(why) | Self::CacheWarning(why) => write!(f, "warning: {why}"),
            Self::Notice(text) => f.write_str(text),
            Self::Step(step) => write!(f, "==> {step}"),
            Self::Detail(line) => write!(f, "    {line}"),
            Self::TypesAdded { release, names } => write!(f, "==> v{release} adds {}", types(names)),
            Self::TypesRemoved { release, names } => write!(f, "warning: v{release} removes {}", types(names)),
            Self::Ready { process, ready, desired, only_new } => {
                write!(f, "    {process}: {ready} of {desired} {}instances ready", if *only_new { "new " } else { "" })
            }
        }
    }
}
