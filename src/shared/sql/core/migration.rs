//! What is wanted of a database.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{Bound, Problem, Script};

/// A migration that should be applied.
#[derive(Clone, Debug)]
pub struct Migration {
    /// Lower ones run first. At most `i64::MAX`.
    pub order: u64,
    /// The same for everybody who applies it.
    pub name: String,
    /// Where it comes from, for the ledger and for messages.
    pub object: String,
    /// Its first eight letters and digits go into query ids.
    pub uid: String,
    /// The digest of its package, for the ledger.
    pub package: String,
    /// Its statements. One that is invalid still holds higher orders back.
    pub script: Result<Script, Problem>,
    /// Its statements with their values. A problem here counts only while something is left to run.
    pub bound: Result<Bound, Problem>,
    /// For each statement. One in a transaction is then cancelled; any other is watched until it ends.
    pub timeout: Duration,
    /// It may run after a higher order.
    pub allow_out_of_order: bool,
    /// What a person has decided about it.
    pub decision: Option<Decision>,
}

impl Migration {
    /// A migration with a timeout of ten minutes.
    pub fn new(order: u64, name: &str, script: Result<Script, Problem>, variables: &BTreeMap<String, String>) -> Self {
        Self {
            order,
            name: name.to_owned(),
            object: name.to_owned(),
            uid: crate::fingerprint(name),
            package: String::new(),
            bound: script.as_ref().map_err(Clone::clone).and_then(|script| script.bind(variables)),
            script,
            timeout: Duration::from_secs(600),
            allow_out_of_order: false,
            decision: None,
        }
    }

    /// The verb of its decision.
    pub fn verb(&self) -> Option<&Verb> {
        self.decision.as_ref().map(|decision| &decision.verb)
    }
}

/// A person's decision. The ledger keeps it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    /// What.
    pub verb: Verb,
    /// Who.
    pub by: String,
    /// Why.
    pub reason: String,
}

/// A verb names what it decides, so one that is left over decides nothing else.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verb {
    /// The present name and text stand for what has run. That does not run again.
    Accept {
        /// Of the present text.
        checksum: String,
    },
    /// Tells the outcome of one attempt at a statement.
    Resolve {
        /// The attempt.
        query_id: String,
        /// Go on after the statement; otherwise run it again.
        applied: bool,
    },
    /// The database has this migration and all lower ones already.
    Baseline,
    /// The database has none of the migrations, whatever the tables of other tools say.
    #[serde(rename = "run-all")]
    RunAll,
}
