//! What the cache saved one build. `docs/farm/insight.md` defines the formulas.
//!
//! In: the build's status [`Stream`], and the [`Timings`] of earlier builds. Out: an [`Insight`]. No IO.

mod cause;
mod name;
mod stream;
mod timings;
mod verdict;

use std::collections::{HashMap, HashSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use utoipa::ToSchema;

use crate::observation::Build;
use cause::{Evidence, Lineage};
pub use name::label;
use name::{Kind, Name};
use stream::{Node, union};
pub use stream::{State, Stream, Vertex};
pub use timings::Timings;
pub use verdict::{Appraisal, Verdict};

/// How many misses of a build are explained.
pub const MISSES: usize = 3;

/// What the cache saved one build. Only steps count, not BuildKit's own vertices.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Insight {
    /// Steps that came from the cache.
    pub cached: i32,
    /// Steps that ran and succeeded.
    pub executed: i32,
    /// Steps that an overlapping build ran for this one.
    pub shared: i32,
    /// Steps that failed.
    pub failed: i32,
    /// Steps that were interrupted.
    pub canceled: i32,
    /// Steps that never started.
    pub skipped: i32,
    /// Cached steps out of the cached, executed, shared and failed ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hit_percent: Option<i32>,
    /// Cached steps whose usual duration is known. The others save nothing in these figures.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub coverage_percent: Option<i32>,
    /// Total duration of the executed and failed steps.
    pub executed_ms: i64,
    /// Total duration of the cached and shared steps, had this build run them.
    pub avoided_ms: i64,
    /// Time spent on importing and exporting cache.
    pub overhead_ms: i64,
    /// Time that the route waited for the daemon.
    pub waited_ms: i64,
    /// How much shorter the critical path was than without a cache, less overhead and wait. It can be negative.
    pub saved_ms: i64,
    /// The first three steps that missed the cache.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub misses: Vec<Miss>,
    /// Highest sampled memory of the daemon and all its steps during the build, without the page cache.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peak_memory_bytes: Option<i64>,
}

/// Why a step missed the cache.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct Miss {
    /// Its position and instruction, without its command.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
    /// `NoCache`, `FirstBuild`, `NewStep`, `BaseImage`, `Content`, `Input`, `Variable` or `Unknown`.
    pub reason: String,
    /// The input that missed, the variables that changed, or `heredoc`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub input: Option<String>,
}

impl Insight {
    /// The steps that the hit rate is a share of.
    pub fn steps(&self) -> i32 {
        [self.executed, self.shared, self.failed].into_iter().fold(self.cached, i32::saturating_add)
    }

    /// Charges the wait of the route, which the daemon cannot know, in place of one that was charged before.
    pub fn charge_wait(&mut self, waited_ms: i64) {
        let before = std::mem::replace(&mut self.waited_ms, waited_ms);
        if !self.is_first_build() {
            self.saved_ms = self.saved_ms.saturating_add(before).saturating_sub(waited_ms);
        }
    }

    /// Such a build fills the cache, and is charged neither a wait nor an overhead.
    pub fn is_first_build(&self) -> bool {
        self.misses.iter().any(|miss| miss.reason == "FirstBuild")
    }
}

/// A vertex, judged. Durations are microseconds.
struct Judged<'a> {
    node: &'a Node,
    /// Identifies it across builds. BuildKit's digests change with each session.
    key: String,
    lineage: Lineage,
    /// The places of its inputs among the judged vertices.
    inputs: Vec<usize>,
    state: State,
    took: i64,
    /// Its duration in earlier builds.
    usual: Option<i64>,
    /// The longest path that ends with it, as it was and without a cache.
    actual: i64,
    cold: i64,
    /// Of a vertex that is no step: that of its input.
    miss: Option<Miss>,
}

