//! The process types of a release: which there are, and each with its defaults resolved.

use std::collections::BTreeMap;

use bko_base::value::did_you_mean;

use super::own_image::WEB_PORT;
use super::{Problem, RELEASE, WEB, defaults, sized};
use crate::api::{Image, Process};
use crate::config::Config;
use crate::{command, launcher};

type Settings = BTreeMap<String, Process>;
type Commands = BTreeMap<String, Vec<String>>;

/// Whether a Procfile has this type for people to run, and not as a service.
pub(crate) fn is_run_by_hand(name: &str) -> bool {
    ["bash", "console", "dbconsole", "migrate", "rake", "repl", "shell", "test"].contains(&name)
}

fn has_own(process: &Process) -> bool {
    !process.command.is_empty() || !process.args.is_empty()
}

/// Whether a process has only what `app scale` and `app resize` set.
pub(crate) fn is_bare(process: &Process) -> bool {
    Process { replicas: None, size: None, ..process.clone() } == Process::default()
}

/// What earlier releases mean for the next.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Past {
    /// Whether the image decides what the App leaves open. If not, the app runs on port 8080 with a whole default size,
    /// and its lines skip the entrypoint.
    pub(crate) image_defaults: bool,
    /// Whether the live release has a `web` that is its image's own command.
    pub(crate) has_own_web: bool,
    /// The port of `web` in the live release.
    pub(crate) web_port: Option<i32>,
}

/// The process types of an app's first release: those of the image, and those of the App that have a command.
/// Where the image names none that lasts, its own command is `web`. Types with their own image are left out.
///
/// # Errors
/// `UnknownProcess`, `TwoWebPorts`, or a size that is wrong.
pub fn resolve(settings: &Settings, image: &Image, config: &Config) -> Result<Settings, Problem> {
    Past { image_defaults: true, has_own_web: false, web_port: None }.resolve(settings, image, config)
}

/// A process whose own image buildpacks have built, with a command that finds their layers. Without a command it runs
/// the image's type of its name, or else the image's `web`.
pub(super) fn launched(name: &str, mut process: Process, image: &Image) -> Process {
    let past = Past { image_defaults: true, has_own_web: false, web_port: None };
    if !has_own(&process) {
        let named = image.processes.get(name).or(image.processes.get(WEB)).cloned();
        process.command = named.or_else(|| past.implied_web(image)).unwrap_or_default();
    }
    past.completed(name, process, image)
}

impl Past {
    /// The command of a `web` that the image has, though it names none, and whatever else the App has.
    pub(crate) fn implied_web(self, image: &Image) -> Option<Vec<String>> {
        let config = image.config.as_ref().filter(|_| !image.processes.contains_key(WEB))?;
        match &config.default_process {
            Some(name) if self.image_defaults => {
                launcher::process_type(image, name).cloned().or_else(|| Some(vec![format!("/cnb/process/{name}")]))
            }
            _ => (self.has_own_web && defaults::service(config).is_some()).then(Vec::new),
        }
    }

    fn web(self, settings: &Settings, image: &Image) -> Option<Vec<String>> {
        let is_service =
            |name: &String| name != RELEASE && !(self.image_defaults && image.config.is_some() && is_run_by_hand(name));
        let mut others = settings.iter().filter(|(name, one)| *name != RELEASE && has_own(one));
        // An App that runs the default type under its own name does not want it twice.
        let is_named = |command: &Vec<String>| {
            !settings.contains_key(WEB) && settings.keys().any(|name| image.processes.get(name) == Some(command))
        };
        if let Some(command) = self.implied_web(image).filter(|command| !is_named(command)) {
            return Some(command);
        }
        if image.processes.keys().any(is_service) {
            return None;
        }
        let wanted = match image.config.as_ref().filter(|_| self.image_defaults).and_then(defaults::service) {
            Some(own) => others.all(|(_, one)| defaults::text(&one.command) != own),
            None => others.next().is_none() || (self.has_own_web && image.config.is_none()),
        };
        (wanted || settings.contains_key(WEB)).then(Vec::new)
    }

