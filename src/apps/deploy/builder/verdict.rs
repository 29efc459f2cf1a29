//! Why a build failed, and whether to try again. Pure: time is an argument.

use std::time::Duration;

use bko_apps_core::api::BuildFailure;
use bko_base::printable::clip;
use bko_base::stopped_step::OUT_OF_MEMORY;
use bko_runtime::backoff::Backoff;

use crate::progress::Progress;
use crate::report::failure;

/// Distribution answers 500 when its disk is full, with the number of `ENOSPC` in the details.
const FULL: [&str; 6] = ["no space left", "insufficient storage", "quota", "\"err\":28", "err:28", "too large"];
/// When the disk fills in mid-upload, BuildKit sends again, and only the answer to that is told: these, by
/// Distribution 3 and 2.8. A cut connection gives the same, but not every time.
const BROKEN_OFF: [&str; 3] = ["invalid content range", "blob upload invalid", "blob upload unknown"];
const LIKELY_FULL: &str = "uploads are being interrupted, which happens when the registry is out of disk space; run `bko-install app \
         registry collect`, or enlarge its volume";
const REFUSED: [&str; 7] = [
    "401 unauthorized",
    "unauthorized:",
    "403 forbidden",
    "denied",
    "insufficient_scope",
    "x509:",
    "http response to https client",
];
/// What a builder says when its daemon is gone.
const LOST: [&str; 4] = ["code = Unavailable", "Unavailable: ", "error reading from server", "failed to dial"];
/// The kernel says nothing when it kills a step, or the daemon with it.
const LIKELY_MEMORY: &str = "which happens when a build runs out of memory (daemon.limits.memory)";

/// The failure of a build that did not succeed. `clean` hides the secrets of a text.
pub(crate) fn judge(progress: &Progress, clean: impl Fn(&str) -> String) -> BuildFailure {
    let error = build_error(progress);
    if let Some(fault) = PushFault::of(progress) {
        return fault.failure(error);
    }
    let solved = error.len() < progress.error.len();
    let lost = progress.line.is_none() && LOST.iter().any(|sign| error.contains(sign));
    let Some(culprit) = progress.culprit() else {
        if error.is_empty() {
            return failure("JobFailed", "the builder exited without output; the Job may have run out of memory");
        }
        if lost && !progress.vertexes.is_empty() {
            return failure(
                "FarmUnavailable",
                format!("lost the connection to the build daemon, {LIKELY_MEMORY}: {error}"),
            );
        }
        if lost || !solved {
            return failure("FarmUnavailable", format!("the build farm did not run the build: {error}"));
        }
        return BuildFailure { line: progress.line, ..failure("BuildFailed", error) };
    };
    let of_step = |reason: &str, cause: String| BuildFailure {
        step: Some(culprit.name.clone()),
        line: progress.line,
        ..failure(reason, cause)
    };
    if let Some(why) = &culprit.ended {
        return of_step(if why.starts_with(OUT_OF_MEMORY) { "OutOfMemory" } else { "DiskFull" }, why.clone());
    }
    // The command is in the step's name, and may be long.
    let exit = culprit.error.rsplit_once("\" did not complete successfully: ");
    let mut cause = exit.map_or_else(|| error.to_owned(), |(_, code)| format!("the command failed with {code}"));
    if exit.is_some_and(|(_, code)| code == "exit code: 137") {
        cause = format!("{cause}: it was killed, {LIKELY_MEMORY}");
    }
    // A secret that has been cut is no longer recognised.
    let tail = clean(&Vec::from_iter(culprit.tail.iter().map(String::as_str)).join("\n"));
    for line in tail.lines() {
        cause = format!("{cause}\n{}", clip(line, 140));
    }
    of_step("BuildFailed", cause)
}

/// Adds an app's remedy to the farm's refusal of a build for `arch`. The farm's own message is for its administrator.
pub(crate) fn advise_architecture(refusal: BuildFailure, arch: &str) -> BuildFailure {
    let remedy = format!("If the cluster has no {arch} nodes, change `build.arch`, or ask for such nodes");
    BuildFailure { cause: format!("{}. {remedy}", refusal.cause), ..refusal }
}

/// The build's error, without the words that BuildKit puts before each of its own.
fn build_error(progress: &Progress) -> &str {
    progress.error.strip_prefix("failed to solve: ").unwrap_or(&progress.error)
}

