//! As whom the services run → `build.root`, and `HOME` where another user would have another home. Pure.

use bko_apps_core::mounts;

use super::super::{Node, Plan};
use super::interpolation::Dotenv;
use super::service::Service;

/// With one of these variables, an image starts as root, prepares its folders and then becomes that user.
const USER_VARIABLES: [&str; 3] = ["PUID", "USERMAP_UID", "USER_UID"];

/// A service that has become a process.
pub(super) struct Carried<'s, 'a> {
    pub(super) service: &'s Service<'a>,
    /// The paths of its volumes.
    pub(super) mounts: Vec<(Node<'a>, String)>,
}

/// Its key `user`, and whether that names root.
fn user<'a>(service: &Service<'a>, dotenv: &Dotenv) -> Option<(Node<'a>, bool)> {
    let from = service.keys.get("user").last()?;
    let name = dotenv.expand(&from.text()?).template;
    (!name.is_empty()).then(|| (from, matches!(name.split(':').next(), Some("root" | "0"))))
}

/// All processes of an app have one user. The first of them is `web`, which gets no root if it names another user.
pub(super) fn read(processes: &[Carried<'_, '_>], dotenv: &Dotenv, plan: &mut Plan) {
    let refuses_root = matches!(processes.first().and_then(|web| user(web.service, dotenv)), Some((_, false)));
    for process in processes {
        match user(process.service, dotenv) {
            Some((from, true)) if refuses_root => {
                from.leave("all processes run as the same user, and web does not run as root")
            }
            Some((from, true)) => plan.root(&from, "it runs as root"),
            Some((from, false)) if process.service.is_built() => {
                from.leave("set the user in the Dockerfile, with USER")
            }
            Some((from, false)) => from.leave("it runs as the image's USER, or as user 1000 if the image has none"),
            None if refuses_root => {}
            None => implied_root(process, plan),
        }
    }
    if processes.iter().any(|process| process.service.environment.find(&["HOME"]).is_some()) {
        return;
    }
    for Carried { service, mounts } in processes {
        let may_change_user = user(service, dotenv).map_or(plan.has_root(), |(_, is_root)| !is_root);
        let home = mounts.iter().find_map(|(from, path)| Some((from, mounts::user_home(path)?)));
        if let Some((from, home)) = home.filter(|_| may_change_user) {
            plan.set(from, &["env", "HOME"], home);
            from.remark(&format!(
                "the process may run as another user here, so HOME is set to {home}, where this volume is mounted"
            ));
        }
    }
}

fn implied_root(Carried { service, mounts }: &Carried<'_, '_>, plan: &mut Plan) {
    let variable = USER_VARIABLES.iter().find_map(|name| Some((name, service.environment.entries.get(*name)?)));
    if let Some((name, entry)) = variable.filter(|_| !service.image.contains("rootless")) {
        plan.root(&entry.from, &format!("an image that reads {name} starts as root"));
    } else if service.image.split('/').any(|part| part == "linuxserver") {
        plan.root(&service.node, "the images of LinuxServer start as root");
    }
    for (from, path) in mounts {
        plan.root_for_volume(from, path);
    }
}
