//! The HTTP ports that only the host reaches, as for a proxy there. They stay private. Pure.
//!
//! `exposure: internal` closes the app's own host with its paths, but no site. So one service is made ready as `web`,
//! and a route that needs a site is lost.

use bko_apps_core::validate::WEB;
use serde_json::json;

use super::super::super::ports::USUAL;
use super::super::super::routes::on_host;
use super::super::super::service::Service;
use super::super::super::{hosts as named, nginx};
use super::super::member::{Kind, Member};
use super::super::variables::Variables;
use super::super::{File, development, ports};
use super::Host;
use crate::import::Plan;

fn is_app(service: &Service<'_>) -> bool {
    (service.is_proxy() || !service.is_tool()) && !development::is_monitor(service)
}

/// The hosts that the app would have if its local ports were public. There are none if it has a route or a public page.
pub(in crate::import::compose::stack) fn hosts<'s, 'a>(
    services: &[&'s Service<'a>],
    public: &[Host<'s, 'a>],
    variables: &mut Variables,
) -> Vec<Host<'s, 'a>> {
    let mut found = Vec::new();
    if !public.iter().any(|host| is_app(host.service)) && services.iter().all(|one| one.route.is_none()) {
        for service in services.iter().copied().filter(|one| is_app(one)) {
            let own = ports::local_for_http(service, variables);
            found.extend(own.iter().map(|port| Host::new(service, &port.from, Some(port.target))));
        }
    }
    found.sort_by_key(|host| (!host.service.is_proxy(), !host.port.is_some_and(|port| USUAL.contains(&port))));
    found
}

/// Code puts its static files into a folder of the host so that the proxy there serves them.
fn name_static_files(web: &Member<'_, '_>, plan: &mut Plan) {
    for mount in web.mounts.iter().filter(|_| !web.service.is_proxy()) {
        let is_static = mount.target.rsplit('/').next().is_some_and(|name| name.starts_with("static"));
        if is_static && matches!(&mount.kind, Kind::Volume { source, .. } if source.contains('/')) {
            plan.lose(&mount.from, "a proxy on the host seems to serve these files; let the app serve them itself");
        }
    }
}

/// Keeps the paths that the host's proxy has on the host of `web`, and names its other routes.
pub(in crate::import::compose::stack) fn write(
    file: &File<'_, '_>,
    members: &[Member<'_, '_>],
    local: &[Host<'_, '_>],
    variables: &mut Variables,
    plan: &mut Plan,
) {
    let mut all = Vec::new();
    for member in members {
        all.extend(ports::local_for_http(member.service, variables).into_iter().map(|port| (member, port)));
    }
    if all.is_empty() {
        return;
    }
    let sites = on_host::sites(file.folder);
    let web = members.iter().find(|member| member.process == WEB).map(|member| member.service);
    let own = local.iter().find(|host| web.is_some_and(|web| web.name == host.service.name));
    let is_own = |member: &Member<'_, '_>, target| own.is_some_and(|own| own.leads_to(member.service, Some(target)));
    let outer = all.iter().find(|(member, port)| is_own(member, port.target)).and_then(|(_, port)| port.published);
    let mut plain = sites.iter().filter_map(|site| site.forwards.as_deref());
    let paths = plain.find(|all| all.iter().any(|one| one.prefix.is_empty() && Some(one.port) == outer));
    let front = web.filter(|web| web.is_proxy()).map(|web| nginx::settings(web, file.folder, file.dotenv).join("\n"));
    let behind = named::in_text(front.as_deref().unwrap_or_default());
    for (member, port) in &all {
        let (from, target, process) = (&port.from, port.target, member.process.as_str());
        let leading = sites.iter().filter(|site| port.published.is_some_and(|it| site.ports.contains(&it)));
        let leading = Vec::from_iter(leading);
        if is_own(member, target) {
            name_static_files(member, plan);
            match leading.iter().find(|site| site.forwards.is_none()) {
                Some(site) => {
                    let advice =
                        "does more than to pass requests on; move its rules into the app before you publish it";
                    plan.lose(from, &format!("the proxy in {} {advice}", site.file));
                }
                None => from.remark(
                    "the app's own host leads here once you publish it, without the rules of a proxy on the host",
                ),
            }
            continue;
        }
        let to_it = paths.into_iter().flatten().filter(|one| Some(one.port) == port.published);
        let to_it = Vec::from_iter(to_it.filter(|one| !one.prefix.is_empty()));
        for forward in &to_it {
            let mut entry = json!({"path": forward.prefix, "port": target});
            if forward.strip {
                entry["strip"] = true.into();
            }
            plan.append(from, &["processes", process, "paths"], entry);
            from.remark(&format!("{} of the app's own host leads here once you publish it", forward.prefix));
        }
        let is_path = |site: &&on_host::Site| !to_it.is_empty() && outer.is_some_and(|it| site.ports.contains(&it));
        let may_have_route = to_it.is_empty()
            && !member.service.answers_to(&behind)
            && local.iter().any(|host| host.leads_to(member.service, Some(target)));
        let how = match leading.into_iter().find(|site| !is_path(site)) {
            Some(site) => format!("the proxy in {} leads", site.file),
            None if may_have_route => "a proxy on the host may lead".to_owned(),
            None => continue,
        };
        let advice = format!(
            "{how} to this port, which stays private; to publish it, give the process {process} `sites: {{{process}: \
             {{port: {target}}}}}`, which is public even with `exposure: internal`"
        );
        plan.lose(from, &advice);
    }
}