/// Why a registry did not accept an image.
#[derive(Clone, Copy)]
pub(crate) enum PushFault {
    /// The registry reports that it has no disk space.
    Full,
    /// An upload broke off, because of a full disk or a lost connection.
    BrokenOff,
    /// The credentials or the certificate were not accepted.
    Refused,
    /// Any other error, which is taken for an outage.
    Unavailable,
}

impl PushFault {
    /// The fault of a failed build, if the build failed while it pushed.
    pub(crate) fn of(progress: &Progress) -> Option<Self> {
        let error = build_error(progress);
        (progress.exports() && error.starts_with("failed to push ")).then(|| Self::classify(error))
    }

    /// Recognises the registry's answer in BuildKit's error.
    fn classify(error: &str) -> Self {
        // The image's name and URL may contain any word.
        let answer = error.split_once(": ").map_or(error, |(_, answer)| answer).to_lowercase();
        let answer = Vec::from_iter(answer.split(' ').filter(|word| !word.contains("://"))).join(" ");
        let known = [(Self::Full, &FULL[..]), (Self::BrokenOff, &BROKEN_OFF[..]), (Self::Refused, &REFUSED[..])];
        let found = known.into_iter().find(|(_, signs)| signs.iter().any(|sign| answer.contains(sign)));
        found.map_or(Self::Unavailable, |(fault, _)| fault)
    }

    /// The failure to report, which quotes BuildKit's error.
    fn failure(self, error: &str) -> BuildFailure {
        let (reason, summary) = match self {
            Self::Full => (
                "RegistryFull",
                "the registry is out of disk space; run `bko-install app registry collect`, or enlarge its volume",
            ),
            Self::BrokenOff => ("RegistryFull", LIKELY_FULL),
            Self::Refused => {
                ("PushRefused", "the registry rejected the credentials, or its certificate is not trusted")
            }
            Self::Unavailable => ("RegistryUnavailable", "the registry is not accepting the image"),
        };
        failure(reason, format!("{summary}: {error}"))
    }

    /// Whether a push that has failed so many times in a row is worth repeating.
    pub(crate) fn should_retry(self, failures: usize) -> bool {
        match self {
            Self::Unavailable => true,
            // A token that expires in mid-push looks like a wrong one. A new push gets a new token.
            Self::Refused | Self::BrokenOff => failures < 3,
            Self::Full => false,
        }
    }
}

