//! How a test is registered: a name, an asynchronous function, whether it
//! needs the cluster for itself, and which command runs it.

use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use libtest_mimic::{Failed, Trial};
use tokio::runtime::Handle;
use tokio::sync::RwLock;

use crate::{Late, Part, Tier, k3s};

/// How long a test may take, unless it says otherwise.
const LIMIT: Duration = Duration::from_secs(600);

/// The same in a soak, where it repeats ten times as often.
const SOAK_LIMIT: Duration = Duration::from_secs(2700);

type Run<T> = Box<dyn FnOnce(Arc<T>) -> Pin<Box<dyn Future<Output = anyhow::Result<()>>>> + Send>;

/// What the tests of a binary run on.
pub struct Stage<T> {
    tier: Arc<T>,
    runtime: Handle,
    /// Shared by ordinary tests, held alone by serial ones.
    turn: RwLock<()>,
}

impl<T> Stage<T> {
    /// A stage on a tier that is up.
    pub fn new(tier: Arc<T>, runtime: Handle) -> Self {
        Self { tier, runtime, turn: RwLock::new(()) }
    }
}

/// A test on a tier.
pub struct Test<T> {
    name: String,
    serial: bool,
    guard: bool,
    on_k3s: bool,
    /// Whether its tier runs it outside of the parts.
    ordinary: bool,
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
    let name = name.replace(' ', "");
    let run: Run<T> = Box::new(move |tier| Box::pin(run(tier)));
    Test { name, serial: false, guard: false, on_k3s: false, ordinary: true, parts: Vec::new(), limit: LIMIT, run }
}

/// Registers a function under its own path.
#[macro_export]
macro_rules! test {
    ($function:path) => {
        $crate::test(stringify!($function), $function)
    };
}

impl<T: Send + Sync + 'static> Test<T> {
    /// No other test runs at the same time: for what belongs to the whole cluster.
    pub fn serial(self) -> Self {
        Self { serial: true, ..self }
    }

    /// It runs alone on the [`k3s`] node, which starts when only such tests are chosen.
    pub fn on_k3s(self) -> Self {
        Self { on_k3s: true, ..self.serial() }
    }

    /// It may take this long, if that is more than other tests may.
    pub fn limit(self, limit: Duration) -> Self {
        Self { limit: limit.max(self.limit), ..self }
    }

    /// It runs in this part of `make test-full`, and not with its tier.
    pub fn only_in(self, part: Part) -> Self {
        Self { ordinary: false, ..self.also_in(part) }
    }

    /// Its feature has another case in the tier, so it runs in the part `variants`.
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

    /// The path of its function.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn is_serial(&self) -> bool {
        self.serial
    }

    pub(crate) fn is_on_k3s(&self) -> bool {
        self.on_k3s
    }

    /// As the test runner wants it; the stage is set before it runs.
    pub fn into_trial(self, stage: &Arc<OnceLock<Stage<T>>>) -> Trial
    where
        T: Tier,
    {
        let stage = Arc::clone(stage);
        let Self { name, serial, guard, on_k3s, ordinary, parts, limit, run } = self;
        let limit = if Part::Soak.runs() { limit.max(SOAK_LIMIT) } else { limit };
        let is_wanted = match Part::chosen() {
            None => ordinary,
            Some(Part::Kubernetes) => ordinary || parts.contains(&Part::Variants),
            Some(part) => parts.contains(&part),
        };
        let trial = Trial::test(name.clone(), move || {
            let Stage { tier, runtime, turn } = stage.get().ok_or("the cluster is not up")?;
            if on_k3s && !k3s::is_chosen() {
                return Err("it needs a node of its own: choose no other test beside it".into());
            }
            runtime.block_on(async {
                let (_shared, _alone);
                if serial {
                    _alone = turn.write().await;
                } else {
                    _shared = turn.read().await;
                }
                let mut record = Record { name, begun: Instant::now(), may_run_again: false };
                let checked = async {
                    run(Arc::clone(tier)).await?;
                    tier.after_test().await
                };
                let outcome = tokio::time::timeout(limit, checked).await;
                let outcome = outcome.unwrap_or_else(|_| Err(Late(format!("the test, within {limit:?}")).into()));
                record.may_run_again = !guard && outcome.as_ref().is_err_and(anyhow::Error::is::<Late>);
                outcome.map_err(|error| failed(&error))
            })
        });
        trial.with_ignored_flag(!is_wanted)
    }
}

/// Tells `tests/runner` how a test went, also when it panics.
struct Record {
    name: String,
    begun: Instant,
    may_run_again: bool,
}

impl Drop for Record {
    fn drop(&mut self) {
        if std::env::var_os("BKO_RECORD").is_some() {
            let verdict = if self.may_run_again { "late" } else { "final" };
            // One write, so that the lines of two tests do not mix.
            let line = format!("bko-record {} {:.3} {verdict}\n", self.name, self.begun.elapsed().as_secs_f64());
            eprint!("{line}");
        }
    }
}

/// What went wrong and why; a backtrace of an error would hide both.
pub fn failed(error: &anyhow::Error) -> Failed {
    Failed::from(error.chain().map(ToString::to_string).collect::<Vec<_>>().join("\n  caused by: "))
}
