//! Remembers the user of a destroyed app, who still owns the files in the project's volumes.
//!
//! In: a release, or the metadata of the project's namespace. Out: a [`LastUser`]. IO: none.
//!
//! Releases are deleted with their App. The namespace stays, and the cluster's archive includes its annotations.

use bko_apps_core::api::{ReleaseSpec, RunAs};
use bko_workload::fields::MetadataExt as _;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

const FORMAT: u32 = 1;

/// The user of an app's last release. Volumes are backed up and restored as this user while there is no release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct LastUser {
    format: u32,
    uid: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    gid: Option<u32>,
}

impl LastUser {
    /// The annotation of a project's namespace that holds this type as JSON.
    pub const ANNOTATION: &str = "shpyrd.io/last-user";

    /// The user of a release. `None` if it has no numeric user, or runs as root: that permission ends with the app.
    pub fn of_release(release: &ReleaseSpec) -> Option<Self> {
        let (uid, gid) = match &release.run_as {
            Some(user) => (user.uid, user.gid),
            None => (release.app_image().user.split(':').next()?.parse::<u32>().ok()?, None),
        };
        (uid != 0).then_some(Self { format: FORMAT, uid, gid })
    }

    /// The user that a namespace records. An annotation that is unreadable, or of a later format, counts as none.
    pub fn of_namespace(namespace: &ObjectMeta) -> Option<Self> {
        let user: Self = serde_json::from_str(namespace.annotation(Self::ANNOTATION)?).ok()?;
        (user.format == FORMAT && user.uid != 0).then_some(user)
    }

    /// A release that has only this user, to stand in for the deleted one.
    pub(super) fn to_release(self) -> ReleaseSpec {
        ReleaseSpec { run_as: Some(RunAs { uid: self.uid, gid: self.gid, ..RunAs::default() }), ..Default::default() }
    }
}

#[cfg(test)]
mod tests {
    use bko_apps_core::render::as_volume_owner;
    use k8s_openapi::api::core::v1::PodSpec;
    use serde_json::json;

    use super::*;

    fn recorded(text: &str) -> Option<LastUser> {
        let mut namespace = ObjectMeta::default();
        namespace.set_annotation(LastUser::ANNOTATION, text);
        LastUser::of_namespace(&namespace)
    }

    fn running_as(uid: u32, gid: Option<u32>) -> ReleaseSpec {
        ReleaseSpec { run_as: Some(RunAs { uid, gid, ..RunAs::default() }), ..ReleaseSpec::default() }
    }

    #[test]
    #[expect(clippy::disallowed_fields, reason = "a fixture sets the image")]
    fn the_recorded_user_gives_a_pod_the_same_identity_as_the_release() {
        let pod = |release: &ReleaseSpec| {
            let mut pod = PodSpec::default();
            as_volume_owner(&mut pod, release, true);
            pod
        };
        let mut from_image = ReleaseSpec::default();
        from_image.image.user = "1001:50".into();
        for release in [running_as(33, None), running_as(33, Some(0)), running_as(33, Some(82)), from_image] {
            let user = recorded(&json!(LastUser::of_release(&release)).to_string()).unwrap();
            assert_eq!(pod(&user.to_release()), pod(&release));
        }
    }

    #[test]
    fn root_and_unknown_formats_are_not_used() {
        assert_eq!(LastUser::of_release(&running_as(0, None)), None);
        for text in [r#"{"format":1,"uid":0}"#, r#"{"format":2,"uid":33}"#, "33"] {
            assert_eq!(recorded(text), None, "{text}");
        }
    }
}
