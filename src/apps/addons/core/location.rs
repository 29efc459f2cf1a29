//! What lets a container in the namespace of backups reach the backup location. Pure.

use bko_apps_core::config::Place;
use serde_json::{Value, json};

/// Where such a container has the location, if that is a folder.
pub const MOUNT: &str = "/run/bko/location";
/// The bucket as which the controller reads such a folder.
pub const FOLDER_BUCKET: &str = "folder";
/// Where such a container finds the installation that it writes for.
pub const WRITER_MOUNT: &str = "/run/bko/writer";
/// The ConfigMap that is mounted there. `cluster backup` and `cluster restore` write it.
const WRITER: &str = "bko-backup-writer";
/// Why a restore drill backs nothing up.
pub const DRILL: &str = "this installation is a restore drill, which only reads the backup location";
/// The group that may write that folder.
const GROUP: i64 = 65532;
const VOLUME: &str = "location";

/// Gives these containers and init containers of a pod's spec the bucket's key and the proxy, or the folder.
pub fn grant(pod: &mut Value, containers: &[&str], place: &Place) {
    let (field, items) = if place.claim.is_empty() {
        ("env", variables(place))
    } else {
        append(&mut pod["volumes"], &[json!({"name": VOLUME, "persistentVolumeClaim": {"claimName": place.claim}})]);
        append(&mut pod["securityContext"]["supplementalGroups"], &[json!(GROUP)]);
        ("volumeMounts", vec![json!({"name": VOLUME, "mountPath": MOUNT})])
    };
    // A volume, unlike a variable, reaches a pod that is older than the ConfigMap.
    append(&mut pod["volumes"], &[json!({"name": "writer", "configMap": {"name": WRITER, "optional": true}})]);
    let writer = [json!({"name": "writer", "mountPath": WRITER_MOUNT, "readOnly": true})];
    for list in ["initContainers", "containers"] {
        for container in pod.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten() {
            if containers.iter().any(|name| container["name"] == *name) {
                append(&mut container[field], &items);
                append(&mut container["volumeMounts"], &writer);
            }
        }
    }
}

fn variables(place: &Place) -> Vec<Value> {
    let key = |(key, optional): (&str, bool)| json!({"name": key, "valueFrom": {"secretKeyRef": {"name": place.secret, "key": key, "optional": optional}}});
    let keys = [("AWS_ACCESS_KEY_ID", false), ("AWS_SECRET_ACCESS_KEY", false), ("AWS_SESSION_TOKEN", true)].map(key);
    // The kubelet would replace `$(NAME)` and halve `$$`.
    let proxy = place.proxy.iter().map(|(name, value)| json!({"name": name, "value": value.replace('$', "$$")}));
    keys.into_iter().chain(proxy).collect()
}

fn append(list: &mut Value, items: &[Value]) {
    let old = list.as_array().map_or(&[][..], Vec::as_slice);
    *list = old.iter().chain(items.iter().filter(|item| !old.contains(item))).cloned().collect();
}

#[cfg(test)]
mod tests {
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
