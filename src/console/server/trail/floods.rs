//! Which events are only counted, so that nobody fills the database by being refused. Pure.

use std::collections::{BTreeMap, HashMap, HashSet};

use bko_api_core::audit::{AuditEvent, OK};
use jiff::Timestamp;

/// Different events of unknown callers in an hour.
const MOST_ANONYMOUS: usize = 200;
/// Entries in an hour for failed sign-ins that name an account, including those that only hold a count.
const MOST_SIGN_INS: usize = 500;
/// Equal failed sign-ins in an hour that get an entry each.
const MOST_EQUAL_SIGN_INS: usize = 10;
/// Failures of one known caller in an hour.
const MOST_FAILURES: usize = 1000;

#[derive(Default)]
pub(super) struct Floods {
    /// When the hour began, in seconds.
    since: i64,
    anonymous: HashSet<[String; 5]>,
    /// How many failed sign-ins of each kind were admitted.
    sign_ins: HashMap<[String; 5], usize>,
    /// Up to [`MOST_SIGN_INS`].
    sign_in_entries: usize,
    /// By actor.
    failures: HashMap<String, usize>,
    /// What was not admitted, by actor: how much, and the last.
    counted: BTreeMap<String, (usize, AuditEvent)>,
}

impl Floods {
    /// Whether it gets an entry of its own.
    pub(super) fn admits(&mut self, event: &AuditEvent) -> bool {
        let AuditEvent { time, actor, credential, action, object, source, outcome, .. } = event;
        if !(0..3600).contains(&(time.as_second() - self.since)) {
            *self = Self { since: time.as_second(), counted: std::mem::take(&mut self.counted), ..Self::default() };
        }
        // A sign-in that has failed only claims its actor.
        let is_known = !actor.is_empty() && (outcome == OK || !credential.is_empty());
        let kind = || [actor, action, object, source, outcome].map(String::clone);
        let is_admitted = match (is_known, outcome == OK) {
            (true, true) => true,
            (true, false) => {
                let failures = self.failures.entry(actor.clone()).or_default();
                *failures += 1;
                *failures <= MOST_FAILURES
            }
            (false, _) if actor.is_empty() => self.anonymous.len() < MOST_ANONYMOUS && self.anonymous.insert(kind()),
            (false, _) => self.admits_sign_in(kind()),
        };
        if !is_admitted {
            let is_named = is_known || self.counted.contains_key(actor) || (!actor.is_empty() && self.take_entry());
            let counted = self.counted.entry(if is_named { actor.clone() } else { String::new() }).or_default();
            *counted = (counted.0 + 1, event.clone());
        }
        is_admitted
    }

    fn admits_sign_in(&mut self, kind: [String; 5]) -> bool {
        let equal = self.sign_ins.get(&kind).copied().unwrap_or_default();
        let is_admitted = equal < MOST_EQUAL_SIGN_INS && self.take_entry();
        if is_admitted {
            self.sign_ins.insert(kind, equal + 1);
        }
        is_admitted
    }

    /// Uses one of the hour's entries for failed sign-ins, if one is left.
    fn take_entry(&mut self) -> bool {
        let is_left = self.sign_in_entries < MOST_SIGN_INS;
        self.sign_in_entries += usize::from(is_left);
        is_left
    }

    /// An event for each actor of whom some were counted since the last call.
    pub(super) fn summaries(&mut self, time: Timestamp) -> Vec<AuditEvent> {
        let summary = |(actor, (count, last)): (String, (usize, AuditEvent))| {
            let object = format!("{count} more requests, the last to {}", last.action);
            AuditEvent { time, actor, action: "coalesced".into(), object, project: String::new(), ..last }
        };
        std::mem::take(&mut self.counted).into_iter().map(summary).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(number: usize) -> AuditEvent {
        let (action, object, outcome) = ("deploy".into(), format!("/{number}"), "Unauthenticated".into());
        AuditEvent { action, object, outcome, ..AuditEvent::default() }
    }

    fn admitted(floods: &mut Floods, events: impl Iterator<Item = AuditEvent>) -> usize {
        events.filter(|event| floods.admits(event)).count()
    }

    #[test]
    fn a_flood_of_strangers_is_counted_and_told_once_and_the_next_hour_begins_anew() {
        let mut floods = Floods::default();
        assert_eq!(admitted(&mut floods, [0; 10].into_iter().map(refusal)), 1);
        assert_eq!(admitted(&mut floods, (1..1000).map(refusal)), MOST_ANONYMOUS - 1);
        let time = Timestamp::from_second(3600).unwrap();
        let told = Vec::from_iter(floods.summaries(time).into_iter().map(|summary| summary.object));
        assert_eq!(told, ["809 more requests, the last to deploy"]);
        assert!(floods.summaries(time).is_empty() && floods.admits(&AuditEvent { time, ..refusal(0) }));
    }

    fn wrong_password(actor: &str) -> AuditEvent {
        AuditEvent { actor: actor.into(), action: "signIn".into(), ..refusal(0) }
    }

    fn counts(floods: &mut Floods) -> Vec<String> {
        floods.summaries(Timestamp::UNIX_EPOCH).iter().map(|it| format!("{}: {}", it.actor, it.object)).collect()
    }

    #[test]
    fn wrong_passwords_keep_their_account_also_during_a_flood_of_other_refusals() {
        let mut floods = Floods::default();
        admitted(&mut floods, (0..MOST_ANONYMOUS).map(refusal));
        assert_eq!(admitted(&mut floods, (0..25).map(|_| wrong_password("ana"))), 10);
        assert_eq!(counts(&mut floods), ["ana: 15 more requests, the last to signIn"]);
    }

    #[test]
    fn a_flood_of_invented_accounts_is_bounded() {
        let mut floods = Floods::default();
        assert_eq!(admitted(&mut floods, (0..5000).map(|number| wrong_password(&format!("a{number}")))), MOST_SIGN_INS);
        assert_eq!(counts(&mut floods), [": 4500 more requests, the last to signIn"]);
    }

    #[test]
    fn a_known_caller_has_an_allowance_of_its_own_and_its_successes_need_none() {
        let of = |actor: &str| AuditEvent { actor: actor.into(), credential: "token".into(), ..refusal(0) };
        let mut floods = Floods::default();
        assert_eq!(admitted(&mut floods, (0..2000).map(|_| of("ana"))), MOST_FAILURES);
        assert!(floods.admits(&of("ben")) && floods.admits(&AuditEvent { outcome: OK.into(), ..of("ana") }));
    }
}
