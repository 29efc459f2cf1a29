//! The objects of one database as the planner wants them, with all that Kubernetes adds to hold one back.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bko_base::printable;
use bko_sql_core::{Bound, Ledger, Migration, Problem, Script, State, undo};

use super::{Engine, Step, WAITING_FOR_LOWER, lint, request};
use crate::api::{EnvFrom, MigrationDefaults, annotation, reason};
use crate::reconcile::observed::uid;
use crate::reconcile::validate;

/// A Secret or a ConfigMap, by name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "they are named as in Kubernetes")]
pub enum Source {
    Secret(String),
    ConfigMap(String),
}

impl Source {
    fn of(from: &EnvFrom) -> Option<Self> {
        let secret = from.secret_ref.as_ref().map(|it| Self::Secret(it.name.clone()));
        secret.or_else(|| Some(Self::ConfigMap(from.config_map_ref.as_ref()?.name.clone())))
    }

    fn missing(&self) -> Problem {
        let (reason, kind, name) = match self {
            Self::Secret(name) => ("SecretNotFound", "Secret", name),
            Self::ConfigMap(name) => ("ConfigMapNotFound", "ConfigMap", name),
        };
        Problem::new(
            reason,
            format!("envFrom refers to {kind} {name:?}, which does not exist; create it in the Store's namespace"),
        )
    }
}

/// All that a pass over one database knows. It holds secrets, so it cannot be printed.
#[derive(Default)]
pub struct Inputs {
    /// Its objects, lowest order first.
    pub steps: Vec<Step>,
    /// What each of its Stores says.
    pub defaults: BTreeMap<String, MigrationDefaults>,
    /// The sources that exist.
    pub values: BTreeMap<Source, BTreeMap<String, String>>,
    /// Its ledger.
    pub ledger: Ledger,
    /// Says that another tool has migrated it, if nothing has run yet.
    pub other_tool: Option<Problem>,
}

/// What is true of all objects, found once.
struct Overview<'a> {
    turn: &'a str,
    names: BTreeSet<&'a str>,
    has_lost_ledger: bool,
}

/// The cluster of a database: that of its Store, or else of its first migration that names one.
pub fn cluster(steps: &[Step], defaults: &MigrationDefaults) -> Option<String> {
    let mut steps = steps.iter().filter(|step| step.engine == Engine::ClickHouse);
    steps.find_map(|step| validate::given(&defaults.cluster).or(validate::given(&step.spec.cluster))).map(str::to_owned)
}

impl Inputs {
    /// The sources to read.
    pub fn sources(&self) -> BTreeSet<Source> {
        self.steps.iter().flat_map(|step| self.env_from(step)).filter_map(Source::of).collect()
    }

    /// The Store whose turn it is. A migration runs only with the login of its own.
    pub fn turn(&self) -> &str {
        self.steps.iter().find(|step| !self.has_run(step)).or(self.steps.last()).map_or("", |step| step.place().0)
    }

    /// One migration for each object.
    pub fn migrations(&self) -> Vec<Migration> {
        // A restored database lacks some rows. One that lacks all may have lost only its ledger.
        let has_lost_ledger = self.ledger.entries().next().is_none()
            && self.steps.iter().any(|it| it.status.applied || it.status.applied_at.is_some());
        let all =
            Overview { turn: self.turn(), names: self.steps.iter().map(|it| it.name()).collect(), has_lost_ledger };
        self.steps.iter().map(|step| self.migration(step, &all)).collect()
    }

