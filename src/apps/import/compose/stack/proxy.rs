//! What a proxy that stays a process needs here: settings for plain HTTP, and the files of the code behind it. Pure.

use bko_apps_core::validate::WEB;
use bko_base::shell;
use serde_json::json;

use super::super::nginx;
use super::member::{Kind, Member, Mount};
use super::{File, builds, template};
use crate::import::{Plan, Volume, words};

/// Where the process that copies the code has the volume.
const COPY: &str = "/run/copy";

/// Covers a file of settings in the image of a proxy by a mounted copy, if that is to be changed.
pub(super) fn uncover(member: &mut Member<'_, '_>, file: &File<'_, '_>, is_changed: impl Fn(&str) -> bool) {
    let build = member.service.build.as_ref().filter(|_| member.service.is_proxy());
    for (target, text) in build.map(|build| build.settings(file.folder)).unwrap_or_default() {
        let is_mounted = member.mounts.iter().any(|mount| mount.target == target && mount.text().is_some());
        if !is_mounted && is_changed(&text) {
            let kind = Kind::File { text: template::literal(&text), path: None };
            member.mounts.push(Mount { from: member.service.node.clone(), target, kind });
        }
    }
}

/// Puts the copy of a Caddyfile in its place.
fn replace_caddyfile(member: &mut Member<'_, '_>, target: &str, new: &str, plan: &mut Plan) {
    let (node, text) = (&member.service.node, template::literal(new));
    let remark = "the edge proxy handles TLS and host names, so shpyrd.yaml has a copy of the Caddyfile for any host";
    match member.mounts.iter_mut().find(|mount| mount.target == target) {
        Some(mount) if mount.text().is_some_and(|old| template::plain(old).is_some()) => mount.set_text(text),
        None if member.service.is_built() => {
            let kind = Kind::File { text, path: None };
            member.mounts.push(Mount { from: node.clone(), target: target.to_owned(), kind });
        }
        _ => return plan.lose(node, "the edge proxy handles TLS, so make the Caddyfile serve every host on port 80"),
    }
    node.remark(remark);
}

/// Rewrites the settings of an nginx or a Caddy that ends TLS, and drops the mounts of its certificates.
pub(super) fn remove_tls(member: &mut Member<'_, '_>, file: &File<'_, '_>, plan: &mut Plan) {
    if let Some((target, plain)) = &member.service.proxied.plain_caddyfile {
        replace_caddyfile(member, target, &plain.text, plan);
        return drop_certificates(member, &plain.files);
    }
    if !nginx::can_lose_tls(member.service, file.folder, file.dotenv) {
        return;
    }
    uncover(member, file, |text| nginx::without_tls(text).is_some());
    let mut files = Vec::new();
    for mount in &mut member.mounts {
        let text = mount.text().and_then(|text| template::plain(text));
        let Some(plain) = text.as_deref().and_then(nginx::without_tls) else { continue };
        mount.from.remark("the edge proxy handles TLS, so shpyrd.yaml has a copy of these settings for plain HTTP");
        mount.set_text(template::literal(&plain.text));
        files.extend(plain.files);
    }
    drop_certificates(member, &files);
}

fn drop_certificates(member: &mut Member<'_, '_>, files: &[String]) {
    let is_settings = |mount: &&Mount<'_>| {
        mount.target.ends_with("/Caddyfile") || mount.text().is_some_and(|text| text.contains("listen "))
    };
    let settings = Vec::from_iter(member.mounts.iter().filter(is_settings));
    let settings = Vec::from_iter(settings.iter().map(|mount| mount.from.origin()));
    let has_certificate = |mount: &&Mount<'_>| {
        let is_read = |path: &String| {
            path.strip_prefix(&mount.target).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        !mount.target.is_empty() && (files.iter().any(is_read) || mount.target.ends_with("/certbot"))
    };
    let unused = Vec::from_iter(member.mounts.iter().filter(has_certificate).map(|mount| mount.from.origin()));
    for mount in &mut member.mounts {
        if unused.contains(&mount.from.origin()) && !settings.contains(&mount.from.origin()) {
            mount.kind = Kind::Needless("the edge proxy gets the certificates");
        }
    }
}

/// Writes out the variables with which nginx makes Docker's resolver look up a service.
pub(super) fn remove_resolver(members: &mut [Member<'_, '_>], file: &File<'_, '_>, plan: &mut Plan) {
    let services = Vec::from_iter(members.iter().map(|member| member.service));
    for member in members.iter_mut().filter(|member| member.service.is_proxy()) {
        if !nginx::settings(member.service, file.folder, file.dotenv).iter().any(|text| text.contains("127.0.0.11")) {
            continue;
        }
        uncover(member, file, |text| nginx::without_variables(text).is_some());
        for mount in &mut member.mounts {
            let text = mount.text().and_then(|text| template::plain(text));
            let Some((fixed, hosts)) = text.as_deref().and_then(nginx::without_variables) else { continue };
            let is_known = |host: &&String| {
                services.iter().any(|one| one.answers_to(&[host.as_str()]))
                    || fixed.contains(&format!("upstream {host} "))
            };
            if let Some(host) = hosts.iter().find(|host| !is_known(host)) {
                let advice =
                    format!("nginx asks Docker's resolver for {host}, which does not run here; remove that location");
                plan.lose(&mount.from, &advice);
                continue;
            }
            mount.from.remark("shpyrd.yaml has a copy of these settings, which names the processes without variables");
            mount.set_text(template::literal(&fixed));
        }
    }
}

/// Gives a proxy the folders of code that it mounts. A process with the image that has them copies each into a volume,
/// and runs again with every new image. A volume that is only filled would keep the first release's files.
pub(super) fn write_copies(member: &Member<'_, '_>, members: &[Member<'_, '_>], file: &File<'_, '_>, plan: &mut Plan) {
    for Mount { from, target, kind } in &member.mounts {
        let Kind::Copied { service, path } = kind else { continue };
        let Some(owner) = members.iter().find(|other| other.service.name == *service) else {
            plan.lose(from, &format!("these files are in the image of {service}, which does not run here"));
            continue;
        };
        let identity = format!("{service}:{path}");
        let name = format!("{}-files", if owner.process == WEB { service } else { &owner.process });
        let process = plan.short_name("process", &identity, &name);
        let copier = Member { process: process.clone(), ..owner.without_settings() };
        builds::write(&copier, members, file, plan);
        let folder = shell::quote(path);
        // Folders stay, since the proxy may have mounts at them.
        let script = format!(
            "cp -RPf {folder}/. {COPY} && cd {COPY} && find . ! -type d | while IFS= read -r name; do \
             [ -e {folder}/\"$name\" ] || [ -L {folder}/\"$name\" ] || rm -f \"$name\"; done"
        );
        plan.put(
            from,
            &["processes", &process],
            json!({"command": words::literal(&words::in_shell(&script)), "once": true}),
        );
        let volume = Volume { identity: &identity, name: &name, size: None };
        plan.mount(from, &process, &volume, json!({"path": COPY, "fill": false}), false);
        plan.mount(from, &member.process, &volume, json!({"path": target, "fill": false}), false);
        plan.append(from, &["processes", &member.process, "after"], process.as_str());
        from.remark(&format!(
            "the process {process} copies these files from the image of {service} for each new image"
        ));
    }
}
