//! What each service of a Compose file is: an app, an add-on or a tool. Pure.

use bko_apps_core::bindings::AddonKind;

use super::super::{Folder, Node, choice};
use super::environment::Environment;
use super::interpolation::Dotenv;
use super::merged::Merged;
use super::route::{Proxied, Route};
use super::{addons, hosts, ports};

pub(super) const FLATTEN: &str =
    "`docker compose config --no-interpolate` prints one merged file, which --from can read";
/// Services that extend each other.
const LONGEST_CHAIN: usize = 16;

const PROXY: &str =
    "the platform's edge proxy handles routing and TLS; if this service also serves files, serve them from the app";
/// The last parts of the names of images that are not the app, and what replaces them.
const TOOLS: [(&str, &str); 9] = [
    (
        "nginx nginx-unprivileged nginx-proxy nginx-proxy-manager acme-companion traefik caddy haproxy envoy certbot \
         https-portal cloudflared caddy-docker-proxy",
        PROXY,
    ),
    (
        "mysql mysql-server mariadb mongo mongodb clickhouse clickhouse-server cassandra couchdb neo4j influxdb cockroach",
        "there is no add-on for this database; use a hosted one, or move to PostgreSQL",
    ),
    (
        "rabbitmq kafka cp-kafka zookeeper cp-zookeeper nats memcached elasticsearch opensearch meilisearch typesense solr \
         redpanda",
        "there is no add-on for this server; use a hosted one, or run its image as another app that allows \
             connections from this one",
    ),
    (
        "mailhog mailpit maildev mailcatcher smtp4dev",
        "this service catches email in development; set up an email provider",
    ),
    (
        "adminer pgadmin4 pgweb phpmyadmin mongo-express redis-commander redisinsight kibana",
        "`bko-install app tunnel` connects a client on your machine to an add-on",
    ),
    ("mc", "a deploy creates the bucket"),
    ("pgbouncer", "there is no pooler; connect the app directly to the add-on's address"),
    ("postgres-backup-local watchtower autoheal", "the platform dumps databases, and deploys and restarts apps"),
    ("ofelia", "write each job as a process with a `schedule`"),
];

/// What decides the image of a service.
#[derive(Clone, PartialEq)]
pub(super) enum Origin {
    /// Its context, Dockerfile, target and arguments.
    Build(Vec<String>),
    Image(String),
}

pub(super) struct Service<'a> {
    pub(super) name: String,
    /// Where it is first defined.
    pub(super) node: Node<'a>,
    pub(super) keys: Merged<'a>,
    pub(super) origin: Option<Origin>,
    /// The image that it runs, or on which its Dockerfile ends.
    pub(super) image: String,
    pub(super) addon: Option<AddonKind>,
    /// The names by which other services reach it.
    pub(super) hosts: Vec<String>,
    pub(super) environment: Environment<'a>,
    /// How a proxy sends it requests.
    pub(super) route: Option<Route>,
    pub(super) proxied: Proxied,
    /// Whether its networks are all `internal`, or one binds ports to a private address, so that no port is public.
    pub(super) is_isolated: bool,
}

fn is_isolated(service: &Service<'_>, files: &Merged<'_>, dotenv: &Dotenv) -> bool {
    let is_internal = |name: &String| {
        let flag = files.get("networks").get(name).get("internal");
        flag.nodes().last().and_then(Node::flag) == Some(true)
    };
    let binds_privately = |name: &String| {
        let options = files.get("networks").get(name).get("driver_opts");
        let address = options.get("com.docker.network.bridge.host_binding_ipv4");
        template(&address, dotenv).is_some_and(|address| !ports::is_public_address(&address))
    };
    let networks = service.networks();
    !service.keys.get("network_mode").exists()
        && (networks.iter().all(is_internal) || networks.iter().any(binds_privately))
}

/// A value by which services are told apart. It keeps the variables that nothing sets.
fn template(key: &Merged<'_>, dotenv: &Dotenv) -> Option<String> {
    Some(dotenv.expand(&key.last()?.text()?).template)
}