    /// Beside processes with their own image, one of any name may run the image's own command, as in Compose.
    fn commands(self, settings: &Settings, image: &Image, is_stack: bool) -> Result<Commands, Problem> {
        let runs_default = |name: &str, process: &Process| {
            let is_service = name != WEB && name != RELEASE && !has_own(process) && !is_bare(process);
            is_stack && image.processes.is_empty() && is_service
        };
        let mut commands = image.processes.clone();
        if settings.contains_key(WEB) || !settings.iter().any(|(name, process)| runs_default(name, process)) {
            commands.extend(self.web(settings, image).map(|command| (WEB.to_owned(), command)));
        }
        for (name, process) in settings {
            if has_own(process) || runs_default(name, process) {
                commands.insert(name.clone(), process.command.clone());
            } else if !commands.contains_key(name) {
                let known = commands.keys().map(String::as_str);
                let (all, near) = (known.clone().collect::<Vec<_>>().join(", "), did_you_mean(name, known));
                let message = format!(
                    "processes.{name}: the image defines only {all}; add this process type to the Procfile or \
                         give it a command{near}"
                );
                return Err(Problem::new("UnknownProcess", message));
            }
        }
        Ok(commands)
    }

    /// As [`resolve`], for any release.
    pub(crate) fn resolve(self, settings: &Settings, image: &Image, config: &Config) -> Result<Settings, Problem> {
        let (with_image, settings): (Settings, Settings) =
            settings.clone().into_iter().partition(|(_, process)| process.has_own_image());
        let (mut commands, mut all) = (self.commands(&settings, image, !with_image.is_empty())?, BTreeMap::new());
        commands.retain(|name, _| !with_image.contains_key(name));
        let said = image.config.as_ref().filter(|_| self.image_defaults);
        let taken: Vec<i32> = settings.values().filter_map(|process| process.port).collect();
        let web_port = said.and_then(|said| defaults::port(said, &taken, self.web_port)).unwrap_or(WEB_PORT);
        let is_offered =
            |name: &String| name != WEB && name != RELEASE && said.is_some_and(|said| said.offered.contains(name));
        let has_other = commands.keys().any(|name| name != RELEASE && !is_offered(name));
        for (name, command) in commands {
            let given = settings.get(&name).cloned().unwrap_or_default();
            let rests =
                said.is_some() && !has_own(&given) && (is_run_by_hand(&name) || (is_offered(&name) && has_other));
            let port = given.port.or((name == WEB).then_some(web_port));
            let process =
                Process { command, port, replicas: rests.then_some(0), autoscale: None, sleep: None, ..given };
            let process = sized(&name, self.completed(&name, process, image), config, self.image_defaults)?;
            all.insert(name, process);
        }
        let Some(port) = all.get(WEB).and_then(|web| web.port) else { return Ok(all) };
        let is_unreached = |process: &Process| process.paths.is_empty() && process.sites.is_empty();
        let mut others = all.iter().filter(|(name, process)| *name != WEB && is_unreached(process));
        if let Some((name, _)) = others.find(|(_, process)| process.port == Some(port)) {
            let why = format!("{port} is the port of web, and only web receives requests; choose another port");
            return Err(Problem::new("TwoWebPorts", format!("processes.{name}.port: {why}")));
        }
        Ok(all)
    }

    fn completed(self, name: &str, mut process: Process, image: &Image) -> Process {
        let Some(config) = &image.config else { return process };
        let has_port = process.port.is_some();
        let started = launcher::of_procfile_line(&process.command)
            .or_else(|| defaults::started(config, &process.command, has_port, self.image_defaults));
        match started.filter(|_| process.args.is_empty()) {
            Some(command) => process.command = command,
            None if has_port => {
                (process.command, process.args) =
                    (command::with_port(&process.command), command::with_port(&process.args));
            }
            None => {}
        }
        if let Some(check) = process.health_check.as_mut().filter(|_| has_port) {
            check.command = command::with_port(&check.command);
        }
        if self.image_defaults {
            wrap_lists(&mut process, image);
        }
        if name == WEB && self.image_defaults {
            process.health_check = defaults::health_check(config, process.health_check);
        }
        process
    }
}

