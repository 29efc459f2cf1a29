//! Gives chosen containers of a pod access to the backup location, which is an S3 bucket or a folder.
//!
//! In: a pod's spec and the location's settings. Out: the spec with the bucket's key or the folder's mount. IO: none.

use bko_apps_core::config::Place;
use bko_base::json;
use bko_workload::parts::{claim_volume, mount, read_only_mount, variable};
use k8s_openapi::api::core::v1::{ConfigMapVolumeSource, EnvVar, EnvVarSource, PodSpec, SecretKeySelector, Volume};
use serde_json::Value;

/// The path at which a backup location that is a folder is mounted.
pub const MOUNT: &str = "/run/bko/location";
/// The bucket name for a backup location that is a folder, which the controller reads through the S3 protocol.
pub const FOLDER_BUCKET: &str = "folder";
/// The path at which a container finds the identity of the installation that it writes backups for.
pub const WRITER_MOUNT: &str = "/run/bko/writer";
/// The ConfigMap with the installation's identity. `cluster backup` and `cluster restore` write it.
const WRITER: &str = "bko-backup-writer";
/// The variable with the public key that the installation has made itself.
pub const OWN_RECIPIENT: &str = "BKO_BACKUP_RECIPIENT";
/// The Secret that has this public key, and not the private one.
const RECIPIENT_SECRET: &str = "bko-backup-recipient";
/// The message that explains the lack of backups in an installation made by `cluster restore --drill`.
pub const DRILL: &str = "this installation is a restore drill, which only reads the backup location";
/// The hint for a user of an installation that has no backup location.
pub const NO_LOCATION_HINT: &str = "ask an administrator to set one with `bko-install cluster backup-location`";
/// The group that may write to a backup location that is a folder.
const GROUP: i64 = 65532;
const VOLUME: &str = "location";

/// Gives the named containers and init containers access to the backup location: credentials and proxy variables for a
/// bucket, or a mount for a folder.
pub(crate) fn grant_access(pod: &mut PodSpec, containers: &[&str], location: &Place) {
    let is_folder = !location.claim.is_empty();
    let volumes = pod.volumes.get_or_insert_default();
    if is_folder {
        volumes.push(claim_volume(VOLUME, &location.claim));
        pod.security_context.get_or_insert_default().supplemental_groups.get_or_insert_default().push(GROUP);
    }
    // A volume, unlike a variable, reaches a pod that is older than the ConfigMap.
    let writer = ConfigMapVolumeSource { name: WRITER.into(), optional: Some(true), ..Default::default() };
    volumes.push(Volume { name: "writer".into(), config_map: Some(writer), ..Volume::default() });

    let all = pod.init_containers.iter_mut().flatten().chain(&mut pod.containers);
    for container in all.filter(|container| containers.contains(&container.name.as_str())) {
        let mounts = container.volume_mounts.get_or_insert_default();
        if is_folder {
            mounts.push(mount(VOLUME, MOUNT));
        } else {
            container.env.get_or_insert_default().extend(bucket_variables(location));
        }
        mounts.push(read_only_mount("writer", WRITER_MOUNT));
    }
}

/// Gives the named containers access to the backup location, in a pod's spec that is JSON. All other fields stay.
pub fn grant(pod: &mut Value, containers: &[&str], place: &Place) {
    // An empty pod with one nameless container shows what there is to add.
    let mut added = PodSpec { containers: vec![Default::default()], ..PodSpec::default() };
    grant_access(&mut added, &[""], place);
    let per_container = json::to_value(&added.containers.pop());
    append_lists(pod, &json::to_value(&added));
    for list in ["initContainers", "containers"] {
        for container in pod.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten() {
            if containers.iter().any(|name| container["name"] == *name) {
                append_lists(container, &per_container);
            }
        }
    }
}

/// The variable [`OWN_RECIPIENT`], if the installation uses its own key. A restore starts without the Secret too.
pub(crate) fn recipient_variable(location: &Place) -> Option<EnvVar> {
    let selector = SecretKeySelector { name: RECIPIENT_SECRET.into(), key: "recipient".into(), optional: Some(true) };
    let source = EnvVarSource { secret_key_ref: Some(selector), ..EnvVarSource::default() };
    location.own_key.then(|| EnvVar { name: OWN_RECIPIENT.into(), value: None, value_from: Some(source) })
}

fn bucket_variables(location: &Place) -> Vec<EnvVar> {
    let key = |(key, optional): (&str, bool)| {
        let selector = SecretKeySelector { name: location.secret.clone(), key: key.into(), optional: Some(optional) };
        let source = EnvVarSource { secret_key_ref: Some(selector), ..EnvVarSource::default() };
        EnvVar { name: key.into(), value: None, value_from: Some(source) }
    };
    let keys = [("AWS_ACCESS_KEY_ID", false), ("AWS_SECRET_ACCESS_KEY", false), ("AWS_SESSION_TOKEN", true)].map(key);
    // The kubelet would replace `$(NAME)` and halve `$$`.
    let proxy = location.proxy.iter().map(|(name, value)| variable(name, value.replace('$', "$$")));
    keys.into_iter().chain(proxy).collect()
}

/// Appends each list in `added` to the list at the same path in `target`, without repeating an item.
fn append_lists(target: &mut Value, added: &Value) {
    for (name, field) in added.as_object().into_iter().flatten() {
        if let Some(items) = field.as_array().filter(|items| !items.is_empty()) {
            let old = target[name].as_array().cloned().unwrap_or_default();
            target[name] = old.iter().chain(items.iter().filter(|item| !old.contains(item))).cloned().collect();
        } else if field.is_object() {
            append_lists(&mut target[name], field);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn granted(place: &Place) -> Value {
        let fetch = json!({"name": "fetch", "env": [{"name": "ORDER", "value": "{}"}]});
        let mut pod = json!({"initContainers": [fetch], "containers": [{"name": "restore"}]});
        grant(&mut pod, &["fetch"], place);
        assert_eq!(pod["containers"], json!([{"name": "restore"}]));
        pod
    }

    #[test]
    fn only_the_named_container_gets_the_key() {
        let proxy = [("HTTPS_PROXY".to_owned(), "http://a:$b@proxy".to_owned())].into();
        let pod = granted(&Place { secret: "s3".into(), proxy, ..Place::default() });
        let env = pod["initContainers"][0]["env"].as_array().unwrap();
        let names = Vec::from_iter(env.iter().map(|variable| variable["name"].as_str().unwrap()));
        assert_eq!(names, ["ORDER", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "HTTPS_PROXY"]);
        assert_eq!(env[3]["valueFrom"]["secretKeyRef"]["optional"], true);
        assert_eq!(env[4]["value"], "http://a:$$b@proxy");
        assert_eq!(pod["volumes"], json!([{"name": "writer", "configMap": {"name": WRITER, "optional": true}}]));
    }

    #[test]
    fn only_the_named_container_gets_the_folder() {
        let pod = granted(&Place { claim: "bko-backup-1".into(), secret: "reader".into(), ..Place::default() });
        let writer = json!({"name": "writer", "mountPath": WRITER_MOUNT, "readOnly": true});
        assert_eq!(pod["initContainers"][0]["volumeMounts"], json!([{"name": "location", "mountPath": MOUNT}, writer]));
        assert_eq!(pod["volumes"][0]["persistentVolumeClaim"]["claimName"], "bko-backup-1");
        assert_eq!(pod["securityContext"], json!({"supplementalGroups": [65532]}));
        assert!(!pod.to_string().contains("reader"));
    }
}