/// Judges a build that has ended, and adds its executed steps to the timings. Returns `None` for
/// a stream that is empty or too large.
pub fn appraise(build: &Build, stream: Stream, timings: &mut Timings) -> Option<Appraisal> {
    let began = build.started?.as_microsecond();
    let nodes = stream.resolve()?;
    let first_build = is_first(&nodes, timings, began);
    let context = Context { began, no_cache: build.no_cache.as_deref(), first_build, is_review: false, timings };
    let judged = context.judge_all(&nodes);
    for step in steps(&judged).iter().filter(|step| step.state == State::Executed) {
        timings.record(&step.key, step.node.completed(), step.took);
    }
    let succeeded =
        steps(&judged).into_iter().filter(|step| matches!(step.state, State::Cached | State::Executed | State::Shared));
    timings.record_lineages(succeeded.flat_map(|step| {
        // A cached step may have no times. It must not count as known to its own build.
        let end = step.node.completed().max(began.saturating_add(1));
        [(end, step.lineage.exact), (end, step.lineage.on_any_base)]
    }));
    timings.trim(began);
    Some(appraisal(&judged))
}

/// Judges a build that still runs, or whose steps the timings may hold already. It records nothing.
pub fn review(build: &Build, stream: Stream, timings: &Timings) -> Option<Appraisal> {
    let began = build.started?.as_microsecond();
    let nodes = stream.resolve()?;
    let first_build = is_first(&nodes, timings, began);
    let context = Context { began, no_cache: build.no_cache.as_deref(), first_build, is_review: true, timings };
    Some(appraisal(&context.judge_all(&nodes)))
}

/// Identifies a vertex across builds, by its name and the keys of its inputs.
pub fn key<'a>(name: &str, inputs: impl IntoIterator<Item = &'a str>) -> String {
    chained(&Name::new(name, true), inputs)
}

fn chained<'a>(name: &Name, inputs: impl IntoIterator<Item = &'a str>) -> String {
    let hash = inputs.into_iter().fold(Sha256::new_with_prefix(name.unnumbered), Sha256::chain_update);
    hex::encode(&hash.finalize()[..16])
}

/// Whether nothing had run on the cache when the build began. Several can begin so, as the targets of a bake do, and
/// then one may find the steps of another. A hit on any other step shows a cache that was imported.
fn is_first(nodes: &[Node], timings: &Timings, began: i64) -> bool {
    let has_older_hit = || {
        let judged = Context { began, no_cache: None, first_build: false, is_review: true, timings }.judge_all(nodes);
        steps(&judged).iter().any(|step| step.node.cached && !timings.knows(&step.key))
    };
    timings.is_empty_before(began) && !has_older_hit()
}

/// The steps, in the order in which they began.
fn steps<'a, 'n>(judged: &'a [Judged<'n>]) -> Vec<&'a Judged<'n>> {
    let mut steps: Vec<_> = judged.iter().filter(|vertex| vertex.node.name.kind == Kind::Step).collect();
    steps.sort_by_key(|step| step.node.started());
    steps
}

fn appraisal(judged: &[Judged<'_>]) -> Appraisal {
    let transfers = judged.iter().map(|vertex| vertex.node).filter(|node| node.name.kind == Kind::CacheTransfer);
    Appraisal { insight: sum(&steps(judged), union(transfers.flat_map(Node::spans))), vertices: verdict::all(judged) }
}

struct Context<'a> {
    began: i64,
    no_cache: Option<&'a str>,
    first_build: bool,
    /// Whether a run in the timings may be this build's own.
    is_review: bool,
    timings: &'a Timings,
}

