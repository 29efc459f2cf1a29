//! Why a request failed: the cause, the app's last lines, and what to do. Shell.

mod databases;

use std::fmt::{self, Display, Formatter};

use bko_apps_core::api::{App, AppPhase, AppStatus, BuildFailure, Release, WAITING_FOR_ACCEPTANCE};
use bko_apps_core::root;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::logs::colour;
use crate::ops::context::{Context, ready};

/// Why a build or a release failed. As text it has all but the hint.
#[derive(Clone, Debug, Default, Deserialize, Serialize, JsonSchema)]
pub struct Cause {
    /// One word for programs, such as `CrashLoop`.
    pub reason: String,
    /// What went wrong, and where.
    pub message: String,
    /// The last lines of what failed.
    pub tail: Option<String>,
    /// How to mend it.
    pub hint: Option<String>,
    /// The page on which a person accepts or rejects the release, if it is held.
    #[serde(default, rename = "reviewUrl", skip_serializing_if = "Option::is_none")]
    pub review_url: Option<String>,
}

impl Cause {
    /// What else is known of this reason and message.
    pub(crate) async fn of(ctx: &Context, status: &AppStatus, reason: &str, message: &str) -> Self {
        let (app, cause) = (&ctx.name, Self { reason: reason.into(), message: message.into(), ..Self::default() });
        let is_of_status = status.phase == Some(AppPhase::Failed) && ready(&status.conditions) == (reason, message);
        let subject = status.subject.clone().filter(|_| is_of_status).unwrap_or_default();
        if let Some(failure) = status.failure.clone().filter(|failure| subject.release == Some(failure.release)) {
            let mut hints = Vec::from_iter(failure.hint);
            if reason == "ReleaseCommandFailed" {
                hints.extend(databases::hints(ctx, failure.release, status.live_release).await);
            }
            return Self { tail: failure.log_tail, hint: (!hints.is_empty()).then(|| hints.join("; ")), ..cause };
        }
        if let Some(number) = subject.build
            && let Ok(Some(build)) = ctx.build(number).await
            && let Some(failure) = build.status.and_then(|status| status.failure)
        {
            return Self::of_build(app, number, failure);
        }
        if let Some(held) = status.rehearsal.as_ref().filter(|_| reason == WAITING_FOR_ACCEPTANCE) {
            let rehearsal = crate::rehearsals::ops::rehearsals::get(ctx, held.number).await.ok();
            return Self { tail: rehearsal.and_then(|one| one.status?.log_tail), ..cause }.with_review(status);
        }
        let own = status.hint.clone().filter(|_| ready(&status.conditions).0 == reason);
        if own.is_none() && reason == "RootImage" && ctx.app().await.is_ok_and(|found| has_process_image(&found)) {
            let hint = format!("ask an administrator to run `{}`; the deploy then continues", root::consent(app));
            return Self { hint: Some(hint), ..cause };
        }
        let logs = format!("see the app's output with `bko-install app logs -n 20 -a {app}`");
        Self { hint: own.or((reason == "CrashLoop").then_some(logs)), ..cause }
    }

    /// Adds how a person decides about the release, if this cause is its hold.
    pub(crate) fn with_review(self, status: &AppStatus) -> Self {
        if self.reason != WAITING_FOR_ACCEPTANCE {
            return self;
        }
        Self { hint: status.hint.clone(), review_url: status.review_url().map(str::to_owned), ..self }
    }

    /// Why the app has failed, if it has.
    pub(crate) async fn of_app(ctx: &Context, status: &AppStatus) -> Option<Self> {
        let (reason, message) = ready(&status.conditions);
        if status.phase == Some(AppPhase::Failed) { Some(Self::of(ctx, status, reason, message).await) } else { None }
    }

    pub(crate) fn of_build(app: &str, number: u32, failure: BuildFailure) -> Self {
        let (first, rest) = failure.cause.split_once('\n').unzip();
        let hint = format!("see the full log with `bko-install app logs --build {number} -a {app}`");
        let hint = failure.step.is_some().then_some(hint);
        let place = [Some(format!("build {number}")), failure.line.map(|line| format!("line {line}")), failure.step];
        let place = Vec::from_iter(place.into_iter().flatten()).join(": ");
        let message = format!("{place}: {}", first.unwrap_or(&failure.cause));
        Self { reason: failure.reason, message, tail: rest.map(str::to_owned), hint, review_url: None }
    }

    /// Why a release did not become live, if it did not.
    pub(crate) fn of_release(release: &Release) -> Option<Self> {
        let status = release.status.clone()?;
        let reason = ready(&status.conditions).0.to_owned();
        Some(Self { reason, message: status.cause?, tail: status.log_tail, hint: status.hint, review_url: None })
    }
}

fn has_process_image(app: &App) -> bool {
    app.spec.processes.values().any(|process| process.has_own_image())
}

impl Display for Cause {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        // A stored line has the replacement character where a colour began.
        let tail = self.tail.as_deref().unwrap_or_default().replace("\u{fffd}[", "\x1b[");
        let lines = tail.lines().map(|line| format!("\n  | {}", colour::plain(line)));
        write!(f, "{}: {}{}", self.reason, self.message, String::from_iter(lines))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_step_has_its_last_lines_once() {
        let cause = "the command failed with exit code: 3\nresolving\nno such module".into();
        let failure =
            BuildFailure { reason: "BuildFailed".into(), cause, step: Some("RUN make".into()), line: Some(5) };
        let cause = Cause::of_build("shop", 2, failure);
        let want = "error: BuildFailed: build 2: line 5: RUN make: the command failed with exit code: 3";
        assert_eq!(format!("error: {cause}"), format!("{want}\n  | resolving\n  | no such module"));
        assert!(cause.hint.unwrap().contains("app logs --build 2 -a shop"));
    }
}
