//! Failures, and a report that fits a termination message. Pure.

use bko_apps_core::api::{BuildFailure, Commit};
use bko_apps_core::job::{LONGEST_REPORT, Report};
use bko_apps_core::validate::Problem;
use bko_base::printable::clip;

const LONGEST_NAME: usize = 80;
/// In characters. Of four bytes each they still fit.
const LONGEST_CAUSE: usize = 800;

/// A failure outside of any step.
pub(crate) fn failure(reason: &str, cause: impl Into<String>) -> BuildFailure {
    BuildFailure { reason: reason.into(), cause: cause.into(), step: None, line: None }
}

pub(crate) fn refused(problem: Problem) -> BuildFailure {
    failure(problem.reason, problem.message)
}

/// A failure of the Job's own files.
pub(crate) fn broken(what: &str, error: &std::io::Error) -> BuildFailure {
    failure("JobFailed", format!("cannot {what}: {error}"))
}

/// The report as JSON. `clean` makes a text fit to be shown. The fastest steps are left out until it fits.
pub(crate) fn message(mut report: Report, clean: impl Fn(&str) -> String) -> String {
    if let Some(failure) = &mut report.failure {
        failure.cause = clip(&clean(&failure.cause), LONGEST_CAUSE);
        failure.step = failure.step.as_deref().map(|step| clip(&clean(step), LONGEST_NAME));
        report.procfile.clear();
        report.declared = None;
    }
    let mut steps: Vec<_> = std::mem::take(&mut report.steps).into_iter().enumerate().collect();
    steps.sort_by_key(|(_, step)| std::cmp::Reverse(step.millis));
    report.commit = report.commit.take().map(|commit| Commit::new(&commit.id, &clean(&commit.subject), &commit.author));
    // The longest Procfile or failure leaves no space for a commit, and a build needs those more.
    if json(&report).len() > LONGEST_REPORT {
        report.commit = None;
    }
    let mut size = json(&report).len();
    let fitting = steps.into_iter().map_while(|(index, mut step)| {
        step.name = clip(&clean(&step.name), LONGEST_NAME);
        size += json(&step).len() + ",".len();
        (size <= LONGEST_REPORT).then_some((index, step))
    });
    report.steps = fitting.collect::<std::collections::BTreeMap<_, _>>().into_values().collect();
    json(&report)
}

pub(crate) fn json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::{Access, Declared, Exposure, Step, Strategy};
    use bko_apps_core::procfile;

    use super::*;

    fn fitted(report: Report) -> Report {
        let text = message(report, str::to_owned);
        assert!(text.len() <= LONGEST_REPORT, "{}", text.len());
        serde_json::from_str(&text).unwrap()
    }

    #[test]
    fn of_many_steps_the_slowest_stay_in_their_order() {
        let step =
            |n: u32| Step { name: format!("{n:04} {}", "é".repeat(200)), millis: n * 7 % 500, ..Step::default() };
        let report = fitted(Report { steps: (0..500).map(step).collect(), total_steps: 500, ..Report::default() });
        let kept = u32::try_from(report.steps.len()).unwrap();
        assert!(kept > 10 && report.total_steps == 500);
        assert!(report.steps.iter().all(|step| step.millis >= 500 - kept));
        assert!(report.steps.is_sorted_by_key(|step| &step.name));
    }

    #[test]
    fn a_commit_is_left_out_only_if_the_report_would_not_fit() {
        let commit = Some(Commit::new("a", &"🙂".repeat(200), &"🙂".repeat(100)));
        let beside = |length: usize| {
            let procfile = [("web".to_owned(), "x".repeat(length))].into();
            fitted(Report { commit: commit.clone(), procfile, ..Report::default() }).commit
        };
        assert_eq!((beside(100), beside(3000)), (commit.clone(), None));
    }

    #[test]
    fn the_longest_failure_and_the_longest_procfile_fit() {
        let long = "🦀".repeat(5000);
        let failure = BuildFailure { step: Some(long.clone()), line: Some(u32::MAX), ..failure("BuildFailed", long) };
        let text = format!("web: {}", "x".repeat(procfile::LONGEST - 10));
        let procfile = procfile::parse(text.as_bytes()).unwrap().processes;
        let (access, exposure) = (Some(Access::Authenticated), Some(Exposure::Internal));
        let declared = Some(Declared { file: "🦀".repeat(60), access, exposure });
        let report = Report { procfile, declared, strategy: Some(Strategy::Dockerfile), ..Report::default() };
        assert!(fitted(Report { failure: Some(failure), ..report.clone() }).failure.is_some());
        let report = Report { digest: Some(format!("sha256:{}", "0".repeat(64))), ..report };
        assert_eq!(fitted(report.clone()), report);
    }
}
