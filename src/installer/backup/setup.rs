//! `cluster setup`: from a bare server to an installation with a verified backup. IO: the host, the terminal, and all
//! that its steps use.
//!
//! It asks, checks, and prints its plan before the first change. Each step is another verb's work and can be repeated,
//! so a run continues from whatever an earlier one has left.

mod answers;
mod args;
mod existing;
mod goal;
mod lost;
mod rules;
mod terminal;

use std::path::Path;

use bko_base::error::{Failure, failed, refused, usage};
use bko_base::printable::printable;
use bko_engine::cli::{Global, Output, linux, report};
use bko_engine::commands::cluster::Installed;
use bko_engine::k3s::machine::{Lock, Machine};
use bko_engine::k3s::server::{self, K3s};
use kube::Client;
use serde::Serialize;

use self::answers::Answers;
pub use self::args::SetupArgs;
use self::existing::Existing;
use self::goal::Goal;
use crate::contract::Contributor;
use crate::flags::InstallationArgs;
use crate::{backup, recovery};

/// What `--json` prints beside the events of the steps.
#[derive(Serialize)]
#[serde(tag = "event", rename_all_fields = "camelCase")]
enum Event<'a> {
    #[serde(rename = "setupPlan")]
    Plan { steps: &'a [String], notes: &'a [String] },
    #[serde(rename = "setupStep")]
    Step { number: usize, step: &'a str },
    #[serde(rename = "setupDone")]
    Done { recovery_file: Option<&'a Path> },
}

/// What the checks have found.
#[derive(Default)]
struct Findings {
    faults: Vec<Failure>,
    /// The faults that `--skip-checks` turns into warnings.
    skippable: Vec<Failure>,
    notes: Vec<String>,
}

impl Findings {
    /// The value of a check that has passed.
    fn take<T>(&mut self, result: Result<T, Failure>) -> Option<T> {
        result.map_err(|fault| self.faults.push(fault)).ok()
    }

    /// Fails with all faults, or else returns the notes.
    fn conclude(self, skips_checks: bool) -> Result<Vec<String>, Failure> {
        let Self { mut faults, skippable, mut notes } = self;
        if skips_checks {
            notes.extend(skippable.into_iter().map(|fault| format!("ignored: {}", fault.into_problem().error)));
        } else {
            faults.extend(skippable);
        }
        if faults.len() <= 1 {
            return faults.pop().map_or(Ok(notes), Err);
        }
        let mut text = format!("{} problems stop the setup:", faults.len());
        for problem in faults.into_iter().map(Failure::into_problem) {
            text += &format!("\n  - {}", problem.error.replace('\n', "\n    "));
            text.extend(problem.hint.map(|hint| format!("\n    fix: {hint}")));
        }
        Err(failed(text).hint("fix them, and run the same command again"))
    }
}

/// One run.
struct Setup<'a> {
    args: &'a SetupArgs,
    machine: &'a Machine,
    /// With k3s's kubeconfig.
    global: &'a Global,
}

pub(crate) async fn run(args: &SetupArgs, contributors: &[Contributor], global: &Global) -> Result<(), Failure> {
    linux::require("`cluster setup`", "run it as root on the server")?;
    if global.kubeconfig.is_some() || global.context.is_some() {
        return Err(usage("`cluster setup` changes the machine that it runs on, not the cluster of a kubeconfig")
            .hint("run it as root on the server, without --kubeconfig and --context"));
    }
    if !args.yes && !args.dry_run && !terminal::is_present() {
        return Err(usage("there is no terminal in which to confirm the plan")
            .hint("pass --yes, with --domain and --backup-url if you have them; --dry-run prints the plan"));
    }
    let machine = Machine::as_root()?;
    let global = Global { kubeconfig: Some(server::KUBECONFIG.into()), ..global.clone() };
    Setup { args, machine: &machine, global: &global }.run(contributors).await
}

