//! How each watched thing stands, and whether that has lasted. Pure.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

const SLOW: SignedDuration = SignedDuration::from_mins(5);

/// Something that a person should mend.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Fault {
    /// For programs, such as `deploy`.
    pub(crate) kind: &'static str,
    pub(crate) app: Option<String>,
    pub(crate) title: String,
    pub(crate) detail: String,
    pub(crate) command: String,
    /// The page on which a person decides about a held release.
    pub(crate) review_url: Option<String>,
    /// Another one is told anew, although the thing has not been well since.
    pub(crate) occurrence: String,
    /// Whether it may pass by itself, so that it is told only once it has lasted.
    pub(crate) may_pass: bool,
    /// Whether this is normal for a while, as during a start, and counts only after five minutes without a break.
    pub(crate) is_slow: bool,
}

/// How one thing stands.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Sight {
    Failing(Fault),
    /// Nothing begins and nothing ends, as while the next deploy is under way.
    Unsure,
    Well,
}

/// All things that exist, each by a key that is its own for good.
pub(crate) type Sights = BTreeMap<String, Sight>;

/// Holds back what has not lasted. A thing that fails again and again is told once, and ends when it stays well.
#[derive(Default)]
pub(crate) struct Patience {
    failing_since: BTreeMap<String, Timestamp>,
    well_since: BTreeMap<String, Timestamp>,
    slow_since: BTreeMap<String, Timestamp>,
}

impl Patience {
    pub(crate) fn settle(
        &mut self,
        sights: &mut Sights,
        is_open: impl Fn(&str) -> bool,
        delay: SignedDuration,
        now: Timestamp,
    ) {
        let Self { failing_since, well_since, slow_since } = self;
        slow_since.retain(|key, _| matches!(sights.get(key), Some(Sight::Failing(_))));
        failing_since.retain(|key, _| sights.contains_key(key));
        well_since.retain(|key, _| sights.get(key) == Some(&Sight::Well));
        let has_lasted = |since: &mut BTreeMap<String, Timestamp>, key: &str| {
            now.duration_since(*since.entry(key.to_owned()).or_insert(now)) >= delay
        };
        for (key, sight) in sights {
            let is_starting = matches!(&*sight, Sight::Failing(fault) if fault.is_slow)
                && now.duration_since(*slow_since.entry(key.clone()).or_insert(now)) < SLOW;
            let is_early = match &*sight {
                _ if is_starting => true,
                Sight::Failing(fault) => !has_lasted(failing_since, key) && fault.may_pass,
                Sight::Well if failing_since.contains_key(key) || is_open(key) => !has_lasted(well_since, key),
                _ => false,
            };
            if is_early {
                *sight = Sight::Unsure;
            } else if *sight == Sight::Well {
                failing_since.remove(key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One letter a second: failing, unsure or well. The delay is three seconds.
    fn settled(seen: &str, may_pass: bool, is_open: bool) -> String {
        let mut patience = Patience::default();
        let step = |(second, letter): (i64, char)| {
            let sight = match letter {
                'F' => Sight::Failing(Fault { may_pass, ..Fault::default() }),
                'W' => Sight::Well,
                _ => Sight::Unsure,
            };
            let (mut sights, now) = (Sights::from([("a".into(), sight)]), Timestamp::from_second(second).unwrap());
            patience.settle(&mut sights, |_| is_open, SignedDuration::from_secs(3), now);
            match sights["a"] {
                Sight::Failing(_) => 'F',
                Sight::Unsure => '.',
                Sight::Well => 'W',
            }
        };
        (0..).zip(seen.chars()).map(step).collect()
    }

    #[test]
    fn a_slow_fault_counts_after_five_minutes_without_a_break() {
        let (mut patience, slow) = (Patience::default(), Sight::Failing(Fault { is_slow: true, ..Fault::default() }));
        let counts = |minute: &i64| {
            let mut sights = Sights::from([("a".into(), if *minute == 3 { Sight::Unsure } else { slow.clone() })]);
            patience.settle(&mut sights, |_| false, SignedDuration::ZERO, Timestamp::from_second(minute * 60).unwrap());
            sights["a"] == slow
        };
        assert_eq!((0..20).find(counts), Some(9));
    }

    #[test]
    fn only_what_lasts_or_comes_back_is_a_fault_and_only_what_stays_well_has_ended() {
        assert_eq!(settled("WFFFFWWWW", true, false), "W...F...W");
        assert_eq!(settled("FWWWWFW", true, false), "....W..");
        assert_eq!(settled("FWFWFWFW", true, false), "....F.F.");
        assert_eq!(settled("FW.WWWW", false, false), "F.....W");
        // A new leader waits too.
        assert_eq!(settled("WWWW", false, true), "...W");
    }
}
