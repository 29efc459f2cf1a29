//! The main function of a test program whose tests need a [`Tier`].
//!
//! Under `tests/run.sh`, nextest starts the program once for each test, and the [`launcher`](crate::launcher) finds
//! that test a cluster. Started in any other way, the program runs the chosen tests on a new cluster.

use std::ffi::OsString;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use libtest_mimic::{Arguments, Trial};

use crate::launcher::{Launcher, SERVE};
use crate::registration::Stage;
use crate::{Test, Tier, enter_with, fail, sandbox};

/// The tests of one tier.
pub trait Suite {
    /// Each test's name, and the cluster that it shares.
    fn list(&self) -> Vec<(String, Option<&'static str>)>;

    /// Starts a cluster that tests share, and runs those that are asked for.
    fn serve(self: Box<Self>, launcher: Launcher, cluster: &str) -> ExitCode;

    /// Starts a cluster, and runs these tests on it.
    fn run(self: Box<Self>, names: &[String], arguments: &Arguments, launcher: Option<Launcher>) -> ExitCode;
}

/// Keeps the tests that the chosen part runs. Their names begin with that of their group.
pub fn suite<T: Tier, const N: usize>(groups: [(&'static str, Vec<Test<T>>); N]) -> Box<dyn Suite> {
    let tests = groups.into_iter().flat_map(|(group, tests)| tests.into_iter().map(move |test| test.in_group(group)));
    Box::new(Vec::from_iter(tests.filter(Test::is_wanted)))
}

impl<T: Tier> Suite for Vec<Test<T>> {
    fn list(&self) -> Vec<(String, Option<&'static str>)> {
        self.iter().map(|test| (test.full_name(), test.shared_cluster())).collect()
    }

    fn serve(mut self: Box<Self>, launcher: Launcher, cluster: &str) -> ExitCode {
        self.retain(|test| test.shared_cluster() == Some(cluster));
        enter_with::<T>(&launcher.logs_of(cluster), |tier, runtime| {
            launcher.serve(*self, &Stage::new(tier), runtime).unwrap_or_else(|error| fail(&error))
        })
    }

    fn run(mut self: Box<Self>, names: &[String], arguments: &Arguments, launcher: Option<Launcher>) -> ExitCode {
        self.retain(|test| names.contains(&test.full_name()));
        self.sort_by_key(Test::full_name);
        self[0].choose_tier();
        let logs = launcher.as_ref().map(|launcher| launcher.logs_of(&names[0]));
        let variables: Vec<(&str, OsString)> = logs.into_iter().flatten().collect();
        enter_with::<T>(&variables, |tier, runtime| {
            let stage = Arc::new(Stage::new(tier));
            let trial = |test: Test<T>| {
                let (name, stage, launcher) = (test.full_name(), Arc::clone(&stage), launcher.clone());
                let runtime = runtime.handle().clone();
                Trial::test(name.clone(), move || {
                    runtime.block_on(test.run_on(&stage)).map_err(|failure| {
                        launcher.inspect(|launcher| launcher.note(&name, &failure));
                        failure.message.into()
                    })
                })
            };
            libtest_mimic::run(arguments, self.into_iter().map(trial).collect()).exit_code()
        })
    }
}

/// Lists or runs the tests of a program, as its command line says.
pub fn run(program: &'static str, suites: Vec<Box<dyn Suite>>) -> ExitCode {
    try_run(program, suites).unwrap_or_else(|error| fail(&error))
}

fn try_run(program: &'static str, suites: Vec<Box<dyn Suite>>) -> Result<ExitCode> {
    let launcher = Launcher::from_environment(program);
    if let [_, SERVE, cluster] = Vec::from_iter(Vec::from_iter(std::env::args()).iter().map(String::as_str))[..] {
        let suite = suites.into_iter().find(|suite| suite.list().iter().any(|(_, shared)| *shared == Some(cluster)));
        return Ok(suite.context("no test has that cluster")?.serve(launcher.context("no launcher")?, cluster));
    }
    let arguments = Arguments::from_args();
    let listed = |name: &String| Trial::test(name, || unreachable!("it is only listed"));
    let mut chosen: Vec<_> = suites.iter().flat_map(|suite| suite.list()).collect();
    chosen.retain(|(name, _)| !arguments.is_filtered_out(&listed(name)));
    let names: Vec<String> = chosen.iter().map(|(name, _)| name.clone()).collect();
    let Some((first, cluster)) = chosen.first().filter(|_| !arguments.list) else {
        return Ok(libtest_mimic::run(&arguments, names.iter().map(listed).collect()).exit_code());
    };
    ensure!(
        chosen[1..].iter().all(|(_, other)| other.is_some() && other == cluster),
        "these tests need several clusters\n\nhint: choose fewer, or run them with `make test-full PART=NAME`"
    );
    let mut _turn = None;
    if let Some(launcher) = launcher.as_ref().filter(|_| !sandbox::is_inside()) {
        match cluster {
            _ if launcher.has_begun(first)? => _turn = Some(launcher.second_attempt(first)?),
            Some(cluster) => return launcher.run_shared(cluster, first),
            None => launcher.end_shared_cluster()?,
        }
    }
    let suite = suites.into_iter().find(|suite| suite.list().iter().any(|(name, _)| name == first));
    Ok(suite.context("no suite has the test")?.run(&names, &arguments, launcher))
}
