//! What is said, in each form. Pure.

use bko_base::{elapsed, printable};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::notice::Notice;
use crate::sight::Fault;

pub(crate) const LONGEST_DETAIL: usize = 600;
/// A notice is not kept among the open faults, so it has space for the whole cause of a failed upgrade.
const LONGEST_NOTICE: usize = 1700;
const LIST: &str = "bko-install cluster notify list";

/// What a message is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// A fault has begun.
    Failing,
    /// It has ended.
    Resolved,
    /// It is about an event that has no end, or about the receiver itself.
    Info,
}

/// One message. It holds no secret.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Message {
    /// The same in each attempt to deliver it.
    pub id: String,
    /// The id of the first message about its fault.
    pub fault: String,
    /// What it is about.
    pub state: State,
    /// What has failed, such as `deploy`.
    pub kind: String,
    /// The app, if it is about one.
    pub app: Option<String>,
    /// One short sentence.
    pub title: String,
    /// The cause.
    pub detail: String,
    /// What to run next.
    pub command: String,
    /// The page on which a person accepts or rejects a held release.
    #[serde(default, rename = "reviewUrl", skip_serializing_if = "Option::is_none")]
    pub review_url: Option<String>,
    /// When it was noticed.
    pub time: Timestamp,
}

fn id(about: &str, now: Timestamp) -> String {
    hex::encode(&Sha256::digest(format!("{about} {now}"))[..12])
}

pub(crate) fn whole_seconds(time: Timestamp) -> Timestamp {
    Timestamp::from_second(time.as_second()).unwrap_or(time)
}

impl Message {
    pub(crate) fn failing(key: &str, fault: &Fault, now: Timestamp) -> Self {
        Self {
            id: id(key, now),
            fault: id(key, now),
            state: State::Failing,
            kind: fault.kind.into(),
            app: fault.app.as_ref().map(|app| printable::line(app, 100)),
            title: printable::line(&fault.title, 400),
            detail: printable::clip(&printable::line(&fault.detail, usize::MAX), LONGEST_DETAIL),
            command: printable::line(&fault.command, 400),
            review_url: fault.review_url.as_ref().map(|url| printable::line(url, 400)),
            time: whole_seconds(now),
        }
    }

    pub(crate) fn notice(notice: &Notice) -> Self {
        let detail = printable::clip(&printable::line(&notice.detail, usize::MAX), LONGEST_NOTICE);
        let title = printable::line(&notice.title, 400);
        Self {
            app: notice.app.as_ref().map(|app| printable::line(app, 100)),
            command: printable::line(&notice.command, 400),
            ..Self::info(id(&notice.key, notice.time), notice.kind, title, detail, notice.time)
        }
    }

    /// The end of this message's fault, which has begun at `since`.
    pub(crate) fn resolved(&self, since: Timestamp, is_gone: bool, now: Timestamp) -> Self {
        let time = elapsed::one_unit(elapsed::between(since, now));
        Self {
            id: format!("{}-end", self.fault),
            state: State::Resolved,
            title: format!("Resolved: {}", self.title),
            detail: format!("{} after {time}", if is_gone { "removed or no longer in use" } else { "recovered" }),
            review_url: None,
            time: whole_seconds(now),
            ..self.clone()
        }
    }

    /// What follows a refusal of this message: the same without its cause, and then a bare notice.
    pub(crate) fn substitutes(&self) -> [Self; 2] {
        let detail = format!("the receiver rejected the full text; `{LIST}` shows it");
        let short = Self { id: format!("{}-short", self.id), detail: detail.clone(), ..self.clone() };
        [
            short,
            Self::info(
                format!("{}-refused", self.id),
                "dropped",
                "A notification was rejected".into(),
                detail,
                self.time,
            ),
        ]
    }

    pub(crate) fn test(receiver: &str, request: &str, now: Timestamp) -> Self {
        let detail = format!("notifications reach the receiver {receiver}");
        Self::info(id(request, now), "test", "This is a test message".into(), detail, now)
    }

    /// `since` is the time of the receiver's last delivery, which tells one such message from the next.
    pub(crate) fn dropped(count: u64, since: Option<Timestamp>, now: Timestamp) -> Self {
        let (id, title) = (id(&count.to_string(), since.unwrap_or_default()), format!("{count} messages were dropped"));
        Self::info(
            id,
            "dropped",
            title,
            "the queue for this receiver was full, so the oldest messages were dropped".into(),
            now,
        )
    }

    fn info(id: String, kind: &str, title: String, detail: String, now: Timestamp) -> Self {
        let (fault, kind, command, time) = (id.clone(), kind.into(), LIST.into(), whole_seconds(now));
        Self { id, fault, state: State::Info, kind, app: None, title, detail, command, review_url: None, time }
    }

    pub(crate) fn subject(&self, installation: &str) -> String {
        format!("[{installation}] {}", self.title)
    }

    pub(crate) fn text(&self, installation: &str) -> String {
        let Self { detail, time, command, .. } = self;
        format!("{}\n\n{detail}\n\nTime: {time}\nRun: {command}{}\n", self.subject(installation), self.review())
    }

    /// The line with the link of a held release, after a line break.
    fn review(&self) -> String {
        self.review_url.as_ref().map(|url| format!("\nAccept or reject: {url}")).unwrap_or_default()
    }

    pub(crate) fn generic(&self, installation: &str) -> Value {
        let mut body = json!(self);
        (body["installation"], body["text"]) = (installation.into(), self.text(installation).into());
        body
    }

    /// The cause may quote an app, so it stands in a block in which nothing is markup and nobody is mentioned.
    pub(crate) fn slack(&self, installation: &str) -> Value {
        let plain = |text: &str| text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('`', "'");
        let [subject, detail, command] = [&self.subject(installation), &self.detail, &self.command].map(|it| plain(it));
        let sign = match self.state {
            State::Failing => ":red_circle:",
            State::Resolved => ":white_check_mark:",
            State::Info => ":information_source:",
        };
        let (time, review) = (self.time, plain(&self.review()));
        json!({"text": format!("{sign} {subject}\n```\n{detail}\n```\nAt {time}. Run `{command}`{review}")})
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_an_app_has_said_stays_text() {
        let detail = "a ``` <b> & \x1b[1m\nat postgres://app:canary@db/app".into();
        let fault = Fault { title: "It failed".into(), detail, command: "look".into(), ..Fault::default() };
        let text = ":red_circle: [a.org] It failed\n```\na ''' &lt;b&gt; &amp; \u{fffd}[1m at postgres://…@db/app\n```\n\
                    At 1970-01-01T00:00:00Z. Run `look`";
        assert_eq!(Message::failing("key", &fault, Timestamp::UNIX_EPOCH).slack("a.org"), json!({"text": text}));
    }

    #[test]
    fn the_link_of_a_held_release_is_in_every_form_until_the_hold_ends() {
        let (url, now) = ("https://console.example/ui/apps/shop/rehearsals/2", Timestamp::UNIX_EPOCH);
        let message = Message::failing("key", &Fault { review_url: Some(url.into()), ..Fault::default() }, now);
        assert_eq!(message.generic("a.org")["reviewUrl"], url);
        assert!(message.text("a.org").contains(url) && message.slack("a.org").to_string().contains(url));
        assert!(!message.resolved(now, false, now).generic("a.org").to_string().contains(url));
    }
}
