//! What in a Compose file only serves development: tools, published ports of servers, and commands that reload. Pure.

use super::super::build::Build;
use super::super::interpolation::Dotenv;
use super::super::jobs::{self, Role};
use super::super::service::Service;
use super::member::Member;
use super::{coolify, databases, known_secrets, storage};
use crate::import::{Folder, Node, words};

/// The last parts of the names of images, and why each is left out.
const TOOLS: [(&str, &str); 4] = [
    (
        "mailhog mailpit maildev mailcatcher smtp4dev inbucket mailcrab papercut",
        "this service catches email in development; set up an email provider",
    ),
    (
        "adminer pgadmin pgadmin4 pgweb phpmyadmin mongo-express redis-commander redisinsight redis-insight cloudbeaver \
         kafka-ui kafdrop",
        "this tool is for developers, and would open the app's data; `bko-install app tunnel` connects your own client",
    ),
    (
        "certbot acme-companion letsencrypt-nginx-proxy-companion watchtower autoheal",
        "the platform gets the certificates, and deploys and restarts the app",
    ),
    ("stripe-cli ngrok", "this tool only serves development"),
];
/// Servers that only the app talks to, beside the databases.
const BACKING: &str = "rabbitmq kafka cp-kafka zookeeper cp-zookeeper redpanda nats activemq meilisearch typesense solr \
                       qdrant weaviate chroma pgbouncer kibana opensearch-dashboards ollama gotenberg";
/// The servers that collect metrics, logs and traces. They have no login.
const COLLECTORS: &str = "prometheus alertmanager pushgateway loki promtail tempo mimir alloy victoria-metrics cadvisor \
                          zipkin";
/// Own code whose name ends with one of these words is run by a person or by CI.
const BY_HAND: &str = "test tests e2e playwright cypress lint storybook shell console makemigrations";
/// The ports of debuggers, of live reloading, and of the servers of Angular and Vite.
const DEBUG_PORTS: [u16; 12] = [1234, 2345, 4200, 5005, 5173, 5678, 9003, 9229, 9230, 24678, 35729, 40000];
/// The words that start a server for development.
const SERVERS: &str = "run dev,yarn dev,pnpm dev,bun dev,start:dev,start:debug,start:watch,next dev,nuxt dev,astro dev,\
                       ng serve,webpack serve,vite --host,nodemon,ts-node-dev,runserver,runserver_plus,flask run,\
                       fastapi dev,artisan serve,dotnet watch,air";

pub(super) const SERVER_ADVICE: &str =
    "starts a server for development, which is slow and may show errors to visitors; replace it";
/// The commands that only keep a container open for a developer's shell.
const IDLE: [&str; 6] =
    ["tail -f /dev/null", "sleep infinity", "sleep inf", "while true do sleep done", "while sleep do done", ""];

/// Whether a command starts nothing but a shell or an endless wait.
pub(super) fn is_idle(line: &str) -> bool {
    let all = line.split([' ', '"', ',', '[', ']', ';', ':', '\n', '\'']).map(|word| word.trim_start_matches("/bin/"));
    let is_filler = |word: &str| ["", "sh", "bash", "-c", "exec"].contains(&word) || word.parse::<u32>().is_ok();
    let rest = Vec::from_iter(all.filter(|word| !is_filler(word))).join(" ").to_ascii_lowercase();
    IDLE.contains(&rest.as_str()) && (!rest.is_empty() || line.contains("sh"))
}

fn is_among(names: &str, word: &str) -> bool {
    names.split_whitespace().any(|name| name == word)
}

fn is_collector(service: &Service<'_>) -> bool {
    let program = service.program().0;
    is_among(COLLECTORS, program) || program.ends_with("exporter") || service.image.contains("jaegertracing/")
}

pub(super) fn is_monitor(service: &Service<'_>) -> bool {
    is_collector(service) || service.program().0.starts_with("grafana")
}

