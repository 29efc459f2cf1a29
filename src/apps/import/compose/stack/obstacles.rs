//! What keeps a stack from working although each of its keys is carried over. Pure.

use super::super::service::Service;
use super::super::{jobs, local_images};
use super::member::{Kind, Member};
use super::public::Host;
use super::{File, arguments, development, storage, template};
use crate::import::Plan;

/// The servers for development that answer only for `localhost`.
const LOCAL_SERVERS: [&str; 5] = ["vite", "ng serve", "webpack serve", "webpack-dev-server", "astro dev"];

fn below(folder: &str, name: &str) -> String {
    if folder == "." { name.to_owned() } else { format!("{folder}/{name}") }
}

/// Angular's settings for production, if they send browsers to their own machine.
fn local_settings(service: &Service<'_>, file: &File<'_, '_>) -> Option<String> {
    let build = service.build.as_ref()?;
    let (root, dockerfile) = (build.package_folder(file.folder), &build.text);
    // A step such as `npm run build:docker` or `ng build --configuration=docker` chooses other settings.
    let steps = dockerfile.lines().filter(|line| line.starts_with("RUN")).filter_map(|line| line.split_once("build"));
    let chosen = steps.flat_map(|(_, rest)| rest.split(|letter: char| !letter.is_ascii_alphanumeric()));
    let ends = chosen.chain(["prod", "production"]).map(|name| format!(".{name}")).chain([String::new()]);
    let mut paths = ends.map(|end| below(&root, &format!("src/environments/environment{end}.ts")));
    let (text, path) = paths.find_map(|path| Some((file.folder.mounted_text(&path)?, path)))?;
    let is_local = |line: &str| line.split_once("://localhost").is_some_and(|(start, _)| !start.contains(['/', '*']));
    text.lines().any(|line| is_local(line) && !line.contains(['|', '?'])).then_some(path)
}

/// The commands that start a built member, with the scripts of its repository that those run.
pub(super) fn start_lines(member: &Member<'_, '_>, file: &File<'_, '_>) -> Vec<String> {
    let Some((build, stage)) = member.service.build.as_ref().and_then(|it| Some((it, it.stage.as_ref()?))) else {
        return Vec::new();
    };
    let own = [&member.entrypoint, &member.command].map(|it| it.as_ref().map(|it| it.words.join(" ")));
    let mut lines = match own {
        [Some(entrypoint), command] => vec![entrypoint, command.unwrap_or_default()],
        [None, command] => vec![stage.entrypoint.clone(), command.unwrap_or_else(|| stage.command.clone())],
    };
    let (line, root) = (lines.join(" "), build.package_folder(file.folder));
    for word in line.split_whitespace().filter(|word| word.ends_with(".sh")).take(4) {
        let name = word.rsplit('/').next().unwrap_or(word);
        let copied = stage.copies.iter().map(|it| it.source.as_str()).filter(|source| source.ends_with(name));
        let text = copied.chain([word, name]).find_map(|path| file.folder.mounted_text(&build.path(path)));
        // A script that asks for the mode starts another server in production.
        let text = text.filter(|text| !text.to_ascii_lowercase().contains("prod")).unwrap_or_default();
        let is_command = |line: &&str| !line.starts_with('#') && !line.starts_with("echo");
        lines.extend(text.lines().map(str::trim).filter(is_command).map(str::to_owned));
    }
    let package = file.folder.mounted_text(&below(&root, "package.json")).unwrap_or_default();
    let package = serde_json::from_str::<serde_json::Value>(&package).unwrap_or_default();
    let all = lines.join(" ");
    let words = Vec::from_iter(all.split([' ', '"', '\'', ';']));
    let called = words.windows(2).filter(|pair| ["run", "npm", "yarn", "pnpm", "bun"].contains(&pair[0]));
    lines.extend(called.filter_map(|pair| package["scripts"][pair[1]].as_str()).map(str::to_owned));
    lines
}

fn answers_only_locally(service: &Service<'_>, lines: &[String], file: &File<'_, '_>) -> bool {
    let starts_one = |step: &str| {
        let step = format!(" {step} ");
        LOCAL_SERVERS.iter().any(|server| step.contains(&format!(" {server} "))) && !step.contains(" build")
    };
    let settings = "vite.config.ts vite.config.js vite.config.mjs vite.config.mts angular.json webpack.config.js";
    let root = service.build.as_ref().map(|build| build.package_folder(file.folder)).unwrap_or_default();
    let mut paths = settings.split(' ').map(|name| below(&root, name));
    lines.iter().flat_map(|line| line.split(['&', ';'])).any(starts_one)
        && !lines.iter().any(|line| line.contains("allowed-hosts") || line.contains("disable-host-check"))
        && !paths.any(|path| file.folder.has_text(&path, "allowedHosts"))
}

/// Whether it starts Rails, whose default environment is that for development, and nothing chooses another.
fn has_default_rails_environment(member: &Member<'_, '_>, lines: &[String]) -> bool {
    let line = format!("{} ", lines.join(" "));
    let dockerfile = member.service.build.as_ref().map_or("", |build| build.text.as_str());
    let is_set = |name: &&str| member.env.contains_key(*name) || dockerfile.contains(*name) || line.contains(*name);
    (line.contains("rails s ") || line.contains("rails server "))
        && !line.contains("production")
        && !["RAILS_ENV", "RACK_ENV"].iter().any(is_set)
}

