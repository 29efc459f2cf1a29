//! The pod of `app run --process`: a one-off command with the image, variables, user and files of a process type.

use k8s_openapi::api::core::v1::Pod;

use super::process;
use crate::api::Release;

/// Like [`one_off`](super::one_off), in the surroundings of one process type. An own image's entrypoint is skipped,
/// because it usually starts that image's server. None if the release has no such process type.
pub fn one_off_as(release: &Release, name: &str, words: Vec<String>) -> Option<Pod> {
    Some(process::one_off_like(release, name, release.spec.processes.get(name)?, words))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::api::label;

    #[test]
    fn a_command_gets_the_image_of_its_process_and_neither_its_volumes_nor_its_connections() {
        let [app, own] = ["app", "db"].map(|name| format!("example.org/{name}@sha256:{}", "0".repeat(64)));
        let db = json!({"image": "example.org/db", "args": ["serve"], "volumes": [{"name": "data", "path": "/data"}]});
        let mut spec = json!(Release::default().spec);
        spec["image"]["reference"] = json!(app);
        spec["processes"] = json!({"db": db});
        spec["resolved"] = json!({"db": {"pinned": {"image": {"reference": own}}}});
        let release = Release { spec: bko_base::json::from_value(&spec).unwrap(), ..Release::default() };

        let pod = json!(one_off_as(&release, "db", vec!["echo $HOME".into()]).unwrap());
        let container = &pod["spec"]["containers"][0];
        assert_eq!([&container["name"], &container["image"]], [&json!("run"), &json!(own)]);
        // The kubelet reads `$$` as one dollar sign.
        assert_eq!(container["command"], json!(["/bin/sh", "-c", "echo $$HOME"]));
        assert!(container["args"].is_null() && !pod.to_string().contains("persistentVolumeClaim"), "{pod}");
        assert_eq!(pod["metadata"]["labels"][label::PROCESS], "run");
        assert_eq!(pod["spec"]["restartPolicy"], "Never");
        assert!(one_off_as(&release, "other", vec!["env".into()]).is_none());
    }
}