impl Setup<'_> {
    async fn run(&self, contributors: &[Contributor]) -> Result<(), Failure> {
        let Self { args, machine, global } = *self;
        let on_wait = || report::message(global, "waiting for another setup, or for the installer of k3s that it left");
        let lock = machine.lock(on_wait).await?;
        let client = server::reach(global).await;
        let existing = match &client {
            Some(client) => Existing::read(client, global).await?,
            None => Existing::default(),
        };
        let mut findings = Findings::default();
        let mut k3s = findings.take(K3s::find(machine, client.is_some()).await);
        // A k3s that is down may have an installation, so only its start shows what there is to do.
        let goal = match k3s.as_ref().is_some_and(K3s::is_down) {
            true => None,
            false => Some(Goal::decide(self, &existing, &mut findings).await?),
        };
        if let Some(k3s) = &mut k3s {
            findings.faults.extend(k3s.check(args.k3s_files.as_deref(), existing.installed.is_some()).await);
            findings.notes.extend(k3s.notes());
        }
        findings.skippable.extend(machine.require_memory().err());
        let notes = findings.conclude(args.init.skip_checks)?;
        let k3s = k3s.ok_or_else(|| failed("k3s's configuration cannot be read"))?;

        let steps = steps(&k3s, goal.as_ref());
        self.print_plan(&steps, &k3s.describe_settings(), &notes);
        if args.dry_run {
            return Ok(());
        }
        if !args.yes && !terminal::confirm().await? {
            return Err(refused("nothing was changed"));
        }
        let (client, goal) = self.start_k3s(&k3s, goal, &lock, &steps).await?;
        self.install(&client, &goal, contributors, self::steps(&k3s, Some(&goal))).await
    }

    /// The first two steps. Returns the goal, which is decided now if k3s was down.
    async fn start_k3s(
        &self,
        k3s: &K3s<'_>,
        goal: Option<Goal>,
        lock: &Lock,
        steps: &[String],
    ) -> Result<(Client, Goal), Failure> {
        let Self { args, machine, global } = *self;
        match &goal {
            Some(goal) => machine.store_answers(&goal.answers)?,
            None => machine.store_answers(&Answers::of(args)?.or(machine.answers()?.unwrap_or_default()))?,
        }
        self.announce(1, steps);
        k3s.prepare().await?;
        self.announce(2, steps);
        let client = k3s.start(lock, global).await?;
        if let Some(goal) = goal {
            return Ok((client, goal));
        }
        let mut findings = Findings::default();
        let goal = Goal::decide(self, &Existing::read(&client, global).await?, &mut findings).await?;
        for note in findings.conclude(args.init.skip_checks)? {
            report::message(global, &format!("note: {note}"));
        }
        machine.store_answers(&goal.answers)?;
        Ok((client, goal))
    }

    /// The last two steps.
    async fn install(
        &self,
        client: &Client,
        goal: &Goal,
        contributors: &[Contributor],
        steps: [String; 4],
    ) -> Result<(), Failure> {
        let Self { args, machine, global } = *self;
        self.announce(3, &steps);
        let mut installed = goal.reach(client, args, contributors, global).await?;

        self.announce(4, &steps);
        let mut recovery_file = goal.answers.recovery_file.as_deref();
        if let Some(path) = recovery_file
            && !recovery::write_recovery_file(global, path).await?
        {
            recovery_file = None;
        }
        if let (Some(installed), Some(_)) = (&mut installed, recovery_file) {
            installed.drop_advice("key");
        }
        let archive = backup::BackupArgs::for_own_place(InstallationArgs::default(), args.init.run.output);
        Box::pin(backup::run(&archive, contributors, global)).await?;
        machine.forget_answers()?;
        self.print_result(installed.as_ref(), recovery_file)
    }

    /// A reader that has gone away does not end a run that changes the server.
    fn print(&self, text: &str, event: &Event<'_>) {
        match self.args.output() {
            Output::Json => drop(report::print_json(event)),
            Output::Text if self.global.quiet && self.args.yes => {}
            Output::Text => drop(report::print(&printable(text))),
        }
    }

    fn print_plan(&self, steps: &[String], settings: &str, notes: &[String]) {
        let mut text = "the checks have passed; the plan:\n".to_owned();
        for (number, step) in (1..).zip(steps) {
            text += &format!("{number:>3}. {step}\n");
            if number == 1 {
                // The contents of the files are indented, and `cluster prepare --dry-run` shows them.
                text.extend(
                    settings.lines().filter(|line| !line.starts_with(' ')).map(|line| format!("       {line}\n")),
                );
            }
        }
        text.extend(notes.iter().map(|note| format!("note: {note}\n")));
        self.print(&text, &Event::Plan { steps, notes });
    }

    fn announce(&self, number: usize, steps: &[String]) {
        let step = &steps[number - 1];
        self.print(&format!("\n[{number}/{}] {step}", steps.len()), &Event::Step { number, step });
    }

    fn print_result(&self, installed: Option<&Installed>, recovery_file: Option<&Path>) -> Result<(), Failure> {
        if let Some(installed) = installed {
            installed.print(self.args.output(), self.global)?;
        }
        let mut text = "\nthe server is set up, and its backup is verified".to_owned();
        text.extend(recovery_file.map(|path| {
            let advice = "keep a copy away from this server, because nothing else can decrypt the backups";
            format!("\nthe recovery file is {}; {advice}", path.display())
        }));
        self.print(&text, &Event::Done { recovery_file });
        Ok(())
    }
}

/// The lines of the plan.
fn steps(k3s: &K3s<'_>, goal: Option<&Goal>) -> [String; 4] {
    let settings = match k3s.describe_settings().is_empty() {
        true => "keep the settings of this machine and of k3s",
        false => "give this machine and k3s their settings",
    };
    let platform = goal.map_or("check what k3s has, and install or restore what is missing", |goal| goal.step.as_str());
    let file = goal.and_then(|goal| goal.answers.recovery_file.as_ref());
    let file = file.map(|path| format!("write the recovery file {}, and ", path.display())).unwrap_or_default();
    [settings.to_owned(), k3s.describe_start(), platform.to_owned(), format!("{file}write and verify a backup")]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings() -> Findings {
        let skippable = vec![failed("port 80 is used by nginx").hint("stop it")];
        Findings { faults: vec![usage("the folder lacks k3s")], skippable, notes: Vec::new() }
    }

    #[test]
    fn all_faults_are_named_together_and_only_some_can_be_skipped() {
        let error = |skips| findings().conclude(skips).unwrap_err().into_problem().error;
        let all =
            "2 problems stop the setup:\n  - the folder lacks k3s\n  - port 80 is used by nginx\n    fix: stop it";
        assert_eq!(error(false), all);
        assert_eq!(error(true), "the folder lacks k3s");
        let notes = Findings { faults: Vec::new(), ..findings() }.conclude(true).unwrap();
        assert_eq!(notes, ["ignored: port 80 is used by nginx"]);
    }
}
