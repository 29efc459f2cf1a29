//! The result of a failed check. Modules that validation itself uses import it from here.

use crate::api::ReadySubject;

/// Why something cannot go on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Problem {
    /// In one word: the reason of the condition and of the Event.
    pub reason: &'static str,
    /// What, where, and how to fix it.
    pub message: String,
    /// What the message is about, for the App's status.
    pub(crate) subject: Option<Box<ReadySubject>>,
}

impl Problem {
    pub(crate) fn new(reason: &'static str, message: impl Into<String>) -> Self {
        Self { reason, message: message.into(), subject: None }
    }

    /// The problem of a host in `spec.domains` that the app cannot have.
    pub(crate) fn host_taken(host: &str, why: &str) -> Self {
        let subject = ReadySubject { host: Some(host.into()), ..ReadySubject::default() };
        Self { subject: Some(subject.into()), ..Self::new("HostTaken", format!("domains: {host} {why}")) }
    }

    /// A problem whose message begins with the name of a process type.
    pub(crate) fn of_process(reason: &'static str, name: &str, what: &str) -> Self {
        let subject = ReadySubject { process: Some(name.into()), ..ReadySubject::default() };
        Self { subject: Some(subject.into()), ..Self::new(reason, format!("{name}: {what}")) }
    }
}
