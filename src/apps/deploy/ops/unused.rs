//! The config vars that reach no process, because a process with its own image gets only its `env`. Shell.

use std::collections::BTreeSet;

use bko_apps_core::api::{App, AppSpec, ReleaseSpec};
use bko_apps_core::template;

use crate::ops::context::Context;

/// Warns of the config vars among `names` that no process gets. A release that cannot be read causes no warning.
pub(crate) async fn warn(ctx: &Context, app: &App, names: &[&str]) {
    if names.is_empty() || !app.spec.lacks_app_image() {
        return;
    }
    let Ok(running) = ctx.release(app.status.as_ref().and_then(|status| status.target_release)).await else { return };
    if let Some(text) = warning(&app.spec, running.as_ref().map(|release| &release.spec), names) {
        ctx.warn(text);
    }
}

fn warning(spec: &AppSpec, running: Option<&ReleaseSpec>, names: &[&str]) -> Option<String> {
    let used = used_variables(spec, running)?;
    let unused = Vec::from_iter(names.iter().copied().filter(|name| !used.contains(*name)));
    let first = unused.first()?;
    Some(format!(
        "no process uses {}: a process with its own image gets only the variables of its `env`; to pass one on, add \
         `{first}: \"${{{first}}}\"` to the process's `env` in shpyrd.yaml, and deploy",
        unused.join(", ")
    ))
}

/// The app's variables that reach a process, directly or as a part of another variable. `None` if all of them do.
/// The `running` release counts too, because after a rollback its processes are not those of the spec.
fn used_variables(spec: &AppSpec, running: Option<&ReleaseSpec>) -> Option<BTreeSet<String>> {
    if !spec.lacks_app_image() || running.is_some_and(|release| !release.has_only_process_images()) {
        return None;
    }
    let builds = spec.processes.values().filter_map(|process| process.build.as_ref());
    let mut used = BTreeSet::from_iter(builds.flat_map(|build| build.settings.secrets.iter().cloned()));
    for process in spec.processes.values().chain(running.into_iter().flat_map(|release| release.processes.values())) {
        let files = process.files.iter().filter(|file| file.expand).map(|file| &file.content);
        used.extend(process.env.values().chain(files).flat_map(|text| template::names(text)));
    }
    // A `from` cannot name another `from`, and no token is signed with a token, so one step of each is enough.
    let mut parts = Vec::new();
    for name in &used {
        let of_spec = spec.config.get(name).and_then(|need| need.from.as_ref());
        let of_release = running.and_then(|release| release.default_env.from.get(name));
        parts.extend(of_spec.into_iter().chain(of_release).flat_map(|from| template::names(from)));
    }
    used.extend(parts);
    let tokens = used.iter().filter_map(|name| spec.config.get(name)?.token.as_ref());
    let keys = Vec::from_iter(tokens.map(|token| token.signed_with.clone()));
    used.extend(keys);
    Some(used)
}

#[cfg(test)]
mod tests {
    use bko_base::json::from_value;
    use serde_json::{Value, json};

    use super::*;

    fn stack() -> AppSpec {
        let env = json!({"DB": "${URL}", "MODE": "${LEVEL:-${FALLBACK}}", "DEBUG": "0"});
        let files = json!([
            {"path": "/a", "content": "${IN_FILE}", "expand": true},
            {"path": "/b", "content": "${LITERAL}"},
        ]);
        let config = json!({
            "URL": {"from": "db://${TOKEN}@db"},
            "TOKEN": {"generate": true, "token": {"signedWith": "KEY"}},
            "SPARE": {"from": "${SPARE_PART}"},
        });
        let processes = json!({"web": {"image": "nginx", "files": files}, "php": {"image": "php", "env": env}});
        from_value(&json!({"processes": processes, "config": config})).unwrap()
    }

    #[test]
    fn only_variables_that_reach_no_process_of_a_stack_are_named() {
        assert_eq!(warning(&stack(), None, &["URL", "TOKEN", "KEY", "LEVEL", "FALLBACK", "IN_FILE"]), None);
        let text = warning(&stack(), None, &["DEBUG", "LEVEL", "LITERAL", "SPARE_PART"]).unwrap();
        assert!(text.starts_with("no process uses DEBUG, LITERAL, SPARE_PART: "), "{text}");
        assert!(text.contains(r#"add `DEBUG: "${DEBUG}"` to"#), "{text}");
    }

    #[test]
    fn a_process_without_its_own_image_gets_every_variable() {
        let mut mixed = stack();
        mixed.processes.insert("worker".into(), from_value(&json!({})).unwrap());
        assert_eq!([&mixed, &AppSpec::default()].map(|spec| warning(spec, None, &["DEBUG"])), [None, None]);
    }

    #[test]
    fn the_processes_that_a_rollback_has_brought_back_count() {
        let warns = |web: Value| {
            let processes = from_value(&json!({"web": web})).unwrap();
            let running = ReleaseSpec { processes, ..ReleaseSpec::default() };
            warning(&stack(), Some(&running), &["OLD"]).is_some()
        };
        assert!(warns(json!({"image": "nginx"})));
        assert!(!warns(json!({"image": "nginx", "env": {"A": "${OLD}"}})));
        assert!(!warns(json!({})));
    }
}
