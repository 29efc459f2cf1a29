//! What a source offers, when a certificate is due, and what the record then says. Pure.

use std::collections::BTreeMap;

use bko_apps_core::edge::{CertificateRecord, CertificateSource};
use jiff::{SignedDuration, Timestamp};

use crate::failure::{Failure, Reason};
use crate::pair::Pair;

/// Tools renew a certificate of 90 days when 30 are left, and are not warned of that.
const LONGEST_WARNING: SignedDuration = SignedDuration::from_hours(21 * 24);

/// The pair that Traefik has for a request.
#[derive(Clone)]
pub(crate) struct Held {
    pub(crate) pair: Pair,
    /// The [`Offer::origin`] that it came with.
    pub(crate) origin: String,
    pub(crate) obtained_at: Timestamp,
}

impl Held {
    /// When a third of its lifetime is left. What it was backdated by does not count, or it could be due at once.
    pub(crate) fn renew_at(&self) -> Timestamp {
        let Pair { not_before, not_after, .. } = self.pair;
        not_after - not_after.duration_since(not_before.max(self.obtained_at).min(not_after)) / 3
    }
}

/// How a source is doing.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) enum Note {
    #[default]
    Fine,
    /// An attempt runs or is awaited. The last failure stands until it has ended.
    Trying,
    /// Somebody else is at work, and says this.
    Waiting(String),
    Failed(Failure),
}

/// What a source has for a request now.
#[derive(Default)]
pub(crate) struct Offer {
    /// What should be served. Without one, what is held stays.
    pub(crate) pair: Option<Pair>,
    /// Tells the source, and its authority, from all others.
    pub(crate) origin: String,
    pub(crate) note: Note,
    /// When the offer changes by itself.
    pub(crate) until: Option<Timestamp>,
}

impl Offer {
    pub(crate) fn trying() -> Self {
        Self { note: Note::Trying, ..Self::default() }
    }

    /// Nothing is to be done before this.
    pub(crate) fn rest(until: Timestamp) -> Self {
        Self { until: Some(until), ..Self::default() }
    }

    /// A pair that somebody else renews, with a warning if that has not happened near its end.
    pub(crate) fn copy(pair: Pair, origin: &str, hint: &str, now: Timestamp) -> Self {
        let warn_at = pair.not_after - (pair.not_after.duration_since(pair.not_before) / 4).min(LONGEST_WARNING);
        let offer =
            if now < warn_at { Self::rest(warn_at) } else { Self::expiring("certificate", pair.not_after, hint) };
        Self { pair: Some(pair), origin: origin.into(), ..offer }
    }

    pub(crate) fn expiring(what: &str, end: Timestamp, hint: &str) -> Self {
        Self { until: Some(end), ..Failure::new(Reason::Expiring, format!("the {what} expires at {end}"), hint).into() }
    }
}

impl From<Failure> for Offer {
    fn from(failure: Failure) -> Self {
        Self { until: failure.retry_at, note: Note::Failed(failure), ..Self::default() }
    }
}

/// A record, with what the loop must remember across a restart.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Record {
    pub(crate) shown: CertificateRecord,
    /// Attempts in a row that have failed and caused a pause.
    pub(crate) failures: u32,
    /// A digest of the request and the settings. A failure says nothing about others.
    basis: String,
}

impl Record {
    /// What of a ConfigMap's data still holds.
    pub(crate) fn read(data: Option<&BTreeMap<String, String>>, basis: String) -> Self {
        let Some(data) = data.filter(|data| data.get("basis") == Some(&basis)) else {
            return Self { basis, ..Self::default() };
        };
        let failures = data.get("failures").and_then(|count| count.parse().ok()).unwrap_or_default();
        Self { shown: CertificateRecord::from_data(data), failures, basis }
    }

    pub(crate) fn to_data(&self) -> BTreeMap<String, String> {
        let mut data = self.shown.to_data();
        if self.shown.reason.is_some() {
            data.extend([("basis".into(), self.basis.clone()), ("failures".into(), self.failures.to_string())]);
        }
        data
    }

