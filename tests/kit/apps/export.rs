//! What the installer renders.

use std::collections::BTreeSet;
use std::process::Command;

use crate::executable::executable;
use crate::process;
use anyhow::Result;
use bko_base::yaml;
use serde_json::Value;

/// All objects of a profile with these values, in the order of applying.
pub async fn export(profile: &str, values: &[&Value]) -> Result<Vec<Value>> {
    let (folder, mut command) = (tempfile::tempdir()?, Command::new(executable()?));
    command.args(["export", "--profile", profile, "--image=i:1", "--dir"]).arg(folder.path().join("export"));
    for (number, values) in values.iter().enumerate() {
        let file = folder.path().join(format!("{number}.yaml"));
        std::fs::write(&file, values.to_string())?;
        command.arg("-f").arg(file);
    }
    process::output(command).await?;
    let files = std::fs::read_dir(folder.path().join("export"))?.map(|file| Ok(file?.path()));
    let mut objects = Vec::new();
    for file in files.collect::<Result<BTreeSet<_>>>()? {
        if file.extension().is_some_and(|extension| extension == "yaml") {
            for object in yaml::documents::<Value>(&std::fs::read_to_string(file)?) {
                objects.push(object?);
            }
        }
    }
    Ok(objects)
}
