//! Prints and makes the changes of a [`Plan`]. IO: writes the host's files, and runs `systemctl`.

use bko_base::error::{Code, Failure};

use super::config::Config;
use super::files::Files;
use super::plan::{Action, Plan};
use super::{programs, sysctls};

pub(crate) async fn apply(plan: &Plan, files: &Files, config: &Config) -> Result<(), Failure> {
    // k3s keeps credentials in this folder, and makes it private only if it creates it.
    files.create_private_folder(&format!("{}/agent", config.data_folder))?;
    for file in &plan.files {
        match file.action {
            Action::Write => files.replace(&file.path, &file.content)?,
            Action::Remove => files.remove(&file.path)?,
            Action::Unchanged | Action::Keep => {}
        }
    }
    for line in &plan.systemctl {
        let arguments: Vec<&str> = line.split(' ').collect();
        let unit = arguments.last().copied().unwrap_or_default();
        let hint = format!("`journalctl --unit {unit}` shows why; fix that, and run this command again");
        programs::run("systemctl", &arguments).await.map_err(|error| Failure::new(Code::Failed, error).hint(hint))?;
    }
    plan.sysctls.iter().try_for_each(|(name, value)| files.overwrite(&sysctls::kernel_path(name), value))
}

pub(crate) fn describe(plan: &Plan) -> String {
    let mut lines = Vec::new();
    for file in &plan.files {
        let path = &file.path;
        lines.push(match file.action {
            Action::Write => format!("write      {path}"),
            Action::Remove => format!("remove     {path}"),
            Action::Unchanged => format!("unchanged  {path}"),
            Action::Keep => format!("keep       {path}, which is your own"),
        });
        let settings = file.content.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
        lines.extend(settings.map(|line| format!("             {line}")));
    }
    lines.extend(plan.systemctl.iter().map(|arguments| format!("run        systemctl {arguments}")));
    lines.extend(plan.sysctls.iter().map(|(name, value)| format!("set        {name}={value}")));
    lines.extend(plan.notes.iter().map(|note| format!("note       {note}")));
    lines.join("\n")
}
