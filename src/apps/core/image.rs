//! An image's process types, and whether it can run. Pure.

use std::collections::BTreeMap;

use bko_core::printable;
use serde_json::Value;

use crate::api::Image;
use crate::validate::{self, Problem};

/// The label in which an image names its process types: a JSON object of shell commands.
pub const PROCESSES: &str = "io.shpyrd.processes";
const BUILDPACKS: &str = "io.buildpacks.build.metadata";
/// An App has no more either.
const MOST_PROCESSES: usize = 32;

/// Reads an image's configuration. Its process types are those of its labels.
pub fn describe(reference: String, config: &Value, architectures: Vec<String>) -> Image {
    let label = |name: &str| serde_json::from_str::<Value>(config["config"]["Labels"][name].as_str()?).ok();
    let mut processes = BTreeMap::new();
    for process in label(BUILDPACKS).unwrap_or_default()["processes"].as_array().into_iter().flatten() {
        processes.extend(process["type"].as_str().map(|name| (name.to_owned(), vec![format!("/cnb/process/{name}")])));
    }
    if processes.is_empty() {
        for (name, command) in label(PROCESSES).unwrap_or_default().as_object().into_iter().flatten() {
            processes.extend(command.as_str().map(|command| (name.clone(), shell(command))));
        }
    }
    let usable = processes.into_iter().filter(|(name, _)| validate::process_type(name).is_ok());
    let user = printable::line(config["config"]["User"].as_str().unwrap_or_default(), 64);
    Image { reference, user, architectures, processes: usable.take(MOST_PROCESSES).collect() }
}

/// Gives an image that names no process types those of a Procfile.
pub fn with_procfile(mut image: Image, procfile: &BTreeMap<String, String>) -> Image {
    if image.processes.is_empty() {
        let usable = procfile.iter().filter(|(name, _)| validate::process_type(name).is_ok());
        image.processes = usable.map(|(name, line)| (name.clone(), shell(line))).collect();
    }
    image
}

/// The kubelet would replace `$(NAME)` and halve `$$` before the shell sees them.
fn shell(line: &str) -> Vec<String> {
    vec!["/bin/sh".into(), "-c".into(), line.replace("$$", "$$$$").replace("$(", "$$(")]
}

/// Checks that an image can run on nodes of these architectures, in a namespace that is `restricted`.
///
/// # Errors
/// `RootImage` or `WrongArchitecture`, with the fix.
pub fn check(image: &Image, nodes: &[String]) -> Result<(), Problem> {
    if !bko_workload::pod::is_non_root(&image.user) {
        let what = match image.user.split(':').next().unwrap_or_default() {
            "" | "0" | "root" => "runs as root".to_owned(),
            name => format!("names its user \"{name}\", and Kubernetes believes only a number"),
        };
        return Err(Problem::new("RootImage", format!("the image {what}: end its Dockerfile with `USER 1000`")));
    }
    if !nodes.is_empty() && !nodes.iter().any(|node| image.architectures.contains(node)) {
        let (has, want) = (image.architectures.join(", "), nodes.join(", "));
        let message = format!("the image is for {has}, and the nodes are {want}: build it for linux/{}", nodes[0]);
        return Err(Problem::new("WrongArchitecture", message));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn image(labels: Value) -> Image {
        let image = describe("i".into(), &json!({"config": {"User": "1000", "Labels": labels}}), vec!["amd64".into()]);
        with_procfile(image, &[("web".into(), "echo \"$(date)\" $$ $PORT && x".into())].into())
    }

    #[test]
    fn labels_come_before_the_procfile() {
        let packs = json!({BUILDPACKS: r#"{"processes":[{"type":"worker"},{"type":"Not Valid"}]}"#});
        assert_eq!(json!(image(packs).processes), json!({"worker": ["/cnb/process/worker"]}));
        assert_eq!(image(json!({PROCESSES: r#"{"web":"serve"}"#})).processes["web"][2], "serve");
        assert_eq!(image(json!(null)).processes["web"][2], "echo \"$$(date)\" $$$$ $PORT && x");
    }

    #[test]
    fn root_and_foreign_images_cannot_run() {
        let reason = |user: &str, node: &str| {
            check(&Image { user: user.into(), ..image(json!(null)) }, &[node.into()]).err().map(|found| found.reason)
        };
        assert_eq!(reason("1000:0", "amd64"), None);
        assert_eq!([reason("", "amd64"), reason("app", "amd64")], [Some("RootImage"); 2]);
        assert_eq!(reason("1000", "arm64"), Some("WrongArchitecture"));
    }
}
