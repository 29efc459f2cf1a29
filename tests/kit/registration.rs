//! How a test is registered: a name, an asynchronous function, how much of the cluster it needs for itself, and which
//! part runs it.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::RwLock;

use crate::{Family, Late, Node, Part, Tier, k3s};

/// How long a test may take, unless it says otherwise.
const LIMIT: Duration = Duration::from_secs(600);

/// The same in a soak, where it repeats ten times as often.
const SOAK_LIMIT: Duration = Duration::from_secs(2700);

type Run<T> = Box<dyn FnOnce(Arc<T>) -> Pin<Box<dyn Future<Output = anyhow::Result<()>>>> + Send>;

/// A tier that is up, and the lock by which its tests take turns.
pub(crate) struct Stage<T> {
    tier: Arc<T>,
    /// Shared by ordinary tests, held alone by serial ones.
    turn: RwLock<()>,
}

impl<T> Stage<T> {
    pub(crate) fn new(tier: Arc<T>) -> Self {
        Self { tier, turn: RwLock::new(()) }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Isolation {
    Shared,
    Serial,
    Alone,
}

/// A test on a tier.
pub struct Test<T> {
    group: &'static str,
    name: String,
    isolation: Isolation,
    guard: bool,
    k3s: Option<k3s::Size>,
    family: Family,
    is_in_ci: bool,
    parts: Vec<Part>,
    limit: Duration,
    run: Run<T>,
}

/// Registers a function; [`test!`](crate::test!) fills in the name.
pub fn test<T, F, R>(name: &str, run: F) -> Test<T>
where
    F: FnOnce(Arc<T>) -> R + Send + 'static,
    R: Future<Output = anyhow::Result<()>> + 'static,
{
    Test {
        group: "",
        name: name.replace(' ', ""),
        isolation: Isolation::Shared,
        guard: false,
        k3s: None,
        family: Family::V4,
        is_in_ci: true,
        parts: Vec::new(),
        limit: LIMIT,
        run: Box::new(move |tier| Box::pin(run(tier))),
    }
}

/// Registers a function under its own path.
#[macro_export]
macro_rules! test {
    ($function:path) => {
        $crate::test(stringify!($function), $function)
    };
}

/// Why a test has failed.
pub(crate) struct Failure {
    pub(crate) message: String,
    /// It has only missed a deadline, and guards nothing.
    pub(crate) may_run_again: bool,
}

impl<T: Tier> Test<T> {
    /// No other test runs at the same time: for what belongs to the whole cluster.
    pub fn serial(self) -> Self {
        Self { isolation: self.isolation.max(Isolation::Serial), ..self }
    }

    /// It gets a new cluster of its own. CI starts only one node, so such a test belongs to a part.
    pub fn alone(self) -> Self {
        Self { isolation: Isolation::Alone, ..self }
    }

    /// It runs alone on the [`k3s`] node.
    pub fn on_k3s(self) -> Self {
        self.on_k3s_with(k3s::Size::default())
    }

    /// It runs alone on a k3s node of this size.
    pub fn on_k3s_with(self, size: k3s::Size) -> Self {
        Self { k3s: Some(size), ..self.alone() }
    }

    /// It runs alone on a cluster that has only IPv6.
    pub fn on_ipv6(self) -> Self {
        Self { family: Family::V6, name: format!("{}::ipv6", self.name), ..self.alone() }
    }

    /// It may take this long, if that is more than other tests may.
    pub fn limit(self, limit: Duration) -> Self {
        Self { limit: limit.max(self.limit), ..self }
    }

    /// It runs in this part of `make test-full`, and not in CI.
    pub fn only_in(self, part: Part) -> Self {
        Self { is_in_ci: false, ..self.also_in(part) }
    }

    /// Its feature has another case in CI, so it runs in the part `variants`.
    pub fn variant(self) -> Self {
        self.only_in(Part::Variants)
    }

    /// It runs in this part of `make test-full` too.
    pub fn also_in(mut self, part: Part) -> Self {
        self.parts.push(part);
        self
    }

    /// It guards running builds or secrets: whatever its failure, it gets no second run.
    pub fn guard(self) -> Self {
        Self { guard: true, ..self }
    }

    pub(crate) fn in_group(self, group: &'static str) -> Self {
        Self { group, ..self }
    }

    /// Nextest runs tests in the order of their names, and `.config/nextest.toml` schedules them by these suffixes.
    pub(crate) fn full_name(&self) -> String {
        let suffix = match self.isolation {
            Isolation::Shared => "",
            Isolation::Serial => "_serial",
            Isolation::Alone => "_alone",
        };
        format!("{}{suffix}::{}", self.group, self.name)
    }

    /// Names the cluster that it shares with other tests. Each group has its own, since groups install conflicting
    /// things. Only a node is so slow to start and to fill that CI takes one for all.
    pub(crate) fn shared_cluster(&self) -> Option<&'static str> {
        let is_for_all = Part::chosen().is_none() && T::NAME == Node::NAME;
        (self.isolation != Isolation::Alone).then_some(if is_for_all { T::NAME } else { self.group })
    }

    pub(crate) fn is_wanted(&self) -> bool {
        match Part::chosen() {
            None => self.is_in_ci,
            Some(Part::Kubernetes) => self.is_in_ci || self.parts.contains(&Part::Variants),
            Some(part) => self.parts.contains(&part),
        }
    }

    /// Makes the tier that starts next the kind that this test needs.
    pub(crate) fn choose_tier(&self) {
        if let Some(size) = self.k3s {
            k3s::choose_size(size);
        }
        self.family.choose();
    }

    pub(crate) async fn run_on(self, Stage { tier, turn }: &Stage<T>) -> Result<(), Failure> {
        let (_shared, _alone);
        if self.isolation == Isolation::Shared {
            _shared = turn.read().await;
        } else {
            _alone = turn.write().await;
        }
        let limit = if Part::is_soak() { self.limit.max(SOAK_LIMIT) } else { self.limit };
        let checked = async {
            (self.run)(Arc::clone(tier)).await?;
            tier.after_test().await
        };
        let outcome = tokio::time::timeout(limit, checked).await;
        let outcome = outcome.unwrap_or_else(|_| Err(Late(format!("the test, within {limit:?}")).into()));
        outcome.map_err(|error| Failure { message: causes(&error), may_run_again: !self.guard && error.is::<Late>() })
    }
}

/// What went wrong and why; a backtrace of an error would hide both.
pub fn causes(error: &anyhow::Error) -> String {
    error.chain().map(ToString::to_string).collect::<Vec<_>>().join("\n  caused by: ")
}