/// A variable for the pages that only the example of their `.env` has, with an address on the developer's machine.
fn unset_page_address(member: &Member<'_, '_>, file: &File<'_, '_>) -> Option<String> {
    let build = member.service.build.as_ref()?;
    let root = build.package_folder(file.folder);
    let text = |name: &str| file.folder.mounted_text(&below(&root, name)).unwrap_or_default();
    let (example, set) = (text(".env.example"), text(".env") + &text(".env.production"));
    let local = example.lines().filter(|line| line.contains("://localhost")).filter_map(|line| line.split_once('='));
    let has = |one: &Service<'_>, name: &str| {
        one.environment.entries.contains_key(name) || one.build.iter().any(|build| build.text.contains(name))
    };
    let is_unset = |name: &&str| {
        !set.contains(*name) && !member.env.contains_key(*name) && !file.all.iter().any(|one| has(one, name))
    };
    let mut names = local.map(|(name, _)| name).filter(|name| arguments::is_public(name));
    names.find(is_unset).filter(|_| !text("package.json").is_empty()).map(str::to_owned)
}

/// Reports the settings with which own code starts, but not as its Compose project intends.
fn name_settings(member: &Member<'_, '_>, file: &File<'_, '_>, plan: &mut Plan) {
    let service = member.service;
    if let Some(name) = unset_page_address(member, file) {
        let advice =
            format!("nothing sets {name}, which is a local address in .env.example; give it to the pages' build");
        plan.lose(&service.node, &advice);
    }
    let caches_settings = |line: &str| line.contains("artisan config:cache") && !line.trim_start().starts_with('#');
    let is_cached = service.build.iter().any(|build| {
        build.text.lines().any(caches_settings) && build.stage.as_ref().is_some_and(|it| it.entrypoint.is_empty())
    });
    if is_cached && !start_lines(member, file).iter().any(|line| line.contains("config:") || line.contains(".sh")) {
        let advice =
            "its Dockerfile runs `config:cache`, so Laravel ignores its variables; run that at the start instead";
        plan.lose(&service.node, advice);
    }
    let is_server = |one: &&Service<'_>| ["mysql", "mariadb", "postgres"].contains(&one.program().0);
    for (name, (from, value)) in &member.env {
        if (name.starts_with("DB_") || name.starts_with("DATABASE_"))
            && template::with_defaults(value) == "sqlite"
            && let Some(server) = file.all.iter().filter(is_server).find(|one| service.uses(one))
        {
            let advice = format!("{name} chooses SQLite, so {} is not used; set the variables for it", server.name);
            plan.lose(from, &advice);
        }
    }
}

fn name_development(member: &Member<'_, '_>, is_public: bool, file: &File<'_, '_>, plan: &mut Plan) {
    let (service, lines) = (member.service, start_lines(member, file));
    let listens = is_public || service.keys.get("ports").exists() || service.keys.get("expose").exists();
    let command = lines.iter().take(2).rfind(|line| !line.is_empty());
    if listens && command.is_some_and(|line| development::is_idle(line)) {
        let advice =
            "this only keeps a container open for a developer, so nothing listens; give the process a `command`";
        plan.lose(&service.node, advice);
    } else if is_public && answers_only_locally(service, &lines, file) {
        plan.lose(
            &service.node,
            "its server for development refuses public host names; build the pages and serve those",
        );
    } else if is_public && has_default_rails_environment(member, &lines) {
        plan.lose(&service.node, "Rails runs for development here; set RAILS_ENV, and add what production needs");
    } else if let Some(path) = local_settings(service, file).filter(|_| is_public && member.only_serves_files()) {
        plan.lose(&service.node, &format!("{path} sends visitors to their own machine; write a public address there"));
    } else if !lines.iter().take(2).any(|line| development::is_server(line))
        && lines.iter().any(|line| development::is_server(line))
    {
        service.node.remark(&format!("its start script {}", development::SERVER_ADVICE));
    }
}

/// Whether it builds assets into mounted code, and no other image is made from its Dockerfile, which would have them.
fn builds_in_vain(member: &Member<'_, '_>, members: &[Member<'_, '_>], file: &File<'_, '_>) -> bool {
    let dockerfile = |one: &Member<'_, '_>| one.service.build.as_ref().map(|build| build.path(&build.dockerfile));
    let is_stage = |other: &Member<'_, '_>| {
        other.service.origin != member.service.origin && dockerfile(other) == dockerfile(member)
    };
    jobs::builds_assets(member.service, file.dotenv)
        && member.mounts.iter().any(|mount| matches!(mount.kind, Kind::Code(_)))
        && !member.mounts.iter().any(|mount| matches!(mount.kind, Kind::Volume { .. }))
        && (member.service.build.iter().any(|build| !build.mounted.is_empty()) || !members.iter().any(is_stage))
}

pub(super) fn name(members: &[Member<'_, '_>], hosts: &[Host<'_, '_>], file: &File<'_, '_>, plan: &mut Plan) {
    for member in members {
        let service = member.service;
        if service.is_built() {
            name_development(member, hosts.iter().any(|host| host.service.name == service.name), file, plan);
            name_settings(member, file, plan);
        } else if !file.folder.is_standalone && local_images::is_missing(service) {
            plan.lose(&service.node, "no registry has its image; give the service a `build`, or the image's full name");
        }
        if builds_in_vain(member, members, file) {
            plan.lose(&service.node, "no other process gets what this builds; build it in the Dockerfile of the app");
        }
    }
    for service in file.all.iter().filter(|one| !one.serves_browsers && one.is_started(None, file.dotenv)) {
        if let Some(name) = storage::browser_variable(service, file.all, file.dotenv) {
            let advice = format!(
                "{name} sends browsers to this server, which stays private because its password is no secret; move \
                 that to a variable of .env, and import again"
            );
            plan.lose(&service.node, &advice);
        }
    }
}
