//! The status messages and log lines that the command line lays out by their parts. IO: none.
//!
//! The released statuses have no field for these facts, and a command line may be of another release than its
//! controller. So writer and reader share each template, and none may be reworded. A new fact gets a reason or a field.

use bko_base::template::Template;

/// A stage, a reason or a process type, and what holds it up.
pub const DETAILED: Template<2> = Template("{}: {}");
/// A build's number and what it does.
pub(crate) const BUILD_STATE: Template<2> = Template("build {} {}");
/// A build's number and its obstacle.
pub(crate) const BUILD_WAITS: Template<2> = Template("build {}: {}");
/// The release whose release command runs.
pub const COMMAND_RUNS: Template<1> = Template("the release command of v{} runs");
/// A release and the obstacle of its release command.
pub const COMMAND_WAITS: Template<2> = Template("v{} waits: {}");
/// An add-on that a release needs, and why it is not ready.
pub const WAITS_FOR_ADDON: Template<2> = Template("the release waits for {}: {}");
/// A release and its running rehearsal.
pub const REHEARSED_AS: Template<2> = Template("v{} is rehearsed as r{}");
/// A release and the binding that it switches.
pub const MOVES: Template<2> = Template("v{} moves {}");
/// The release that rolls out.
pub const STARTING: Template<1> = Template("Starting v{}");
/// The release that returns after a failed rollout.
pub const GOING_BACK: Template<1> = Template("Going back to v{}");
/// The port on which an instance refuses its health check.
pub const NOT_LISTENING: Template<1> = Template("nothing listens on {}");
/// A health check and the timeout that it has exceeded.
pub const NO_ANSWER: Template<2> = Template("{} gave no answer within {} s");
/// A health check, the target of its redirect, and the timeout that the target has exceeded.
pub const LATE_REDIRECT: Template<3> = Template("{} redirects to {}, which gave no answer within {} s");
/// A health check that has no result yet.
pub const NOT_PASSED: Template<1> = Template("{} has not passed");
/// A health check that an instance answers with a redirect, and the target.
pub const ONLY_REDIRECTS: Template<2> = Template("{} passes only as a redirect to {}");
/// A process type that has no image, and the kubelet's reason.
pub const CANNOT_PULL: Template<2> = Template("{}: its node cannot pull the image: {}");
/// A scheduled run whose program could not be started. A colon and the cause may follow.
pub const RUN_NOT_STARTED: Template<1> = Template("could not start its command{}");
/// The message of a scheduled run that no node has run until its deadline.
pub const RUN_NOT_SCHEDULED: &str = "timed out, and may have lacked a node or a quota";
/// The start of the line in a build's log that follows a successful push.
pub const IMAGE_PUSHED: &str = "pushed the image; ";

/// The number of the build that a step is about, and what is worth noting beside it. Running is not.
pub fn build_step(sentence: &str) -> Option<[&str; 2]> {
    let [start, why] = DETAILED.read(sentence).unwrap_or([sentence, ""]);
    let [number, state] = BUILD_STATE.read(start).or(BUILD_WAITS.read(sentence))?;
    Some([number, if state == "runs" { why } else { state.trim_start_matches("is ") }])
}

/// What the `Ready` message of a failed App is about. Reasons such as `OutOfMemory` fit more than one subject.
#[derive(Clone, Copy)]
pub enum Subject<'a> {
    /// The release with this number.
    Release(u32),
    /// The build with this number.
    Build(u32),
    /// A host of `spec.domains`.
    Host(&'a str),
}

impl Subject<'_> {
    /// The message that says `text` about this subject.
    pub fn message(self, text: &str) -> String {
        match self {
            Self::Release(number) => format!("v{number}: {text}"),
            Self::Build(number) => format!("build {number}: {text}"),
            Self::Host(host) => format!("domains: {host} {text}"),
        }
    }

    /// Whether [`Self::message`] has made `message` for this subject.
    pub fn matches(self, message: &str) -> bool {
        message.starts_with(&self.message(""))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_matches_only_its_subject_and_keeps_its_released_form() {
        let messages = [
            (Subject::Release(2), "v2: fails"),
            (Subject::Release(21), "v21: fails"),
            (Subject::Build(2), "build 2: fails"),
            (Subject::Host("a.example"), "domains: a.example fails"),
            (Subject::Host("a.example.org"), "domains: a.example.org fails"),
        ];
        for (subject, own) in messages {
            assert_eq!(subject.message("fails"), own);
            for (_, message) in messages {
                assert_eq!(subject.matches(message), message == own, "{message}");
            }
        }
    }

    #[test]
    fn each_template_reads_what_it_writes() {
        for template in [COMMAND_RUNS, STARTING, GOING_BACK, NOT_LISTENING, NOT_PASSED, RUN_NOT_STARTED] {
            assert_eq!(template.read(&template.write([&7])), Some(["7"]));
        }
        for template in [
            DETAILED,
            BUILD_STATE,
            BUILD_WAITS,
            COMMAND_WAITS,
            WAITS_FOR_ADDON,
            REHEARSED_AS,
            MOVES,
            NO_ANSWER,
            ONLY_REDIRECTS,
            CANNOT_PULL,
        ] {
            assert_eq!(template.read(&template.write([&7, &"a: b"])), Some(["7", "a: b"]));
        }
        assert_eq!(LATE_REDIRECT.read(&LATE_REDIRECT.write([&"GET /", &"/a", &5])), Some(["GET /", "/a", "5"]));
        assert_eq!(build_step(&BUILD_STATE.write([&7, &"runs"])), Some(["7", ""]));
        assert_eq!(build_step(&BUILD_WAITS.write([&7, &"no node"])), Some(["7", "no node"]));
    }
}
