//! An image's process types, and whether it can run. Pure.

mod settings;
pub mod user;

use std::collections::BTreeMap;

use bko_base::printable;
use bko_workload::image_config::RunConfig;
use serde_json::Value;

use crate::api::Image;
use crate::command::{self, shell};
use crate::validate::{self, Problem};

/// The label in which an image names its process types: a JSON object of shell commands.
pub const PROCESSES: &str = "io.shpyrd.processes";
const BUILDPACKS: &str = "io.buildpacks.build.metadata";
/// The key in that label with the default type.
const DEFAULT: &str = "buildpack-default-process-type";
/// An App has no more either.
pub(crate) const MOST_PROCESSES: usize = 32;

/// Reads an image's configuration. Its process types are those of its labels. Names in its `USER` are left to
/// [`user::resolve`].
pub fn describe(reference: String, config: &Value, architectures: Vec<String>) -> Image {
    let config = RunConfig::of(config);
    let label = |name: &str| serde_json::from_str::<Value>(config.label(name)?).ok();
    let (mut processes, mut read) = (BTreeMap::new(), settings::read(&config));
    let packs = label(BUILDPACKS);
    for process in packs.iter().filter_map(|packs| packs["processes"].as_array()).flatten().take(MOST_PROCESSES) {
        let Some(own) = process["type"].as_str().filter(|name| name.len() <= 64) else { continue };
        let Ok(name) = crate::procfile::process_type(&own.replace('.', "-")) else { continue };
        let command = vec![format!("/cnb/process/{own}")];
        if !process["buildpackID"].as_str().is_some_and(|id| id.ends_with("/procfile")) {
            read.offered.push(name.clone());
            let is_marked = process["default"] == true || packs.as_ref().is_some_and(|packs| packs[DEFAULT] == own);
            if is_marked || (read.default_process.is_none() && read.entrypoint == command) {
                read.default_process = Some(own.to_owned());
            }
        }
        processes.insert(name, crate::launcher::declared(own, process));
    }
    read.buildpacks = !processes.is_empty() || (packs.is_some() && read.entrypoint == [command::LAUNCHER]);
    if processes.is_empty() {
        for (name, command) in label(PROCESSES).unwrap_or_default().as_object().into_iter().flatten() {
            processes.extend(command.as_str().map(|command| (name.clone(), shell(command))));
        }
    }
    let usable = processes.into_iter().filter(|(name, _)| validate::process_type(name).is_ok());
    let user = printable::line(&config.user, 64);
    (read.uid, read.gid) = user::numbers(&user);
    if user.is_empty() || read.uid == Some(0) {
        // The platform may replace this user, and must then know which folder was the home.
        let home = config.variable("HOME").map(|home| home.trim_end_matches('/'));
        read.home = home.filter(|home| home.starts_with('/')).map(|home| printable::line(home, 256));
    }
    let processes = usable.take(MOST_PROCESSES).collect();
    Image { reference, user, architectures, processes, config: Some(read), declared: None }
}

/// Gives an image that names no process types those of a Procfile.
pub fn with_procfile(mut image: Image, procfile: &BTreeMap<String, String>) -> Image {
    if image.processes.is_empty() {
        let usable = procfile.iter().filter(|(name, _)| validate::process_type(name).is_ok());
        image.processes = usable.map(|(name, line)| (name.clone(), shell(line))).collect();
    }
    if let Some(config) = &mut image.config {
        config.offered.retain(|name| !procfile.contains_key(name));
    }
    image
}

/// Whether an image is that of a static site, by the command that the platform has given it.
pub(crate) fn is_static_site(image: &Image) -> bool {
    image.config.as_ref().is_some_and(|config| config.cmd == ["sh", crate::job::STATIC_START])
}

/// Checks that an image can run on nodes of these architectures. Whether it may have root is decided for each release.
///
/// # Errors
/// `UnknownUser` or `WrongArchitecture`, with the fix.
pub fn check(image: &Image, nodes: &[String]) -> Result<(), Problem> {
    if let Some((name, file)) = user::unknown(image) {
        let message = format!(
            "the image's USER refers to \"{name}\", which is not in its {file}: add it in the Dockerfile, or \
                 use a numeric ID"
        );
        return Err(Problem::new("UnknownUser", message));
    }
    if !nodes.is_empty() && !nodes.iter().any(|node| image.architectures.contains(node)) {
        let (has, want) = (image.architectures.join(", "), nodes.join(", "));
        let message =
            format!("the image is built for {has}, but the nodes are {want}: build it for linux/{}", nodes[0]);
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
    fn a_long_type_of_buildpacks_gets_the_name_that_a_procfile_would() {
        let own = "Celery_Worker_For_Slow_Mail";
        let packs = json!({BUILDPACKS: json!({"processes": [{"type": own}]}).to_string()});
        let name = crate::procfile::process_type(own).unwrap();
        assert_eq!(json!(image(packs).processes), json!({name: [format!("/cnb/process/{own}")]}));
    }

    #[test]
    fn labels_come_before_the_procfile() {
        let packs = json!({BUILDPACKS: r#"{"processes":[{"type":"worker"},{"type":"Not Valid"}]}"#});
        assert_eq!(json!(image(packs).processes), json!({"worker": ["/cnb/process/worker"]}));
        assert_eq!(image(json!({PROCESSES: r#"{"web":"serve"}"#})).processes["web"][2], "serve");
        assert_eq!(image(json!(null)).processes["web"][2], "echo \"$$(date)\" $$$$ $PORT && x");
    }

    #[test]
    fn foreign_images_and_unknown_users_cannot_run() {
        let reason = |user: &str, node: &str| {
            let image = describe("i".into(), &json!({"config": {"User": user}}), vec!["amd64".into()]);
            check(&image, &[node.into()]).err().map(|found| found.reason)
        };
        assert_eq!(["1000:0", "", "root:root"].map(|user| reason(user, "amd64")), [None; 3]);
        assert_eq!([reason("1000:staff", "amd64"), reason("app", "amd64")], [Some("UnknownUser"); 2]);
        assert_eq!(reason("1000", "arm64"), Some("WrongArchitecture"));
    }
}
