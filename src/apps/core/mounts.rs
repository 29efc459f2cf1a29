//! Finds volumes that would stay empty, because the platform has moved the folder that they are meant to keep. Pure.

pub(crate) mod image_volumes;
pub(crate) mod inherited;

use std::path::Path;

use crate::api::{Mount, Process, ReleaseSpec};
use crate::root;
use crate::validate::Problem;

/// The reason of a release that is refused for such a volume.
const MISPLACED: &str = "VolumeMisplaced";
/// Where buildpacks put the app.
pub const WORKSPACE: &str = "/workspace";
const ROOT_HOME: &str = "/root";
/// Where Render and Dokku put an app that has no Dockerfile.
const FOREIGN_FOLDERS: [&str; 2] = ["/opt/render", "/app"];
const RENDER_CHECKOUTS: [&str; 2] = ["/opt/render/project/src", "/opt/render/project/go/src"];

/// Why the program does not write to a volume.
#[derive(Clone, Copy, PartialEq)]
enum Cause<'a> {
    /// The volume is in the home of root, and another user replaces root.
    RootReplaced,
    /// The volume is in this home, and `HOME` names a temporary folder instead.
    HomeMoved(&'a str),
    /// The volume is where another platform puts the app.
    AppMoved,
}

/// Whether a path is the home of root, or lies in it.
pub fn is_in_root_home(path: &str) -> bool {
    Path::new(path).starts_with(ROOT_HOME)
}

/// `/home/NAME`, if the path is that folder or lies in a hidden folder of it. Programs find those through `HOME`.
pub fn user_home(path: &str) -> Option<&str> {
    let below = path.strip_prefix("/home/")?;
    let (user, rest) = below.split_once('/').unwrap_or((below, ""));
    (!user.is_empty() && (rest.is_empty() || rest.starts_with('.'))).then(|| &path[.."/home/".len() + user.len()])
}

/// Whether a value or a command has this absolute path, or one below it.
pub fn names_path(text: &str, path: &str) -> bool {
    let path = path.trim_end_matches('/');
    let is_in_name = |letter: char| letter.is_alphanumeric() || "._-".contains(letter);
    text.match_indices(path)
        .any(|(at, _)| !text[..at].ends_with(is_in_name) && !text[at + path.len()..].starts_with(is_in_name))
}

/// One sentence, with the fix, for each folder whose files a release loses. Such a release comes from an earlier
/// version, or has the images of one that does.
pub fn warnings(release: &ReleaseSpec) -> Vec<String> {
    // The variables are not known here, and outside of a checkout one of them most likely names the path.
    let is_likely = |(mount, cause): &(&Mount, Cause<'_>)| {
        *cause != Cause::AppMoved || RENDER_CHECKOUTS.iter().any(|folder| Path::new(&mount.path).starts_with(folder))
    };
    let explained = misplaced(release).filter(is_likely).map(|(mount, cause)| explain(&release.app, mount, cause));
    explained.chain(image_volumes::warnings(release)).collect()
}

/// Refuses a new release with a misplaced or a missing volume. `values` are those of its variables.
///
/// An app that has the mount already must still be able to restart, and to get new variables and credentials. Its
/// next image is refused only for a volume in the home of root, where the loss is certain.
pub(crate) fn check(
    app: &str,
    new: &ReleaseSpec,
    latest: Option<&ReleaseSpec>,
    values: &[&str],
) -> Result<(), Problem> {
    for (mount, cause) in misplaced(new) {
        let is_inherited = latest.is_some_and(|old| match cause {
            Cause::RootReplaced => old.has_images_of(new) && is_misplaced_in(old, mount),
            // An earlier version did not record the image's `HOME`.
            Cause::HomeMoved(_) => has_temporary_home(old) && mounts(old).any(|(_, other)| other.path == mount.path),
            Cause::AppMoved => is_misplaced_in(old, mount),
        });
        let is_named = cause == Cause::AppMoved && values.iter().any(|value| names_path(value, &mount.path));
        if !is_inherited && !is_named {
            return Err(Problem::new(MISPLACED, explain(app, mount, cause)));
        }
    }
    image_volumes::check(new, latest)
}

/// Whether a release was refused by [`check`].
pub(crate) fn is_refusal(problem: &Problem) -> bool {
    [MISPLACED, image_volumes::UNMOUNTED].contains(&problem.reason)
}

fn mounts(release: &ReleaseSpec) -> impl Iterator<Item = (&Process, &Mount)> {
    release.processes.values().flat_map(|process| process.volumes.iter().map(move |mount| (process, mount)))
}

fn misplaced(release: &ReleaseSpec) -> impl Iterator<Item = (&Mount, Cause<'_>)> {
    mounts(release).filter_map(|(process, mount)| Some((mount, cause(release, process, &mount.path)?)))
}

fn is_misplaced_in(release: &ReleaseSpec, mount: &Mount) -> bool {
    misplaced(release).any(|(other, _)| other.path == mount.path)
}

fn has_temporary_home(release: &ReleaseSpec) -> bool {
    release.run_as.as_ref().is_some_and(|user| user.empty_home)
}