    fn migration(&self, step: &Step, all: &Overview<'_>) -> Migration {
        let defaults = self.defaults.get(step.place().0).cloned().unwrap_or_default();
        let timeout = step.spec.migration.timeout.as_ref().or(defaults.timeout.as_ref());
        let seconds = validate::seconds("timeout", timeout.map_or("10m", String::as_str));
        let decision = request::decision(step).map_err(|why| format!("annotation {}: {why}", annotation::REQUEST));
        let script = step.script();
        let bound = script.as_ref().map_err(Clone::clone).and_then(|script| {
            if let Some(why) = seconds.as_ref().err().or(decision.as_ref().err()) {
                return Err(Problem::new(reason::VALIDATION_FAILED, why));
            }
            let bound = self.bind(step, script)?;
            // The values of an applied one are still scrubbed from later messages.
            self.obstacle(step, script, &defaults, all).filter(|_| !self.has_run(step)).map_or(Ok(bound), Err)
        });
        Migration {
            order: step.order().unsigned_abs(),
            name: step.ledger_name(),
            object: format!("{}/{}", step.namespace(), step.name()),
            uid: uid(&step.metadata).to_owned(),
            package: printable::line(step.annotation(annotation::DIGEST).unwrap_or_default(), 255),
            timeout: Duration::from_secs(seconds.unwrap_or_default().unsigned_abs().into()),
            allow_out_of_order: step.annotation(annotation::ALLOW_OUT_OF_ORDER) == Some("true"),
            decision: decision.unwrap_or_default(),
            script,
            bound,
        }
    }

    fn has_run(&self, step: &Step) -> bool {
        self.ledger.get(step.order().unsigned_abs()).is_some_and(|row| row.state == State::Applied)
    }

    fn obstacle(
        &self,
        step: &Step,
        script: &Script,
        defaults: &MigrationDefaults,
        all: &Overview<'_>,
    ) -> Option<Problem> {
        let (store, turn) = (step.place().0, all.turn);
        // A published package need not have passed today's lint.
        let beside = self.steps.iter().filter_map(|it| it.file_name());
        if step.file_name().is_some_and(|file| lint::is_undo(file, beside, || script.is_marked_up())) {
            return Some(undo::file_problem());
        }
        if all.has_lost_ledger {
            let message = "the database has no ledger, although migrations were applied; if the database has their schema, \
                 run `migrate baseline`; if it is new, delete these objects and create them again";
            return Some(Problem::new("LedgerMissing", message));
        }
        if self.other_tool.is_some() {
            return self.other_tool.clone();
        }
        // A package's objects come and go one by one, and a gap must not let a higher one run.
        if let Some(lower) = step.annotation(annotation::AFTER).filter(|lower| !all.names.contains(lower)) {
            return Some(Problem::new(WAITING_FOR_LOWER, format!("waiting for {lower:?}, which does not exist")));
        }
        if let Some(own) = validate::given(&step.spec.cluster)
            && let Some(shared) = cluster(&self.steps, defaults)
            && own != shared
        {
            let message = format!("spec.cluster is {own:?}, but this database uses the cluster {shared:?}");
            return Some(Problem::new(reason::VALIDATION_FAILED, message));
        }
        if defaults.suspend == Some(true) {
            return Some(Problem::new(
                "Suspended",
                format!("Store {store:?} has spec.migrations.suspend set; remove the field to continue"),
            ));
        }
        (store != turn).then(|| {
            Problem::new(
                WAITING_FOR_LOWER,
                format!("waiting for an earlier migration of Store {turn:?}, which uses the same database"),
            )
        })
    }

    fn env_from<'a>(&'a self, step: &'a Step) -> impl Iterator<Item = &'a EnvFrom> {
        let shared = self.defaults.get(step.place().0).into_iter().flat_map(|defaults| &defaults.env_from);
        shared.chain(&step.spec.migration.env_from)
    }

    /// A later source wins, as in a pod.
    fn bind(&self, step: &Step, script: &Script) -> Result<Bound, Problem> {
        let (names, mut variables) = (script.variables(), BTreeMap::new());
        for from in self.env_from(step).filter(|_| !names.is_empty()) {
            let Some(source) = Source::of(from) else { continue };
            let values = self.values.get(&source).ok_or_else(|| source.missing())?;
            let value =
                |name: &str| values.get(name.strip_prefix(from.prefix.as_deref().unwrap_or_default())?).cloned();
            variables.extend(names.iter().filter_map(|name| Some(((*name).to_owned(), value(name)?))));
        }
        script.bind(&variables)
    }
}