impl Context<'_> {
    fn judge_all<'n>(&self, nodes: &'n [Node]) -> Vec<Judged<'n>> {
        let (mut judged, mut places) = (Vec::new(), HashMap::new());
        let known = self.timings.lineages_before(self.began);
        for node in nodes {
            let inputs = node.inputs.iter().filter_map(|input| places.get(input.as_str()).copied()).collect();
            places.insert(node.digest.as_str(), judged.len());
            judged.push(self.judge(node, inputs, &judged, &known));
        }
        judged
    }

    fn judge<'n>(
        &self,
        node: &'n Node,
        places: Vec<usize>,
        earlier: &[Judged<'_>],
        known: &HashSet<i64>,
    ) -> Judged<'n> {
        let inputs: Vec<_> = places.iter().map(|place| &earlier[*place]).collect();
        let key = chained(&node.name, inputs.iter().map(|input| input.key.as_str()));
        // Overlapping builds see a vertex with the same digest as their own. It ran only once.
        let is_recorded = !self.is_review && self.timings.has_run(&key, node.completed());
        let anothers = node.started() < Some(self.began) || is_recorded;
        let state = match node.state() {
            State::Executed if anothers => State::Shared,
            state => state,
        };
        let (took, usual) = (union(node.spans()), self.timings.usual(&key, self.began));
        let (actual, cold) = if state == State::Cached { (0, usual.unwrap_or(0)) } else { (took, took) };
        let actual = actual.saturating_add(inputs.iter().map(|input| input.actual).max().unwrap_or(0));
        let cold = cold.saturating_add(inputs.iter().map(|input| input.cold).max().unwrap_or(0));
        let lineage = Lineage::new(node, &inputs);
        let miss = match state {
            State::Cached | State::Canceled | State::Skipped => None,
            _ if node.name.kind == Kind::Step => {
                Some(self.miss(&Evidence { node, inputs: &inputs, lineage: &lineage, has_run: usual.is_some(), known }))
            }
            _ => inputs.iter().find_map(|input| input.miss.clone()),
        };
        Judged { node, key, lineage, inputs: places, state, took, usual, actual, cold, miss }
    }

    fn miss(&self, evidence: &Evidence<'_>) -> Miss {
        let node = evidence.node;
        let (reason, input) = if self.no_cache.is_some_and(|stages| node.name.is_in(stages)) {
            ("NoCache", None)
        } else if self.first_build {
            ("FirstBuild", None)
        } else {
            evidence.cause()
        };
        Miss { step: node.name.label.clone(), reason: reason.to_owned(), input }
    }
}

fn sum(steps: &[&Judged<'_>], overhead: i64) -> Insight {
    let of = |state: State| steps.iter().filter(move |step| step.state == state);
    let narrow = |count: usize| i32::try_from(count).unwrap_or(i32::MAX);
    let count = |state| narrow(of(state).count());
    let took = |state| of(state).map(|step| step.took);
    let usual = || of(State::Cached).filter_map(|step| step.usual);
    // Paths end in steps: an export has no inputs, and a long one would hide every saving.
    let cold = steps.iter().map(|step| step.cold).max().unwrap_or(0);
    let actual = steps.iter().map(|step| step.actual).max().unwrap_or(0);
    let insight = Insight {
        cached: count(State::Cached),
        executed: count(State::Executed),
        shared: count(State::Shared),
        failed: count(State::Failed),
        canceled: count(State::Canceled),
        skipped: count(State::Skipped),
        coverage_percent: (100 * narrow(usual().count())).checked_div(count(State::Cached)),
        executed_ms: took(State::Executed).chain(took(State::Failed)).fold(0, i64::saturating_add) / 1000,
        avoided_ms: usual().chain(took(State::Shared)).fold(0, i64::saturating_add) / 1000,
        overhead_ms: overhead / 1000,
        saved_ms: cold.saturating_sub(actual) / 1000 - overhead / 1000,
        misses: steps.iter().filter_map(|step| step.miss.clone()).take(MISSES).collect(),
        ..Insight::default()
    };
    let saved_ms = if insight.is_first_build() { insight.saved_ms.max(0) } else { insight.saved_ms };
    Insight { hit_percent: (100 * insight.cached).checked_div(insight.steps()), saved_ms, ..insight }
}