fn cause<'a>(release: &'a ReleaseSpec, process: &Process, path: &'a str) -> Option<Cause<'a>> {
    // The platform replaces neither the user nor the home of these.
    if process.has_own_image() || process.user.is_some() {
        return None;
    }
    let (config, user) = (release.app_image().config.as_ref()?, release.run_as.as_ref()?);
    let folder = Path::new(path);
    if user.uid != 0 && config.uid.unwrap_or(0) == 0 && is_in_root_home(path) {
        // Only root can enter the image's own /root, so setting `HOME` helps only if a volume replaces that folder.
        let is_open = process.volumes.iter().any(|mount| Path::new(&mount.path) == Path::new(ROOT_HOME));
        return (user.empty_home || !is_open).then_some(Cause::RootReplaced);
    }
    if user.empty_home && !process.env.contains_key("HOME") {
        let overlaps = |home: &&str| folder.starts_with(home) || Path::new(home).starts_with(folder);
        return config.home.as_deref().filter(overlaps).or_else(|| user_home(path)).map(Cause::HomeMoved);
    }
    let is_foreign = config.buildpacks && FOREIGN_FOLDERS.iter().any(|foreign| folder.starts_with(foreign));
    let is_in_command = process.command.iter().chain(&process.args).any(|word| names_path(word, path));
    (is_foreign && !is_in_command).then_some(Cause::AppMoved)
}

fn explain(app: &str, Mount { name, path, .. }: &Mount, cause: Cause<'_>) -> String {
    let (user, temporary) = (root::USER, root::HOME);
    match cause {
        Cause::RootReplaced => format!(
            "volume \"{name}\" at {path} stays empty, because the image runs as user {user} instead of root, and that \
             user has another home and cannot enter /root. Set `build.root: true` in shpyrd.yaml, have an \
             administrator run `{}`, and deploy again. Or, without root, mount the volume at /data and set \
             `HOME: /data` in `env`",
            root::consent(app)
        ),
        Cause::HomeMoved(home) => format!(
            "volume \"{name}\" at {path} does not get what the program writes to its home, because the image runs as \
             user {user} with the temporary home {temporary}. Set `HOME: {home}` in `env` of shpyrd.yaml, and deploy \
             again"
        ),
        Cause::AppMoved => format!(
            "volume \"{name}\" at {path} does not get what the app writes to its own folder, because buildpacks put \
             the app in {WORKSPACE}. Mount the volume below {WORKSPACE}, and deploy again. If the app does write to \
             {path}, name that path in any variable of `env`"
        ),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::api::RunAs;

    fn release(config: &Value, path: &str) -> ReleaseSpec {
        let image = crate::image::describe("one".into(), &json!({"config": config}), Vec::new());
        let processes =
            bko_base::json::from_value(&json!({"web": {"volumes": [{"name": "data", "path": path}]}})).unwrap();
        ReleaseSpec { run_as: root::unprivileged(&image), image, processes, ..ReleaseSpec::default() }
    }

    fn buildpacks() -> Value {
        json!({"User": "1000", "Labels": {"io.buildpacks.build.metadata": r#"{"processes":[{"type":"web"}]}"#}})
    }

    #[test]
    fn a_volume_in_a_folder_that_has_moved_is_refused_with_the_fix() {
        for (config, path, fix) in [
            (json!({}), "/root/.node-red", "`bko-install app allow-root --app shop`"),
            (json!({}), "//root/", "build.root: true"),
            (json!({"User": "root"}), "/root/data", "build.root: true"),
            (json!({"Env": ["HOME=/config"]}), "/config", "`HOME: /config`"),
            (json!({"Env": ["HOME=/data/home"]}), "/data", "`HOME: /data/home`"),
            (json!({}), "/home/node/.n8n", "`HOME: /home/node`"),
            (buildpacks(), "/opt/render/project/src/uploads", "below /workspace"),
            (buildpacks(), "/app/storage", "below /workspace"),
        ] {
            let problem = check("shop", &release(&config, path), None, &["/app/storage-old"]).unwrap_err();
            assert!(problem.message.contains(fix), "{problem}");
        }
    }

    #[test]
    fn a_volume_that_the_program_reaches_is_accepted() {
        for (config, path) in [
            (json!({}), "/rootfs"),
            (json!({}), "/run/home/.node-red"),
            (json!({}), "/home/node/app/data"),
            (json!({"Env": ["HOME=/"]}), "/data"),
            (json!({"User": "1000:1000", "Env": ["HOME=/root"]}), "/root/.node-red"),
            (json!({"User": "1000"}), "/home/node/.n8n"),
            (buildpacks(), "/workspace/uploads"),
            (buildpacks(), "/app/storage"),
        ] {
            assert_eq!(check("shop", &release(&config, path), None, &["sqlite:///app/storage/db"]), Ok(()), "{path}");
        }
        // User 1000 stands for an app that sets `HOME` itself.
        for (uid, path, is_accepted) in [(0, "/root/.a", true), (1000, "/root", true), (1000, "/root/.a", false)] {
            let new = ReleaseSpec { run_as: Some(RunAs { uid, ..RunAs::default() }), ..release(&json!({}), path) };
            assert_eq!(check("shop", &new, None, &[]).is_ok(), is_accepted, "{uid} {path}");
        }
    }

    #[test]
    #[expect(clippy::disallowed_fields, reason = "a fixture sets the image")]
    fn an_app_that_has_the_mount_already_goes_on_with_a_warning() {
        for (config, path, takes_new_image) in [
            (json!({}), "/root/.a", false),
            (json!({}), "/home/node", true),
            (buildpacks(), "/opt/render/project/src/uploads", true),
        ] {
            let old = release(&config, path);
            assert_eq!((check("shop", &old, Some(&old), &[]), warnings(&old).len()), (Ok(()), 1), "{path}");
            let mut new = old.clone();
            new.image.reference = "two".into();
            assert_eq!(check("shop", &new, Some(&old), &[]).is_ok(), takes_new_image, "{path}");
            assert!(check("shop", &old, Some(&release(&config, "/data")), &[]).is_err(), "{path}");
        }
    }
}
