//! Gives a cold cache a new name at each reset. Pure.
//!
//! Servers cannot delete from the bucket, so a reset makes the old objects unreachable, and the bucket's lifecycle
//! rules delete them. The time of a project's last reset is kept on the project, and in a record that outlives it.

use std::collections::BTreeMap;

use jiff::Timestamp;
use sha2::{Digest, Sha256};

use super::ColdCache;

/// Annotation of a project with the time of its last reset.
pub const RESET: &str = "buildkit-operator.socialgouv.github.io/reset";

/// The ConfigMap that holds the [`Resets`] of a cluster, in the namespace of the builds.
pub const CONFIG_MAP: &str = "buildkit-operator-cache-generations";

/// The time of the last reset by project key.
pub type Resets = BTreeMap<String, String>;

/// How many keys are remembered. They must fit into a ConfigMap.
const MAX_KEYS: usize = 10_000;

/// Notes a reset. Beyond the limit, the key with the oldest reset is forgotten.
pub fn record(resets: &mut Resets, key: &str, time: Timestamp) {
    resets.remove(key);
    if resets.len() >= MAX_KEYS
        && let Some(oldest) = resets.iter().min_by_key(|(_, time)| *time).map(|(key, _)| key.clone())
    {
        resets.remove(&oldest);
    }
    resets.insert(key.to_owned(), time.to_string());
}

impl ColdCache {
    /// The cache after the resets that the project's annotation and the record name. Without any, the name stays.
    /// They differ only if one of them was restored from a backup, and the name is then a new one.
    #[must_use]
    pub fn after_reset(mut self, annotated: Option<&str>, recorded: Option<&str>) -> Self {
        let mut times: Vec<&str> = annotated.into_iter().chain(recorded).collect();
        times.dedup();
        if !times.is_empty() {
            self.name.push_str(".r");
            self.name.push_str(&hex::encode(&Sha256::digest(times.join(" "))[..6]));
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::config::FarmConfig;
    use crate::lifecycle::tests::at;

    #[test]
    fn each_reset_gives_a_new_name_that_outlives_the_project() {
        let (s3, key) = ("s3: {bucket: b}".parse::<FarmConfig>().unwrap().s3, "p1".parse().unwrap());
        let name = |annotated, recorded| ColdCache::new(&s3, &key, true).after_reset(annotated, recorded).name;
        assert_eq!(name(None, None), "p1");
        assert_eq!(name(Some("1"), Some("1")), name(None, Some("1")), "the project was created again");
        assert_eq!(name(Some("1"), Some("1")), name(Some("1"), None), "the record was lost");
        let names = [name(None, None), name(None, Some("1")), name(None, Some("2")), name(Some("1"), Some("2"))];
        assert_eq!(BTreeSet::from(names).len(), 4);
        assert!(crate::cold_cache::name(&name(Some("a,name=p1"), None)).is_ok());
    }

    #[test]
    fn a_full_record_forgets_its_oldest_reset() {
        let mut resets: Resets = (0..10_000).map(|n| (format!("p{n}"), at(20_000 - n).to_string())).collect();
        record(&mut resets, "p5", at(30_000));
        assert!(resets.contains_key("p9999"), "a known key takes no more room");
        record(&mut resets, "pnew", at(0));
        assert_eq!((resets.len(), resets.contains_key("p9999"), resets.contains_key("pnew")), (MAX_KEYS, false, true));
    }
}
