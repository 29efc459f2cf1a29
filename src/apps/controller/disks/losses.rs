//! Records on each claim of a volume or an add-on that its folder was seen, and later that it is lost. Pure.

use std::collections::BTreeMap;

use bko_apps_core::claims;
use bko_apps_core::data_loss::{Cause, FOLDER_LOST, FOLDER_SEEN};
use bko_apps_core::disk::measurement::Mark;
use bko_base::json;
use bko_workload::fields::MetadataExt as _;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use serde::{Deserialize, Serialize};

/// The marks of the folders in each place that has answered. A place is a node with the path that its agent reads.
pub(super) type Places<'a> = BTreeMap<String, &'a BTreeMap<String, Mark>>;

/// The value of the annotation [`FOLDER_SEEN`].
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct Seen {
    place: String,
    /// A time at which the folder had contents. If its mark is later, those are gone.
    #[serde(skip_serializing_if = "Option::is_none")]
    filled_at: Option<Timestamp>,
}

/// The claim with new annotations, if the agents' answers call for them.
pub(super) fn judge(
    claim: &PersistentVolumeClaim,
    places: &Places<'_>,
    now: Timestamp,
) -> Option<PersistentVolumeClaim> {
    let (metadata, volume) = (&claim.metadata, claim.spec.as_ref()?.volume_name.as_ref()?);
    let (namespace, name) = (metadata.namespace(), metadata.name());
    let (kind, owner) = claims::owner_by_labels(metadata.labels.as_ref()?)?;
    let own_name = kind.addon().map_or_else(|| bko_apps_core::project::claim(owner), |addon| addon.claim(owner));
    if name != own_name || metadata.deletion_timestamp.is_some() {
        return None;
    }
    let seen = metadata.annotation(FOLDER_SEEN).and_then(|text| json::from_slice::<Seen>(text.as_bytes()).ok());
    let folder = format!("{volume}_{namespace}_{name}");
    let mut new = claim.clone();
    let Some((place, mark)) = places.iter().find_map(|(place, marks)| Some((place, *marks.get(&folder)?))) else {
        // A node that is silent, or whose agent reads another path now, says nothing of the folder.
        seen.filter(|seen| places.contains_key(&seen.place))?;
        new.metadata.set_annotation(FOLDER_LOST, Cause::FolderMissing.reason());
        return (new != *claim).then_some(new);
    };
    let (filled_at, is_wiped) = match (seen.and_then(|seen| seen.filled_at), mark) {
        (Some(at), Mark::Since(since)) => (Some(at), since > at),
        (Some(at), Mark::Absent) => (Some(at), true),
        (Some(at), Mark::Unknown) => (Some(at), Cause::of_claim(metadata).is_some()),
        (None, Mark::Since(since)) => (Some(since.max(now)), false),
        (None, Mark::Absent | Mark::Unknown) => (None, false),
    };
    new.metadata.set_annotation(FOLDER_SEEN, &json::to_value(&Seen { place: place.clone(), filled_at }).to_string());
    if is_wiped {
        new.metadata.set_annotation(FOLDER_LOST, Cause::Wiped.reason());
    } else {
        new.metadata.annotations.get_or_insert_default().remove(FOLDER_LOST);
    }
    (new != *claim).then_some(new)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn time(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    /// The loss after each answer, which is a place and the folder's mark there.
    fn losses<const N: usize>(answers: [(&str, Option<Mark>); N]) -> [Option<Cause>; N] {
        let metadata =
            serde_json::json!({"name": "vol-data", "namespace": "app-a", "labels": {"shpyrd.io/volume": "data"}});
        let mut claim: PersistentVolumeClaim =
            json::from_value(&serde_json::json!({"metadata": metadata, "spec": {"volumeName": "pvc-1"}})).unwrap();
        answers.map(|(place, mark)| {
            let marks = BTreeMap::from_iter(mark.map(|mark| ("pvc-1_app-a_vol-data".to_owned(), mark)));
            let places = Places::from([(place.to_owned(), &marks)]);
            claim = judge(&claim, &places, time(100)).unwrap_or(claim.clone());
            assert_eq!(judge(&claim, &places, time(200)), None);
            Cause::of_claim(&claim.metadata)
        })
    }

    #[test]
    fn a_folder_is_wiped_once_it_has_had_contents_and_until_those_are_back() {
        let [old, new] = [50, 150].map(|second| Mark::Since(time(second)));
        let marks = [Mark::Absent, old, Mark::Unknown, Mark::Absent, new, Mark::Unknown, old];
        let wiped = Some(Cause::Wiped);
        assert_eq!(losses(marks.map(|mark| ("a", Some(mark)))), [None, None, None, wiped, wiped, wiped, None]);
    }

    #[test]
    fn a_folder_is_missing_only_from_the_place_that_had_it() {
        let there = Some(Mark::Unknown);
        let found = losses([("a", None), ("a", there), ("b", None), ("a", None), ("a", there)]);
        assert_eq!(found, [None, None, None, Some(Cause::FolderMissing), None]);
    }
}
