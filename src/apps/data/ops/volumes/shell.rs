//! Runs a shell in a temporary pod that mounts one volume. Shell.
//!
//! The pod has a stock image, so the app needs neither an instance nor a shell of its own. The command is executed in
//! the waiting pod, which keeps its output exact and out of the app's logs.

use bko_api::socket::{Socket, WindowSize};
use bko_apps_core::api::{AccessMode, ReleaseSpec, Volume, VolumePhase, label};
use bko_apps_core::config::Config;
use bko_apps_core::render::{mounting_node, on_node};
use bko_apps_core::{private_images, project, render};
use bko_workload::parts;
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, Toleration};
use kube::api::PostParams;
use kube::core::ObjectMeta;
use kube::{Resource as _, ResourceExt as _};

use crate::ops::context::{Context, Outcome, ask, refused};
use crate::ops::event::Event;
use crate::processes::ops::exec::{self, End};
use crate::processes::ops::one_off::{self, CONTAINER, Input, SHELL};

/// Where the volume is mounted, and where the command starts.
const FOLDER: &str = "/data";
/// The pod ends after this time, even if nothing deletes it.
const LIFETIME_SECONDS: i64 = 3600;
/// The user of a pod whose app has no release.
const DEFAULT_USER: i64 = 1000;
const START_HINT: &str = "if the server's disk is too full to start a pod, free up space as `bko-install cluster usage` suggests, or \
     delete files on the server itself, where k3s keeps volumes in /var/lib/rancher/k3s/storage";

/// Runs the command, or a shell if there is none. Returns the name of the deleted pod, and how the command ended.
pub(crate) async fn run(
    ctx: &Context,
    volume: &str,
    command: Vec<String>,
    (input, size): (Input, Option<WindowSize>),
    socket: &mut Socket,
) -> Outcome<(String, End)> {
    let command = match command.as_slice() {
        [] => vec![SHELL.into()],
        [line] if line.contains(char::is_whitespace) => one_off::in_shell(line, Vec::new()),
        _ => command,
    };
    let command = exec::sized(command, size.filter(|_| input == Input::Terminal));
    let name = create(ctx, volume).await?;
    ctx.emit(Event::Notice(format!("Opening volume {volume} at {FOLDER}, in pod {name}")));
    let closed = socket.closed.clone();
    let work = async {
        one_off::started(ctx, &name).await.map_err(|failure| failure.hint(START_HINT))?;
        exec::exec(ctx, (&name, Some(CONTAINER.into())), command, input, socket).await
    };
    let end = exec::while_open(closed, work).await;
    if one_off::delete(ctx, &name).await.is_err() {
        ctx.emit(Event::CacheWarning(format!("delete the pod with `kubectl -n {} delete pod {name}`", ctx.namespace)));
    }
    Ok((name, end?))
}

async fn create(ctx: &Context, name: &str) -> Outcome<String> {
    let status = ctx.app().await?.status.unwrap_or_default();
    let volume = super::get(ctx, name).await?;
    if volume.spec.recovery.is_some() && volume.status.as_ref().and_then(|it| it.phase) == Some(VolumePhase::Restoring)
    {
        let failure = refused(format!("volume {name} is being restored"));
        return Err(failure.hint("wait until `bko-install app volumes list` shows it as Bound"));
    }
    ctx.may_stream("exec").await?;
    let release = ctx.release(status.target_release.or(status.latest_release)).await?.map(|release| release.spec);
    let (config, others) = (ctx.config().await?, ctx.list::<Pod>("").await?);
    let pod = pod(&ctx.name, &volume, release.as_ref(), &others, &config);
    Ok(ask("create the pod", ctx.api().create(&PostParams::default(), &pod)).await?.name_any())
}

/// A waiting pod that has the app's own rights on the volume's files, and none of the app's variables.
fn pod(app: &str, volume: &Volume, release: Option<&ReleaseSpec>, others: &[Pod], config: &Config) -> Pod {
    // Both have BusyBox. The image of restic is smaller, but only an installation with backups names it.
    let restic = &config.backup.restic_image;
    let image = if restic.is_empty() { &config.buildctl_image } else { restic };
    let resources = parts::resources(&[("cpu", "10m"), ("memory", "16Mi")], &[("cpu", "500m"), ("memory", "256Mi")]);
    let container = Container {
        command: Some(one_off::in_shell(&format!("trap exit TERM; sleep {LIFETIME_SECONDS} & wait"), Vec::new())),
        working_dir: Some(FOLDER.into()),
        volume_mounts: Some(vec![parts::mount("data", FOLDER)]),
        ..parts::restricted_container(CONTAINER, image, &resources)
    };
    let claim = project::claim(&volume.name_any());
    let node = mounting_node(others, &claim).filter(|_| volume.spec.access_mode == AccessMode::ReadWriteOnce);
    // Under disk pressure, the kubelet then rejects the pod at once and says why, where the scheduler would let it wait.
    let pressure = Toleration {
        key: Some("node.kubernetes.io/disk-pressure".into()),
        operator: Some("Exists".into()),
        ..Toleration::default()
    };
    let mut spec = PodSpec {
        tolerations: Some(vec![pressure]),
        affinity: node.map(on_node),
        volumes: Some(vec![parts::claim_volume("data", &claim)]),
        restart_policy: Some("Never".into()),
        active_deadline_seconds: Some(LIFETIME_SECONDS),
        ..parts::restricted_pod(DEFAULT_USER, None, vec![container])
    };
    if let Some(release) = release {
        let origin = volume.spec.recovery.as_ref().map_or("", |recovery| recovery.from.as_str());
        render::as_owner_of(&mut spec, release, &[volume.name_any().as_str(), origin], true);
        spec.security_context.get_or_insert_default().fs_group_change_policy = Some("OnRootMismatch".into());
    }
    private_images::add_pull_secrets(&mut spec, config);
    let metadata = ObjectMeta {
        generate_name: Some(format!("{claim}-shell-")),
        labels: Some(parts::string_map(&[(label::APP, app)])),
        owner_references: volume.owner_ref(&()).map(|owner| vec![owner]),
        ..ObjectMeta::default()
    };
    Pod { metadata, spec: Some(spec), status: None }
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::{RunAs, VolumeSpec};

    use super::*;

    #[test]
    fn the_pod_runs_as_the_apps_user_on_the_node_that_has_the_disk() {
        let volume = Volume::new("data", VolumeSpec::default());
        let config = Config { buildctl_image: "buildkit:1".into(), ..Config::default() };
        let release = ReleaseSpec { run_as: Some(RunAs { uid: 33, ..RunAs::default() }), ..ReleaseSpec::default() };
        let mut first = pod("shop", &volume, Some(&release), &[], &config);
        let spec = first.spec.as_mut().unwrap();
        assert_eq!(spec.security_context.as_ref().unwrap().run_as_user, Some(33));
        assert_eq!((spec.containers[0].image.as_deref(), &spec.affinity), (Some("buildkit:1"), &None));
        spec.node_name = Some("two".into());
        assert_eq!(pod("shop", &volume, None, &[first], &config).spec.unwrap().affinity, Some(on_node("two")));
    }
}