/// Why it is a tool for developers. A team may build one itself, and then often calls its service like it.
fn tool(service: &Service<'_>) -> Option<&'static str> {
    let is_it =
        |names: &str| is_among(names, service.program().0) || (service.is_built() && is_among(names, &service.name));
    TOOLS.iter().find(|(names, _)| is_it(names)).map(|(_, why)| *why)
}

fn is_by_hand(service: &Service<'_>, all: &[Service<'_>], dotenv: &Dotenv) -> bool {
    let name = service.name.to_ascii_lowercase();
    if !service.is_built() {
        let is_for_tests = databases::is_database(service) && name.split(['-', '_']).any(|word| word == "test");
        return is_for_tests && !is_used(service, all);
    }
    let is_kept_up =
        service.keys.get("restart").nodes().any(|it| it.peek() == "always" || it.peek() == "unless-stopped");
    // A `console` with a port is the app's own page.
    let is_page = name.ends_with("console") && (service.route.is_some() || service.keys.get("ports").exists());
    let is_named =
        name.rsplit(['-', '_']).next().is_some_and(|last| is_among(BY_HAND, last)) && !is_kept_up && !is_page;
    let is_undoing = jobs::is_named_migration(service) && jobs::role(service, all, dotenv) == Role::Task;
    (is_named || is_undoing) && !is_used(service, all) && !jobs::is_off(service, dotenv)
}

fn is_used(service: &Service<'_>, all: &[Service<'_>]) -> bool {
    all.iter().any(|other| other.name != service.name && other.uses(service))
}

