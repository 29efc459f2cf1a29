//! Compose only displays a health check that no service waits for, so it may always have failed. Here it would keep
//! all requests away. Pure.

use super::super::nginx;
use super::super::service::Service;
use super::member::Member;
use super::{File, template};

fn is_awaited(service: &Service<'_>, file: &File<'_, '_>) -> bool {
    file.all.iter().any(|other| {
        let condition = other.keys.get("depends_on").get(&service.name).get("condition");
        condition.nodes().last().is_some_and(|one| one.peek() == "service_healthy")
    })
}

/// Whether its Dockerfile begins with an image without this program, and does not install it.
fn lacks(service: &Service<'_>, tool: &str) -> bool {
    let (Some(build), (program, tag)) = (&service.build, service.program()) else { return false };
    let is_small = match program {
        "node" | "python" | "ruby" | "bun" => tag.contains("slim") || (tag.contains("alpine") && tool == "curl"),
        "aspnet" | "alpine" => tool == "curl" || !service.image.contains("alpine"),
        "debian" | "ubuntu" => true,
        _ => false,
    };
    is_small && !build.text.contains(tool)
}

fn fault(service: &Service<'_>, line: &str, file: &File<'_, '_>) -> Option<String> {
    let words = Vec::from_iter(line.split([' ', '"', '\'', ';']));
    let tools = Vec::from_iter(["curl", "wget"].into_iter().filter(|tool| words.contains(tool)));
    let [tool] = tools[..] else { return None };
    if lacks(service, tool) {
        return Some(format!("its image seems to lack {tool}"));
    }
    service.program().0.starts_with("nginx").then_some(())?;
    let settings = nginx::settings(service, file.folder, file.dotenv).join("\n");
    let url = words.iter().find(|word| word.contains("localhost") || word.contains("127.0.0.1"))?;
    let path = url.trim_start_matches("http://").split_once('/').map_or("", |(_, path)| path);
    let is_passed_on = settings.contains("_pass") && !settings.contains("try_files");
    let first = path.split(['/', '?']).next().unwrap_or_default();
    if is_passed_on && !first.is_empty() && !settings.contains(&format!("/{first}")) {
        return Some("the settings of nginx have no location for its path".into());
    }
    // BusyBox takes localhost for ::1.
    let asks_ipv6 = tool == "wget" && url.contains("localhost") && service.image.contains("alpine");
    (asks_ipv6 && settings.contains("listen") && !settings.contains("[::]"))
        .then(|| "it asks over IPv6, on which nginx does not listen".into())
}

/// Why the check of a member is left out.
pub(super) fn doubt(member: &Member<'_, '_>, file: &File<'_, '_>) -> Option<String> {
    let line = template::with_defaults(&member.check.as_ref()?.words.join(" "));
    let fault = fault(member.service, &line, file).filter(|_| !is_awaited(member.service, file))?;
    Some(format!("no service waits for this check, and {fault}; the process gets the default check instead"))
}
