//! The copies that apps keep of their builds' logs. The plan of an erasure and the erasure find them in the same way.
//! IO: the [`LogKeeper`].

use std::collections::BTreeSet;
use std::sync::Arc;

use bko_api::{FarmBuild, LogCopy, LogKeeper};
use bko_farm_history_core::answer::BuildRow;

#[derive(Default)]
pub(super) struct Copies {
    keeper: Option<Arc<dyn LogKeeper>>,
    erasable: BTreeSet<LogCopy>,
    /// A sentence for each copy that cannot be erased now.
    left: BTreeSet<String>,
}

impl Copies {
    /// A failed look-up counts as a copy that is left, since it must not keep the farm's own log readable.
    pub(super) async fn find(keeper: Option<Arc<dyn LogKeeper>>, rows: &[BuildRow]) -> Self {
        let Some(keeper) = keeper else { return Self::default() };
        let (mut erasable, mut left) = (BTreeSet::new(), BTreeSet::new());
        for row in rows {
            let build = FarmBuild {
                repo: row.repo.clone(),
                subject: row.by.as_ref().map(|by| by.subject.clone()),
                deploy: row.deploy.as_ref().map(|deploy| (deploy.app.clone(), deploy.number)),
                started: row.started.into(),
            };
            match keeper.find(&build).await {
                Ok(None) => {}
                Ok(Some(copy)) if copy.is_running => {
                    left.insert(format!(
                        "{copy} remains, since that build is still running. Erase again when it has ended."
                    ));
                }
                Ok(Some(copy)) => {
                    erasable.insert(copy);
                }
                Err(problem) => {
                    left.insert(format!(
                        "The app may keep its own copy of the log: {}. Erase again later.",
                        problem.error
                    ));
                }
            }
        }
        Self { keeper: Some(keeper), erasable, left }
    }

    /// What [`Self::erase`] would do, in sentences.
    pub(super) fn effects(self) -> impl Iterator<Item = String> {
        let erased =
            |copy: LogCopy| format!("{copy} is deleted too, with its pod and the lines that its failure quotes.");
        self.erasable.into_iter().map(erased).chain(self.left)
    }

    /// Returns what has happened in sentences, and whether a copy is left.
    pub(super) async fn erase(mut self) -> (Vec<String>, bool) {
        let mut erased = Vec::new();
        if let Some(keeper) = &self.keeper {
            for copy in &self.erasable {
                match keeper.erase(copy).await {
                    Ok(()) => erased.push(format!("{copy} is erased too.")),
                    Err(problem) => {
                        self.left.insert(format!("{copy} may remain: {}. Erase again later.", problem.error));
                    }
                }
            }
        }
        let is_left = !self.left.is_empty();
        (erased.into_iter().chain(self.left).collect(), is_left)
    }
}