/// The pause after so many failures, the first of which was `since` ago. None when patience is over.
pub(crate) fn pause(failures: u32, since: Duration, patience: Duration) -> Option<Duration> {
    let left = patience.checked_sub(since).filter(|left| !left.is_zero())?;
    Some(Backoff::new(Duration::from_secs(1), Duration::from_secs(16)).pause(failures.saturating_sub(1)).min(left))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::progress::tests::{FAILED_PUSH, FAILED_STEP, after};

    fn judge(progress: &Progress) -> BuildFailure {
        super::judge(progress, str::to_owned)
    }

    #[test]
    fn a_secret_is_hidden_before_its_line_is_cut() {
        use base64::Engine as _;
        let (secret, padding, mut log) = ("correct-horse-battery", ".".repeat(134), crate::log::Log::new());
        log.hide(secret);
        let (at, output) = ("2026-01-01T00:00:00Z", format!("{padding}{secret}{padding}\n"));
        let status = serde_json::json!({
            "vertexes": [{"digest": "d", "name": "RUN x", "started": at, "completed": at, "error": "failed"}],
            "logs": [{"vertex": "d", "data": base64::prelude::BASE64_STANDARD.encode(output)}],
        });
        let progress = after(&format!("{status}\nerror: failed to solve: failed")).0;
        let failure = super::judge(&progress, |text| log.clean(text));
        assert_eq!(failure.cause, format!("failed\n{padding}***..…"));
    }

    #[test]
    fn a_failed_step_is_named_with_its_line_and_last_words() {
        let failure = judge(&after(FAILED_STEP).0);
        assert_eq!((failure.reason.as_str(), failure.line), ("BuildFailed", Some(5)));
        assert_eq!(failure.cause, "the command failed with exit code: 3\nno such module");
        assert!(
            failure.step.as_ref().unwrap().starts_with("[3/3] RUN") && PushFault::of(&after(FAILED_STEP).0).is_none()
        );
    }

    #[test]
    fn pushes_that_may_pass_are_told_from_those_that_will_not() {
        assert_eq!(judge(&after(FAILED_PUSH).0).reason, "RegistryUnavailable");
        let status = "unexpected status from POST request to https://r/v2/quota-denied/blobs/uploads/:";
        for (said, reason, again) in [
            (format!("{status} 503 Service Unavailable"), "RegistryUnavailable", [true, true]),
            (format!("{status} 405 Method Not Allowed"), "RegistryUnavailable", [true, true]),
            ("unknown: blob unknown to registry".into(), "RegistryUnavailable", [true, true]),
            (format!("{status} 401 Unauthorized"), "PushRefused", [true, false]),
            (format!("{status} 507 Insufficient Storage"), "RegistryFull", [false, false]),
            ("unknown: invalid content range".into(), "RegistryFull", [true, false]),
            ("unknown: write /data: no space left on device".into(), "RegistryFull", [false, false]),
        ] {
            let fault = PushFault::classify(&format!("failed to push r/quota-denied:1: {said}"));
            let failure = fault.failure(&said);
            assert_eq!((failure.reason.as_str(), [1, 3].map(|n| fault.should_retry(n))), (reason, again), "{said}");
        }
    }

    #[test]
    fn the_farm_s_failures_are_not_the_project_s() {
        for (text, reason, line) in [
            ("error: no daemon was ready\ncaused by: 429\n\nhint: wait", "FarmUnavailable", None),
            ("error: failed to solve: Unavailable: error reading from server: EOF", "FarmUnavailable", None),
            ("Dockerfile:2\n   2 | >>> RNU x\nerror: failed to solve: unknown instruction", "BuildFailed", Some(2)),
            ("", "JobFailed", None),
        ] {
            let failure = judge(&after(text).0);
            assert_eq!((failure.reason.as_str(), failure.line), (reason, line), "{text}");
        }
    }

    #[test]
    fn an_architecture_that_the_farm_refuses_names_the_app_s_setting() {
        let refusal = judge(&after("error: the routing API answers 403: any wording").0);
        let failure = advise_architecture(refusal, "arm64");
        let want = "403: any wording. If the cluster has no arm64 nodes, change `build.arch`";
        assert!(failure.reason == "FarmUnavailable" && failure.cause.contains(want), "{}", failure.cause);
    }

    #[test]
    fn pauses_grow_and_end() {
        let seconds = Duration::from_secs;
        let pauses = [(1, 0), (3, 9), (9, 99), (9, 295), (9, 300)].map(|(n, at)| pause(n, seconds(at), seconds(300)));
        assert_eq!(pauses, [Some(1), Some(4), Some(16), Some(5), None].map(|pause| pause.map(seconds)));
    }

    #[test]
    fn a_step_that_took_too_much_says_of_what() {
        use base64::Engine as _;
        let killed = |output: &str, error: &str| {
            let at = "2026-01-01T00:00:00Z";
            let step =
                serde_json::json!({"digest": "d", "name": "RUN x", "started": at, "completed": at, "error": error});
            let log = serde_json::json!({"vertex": "d", "data": base64::prelude::BASE64_STANDARD.encode(output)});
            let status = serde_json::json!({"vertexes": [step], "logs": [log]});
            let failure = judge(&after(&format!("{status}\nerror: failed to solve: Unavailable: EOF")).0);
            (failure.reason, failure.cause)
        };
        let exit = "process \"x\" did not complete successfully: exit code: 137";
        for (why, reason) in [("out of memory: at 1 GiB", "OutOfMemory"), ("the disk is nearly full", "DiskFull")] {
            let output = format!("half a line\nbko-install ends this step: {why}\n{}", "late output\n".repeat(9));
            assert_eq!(killed(&output, exit), (reason.to_owned(), why.to_owned()));
        }
        for (error, want) in [(exit, "BuildFailed"), ("", "FarmUnavailable")] {
            let (reason, cause) = killed("", error);
            assert!(reason == want && cause.contains("out of memory (daemon.limits.memory)"), "{reason}: {cause}");
        }
    }
}
