//! Runs the phases of a long story so that one run tells as much as it can.

use std::cell::RefCell;
use std::time::Duration;

use anyhow::Result;
use bko_testkit::k3s;

use bko_testkit::apps::location;
use bko_testkit::apps::world::{World, all};

/// A story that is held waits until a person has created this file.
const CONTINUE: &str = "/run/bko/continue";

/// What a person would look at when a small server has no room.
const ROOM: &str = r#"set +e; exec 2>&1
    kubectl describe node | sed -n '/^Non-terminated Pods/,$p'
    kubectl get pods -A --no-headers | awk '$4 != "Completed" { split($3, ready, "/") }
        $4 != "Completed" && (ready[1] != ready[2] || $5 != 0) { print $1, $2 }' | while read -r namespace pod; do
        echo "--- $namespace/$pod"
        kubectl -n $namespace events --for pod/$pod | tail -n 5 | cut -c -400
        kubectl -n $namespace logs $pod --all-containers --prefix --ignore-errors --tail=15 | cut -c -400
    done
    ps -eo rss=,comm= --sort=-rss | head -n 25; true"#;

pub(crate) struct Phases<'a> {
    world: &'a World,
    failures: RefCell<Vec<Result<()>>>,
}

impl<'a> Phases<'a> {
    pub(crate) fn new(world: &'a World) -> Self {
        Self { world, failures: RefCell::default() }
    }

    /// Runs a phase that the later ones need. With `BKO_HOLD`, a person may repair its failure, and the story goes on.
    pub(crate) async fn needed(&self, what: &str, work: impl Future<Output = Result<()>>) -> Result<()> {
        let outcome = self.run(what, work).await;
        if outcome.is_ok() || std::env::var_os("BKO_HOLD").is_none() {
            return outcome;
        }
        self.failures.borrow_mut().push(outcome);
        hold().await;
        Ok(())
    }

    /// Runs a phase whose failure is reported at the end.
    pub(crate) async fn optional(&self, what: &str, work: impl Future<Output = Result<()>>) {
        let outcome = self.run(what, work).await;
        self.failures.borrow_mut().push(outcome);
    }

    /// Fails with the failure of every phase.
    pub(crate) fn end(self, outcome: Result<()>) -> Result<()> {
        all(self.failures.into_inner().into_iter().chain([outcome]))
    }

    /// Prints the server's state right after a failure, since later phases change or erase it.
    async fn run(&self, what: &str, work: impl Future<Output = Result<()>>) -> Result<()> {
        let outcome = self.world.stage(what, work).await;
        eprintln!("{:>17}  {} MiB of memory are in use", "", k3s::usage()?.memory >> 20);
        if outcome.is_err() && std::path::Path::new(k3s::KUBECONFIG).exists() {
            let room = self.world.sh("", ROOM).await.unwrap_or_else(|error| error.to_string());
            eprintln!("{}\n{room}\nOOM kills: {:?}", location::state(self.world).await, k3s::oom_kills().await);
        }
        outcome
    }
}

/// Waits for a person, while the story's servers keep running.
pub(crate) async fn hold() {
    eprintln!("the story is held, and goes on with the next phase once {CONTINUE} exists in its sandbox");
    while std::fs::remove_file(CONTINUE).is_err() {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
