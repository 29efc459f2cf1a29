//! Lines about a release: that it has started, and how it has ended.

use bko_base::printable;
use jiff::Timestamp;

use super::{PLATFORM, end_of_second};
use crate::api::{Reason, Release, ReleasePhase};

/// The process under which these lines appear, beside the output of the release command.
pub const PROCESS: &str = "release";
/// The most characters of a subject, a name or a cause.
const LONGEST_QUOTE: usize = 500;

fn quote(text: &str) -> String {
    printable::line(text, LONGEST_QUOTE)
}

/// The line that a release has started, with what it changes and who asked for it.
pub fn started(release: &Release) -> String {
    let spec = &release.spec;
    let mut what = match (spec.rollback_to, spec.reason) {
        (Some(number), _) => format!("rollback to v{number}"),
        (None, Reason::Config) => "config change".to_owned(),
        (None, Reason::Resize) => "change of process settings".to_owned(),
        (None, Reason::Bind) => "change of add-ons".to_owned(),
        (None, Reason::Globals) => "change of the platform's variables".to_owned(),
        (None, Reason::Deploy | Reason::Rollback | Reason::Adopt) => match &spec.revision {
            Some(revision) => format!("deploy of {}", printable::line(revision, 12)),
            None => "deploy".to_owned(),
        },
    };
    what.extend(spec.subject.as_ref().map(|subject| format!(" \"{}\"", quote(subject))));
    let author = release.commit().map(|commit| commit.author).filter(|author| !author.is_empty());
    what.extend(author.filter(|_| spec.reason == Reason::Deploy).map(|author| format!(" by {}", quote(&author))));
    what.extend(spec.actor.as_ref().map(|actor| format!(", requested by {}", quote(actor))));
    format!("{PLATFORM}Release v{} started: {what}", spec.number)
}

/// The time and the line of a release's result, once it has one. `changed` is when its status was last written.
pub fn ended(release: &Release, changed: Timestamp) -> Option<(Timestamp, String)> {
    let status = release.status.as_ref()?;
    let live_at = status.live_at.as_ref().map(|time| time.0);
    let cause = status.cause.as_ref().map(|cause| format!(": {}", quote(cause))).unwrap_or_default();
    let (time, result) = match (release.phase(), live_at) {
        (ReleasePhase::Pending | ReleasePhase::Phase | ReleasePhase::RollingOut, _) => return None,
        (ReleasePhase::Live, _) | (ReleasePhase::Superseded, Some(_)) => (live_at.unwrap_or(changed), "is live".into()),
        (ReleasePhase::Superseded, None) => (changed, format!("was cancelled{cause}")),
        (ReleasePhase::Failed, _) => (changed, format!("failed{cause}")),
        (ReleasePhase::RolledBack, _) => (changed, format!("failed and was rolled back{cause}")),
    };
    Some((end_of_second(time), format!("{PLATFORM}Release v{} {result}", release.spec.number)))
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;
    use crate::api::ReleaseStatus;

    #[test]
    fn a_release_names_its_commit_in_one_line_and_ends_with_its_cause() {
        let mut release = Release::default();
        release.spec.number = 3;
        release.spec.revision = Some("0123456789abcdef0123".into());
        (release.spec.subject, release.spec.actor) = (Some("Add\nexports".into()), Some("dev@example.org".into()));
        let line =
            "[platform] Release v3 started: deploy of 0123456789ab \"Add exports\", requested by dev@example.org";
        assert_eq!(started(&release), line);

        let at = |second: i64| Timestamp::from_second(second).unwrap();
        let mut end = |phase, live_at: Option<i64>| {
            let (cause, live_at) = (Some("web keeps crashing".into()), live_at.map(|second| Time(at(second))));
            release.status = Some(ReleaseStatus { phase: Some(phase), cause, live_at, ..ReleaseStatus::default() });
            ended(&release, at(9)).map(|(time, text)| format!("{} {text}", time.as_second()))
        };
        assert_eq!(end(ReleasePhase::RollingOut, None), None);
        assert_eq!(end(ReleasePhase::Superseded, Some(5)).unwrap(), "5 [platform] Release v3 is live");
        let line = "9 [platform] Release v3 failed and was rolled back: web keeps crashing";
        assert_eq!(end(ReleasePhase::RolledBack, None).unwrap(), line);
    }
}
