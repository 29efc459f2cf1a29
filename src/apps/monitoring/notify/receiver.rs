//! Where messages go. Pure. No error quotes a webhook's URL or a password.

use lettre::message::Mailbox;
use reqwest::Url;
use serde::{Deserialize, Serialize};

/// How a receiver takes messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Form {
    /// As JSON with a field for each part.
    #[default]
    Webhook,
    /// As an incoming webhook of Slack does.
    Slack,
    /// By SMTP.
    Mail,
    /// It takes no messages, but a regular request, and raises the alarm when that stops.
    Heartbeat,
}

/// One receiver. It has no `Debug`, because it holds secrets.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Receiver {
    /// How it takes messages.
    pub form: Form,
    /// The webhook, or the mail server.
    pub url: String,
    /// Authorities in PEM that are believed beside the public ones.
    #[serde(default)]
    pub ca_bundle: String,
    /// The sender of mails.
    #[serde(default)]
    pub from: String,
    /// Their recipients.
    #[serde(default)]
    pub to: Vec<String>,
    /// The account at the mail server, if it wants one.
    #[serde(default)]
    pub user: String,
    /// Its password.
    #[serde(default)]
    pub password: String,
}

/// Why a message has not arrived.
pub(crate) struct SendError {
    pub(crate) reason: String,
    /// Whether the message's content may be the cause.
    pub(crate) is_refusal: bool,
}

impl From<String> for SendError {
    fn from(reason: String) -> Self {
        Self { reason, is_refusal: false }
    }
}

/// How the connection to a mail server is protected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protection {
    Tls,
    StartTls,
    None,
}

impl Receiver {
    /// Whether it can be used.
    ///
    /// # Errors
    /// What is wrong, and what is wanted.
    pub fn check(&self) -> Result<(), String> {
        if !self.ca_bundle.is_empty() {
            bko_runtime::http_client::tls::config(self.ca_bundle.as_bytes()).map_err(|error| error.to_string())?;
        }
        match self.form {
            Form::Webhook | Form::Slack | Form::Heartbeat => self.webhook().map(drop),
            Form::Mail => self.server().and(self.mailboxes()).map(drop),
        }
    }

    /// Where it leads, without a secret.
    pub fn shown(&self) -> String {
        let url = Url::parse(&self.url).ok();
        let host = url.as_ref().and_then(Url::host_str).unwrap_or_default();
        if self.form == Form::Mail { format!("{} through {host}", self.to.join(", ")) } else { host.to_owned() }
    }

    pub(crate) fn webhook(&self) -> Result<Url, String> {
        let is_web = |url: &Url| matches!(url.scheme(), "http" | "https") && !self.url.contains(char::is_whitespace);
        let url = Url::parse(&self.url).ok().filter(is_web);
        url.ok_or_else(|| "the webhook's URL is not valid: expected https://HOST/PATH, without spaces".into())
    }

    /// The host, the port and the protection of the mail server.
    pub(crate) fn server(&self) -> Result<(String, u16, Protection), String> {
        let want = "the mail server is not valid: expected smtp://HOST:PORT for STARTTLS, smtps://HOST:PORT for TLS, or \
             smtp+plain://HOST:PORT for neither";
        let url = Url::parse(&self.url).map_err(|_| want)?;
        let (protection, port) = match url.scheme() {
            "smtp" => (Protection::StartTls, 587),
            "smtps" => (Protection::Tls, 465),
            "smtp+plain" => (Protection::None, 25),
            _ => return Err(want.into()),
        };
        if !url.username().is_empty() || url.password().is_some() {
            return Err("the mail server's URL contains credentials: pass the user and the password separately".into());
        }
        let is_bare = matches!(url.path(), "" | "/") && url.query().is_none() && url.fragment().is_none();
        let host = url.host_str().filter(|host| is_bare && !host.is_empty()).ok_or(want)?;
        let port = url.port().unwrap_or(port);
        if protection == Protection::None && !self.user.is_empty() {
            return Err("a password is never sent without TLS: use smtp:// or smtps://, or omit the user".into());
        }
        if protection == Protection::StartTls && port == 465 {
            return Err("port 465 uses implicit TLS, not STARTTLS: use smtps://HOST".into());
        }
        Ok((host.trim_matches(['[', ']']).to_owned(), port, protection))
    }

    /// The sender and the recipients.
    pub(crate) fn mailboxes(&self) -> Result<(Mailbox, Vec<Mailbox>), String> {
        let read = |text: &String| {
            text.parse::<Mailbox>()
                .map_err(|_| format!("{text:?} is not a valid email address: expected one like ops@example.org"))
        };
        if self.to.is_empty() {
            return Err("an email needs a recipient".into());
        }
        Ok((read(&self.from)?, self.to.iter().map(read).collect::<Result<_, _>>()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mail(url: &str, user: &str) -> Receiver {
        let (from, to) = ("Platform <bko@example.org>".into(), vec!["ops@example.org".into()]);
        Receiver { form: Form::Mail, url: url.into(), from, to, user: user.into(), ..Receiver::default() }
    }

    #[test]
    fn the_scheme_of_a_mail_server_gives_its_protection_and_its_port() {
        for (url, host, port, protection) in [
            ("smtp://mail.example.org", "mail.example.org", 587, Protection::StartTls),
            ("smtps://mail.example.org", "mail.example.org", 465, Protection::Tls),
            ("smtp+plain://[2001:db8::1]:2525", "2001:db8::1", 2525, Protection::None),
        ] {
            assert_eq!(mail(url, "").server(), Ok((host.into(), port, protection)));
        }
    }

    #[test]
    fn a_mistake_is_named_and_no_secret_is_quoted() {
        let hook = |url: &str| Receiver { url: url.into(), ..Receiver::default() };
        for (receiver, said) in [
            (hook("hooks.example.org/canary"), "expected https://"),
            (hook("ftp://hooks.example.org/canary"), "expected https://"),
            (hook("https://hooks.example.org/canary two"), "without spaces"),
            (Receiver { ca_bundle: "canary".into(), ..hook("https://a.example.org") }, "PEM"),
            (mail("mail.example.org:587", ""), "expected smtp://"),
            (mail("smtp://mail.example.org?tls=canary", ""), "expected smtp://"),
            (mail("smtp://me:canary@mail.example.org", ""), "separately"),
            (mail("smtp://mail.example.org:465", ""), "use smtps://"),
            (mail("smtp+plain://mail.example.org", "me"), "never sent without TLS"),
            (
                Receiver { to: vec!["ops".into()], ..mail("smtp://mail.example.org", "") },
                "\"ops\" is not a valid email address",
            ),
        ] {
            let error = receiver.check().unwrap_err();
            assert!(error.contains(said) && !error.contains("canary"), "{error}");
        }
        assert_eq!(hook("https://me:canary@hooks.example.org/canary?canary").shown(), "hooks.example.org");
    }
}
