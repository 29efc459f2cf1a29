//! What a run has found, for people and for programs. Pure.

use bko_base::mask::Masker;
use bko_base::printable::printable;
use serde::Serialize;

/// Steps that run at once end in any order. Others follow these, and the removal is the last.
#[rustfmt::skip]
const ORDER: [&str; 20] = [
    "installation", "leftovers", "scratch", "farm", "sandbox", "delivery", "console", "sign-in", "project", "deploy",
    "dns", "certificate", "https", "database", "row", "policies", "backup", "restore", "rehearsal", "volume",
];
const LONGEST_MESSAGE: usize = 3000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Verdict {
    Ok,
    Warn,
    Skip,
    Fail,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct Step {
    pub(super) step: &'static str,
    pub(super) verdict: Verdict,
    pub(super) seconds: u64,
    message: String,
    hint: Option<String>,
}

impl Step {
    /// Its texts may quote logs, so whatever looks like a credential is hidden.
    pub(super) fn new(step: &'static str, verdict: Verdict, message: &str, hint: Option<&str>) -> Self {
        let masker = Masker::new([]);
        let shown = |text: &str| printable(&masker.short(text, LONGEST_MESSAGE));
        Self { step, verdict, seconds: 0, message: shown(message), hint: hint.map(shown) }
    }

    /// Without its message.
    pub(super) fn head(&self) -> String {
        let verdict = match self.verdict {
            Verdict::Ok => "ok",
            Verdict::Warn => "warn",
            Verdict::Skip => "skip",
            Verdict::Fail => "FAIL",
        };
        let time = if self.seconds == 0 { String::new() } else { format!("{} s", self.seconds) };
        format!("{verdict:<4}  {:<12} {time:>5}", self.step)
    }

    fn text(&self) -> String {
        let head = self.head();
        let hint = self.hint.iter().map(|hint| format!("\nhint: {hint}"));
        let said = self.message.clone() + &String::from_iter(hint);
        format!("{head}  {}", said.replace('\n', &format!("\n{}", " ".repeat(head.len() + 2))))
    }
}

/// What was verified, and where.
#[derive(Debug, Default, Serialize)]
pub(super) struct About {
    pub(super) executable: String,
    pub(super) profile: String,
    pub(super) families: Vec<String>,
    pub(super) kubernetes: String,
    /// One line for each kind of node.
    pub(super) nodes: Vec<String>,
}

#[derive(Debug, Serialize)]
pub(super) struct Report {
    pub(super) ok: bool,
    interrupted: bool,
    #[serde(flatten)]
    about: About,
    steps: Vec<Step>,
}

impl Report {
    pub(super) fn new(about: About, mut steps: Vec<Step>, interrupted: bool) -> Self {
        let place = |step: &Step| ORDER.iter().position(|name| *name == step.step).unwrap_or(ORDER.len());
        steps.sort_by_key(place);
        let ok = !interrupted && steps.iter().all(|step| step.verdict != Verdict::Fail);
        Self { ok, interrupted, about, steps }
    }

    pub(super) fn text(&self) -> String {
        let About { executable, profile, families, kubernetes, nodes } = &self.about;
        let mut lines = vec![
            format!("bko-install  {executable}"),
            format!("profile      {profile}, with {}", families.join(", ")),
            format!("kubernetes   {kubernetes}"),
        ];
        lines.extend(nodes.iter().map(|nodes| format!("nodes        {nodes}")));
        lines.push(String::new());
        lines.extend(self.steps.iter().map(Step::text));
        let [ok, warn, skip, fail] = [Verdict::Ok, Verdict::Warn, Verdict::Skip, Verdict::Fail]
            .map(|verdict| self.steps.iter().filter(|step| step.verdict == verdict).count());
        let cut = if self.interrupted { "; interrupted before the other steps" } else { "" };
        lines.push(format!("\n{ok} ok, {warn} with warnings, {skip} skipped, {fail} failed{cut}"));
        printable(&lines.join("\n"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_is_in_order_and_has_no_password() {
        let steps = vec![
            Step::new("removal", Verdict::Ok, "all is gone", None),
            Step::new("row", Verdict::Fail, "cannot open postgres://app:canary-1@db/app\nagain", Some("mend it")),
            Step { seconds: 41, ..Step::new("deploy", Verdict::Ok, "it runs", None) },
        ];
        let report = Report::new(About::default(), steps, false);
        let want = "
ok    deploy        41 s  it runs
FAIL  row                 cannot open postgres://…@db/app
                          again
                          hint: mend it
ok    removal             all is gone

2 ok, 0 with warnings, 0 skipped, 1 failed";
        assert!(report.text().ends_with(want), "{}", report.text());
        assert!(!report.ok && !serde_json::to_string(&report).unwrap().contains("canary"));
    }

    #[test]
    fn only_a_failure_or_a_signal_fails_a_run() {
        let steps = || [Verdict::Warn, Verdict::Skip].map(|verdict| Step::new("farm", verdict, "", None)).to_vec();
        assert_eq!([false, true].map(|cut| Report::new(About::default(), steps(), cut).ok), [true, false]);
    }
}