/// Marks the services that are left out, and those whose ports stay private.
pub(in crate::import::compose) fn mark(all: &mut [Service<'_>], top: &Node<'_>, folder: &Folder<'_>, dotenv: &Dotenv) {
    if coolify::has_header(top) || folder.is_file(&folder.beside("template.toml")) {
        return known_secrets::withhold(all, folder, dotenv);
    }
    let has_own_code = all.iter().any(Service::is_built);
    let by_hand = Vec::from_iter(all.iter().map(|service| is_by_hand(service, all, dotenv)));
    let is_app =
        |(one, by_hand): (&Service<'_>, &bool)| !by_hand && tool(one).is_none() && (one.is_built() || !one.is_tool());
    let has_app =
        all.iter().zip(&by_hand).any(is_app) || (all.iter().any(|one| one.addon.is_some()) && !folder.is_standalone);
    for (index, is_by_hand) in by_hand.into_iter().enumerate() {
        let service = &all[index];
        let is_backing = match databases::is_database(service) {
            true => has_own_code || is_used(service, all),
            false => {
                has_own_code && (is_among(BACKING, service.program().0) || service.is_store() || is_collector(service))
            }
        };
        // A proxy does not start without a server that its settings name, and a template's route is meant.
        let is_wanted = service.route.is_some() && service.proxied.routes.is_empty();
        let tool = tool(service).filter(|_| !is_wanted);
        let may_go = has_app && folder.service != Some(service.name.as_str());
        let task = is_by_hand.then_some("a person or CI runs this service; `bko-install app run` runs a command once");
        let serves_browsers =
            storage::has_secret_password(service) && storage::browser_variable(service, all, dotenv).is_some();
        let service = &mut all[index];
        service.serves_browsers = serves_browsers;
        service.is_backing = is_backing;
        service.left_out = tool.or(task).filter(|_| may_go);
        if tool.is_some() {
            service.is_isolated = true;
            service.route = None;
            service.proxied.routes.clear();
        }
    }
    known_secrets::withhold(all, folder, dotenv);
}

/// Why a published port of a service only serves development.
pub(super) fn port(service: &Service<'_>, target: u16) -> Option<&'static str> {
    if service.is_backing && !(service.serves_browsers && Some(target) == service.s3_port()) {
        return Some("this port is published for development; the app's processes reach the server by its name");
    }
    let has_other = service.keys.get("ports").items().len() > 1 || [9229, 9230].contains(&target);
    let is_served = service.build.as_ref()?.port() == Some(target);
    // A server for development has the app's only page, unless a stage for production replaces it.
    let is_page = [4200, 5173].contains(&target) && !service.is_proxy();
    let has_other = has_other && !is_page;
    (DEBUG_PORTS.contains(&target) && has_other && !is_served)
        .then_some("this is the port of a debugger or of live reloading")
}

/// The port in the container. The image for production may listen on another one than that for development.
pub(super) fn served_port(service: &Service<'_>, target: u16) -> u16 {
    let Some(build) =
        service.build.as_ref().filter(|build| build.replaces.is_some() && port(service, target).is_none())
    else {
        return target;
    };
    let is_exposed = build.stage.as_ref().is_some_and(|stage| stage.ports.contains(&target));
    let is_told = service.environment.find(&["PORT"]) == Some(target.to_string().as_str()) && !service.is_proxy();
    let own = service.keys.get("command").nodes().last().map(|command| command.peek().to_string());
    let keeps_command = own.is_some_and(|line| !is_server(&line) && !is_idle(&line));
    build.port().filter(|_| !is_exposed && !is_told && !keeps_command).unwrap_or(target)
}

pub(super) fn is_server(line: &str) -> bool {
    let words = line.split([' ', '"', ',', '[', ']', ';', '\n', '\'']).filter(|word| !word.is_empty());
    let line = format!(" {} ", Vec::from_iter(words).join(" "));
    SERVERS.split(',').any(|server| line.contains(&format!(" {server} ")))
}

/// Whether the image's command is a script such as `./start.sh` that the Dockerfile neither copies nor creates.
fn lacks_start_script(build: &Build, folder: &Folder<'_>) -> bool {
    let Some(stage) = &build.stage else { return false };
    let script = stage.command.split(' ').next().and_then(|program| program.strip_prefix("./"));
    let Some(script) = script.filter(|script| script.ends_with(".sh")) else { return false };
    let dockerfile = folder.mounted_text(&build.path(&build.dockerfile)).unwrap_or_default();
    let is_copied = |source: &str| source.contains('*') || folder.is_file(&build.path(&format!("./{source}/{script}")));
    dockerfile.matches(script).count() == 1 && !stage.copies.iter().any(|copied| is_copied(&copied.source))
}

/// Takes reloading and servers for development out of the command of own code, or says that they stay.
pub(super) fn settle_command(member: &mut Member<'_, '_>, folder: &Folder<'_>) {
    let Some(build) = &member.service.build else { return };
    let (entrypoint, default) =
        build.stage.as_ref().map_or(("", ""), |it| (it.entrypoint.as_str(), it.command.as_str()));
    let is_image_for_development = is_server(entrypoint) || is_server(default) || default.contains("--reload");
    let Some(command) = &mut member.command else {
        if member.entrypoint.is_none() && is_image_for_development {
            member.service.node.remark(&format!("the command of its Dockerfile {SERVER_ADVICE}"));
        }
        return;
    };
    let line = command.words.join(" ");
    let listens = member.service.route.is_some() || member.service.keys.get("ports").exists();
    if is_idle(&line) && listens && member.entrypoint.is_none() && !default.is_empty() && !is_idle(default) {
        command.from.needless("this keeps the container open for a developer, so the image's own command runs instead");
        member.command = None;
        settle_command(member, folder);
    } else if is_server(&line) {
        let is_same_port = words::port(&command.words).is_none_or(|port| build.port() == Some(port));
        // The line may also migrate, and a worker may share the image of a server.
        let is_alone = !line.contains(['&', ';', '\n']) && member.entrypoint.is_none();
        let is_like_default = !default.is_empty() && is_same_port && is_alone && !lacks_start_script(build, folder);
        let is_worker = line.contains("worker") || member.service.name.contains("worker");
        if is_image_for_development || is_worker || !(build.replaces.is_some() || is_like_default) {
            return command.from.remark(&format!("this {SERVER_ADVICE}"));
        } else if is_alone {
            command.from.needless("this starts a server for development, so the image's own command runs instead");
        } else {
            command.from.leave(
                "this starts a server for development, so the image's own command runs instead; put its other steps \
                 into `release`",
            );
        }
        member.command = None;
    } else if line.split_whitespace().any(|word| word == "--reload") {
        command.words.retain(|word| word != "--reload");
        for word in &mut command.words {
            let parts = word.split_inclusive(char::is_whitespace);
            // A line break after the flag still ends its command.
            *word = parts
                .map(|part| part.strip_prefix("--reload").filter(|rest| rest.trim().is_empty()).unwrap_or(part))
                .collect();
        }
        command.from.remark("--reload is left out, since the code does not change while it runs");
    }
}