/// Adds the launcher and the supervisor to the commands that still lack them.
fn wrap_lists(process: &mut Process, image: &Image) {
    if let Some(check) = &mut process.health_check {
        check.command = launcher::launched(image, std::mem::take(&mut check.command));
    }
    let Some(program) = process.command.first() else { return };
    let words = [&process.command[..], &process.args[..]].concat();
    let wrapped = if image.config.as_ref().is_some_and(|config| config.buildpacks) {
        launcher::of_list(image, &words)
    } else {
        command::is_script_runner(program).then(|| command::supervised(program, words))
    };
    if let Some(mut wrapped) = wrapped {
        wrapped.truncate(wrapped.len() - process.args.len());
        process.command = wrapped;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::image::{describe, with_procfile};

    const NEW: Past = Past { image_defaults: true, has_own_web: false, web_port: None };
    const EARLIER: Past = Past { image_defaults: false, has_own_web: false, web_port: None };

    fn image(config: Value, procfile: Value) -> Image {
        let image = describe("i".into(), &json!({"config": config}), Vec::new());
        with_procfile(image, &bko_base::json::from_value(&procfile).unwrap())
    }

    fn resolved(past: Past, settings: Value, image: &Image) -> Result<Settings, Problem> {
        past.resolve(&bko_base::json::from_value(&settings).unwrap(), image, &Config::default())
    }

    /// Those without instances are in brackets.
    fn types(past: Past, settings: Value, image: &Image) -> String {
        let show =
            |(name, process): (String, Process)| if process.replicas == Some(0) { format!("({name})") } else { name };
        match resolved(past, settings, image) {
            Ok(all) => all.into_iter().map(show).collect::<Vec<_>>().join(" "),
            Err(problem) => problem.reason.into(),
        }
    }

    #[test]
    fn the_command_of_the_image_is_web_unless_something_else_runs() {
        let types = |settings, of_image: &[&str]| {
            let processes = of_image.iter().map(|name| ((*name).to_owned(), vec!["run".into()])).collect();
            types(EARLIER, settings, &Image { processes, ..Image::default() })
        };
        assert_eq!(types(json!({}), &[]), "web");
        assert_eq!(types(json!({}), &["release"]), "release web");
        assert_eq!(types(json!({}), &["worker"]), "worker");
        assert_eq!(types(json!({"worker": {"command": ["x"]}}), &[]), "worker");
        assert_eq!(types(json!({"worker": {"command": ["x"]}, "web": {}}), &[]), "web worker");
        assert_eq!(types(json!({"wroker": {"replicas": 2}}), &["worker"]), "UnknownProcess");
        assert_eq!(types(json!({"admin": {"port": 8080}}), &["web", "admin"]), "TwoWebPorts");
    }

    #[test]
    fn beside_other_images_a_process_of_any_name_runs_the_command_of_the_app() {
        let (server, other) = (image(json!({"Cmd": ["serve"]}), json!({})), json!({"image": "i", "port": 8080}));
        assert_eq!(types(NEW, json!({"db": other}), &server), "web");
        assert_eq!(types(NEW, json!({"web": other, "api": {"port": 8080}}), &server), "api");
        assert_eq!(types(NEW, json!({"db": other, "api": {"port": 8000}}), &server), "api");
        assert_eq!(types(NEW, json!({"db": other, "wroker": {"replicas": 2}}), &server), "UnknownProcess");
    }

    #[test]
    fn web_stays_when_a_worker_is_added() {
        let (worker, server) = (|| json!({"worker": {"command": ["work"]}}), || json!({"Cmd": ["node", "server.js"]}));
        assert_eq!(types(NEW, worker(), &image(server(), json!({}))), "web worker");
        assert_eq!(types(NEW, worker(), &image(json!({"Cmd": ["python3"]}), json!({}))), "worker");
        assert_eq!(types(NEW, worker(), &image(json!({"Cmd": ["work"]}), json!({}))), "worker");
        assert_eq!(types(EARLIER, worker(), &image(server(), json!({}))), "worker");
        let (live, procfile) = (Past { has_own_web: true, ..EARLIER }, image(server(), json!({"worker": "work"})));
        assert_eq!(types(live, worker(), &image(server(), json!({}))), "web worker");
        assert_eq!(types(live, worker(), &Image::default()), "web worker");
        assert_eq!([types(live, json!({}), &procfile), types(NEW, json!({}), &procfile)], ["web worker", "worker"]);
    }

    #[test]
    fn consoles_and_the_other_types_of_buildpacks_have_no_instances() {
        let rails = image(json!({}), json!({"web": "rails s", "console": "rails c", "worker": "sidekiq"}));
        assert_eq!(types(NEW, json!({"console": {"size": "tiny"}}), &rails), "(console) web worker");
        let packed = |processes: Value| {
            let label = json!({"processes": processes}).to_string();
            image(json!({"Labels": {"io.buildpacks.build.metadata": label}}), json!({}))
        };
        let java = packed(json!([
            {"type": "task"}, {"type": "web", "default": true}, {"type": "mail_worker", "buildpackID": "heroku/procfile"},
        ]));
        assert_eq!(types(NEW, json!({}), &java), "mail-worker (task) web");
        assert_eq!(types(EARLIER, json!({}), &java), "mail-worker task web");
        let go = packed(json!([{"type": "my_shop", "default": true}]));
        assert_eq!(types(NEW, json!({}), &go), "(my-shop) web");
        assert_eq!(resolved(NEW, json!({}), &go).unwrap()[WEB].command, ["/cnb/process/my_shop"]);
        let label = r#"{"processes": [{"type": "a"}, {"type": "b"}], "buildpack-default-process-type": "b"}"#;
        let marked = image(json!({"Labels": {"io.buildpacks.build.metadata": label}}), json!({}));
        assert_eq!(resolved(NEW, json!({}), &marked).unwrap()[WEB].command, ["/cnb/process/b"]);
        assert_eq!(types(NEW, json!({"my-shop": {"replicas": 2}}), &go), "my-shop");
    }

    #[test]
    fn the_image_decides_what_a_new_app_leaves_open_and_an_earlier_app_keeps_its_settings() {
        let config = json!({"ExposedPorts": {"3000/tcp": {}}, "Entrypoint": ["/entry"], "Healthcheck": {"Test": ["CMD", "/ok"]}});
        let image = image(config, json!({"web": "serve -p $PORT", "worker": "work"}));
        let web = |past, settings: Value| {
            let all = json!(resolved(past, json!({"web": settings}), &image).unwrap());
            assert!(all["worker"]["healthCheck"].is_null());
            let web = &all["web"];
            json!([web["port"], web["command"], web["healthCheck"]["command"], web["resources"]["requests"]["cpu"]])
        };
        assert_eq!(web(NEW, json!({})), json!([3000, ["/entry", "serve", "-p", "$(PORT)"], ["/ok"], "100m"]));
        assert!(resolved(NEW, json!({}), &image).unwrap()[WEB].health_check.as_ref().unwrap().tcp);
        assert_eq!(web(EARLIER, json!({})), json!([8080, ["/bin/sh", "-c", "exec serve -p $PORT"], null, "1"]));
        let own = json!({"port": 80, "command": ["httpd", "$PORT"], "healthCheck": {"path": "/"}, "size": "small"});
        assert_eq!(web(NEW, own), json!([80, ["httpd", "$(PORT)"], null, "250m"]));
    }

    #[test]
    fn a_cmd_in_shell_form_gets_sigterm() {
        let command = |config| resolved(NEW, json!({}), &image(config, json!({}))).unwrap()[WEB].command.clone();
        let line = json!(["/bin/sh", "-c", "node server.js"]);
        assert_eq!(
            command(json!({"Cmd": line, "Entrypoint": ["/entry"]})),
            ["/entry", "/bin/sh", "-c", "exec node server.js"]
        );
        assert_eq!(command(json!({"Cmd": ["ignored"], "Entrypoint": line})), ["/bin/sh", "-c", "exec node server.js"]);
        assert!(command(json!({"Cmd": ["node", "server.js"]})).is_empty());
        assert_eq!(command(json!({"Entrypoint": ["bash", "-c", "java $OPTS"]})), ["bash", "-c", "exec java $OPTS"]);
        let stock = json!(["docker-entrypoint.sh"]);
        let both = command(json!({"Entrypoint": stock, "Cmd": ["sh", "-c", "migrate && serve"]}));
        assert_eq!([&both[0], &both[1], &both[5]], ["docker-entrypoint.sh", "sh", "migrate && serve"]);
        let npm = command(json!({"Entrypoint": stock, "Cmd": ["npm", "run", "a b"]}));
        assert_eq!([&npm[0], &npm[4]], ["/bin/sh", "docker-entrypoint.sh npm run 'a b'"]);
        assert!(command(json!({"Entrypoint": ["/init"], "Cmd": ["npm", "start"]})).is_empty());
        assert!(command(json!({"Entrypoint": ["sh", "-c", "serve $0"], "Cmd": ["a"]})).is_empty());
    }
}
