//! What each service of a Compose file is: an app, an add-on or a tool. Pure.

use bko_apps_core::bindings::AddonKind;

use super::super::{Folder, Node};
use super::build::Build;
use super::environment::Environment;
use super::interpolation::Dotenv;
use super::merged::Merged;
use super::route::{Proxied, Route};
use super::{addons, ports};

/// The last parts of the names of images that stand in front of an app.
const PROXIES: &str = "nginx nginx-unprivileged nginx-proxy nginx-proxy-manager acme-companion traefik caddy haproxy envoy \
                       certbot https-portal cloudflared caddy-docker-proxy";
/// The same for the other images that only serve an app.
const TOOLS: &str = "mysql mysql-server mariadb mongo mongodb clickhouse clickhouse-server cassandra couchdb neo4j influxdb \
                     cockroach rabbitmq kafka cp-kafka zookeeper cp-zookeeper nats memcached elasticsearch opensearch \
                     meilisearch typesense solr redpanda mailhog mailpit maildev mailcatcher smtp4dev adminer pgadmin4 \
                     pgweb phpmyadmin mongo-express redis-commander redisinsight kibana mc pgbouncer \
                     postgres-backup-local watchtower autoheal ofelia";

/// The same for the servers of S3, each with its port for that.
const STORES: [(&str, u16); 10] = [
    ("minio", 9000),
    ("rustfs", 9000),
    ("seaweedfs", 8333),
    ("garage", 3900),
    ("cloudserver", 8000),
    ("s3server", 8000),
    ("versitygw", 7070),
    ("s3proxy", 80),
    ("s3mock", 9090),
    ("localstack", 4566),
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
    pub(super) build: Option<Build>,
    /// The image that it runs, or on which its Dockerfile ends.
    pub(super) image: String,
    pub(super) addon: Option<AddonKind>,
    /// The names by which other services reach it.
    pub(super) hosts: Vec<String>,
    pub(super) environment: Environment,
    /// How a proxy sends it requests.
    pub(super) route: Option<Route>,
    pub(super) proxied: Proxied,
    /// Whether its networks are all `internal`, or one binds ports to a private address, so that no port is public.
    pub(super) is_isolated: bool,
    /// Whether it is a server that only the app talks to, so that its ports are published only for development.
    pub(super) is_backing: bool,
    /// Whether it is an S3 server to which the app sends browsers.
    pub(super) serves_browsers: bool,
    /// Why it only serves development.
    pub(super) left_out: Option<&'static str>,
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

pub(super) fn all<'a>(
    defined: Vec<(String, Merged<'a>)>,
    files: &Merged<'a>,
    folder: &Folder<'_>,
    dotenv: &Dotenv,
) -> Vec<Service<'a>> {
    let mut all =
        Vec::from_iter(defined.into_iter().filter_map(|(name, keys)| Service::of(&name, keys, folder, dotenv)));
    let links = Vec::from_iter(all.iter().flat_map(|one| one.keys.get("links").items()));
    // A service may run the image that another one builds and tags.
    let built = all.iter().filter(|one| one.is_built());
    let tag = |one: &Service<'_>| template(&one.keys.get("image"), dotenv);
    let tags = Vec::from_iter(
        built.map(|one| (tag(one), one.name.clone(), (one.origin.clone(), one.build.clone(), one.image.clone()))),
    );
    for service in &mut all {
        service.is_isolated = is_isolated(service, files, dotenv);
        let own = service.image.trim_end_matches(":latest");
        // Compose tags an image that has no name as PROJECT-SERVICE.
        let is_default = |name: &str| {
            let project = own.strip_suffix(name).and_then(|start| start.strip_suffix(['-', '_']));
            project.is_some_and(|project| !project.contains(['/', ':'])) && !service.is_tool()
        };
        let is_it = |tag: &Option<String>, name: &str| {
            tag.as_ref().map_or_else(|| is_default(name), |tag| tag.trim_end_matches(":latest") == own)
        };
        if let Some((.., built)) = tags.iter().find(|(tag, name, _)| !service.is_built() && is_it(tag, name)) {
            (service.origin, service.build, service.image) = built.clone();
        }
        let aliases = links.iter().filter_map(|link| link.peek().as_str()?.split_once(':'));
        service.hosts.extend(aliases.filter(|(name, _)| *name == service.name).map(|(_, alias)| alias.to_owned()));
    }
    all
}

impl<'a> Service<'a> {
    fn of(name: &str, keys: Merged<'a>, folder: &Folder<'_>, dotenv: &Dotenv) -> Option<Self> {
        let written = keys.get("build");
        let build = written.exists().then(|| Build::of(&written, folder, dotenv));
        let (origin, image) = if let Some(build) = &build {
            let mut parts =
                vec![build.context.clone(), build.path(&build.dockerfile), build.target.clone().unwrap_or_default()];
            let arguments = written.get("args").pairs().into_iter().map(|(name, _, value)| format!("{name}={value:?}"));
            parts.extend(arguments.collect::<std::collections::BTreeSet<_>>());
            parts.extend(build.is_inline.then(|| build.text.clone()));
            (Some(Origin::Build(parts)), build.stage.as_ref().map(|stage| stage.base.clone()))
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
            is_backing: false,
            serves_browsers: false,
            left_out: None,
            environment: Environment::of(&keys, folder, dotenv),
            keys,
            origin,
            build,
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

    fn is_among(&self, programs: &str) -> bool {
        programs.split_whitespace().any(|name| name == self.program().0)
    }

    pub(super) fn is_proxy(&self) -> bool {
        self.is_among(PROXIES)
    }

    /// Its port for S3, if it is such a server.
    pub(super) fn s3_port(&self) -> Option<u16> {
        STORES.iter().find(|(program, _)| *program == self.program().0).map(|(_, port)| *port)
    }

    pub(super) fn is_store(&self) -> bool {
        self.s3_port().is_some()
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
        let names = Vec::from_iter(self.keys.get("networks").names().into_iter().map(|(name, _)| name));
        if names.is_empty() { vec!["default".into()] } else { names }
    }

    pub(super) fn is_tool(&self) -> bool {
        self.is_proxy() || self.is_store() || self.is_among(TOOLS) || addons::of_program(self.program().0).is_some()
    }

    pub(super) fn has_usual_name(&self) -> bool {
        ["web", "app", "api", "server", "backend"].contains(&self.name.as_str())
    }

    pub(super) fn answers_to(&self, hosts: &[&str]) -> bool {
        self.hosts.iter().any(|own| hosts.iter().any(|host| own.eq_ignore_ascii_case(host)))
    }

    pub(super) fn uses(&self, other: &Self) -> bool {
        let mut needed = self.keys.get("depends_on").names().into_iter();
        self.environment.addresses(&other.hosts) || needed.any(|(name, _)| name == other.name)
    }

    pub(super) fn profiles(&self) -> Vec<String> {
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
}
