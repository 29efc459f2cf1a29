//! The commit that a release was built from. Its text comes from a repository, and so is untrusted.

use bko_base::{json, printable};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Release;

/// On a Release: its commit in JSON. On an App: the commit that the last deploy or promotion has named. A field of a
/// spec would stop each rollback of the platform.
const ANNOTATION: &str = "shpyrd.io/commit";
const LONGEST_SUBJECT: usize = 200;
const LONGEST_AUTHOR: usize = 100;
const LONGEST_ID: usize = 200;

/// A commit of an app's source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "SourceCommit")]
pub struct Commit {
    /// The commit's hash.
    pub id: String,
    /// The first line of the commit's message, up to 200 characters.
    pub subject: String,
    /// The author's name as the commit states it, up to 100 characters. It is not verified.
    pub author: String,
}

impl Commit {
    /// Creates a commit whose texts are single lines of limited length, without control characters.
    pub fn new(id: &str, subject: &str, author: &str) -> Self {
        Self {
            id: printable::line(id, LONGEST_ID),
            subject: printable::line(subject, LONGEST_SUBJECT),
            author: printable::line(author, LONGEST_AUTHOR),
        }
    }

    /// Applies the limits of [`Self::new`] to a commit that was decoded.
    #[must_use]
    pub(crate) fn sanitized(&self) -> Self {
        Self::new(&self.id, &self.subject, &self.author)
    }

    /// Reads the commit of an App or a Release. An annotation that cannot be decoded counts as absent.
    pub fn read(metadata: &ObjectMeta) -> Option<Self> {
        let text = metadata.annotations.as_ref()?.get(ANNOTATION)?;
        json::from_slice::<Self>(text.as_bytes()).ok().map(|commit| commit.sanitized())
    }

    /// Sets the commit of an App or a Release, or removes it.
    pub fn write(commit: Option<&Self>, metadata: &mut ObjectMeta) {
        if let Some(commit) = commit {
            let text = json::to_value(commit).to_string();
            metadata.annotations.get_or_insert_default().insert(ANNOTATION.into(), text);
        } else if let Some(annotations) = &mut metadata.annotations {
            annotations.remove(ANNOTATION);
        }
    }
}

impl Release {
    /// The commit that the release's image was built from, if that is known.
    pub fn commit(&self) -> Option<Commit> {
        Commit::read(&self.metadata)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_annotation_that_was_written_by_hand_is_bounded_and_cannot_control_a_terminal() {
        let read = |text: String| {
            Commit::read(&ObjectMeta { annotations: Some([(ANNOTATION.into(), text)].into()), ..ObjectMeta::default() })
        };
        let subject = format!("\u{1b}[2Jone\ntwo\u{202e}{}", "é".repeat(500));
        let commit = read(json!({"id": "a", "subject": subject, "author": "A\r".repeat(500)}).to_string()).unwrap();
        assert!(commit.subject.starts_with("\u{fffd}[2Jone two\u{fffd}é"), "{commit:?}");
        assert_eq!((commit.subject.chars().count(), commit.author.chars().count()), (200, 100));
        assert!(!commit.author.contains(char::is_control));
        assert_eq!(read("no JSON".into()), None);
    }
}