pub(super) fn all<'a>(files: &Merged<'a>, folder: &Folder<'_>, dotenv: &Dotenv) -> Vec<Service<'a>> {
    let defined = files.get("services").entries();
    let read = |(name, keys): &(String, Merged<'a>)| Service::of(name, extended(keys, &defined), folder, dotenv);
    let mut all = Vec::from_iter(defined.iter().filter_map(read));
    let links = Vec::from_iter(all.iter().flat_map(|one| one.keys.get("links").items()));
    // A service may run the image that another one builds and tags.
    let built = all.iter().filter(|one| one.is_built());
    let tags = built.filter_map(|one| Some((template(&one.keys.get("image"), dotenv)?, one.origin.clone())));
    let tags = Vec::from_iter(tags);
    for service in &mut all {
        service.is_isolated = is_isolated(service, files, dotenv);
        let is_it = |tag: &str| tag.trim_end_matches(":latest") == service.image.trim_end_matches(":latest");
        if let Some((_, origin)) = tags.iter().find(|(tag, _)| !service.is_built() && is_it(tag)) {
            service.origin.clone_from(origin);
        }
        let aliases = links.iter().filter_map(|link| link.peek().as_str()?.split_once(':'));
        service.hosts.extend(aliases.filter(|(name, _)| *name == service.name).map(|(_, alias)| alias.to_owned()));
    }
    all
}

fn extended<'a>(keys: &Merged<'a>, defined: &[(String, Merged<'a>)]) -> Merged<'a> {
    let (mut whole, mut current) = (keys.clone(), keys);
    for _ in 0..LONGEST_CHAIN {
        let extends = current.get("extends");
        let Some(name) = extends.get_or_short("service").last().and_then(|name| name.text()) else { return whole };
        let base = defined.iter().find(|(other, _)| *other == name && !extends.get("file").exists());
        let Some((_, base)) = base else {
            extends.leave(&format!("only services in this file can be extended; {FLATTEN}"));
            return whole;
        };
        (whole, current) = (whole.extending(base), base);
    }
    keys.get("extends").leave("the services extend each other in a loop");
    keys.clone()
}

/// The image of the stage that is built, through the stages that it begins with.
fn base_image(dockerfile: &str, target: Option<&str>) -> Option<String> {
    let stages = dockerfile.lines().filter_map(|line| {
        let mut words = line.split_whitespace().filter(|word| !word.starts_with("--"));
        words.next().filter(|word| word.eq_ignore_ascii_case("FROM"))?;
        Some((words.next()?, words.nth(1)))
    });
    let base =
        |wanted: Option<_>, (image, stage)| if wanted.is_none() || wanted == stage { Some(image) } else { wanted };
    stages.rev().fold(target, base).map(str::to_owned)
}

impl<'a> Service<'a> {
    fn of(name: &str, keys: Merged<'a>, folder: &Folder<'_>, dotenv: &Dotenv) -> Option<Self> {
        let build = keys.get("build");
        let (origin, image) = if build.exists() {
            let context = template(&build.get_or_short("context"), dotenv).unwrap_or_else(|| ".".into());
            let file = template(&build.get("dockerfile"), dotenv).unwrap_or_else(|| "Dockerfile".into());
            let (path, target) = (folder.path(&format!("{context}/{file}")), template(&build.get("target"), dotenv));
            let image = path.as_ref().and_then(|path| base_image(&folder.text(path)?, target.as_deref()));
            let mut parts =
                vec![folder.path(&context).unwrap_or(context), path.unwrap_or(file), target.unwrap_or_default()];
            let arguments = build.get("args").pairs().into_iter().map(|(name, _, value)| format!("{name}={value:?}"));
            parts.extend(arguments.collect::<std::collections::BTreeSet<_>>());
            (Some(Origin::Build(parts)), image)
        } else {
            let image = template(&keys.get("image"), dotenv);
            (image.clone().map(Origin::Image), image)
        };
        let mut hosts = vec![name.to_owned()];
        hosts.extend(["container_name", "hostname"].iter().filter_map(|key| template(&keys.get(key), dotenv)));
        let networks = keys.get("networks").entries();
        hosts.extend(networks.iter().flat_map(|(_, one)| one.get("aliases").items()).filter_map(|alias| alias.text()));
        let mut service = Self {
            name: name.to_owned(),
            node: keys.first()?,
            is_isolated: false,
            environment: Environment::of(&keys, folder, dotenv),
            keys,
            origin,
            image: image.unwrap_or_default(),
            addon: None,
            hosts,
            route: None,
            proxied: Proxied::default(),
        };
        service.addon = addons::kind(&service);
        Some(service)
    }

    /// `postgres` and `16-alpine` of `docker.io/library/postgres:16-alpine`.
    pub(super) fn program(&self) -> (&str, &str) {
        let last = self.image.split('@').next().and_then(|name| name.rsplit('/').next()).unwrap_or_default();
        last.split_once(':').unwrap_or((last, ""))
    }

    pub(super) fn is_built(&self) -> bool {
        matches!(self.origin, Some(Origin::Build(_)))
    }

    fn replacement(&self) -> Option<&'static str> {
        let (program, _) = self.program();
        TOOLS.iter().find(|(names, _)| names.split_whitespace().any(|name| name == program)).map(|(_, advice)| *advice)
    }

    pub(super) fn is_proxy(&self) -> bool {
        self.replacement() == Some(PROXY)
    }

    /// Whether it has a route that not everybody may use.
    pub(super) fn is_guarded(&self) -> bool {
        self.route.as_ref().is_some_and(|route| !route.is_open())
    }

    pub(super) fn is_on_host_network(&self) -> bool {
        self.keys.get("network_mode").nodes().last().is_some_and(|mode| mode.peek() == "host")
    }

    /// The names of the networks that it joins.
    pub(super) fn networks(&self) -> Vec<String> {
        let networks = self.keys.get("networks");
        let joined = networks.nodes().flat_map(Node::children);
        let names = Vec::from_iter(joined.map(|one| one.peek().as_str().unwrap_or(one.key()).to_owned()));
        if names.is_empty() { vec!["default".into()] } else { names }
    }

    pub(super) fn is_tool(&self) -> bool {
        self.replacement().is_some() || addons::of_program(self.program().0).is_some()
    }

    pub(super) fn has_usual_name(&self) -> bool {
        ["web", "app", "api", "server", "backend"].contains(&self.name.as_str())
    }

    pub(super) fn answers_to(&self, hosts: &[&str]) -> bool {
        self.hosts.iter().any(|own| hosts.iter().any(|host| own.eq_ignore_ascii_case(host)))
    }

    pub(super) fn uses(&self, other: &Self) -> bool {
        let needed = self.keys.get("depends_on");
        let is_needed = needed.get(&other.name).exists() || needed.items().iter().any(|one| *one.peek() == other.name);
        let mut entries = self.environment.entries.iter();
        is_needed || entries.any(|(name, entry)| other.answers_to(&hosts::in_variable(name, &entry.value.template)))
    }

    fn profiles(&self) -> Vec<String> {
        self.keys.get("profiles").items().iter().filter_map(Node::text).collect()
    }

    /// Whether Compose starts it, with the profiles of `.env` and those of the chosen service.
    pub(super) fn is_started(&self, chosen: Option<&Self>, dotenv: &Dotenv) -> bool {
        let mut active = chosen.map(Self::profiles).unwrap_or_default();
        let listed = dotenv.get("COMPOSE_PROFILES").map_or("", |value| value.template.as_str());
        active.extend(listed.split(',').map(|one| one.trim().to_owned()));
        let own = self.profiles();
        own.is_empty() || active.iter().any(|profile| profile == "*" || own.contains(profile))
    }

    /// What to do with it, as it is no part of this app.
    pub(super) fn advice(&self) -> String {
        let app = choice::of_service(&self.name);
        match self.replacement() {
            _ if self.origin.is_none() => "it has neither `build` nor `image`".into(),
            Some(advice) if self.is_built() => format!("{advice}; if it is an app of its own, {app}"),
            Some(advice) => advice.into(),
            None if self.is_tool() => {
                "this service is a client tool; run its command with `bko-install app run`".into()
            }
            None => format!("this service has a different image, so it is a separate app; {app}"),
        }
    }
}
