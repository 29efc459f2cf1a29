//! What a `pages.yaml` declares. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use indexmap::IndexMap;
use percent_encoding::percent_decode_str;
use serde::{Deserialize, Deserializer, Serialize, de};

/// A tree whose strings are expressions of the template language.
pub(crate) type Expression = serde_json::Value;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Page {
    /// Below `/ui`, such as `/teams/{team}`.
    pub(crate) path: String,
    /// Its path where another page that is on has the first.
    pub(crate) aside: Option<String>,
    pub(crate) template: String,
    pub(crate) nav: Option<Nav>,
    /// By the names that the template knows the answers by. Each may use those before it.
    #[serde(default, deserialize_with = "reads")]
    pub(crate) reads: IndexMap<String, Call>,
    pub(crate) live: Option<Live>,
    pub(crate) follows: Option<Follow>,
    pub(crate) action: Option<Action>,
    /// The page has a terminal, and is only for those who may open it by this call. The browser makes the call.
    pub(crate) terminal: Option<Call>,
}

/// An entry of the navigation.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Nav {
    pub(crate) group: String,
    pub(crate) label: String,
    pub(crate) icon: String,
    pub(crate) order: u32,
}

/// A call of the API.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Call {
    pub(crate) operation: String,
    /// Parameters that the page's own path does not give.
    pub(crate) path: Expression,
    /// A map, or a list of names that are handed on from the page's query.
    pub(crate) query: Expression,
    pub(crate) body: Expression,
    /// It is made only if this holds.
    pub(crate) when: Expression,
    /// The page is shown without it if it fails or is not allowed.
    pub(crate) optional: bool,
    /// Live updates leave it out.
    pub(crate) once: bool,
}

/// The page is rendered again and again for as long as somebody looks at it.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Live {
    #[serde(deserialize_with = "duration")]
    pub(crate) every: Duration,
    #[serde(default)]
    pub(crate) until: Expression,
}

/// A stream whose items are added to the page as they come.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Follow {
    /// It may use `last`, the id of the last item that the browser has.
    pub(crate) call: Call,
    /// Renders `lines` and `skipped`.
    pub(crate) template: String,
    /// The id of `line`.
    #[serde(default)]
    pub(crate) id: Expression,
}

/// What the page's form does.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Action {
    pub(crate) call: Call,
    /// Errors, each with what must hold so that it is not shown.
    #[serde(default)]
    pub(crate) requires: IndexMap<String, Expression>,
    /// Where the browser goes afterwards. Without it, the page is shown with `answer`.
    #[serde(default)]
    pub(crate) then: Expression,
}

impl Page {
    /// The decoded parameters, if this is the page of a path.
    pub(crate) fn parameters(&self, path: &str) -> Option<BTreeMap<String, String>> {
        let (wanted, given) = (self.path.split('/'), path.split('/'));
        if wanted.clone().count() != given.clone().count() {
            return None;
        }
        let mut parameters = BTreeMap::new();
        for (wanted, given) in wanted.zip(given) {
            match placeholder(wanted) {
                Some(name) if !given.is_empty() => {
                    parameters.insert(name.into(), percent_decode_str(given).decode_utf8().ok()?.into());
                }
                None if wanted == given => {}
                _ => return None,
            }
        }
        Some(parameters)
    }

    /// The calls without which there is no page.
    pub(crate) fn required(&self) -> impl Iterator<Item = &Call> {
        let reads = self.reads.values().filter(|read| !read.optional);
        reads.chain(self.offered())
    }

    /// The calls that the visitor makes from the page.
    pub(crate) fn offered(&self) -> impl Iterator<Item = &Call> {
        self.action.iter().map(|action| &action.call).chain(&self.terminal)
    }

    pub(crate) fn calls(&self) -> impl Iterator<Item = &Call> {
        self.reads.values().chain(self.follows.as_ref().map(|it| &it.call)).chain(self.offered())
    }
}

/// The name in a segment such as `{team}`.
pub(crate) fn placeholder(segment: &str) -> Option<&str> {
    segment.strip_prefix('{')?.strip_suffix('}')
}

/// A read that needs no more may be given as the name of its operation.
fn reads<'de, D: Deserializer<'de>>(from: D) -> Result<IndexMap<String, Call>, D::Error> {
    let read = |(name, value)| match value {
        Expression::String(operation) => Ok((name, Call { operation, ..Call::default() })),
        whole => Ok((name, Call::deserialize(whole).map_err(de::Error::custom)?)),
    };
    IndexMap::<String, Expression>::deserialize(from)?.into_iter().map(read).collect()
}

fn duration<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
    humantime::parse_duration(&String::deserialize(from)?).map_err(de::Error::custom)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_matches_segment_by_segment_and_its_parameters_are_decoded() {
        let page: Page = bko_base::yaml::from_str("{path: '/teams/{team}/edit', template: t}").unwrap();
        assert_eq!(page.parameters("/teams/a%2Fb/edit").unwrap()["team"], "a/b");
        for other in ["/teams//edit", "/teams/a", "/teams/a/edit/", "/team/a/edit", "/teams/%ff/edit"] {
            assert_eq!(page.parameters(other), None, "{other}");
        }
    }
}
