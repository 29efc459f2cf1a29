//! Images such as `shop:latest`, which no registry has because their team builds them by hand. Pure.

use super::super::Folder;
use super::build::{self, Build};
use super::service::{Origin, Service};

/// Docker Hub's official images. No other image there has a name without a slash.
const OFFICIAL: &str = "adminer aerospike almalinux alpine alt amazoncorretto amazonlinux api-firewall arangodb archlinux \
    backdrop bash bonita buildpack-deps busybox caddy cassandra centos chronograf cirros clearlinux clickhouse clojure \
    composer consul convertigo couchbase couchdb crate dart debian docker drupal eclipse-mosquitto eclipse-temurin \
    eggdrop elasticsearch elixir emqx erlang express-gateway fedora flink fluentd friendica gazebo gcc geonetwork ghost \
    golang gradle groovy haproxy haskell haxe hello-world hitch httpd hylang ibm-semeru-runtimes ibmjava influxdb irssi \
    java jenkins jetty joomla jruby julia kaazing-gateway kapacitor kibana kong krakend lightstreamer liquibase \
    logstash mageia mariadb matomo maven mediawiki memcached mongo mongo-express monica mono mysql nats nats-streaming \
    neo4j neurodebian nextcloud nginx node notary nuxeo odoo open-liberty openjdk oraclelinux orientdb owncloud percona \
    perl photon php php-zendserver phpmyadmin piwik plone postfixadmin postgres pypy python r-base rabbitmq rakudo-star \
    redis redmine registry rethinkdb rocket.chat rockylinux ros ruby rust sapmachine satosa sentry silverpeas solr \
    sonarqube spark spiped storm swift swipl teamspeak telegraf tomcat tomee traefik ubuntu unit varnish vault \
    websphere-liberty wordpress xwiki yourls znc zookeeper";

fn is_local(service: &Service<'_>) -> bool {
    let name = service.program().0;
    let is_bare = !name.is_empty() && !service.image.contains(['/', '$', '@']);
    !service.is_built() && is_bare && !service.is_tool() && OFFICIAL.split_whitespace().all(|known| known != name)
}

/// Whether it is surely an image that cannot be pulled.
pub(super) fn is_missing(service: &Service<'_>) -> bool {
    let (name, tag) = service.program();
    let is_never_pulled = service.keys.get("pull_policy").nodes().last().is_some_and(|it| it.peek() == "never");
    let is_own_tag = ["latest", "local", "dev", "prod", "production"].contains(&tag);
    (is_never_pulled && !service.is_built()) || (is_local(service) && (is_own_tag || name.contains(['-', '_'])))
}

/// Builds each from the Dockerfile that no service builds: that in a folder of its name, or else the project's own.
pub(super) fn build(all: &mut [Service<'_>], folder: &Folder<'_>) {
    if folder.is_standalone {
        return;
    }
    let taken = Vec::from_iter(all.iter().flat_map(|one| &one.build).map(|build| build.path(&build.dockerfile)));
    let free = |context: String| {
        let build = Build::of_folder(context, folder)?;
        (!taken.contains(&build.path(&build.dockerfile))).then_some(build)
    };
    let mut found = Vec::<(String, Option<Build>)>::new();
    for service in all.iter().filter(|one| is_local(one)) {
        if found.iter().all(|(image, _)| *image != service.image) {
            let names = [service.name.as_str(), service.program().0];
            found.push((service.image.clone(), names.iter().find_map(|name| free(build::locate(folder, name)?))));
        }
    }
    let mut rest = found.iter_mut().filter(|(_, build)| build.is_none());
    if let (Some((_, only)), None) = (rest.next(), rest.next()) {
        *only = build::locate(folder, ".").and_then(free).or_else(|| free(".".into()));
    }
    for service in all.iter_mut().filter(|one| !one.is_built()) {
        let Some((_, Some(build))) = found.iter().find(|(image, _)| *image == service.image) else { continue };
        let path = build.path(&build.dockerfile);
        service
            .node
            .remark(&format!("no registry has its image, so {path} is built; check that this is the right one"));
        service.origin =
            Some(Origin::Build(vec![build.context.clone(), path, build.target.clone().unwrap_or_default()]));
        service.image = build.stage.as_ref().map(|stage| stage.base.clone()).unwrap_or_default();
        service.build = Some(build.clone());
    }
}