    /// The record after a pass, at whose end the Secret has a certificate until `not_after`.
    pub(crate) fn next(&self, host: &str, not_after: Option<Timestamp>, note: &Note) -> Self {
        let mut shown = CertificateRecord { host: host.into(), not_after, ..CertificateRecord::default() };
        let mut failures = 0;
        match note {
            Note::Fine => {}
            Note::Trying if self.shown.reason.is_some() => {
                (shown, failures) = (CertificateRecord { not_after, ..self.shown.clone() }, self.failures);
            }
            Note::Trying => shown.message = not_after.is_none().then(|| "the certificate is being issued".into()),
            Note::Waiting(message) => shown.message = Some(message.clone()),
            Note::Failed(Failure { reason, message, retry_at, .. }) => {
                (shown.reason, shown.message) = (Some(format!("{reason:?}")), Some(message.clone()));
                shown.retry_at = *retry_at;
                let is_new_pause = retry_at.is_some() && *retry_at != self.shown.retry_at;
                failures = self.failures.saturating_add(is_new_pause.into());
            }
        }
        Self { shown, failures, basis: self.basis.clone() }
    }

    /// Notes which request it answers. Until that `is_met`, the Secret has what the `stored` record says it has.
    pub(crate) fn answering(
        mut self,
        source: &CertificateSource,
        is_met: bool,
        stored: Option<&BTreeMap<String, String>>,
    ) -> Self {
        let earlier = stored.filter(|_| !is_met).and_then(|data| CertificateRecord::from_data(data).obtained_from);
        self.shown.obtained_from = self.shown.not_after.map(|_| earlier.unwrap_or_else(|| source.id()));
        self.shown.source = Some(source.id());
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pair::tests::{DAY, now, pair};

    fn failed(reason: Reason, retry_at: Option<Timestamp>) -> Note {
        Note::Failed(Failure { retry_at, ..Failure::new(reason, "no", "wait") })
    }

    #[test]
    fn a_certificate_is_due_when_a_third_of_its_time_with_us_is_left() {
        let mut held = Held { pair: pair(&["a.example"]), origin: String::new(), obtained_at: Timestamp::MIN };
        assert_eq!(held.renew_at(), now() + DAY * 60);
        held.obtained_at = held.pair.not_after - SignedDuration::from_secs(60);
        assert_eq!(held.renew_at(), held.obtained_at + SignedDuration::from_secs(40));
    }

    #[test]
    fn a_copy_is_expiring_in_its_last_three_weeks() {
        let offer = |days: i32| Offer::copy(pair(&["a.example"]), "secret", "renew it", now() + DAY * days);
        assert_eq!((offer(68).note, offer(68).until), (Note::Fine, Some(now() + DAY * 69)));
        assert!(matches!(offer(69).note, Note::Failed(Failure { reason: Reason::Expiring, .. })));
        assert_eq!((offer(69).pair.is_some(), offer(69).until), (true, Some(now() + DAY * 90)));
    }

    #[test]
    fn only_failures_with_a_new_pause_are_counted_and_a_success_ends_them() {
        let first = failed(Reason::Refused, Some(now()));
        let notes = [
            (first.clone(), 1, Some("Refused")),
            (first, 1, Some("Refused")),
            (Note::Trying, 1, Some("Refused")),
            (failed(Reason::Unreachable, None), 1, Some("Unreachable")),
            (failed(Reason::RateLimited, Some(now() + DAY)), 2, Some("RateLimited")),
            (Note::Fine, 0, None),
        ];
        let mut record = Record::read(None, "basis".into());
        for (note, failures, reason) in notes {
            let data = record.next("a.example", Some(now()), &note).to_data();
            record = Record::read(Some(&data), "basis".into());
            assert_eq!((record.failures, record.shown.reason.as_deref()), (failures, reason), "{note:?}");
            assert_eq!(data["state"], "ready");
        }
    }

    #[test]
    fn other_settings_end_a_pause() {
        let data = Record::read(None, "old".into()).next("a", None, &failed(Reason::Refused, Some(now()))).to_data();
        assert_eq!(Record::read(Some(&data), "old".into()).shown.retry_at, Some(now()));
        assert_eq!(Record::read(Some(&data), "new".into()), Record::read(None, "new".into()));
    }

    #[test]
    fn a_record_names_the_earlier_source_until_the_present_one_has_delivered() {
        let mut data = BTreeMap::new();
        for (source, is_met, want) in [
            (CertificateSource::Platform, true, ["platform", "platform"]),
            (CertificateSource::CertManager, false, ["cert-manager", "platform"]),
            (CertificateSource::Acme, false, ["acme", "platform"]),
            (CertificateSource::Acme, true, ["acme", "acme"]),
            (CertificateSource::Acme, false, ["acme", "acme"]),
        ] {
            let record = Record::default().next("a.example", Some(now()), &Note::Trying);
            data = record.answering(&source, is_met, Some(&data)).to_data();
            assert_eq!([&*data["source"], &*data["obtainedFrom"]], want);
        }
    }
}
