//! Brings the pod of a one-off command to its volumes. Shell.

use bko_apps_core::api::{AccessMode, Volume, VolumePhase};
use bko_apps_core::backup_stop;
use bko_apps_core::config::Config;
use bko_apps_core::render::OneOff;
use k8s_openapi::api::core::v1::{Pod, PodSpec};
use kube::ResourceExt as _;

use crate::ops::context::{Context, Outcome, refused};

/// Refuses the command if one of its volumes cannot be used now. `config` is absent for those who may not read it.
pub(super) async fn join(ctx: &Context, one_off: &OneOff<'_>, pod: &mut PodSpec, config: Option<&Config>) -> Outcome {
    let names = one_off.volumes();
    if names.is_empty() {
        return Ok(());
    }
    let (all, others) = (ctx.list::<Volume>("").await?, ctx.list::<Pod>("").await?);
    let find = |name: &str| all.iter().find(|volume| volume.name_any() == name);
    for name in names {
        if let Some(why) = obstacle(find(name)) {
            let failure = refused(format!("the command would mount volume {name}, which {why}"));
            return Err(failure.hint(format!("see `bko-install app volumes list --app {}`", ctx.name)));
        }
    }
    let is_shared = |name: &str| find(name).is_some_and(|volume| volume.spec.access_mode == AccessMode::ReadWriteMany);
    for name in one_off.place(pod, &others, &is_shared, config) {
        ctx.warn(format!(
            "volume {name} is on another node, so the command finds an empty, read-only folder in its place; to use \
             it, pass --process with a process type that mounts it"
        ));
    }
    Ok(())
}

/// Why a volume takes no command now.
fn obstacle(volume: Option<&Volume>) -> Option<&'static str> {
    let Some(volume) = volume else { return Some("does not exist") };
    let status = volume.status.as_ref()?;
    match status.phase {
        Some(VolumePhase::Failed) => Some("has failed"),
        Some(VolumePhase::Restoring) if volume.spec.recovery.is_some() => Some("is being restored"),
        _ => backup_stop::asked_at(&status.conditions).map(|_| "takes no writes until a backup has read it"),
    }
}

#[cfg(test)]
mod tests {
    use bko_apps_core::backup_stop::STOPPED_FOR_BACKUP;
    use bko_base::condition;
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn no_command_writes_to_a_volume_that_is_being_restored_or_read() {
        let why = |status: Value| {
            let volume = json!({"metadata": {}, "spec": {"size": "1Gi", "recovery": {"from": "a"}}, "status": status});
            obstacle(Some(&bko_base::json::from_value(&volume).unwrap()))
        };
        let stop = condition::new(STOPPED_FOR_BACKUP, true, STOPPED_FOR_BACKUP, "", None, jiff::Timestamp::UNIX_EPOCH);
        assert_eq!(why(json!({"phase": "Bound"})), None);
        assert_eq!(why(json!({"phase": "Restoring"})), Some("is being restored"));
        assert!(why(json!({"phase": "Bound", "conditions": [stop]})).unwrap().contains("backup"));
    }
}
