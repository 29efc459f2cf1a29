//! Each part of a Compose project is carried over, harmless or lost, and the summary follows from that.

use serde_json::{Value, json};

use super::{has, request, with};
use crate::import::account::{Entry, Outcome};
use crate::import::{Request, Summary};

fn convert(given: &[(&str, &str)]) -> (Value, Summary) {
    let list = |folder: &str| {
        let inside = given.iter().filter_map(|(path, _)| path.strip_prefix(folder)?.strip_prefix('/'));
        Vec::from_iter(inside.map(str::to_owned))
    };
    let imported = with(&Request { list: Some(&list), ..request() }, given).unwrap();
    (bko_base::document::parse_value(&imported.text).unwrap(), imported.summary.unwrap())
}

/// The service `app` has these further keys, in flow style.
fn app(keys: &str) -> (Value, Summary) {
    convert(&[("compose.yaml", &format!("services: {{app: {{image: app, {keys}}}}}"))])
}

#[track_caller]
fn entry<'s>(summary: &'s Summary, attribute: &str, item: &str) -> &'s Entry {
    let is_it = |entry: &&Entry| {
        entry.attribute.as_deref() == Some(attribute) && entry.item.as_deref().unwrap_or_default() == item
    };
    summary.account.iter().find(is_it).unwrap_or_else(|| panic!("no {attribute} {item} in {:#?}", summary.account))
}

#[test]
fn a_key_that_does_not_matter_in_production_has_its_reason() {
    for keys in [
        "restart: unless-stopped",
        "restart: on-failure",
        "container_name: shop_app",
        "logging: {driver: json-file, options: {max-size: 1m}}",
        "networks: {back: {ipv4_address: 10.5.0.2}, front: null}",
        "labels: [org.opencontainers.image.title=Shop, traefik.enable=false]",
        "init: true",
        "read_only: true",
        "privileged: false",
        "platform: linux/amd64",
        "stop_signal: SIGTERM",
        "cap_drop: [ALL]",
        "cap_add: [CHOWN, CAP_SETUID]",
        "security_opt: ['no-new-privileges:true']",
        "ulimits: {nofile: {soft: 4096, hard: 8192}, memlock: -1}",
        "sysctls: [net.core.somaxconn=1024]",
        "dns: 1.1.1.1",
        "extra_hosts: ['host.docker.internal:host-gateway']",
        "deploy: {mode: replicated, update_config: {order: start-first}, resources: {reservations: {memory: 1g}}}",
        "mem_limit: 0, deploy: {resources: {limits: {cpus: '0'}}}",
        "develop: {watch: [{action: sync, path: ., target: /app}]}",
        "x-notes: {owner: ann}",
    ] {
        let summary = app(keys).1;
        assert!(summary.whole && summary.unsupported.is_empty(), "{keys}: {:?}", summary.unsupported);
        let others = Vec::from_iter(summary.account.iter().skip(2));
        let is_excused = |entry: &&Entry| entry.outcome == Outcome::Harmless && entry.reason.is_some();
        assert!(!others.is_empty() && others.iter().all(is_excused), "{keys}: {others:#?}");
        has(&summary.to_string(), &["no known loss in the Compose project; your code is not checked"]);
    }
}

#[test]
fn a_key_that_changes_behaviour_or_that_nobody_reads_is_lost() {
    for (keys, key) in [
        ("cap_add: [CHOWN, NET_ADMIN]", "cap_add[1]"),
        ("stop_signal: SIGINT", "stop_signal"),
        ("post_start: [{command: ./warm}]", "post_start"),
        ("group_add: [video]", "group_add"),
        ("dns: [10.0.0.53]", "dns[0]"),
        ("extra_hosts: {erp: 10.0.0.7}", "extra_hosts.erp"),
        ("extra_hosts: ['host:host-gateway'], environment: {API: 'http://host:81'}", "extra_hosts[0]"),
        ("networks: {back: {ipv4_address: 10.5.0.2}}, command: [serve, '10.5.0.2:80']", "networks.back"),
        ("labels: {note: a, ofelia.job-exec.clean.schedule: '@daily'}", "labels.ofelia.job-exec.clean.schedule"),
        ("deploy: {resources: {reservations: {devices: [{count: 1}]}}}", "deploy.resources.reservations.devices"),
        ("sysctls: {net.ipv4.ip_forward: 1}", "sysctls.net.ipv4.ip_forward"),
        ("helthcheck: {test: ping}", "helthcheck"),
        ("volumes: [{type: image, source: tools, target: /tools}]", "volumes[0]"),
        // Each of these lies below a key that a reader has claimed.
        ("ports: [{target: 80, published: 80, hostip: 127.0.0.1}]", "ports[0].hostip"),
        ("volumes: [{type: volume, source: a, target: /a, readonly: true}]", "volumes[0].readonly"),
        ("volumes: [{type: volume, source: a, target: /a, volume: {size: 1}}]", "volumes[0].volume.size"),
    ] {
        let summary = app(keys).1;
        assert!(!summary.whole && summary.unsupported.len() == 1, "{keys}: {:?}", summary.unsupported);
        has(&summary.unsupported[0], &[&format!("services.app.{key}: ")]);
        has(&summary.to_string(), &[&format!("all but services.app.{key}\n")]);
    }
}

#[test]
fn a_host_that_only_docker_resolves_is_lost_if_a_service_needs_it() {
    let with = |host: &str| {
        let app = format!("{{image: app, networks: [shared], environment: {{QUEUE_HOST: {host}}}}}");
        let queue = "{image: queue, networks: {default: {aliases: [queue.internal]}}}";
        let text = format!("services: {{app: {app}, queue: {queue}}}\nnetworks: {{shared: {{external: true}}}}");
        convert(&[("compose.yaml", &text)]).1.unsupported.concat()
    };
    has(&with("broker"), &["app.networks[0]: the host broker may be a container on this network"]);
    has(&with("queue.internal"), &["queue.internal cannot be a host name here; replace it by queue"]);
    assert_eq!(with("queue") + &with("queue.example.com"), "");
}

#[test]
fn the_labels_of_a_proxy_share_the_outcome_of_their_route() {
    let with = |label: &str| app(&format!("labels: {{traefik.enable: true, {label}}}")).1;
    let open = with("traefik.http.routers.a.rule: 'Host(`a.example.com`)'");
    assert_eq!((open.whole, entry(&open, "labels", "traefik.enable").outcome), (true, Outcome::Carried));
    let stream = with("traefik.tcp.routers.a.rule: 'HostSNI(`*`)'");
    assert_eq!(entry(&stream, "labels", "traefik.tcp.routers.a.rule").outcome, Outcome::Lost);
    assert_eq!(stream.unsupported.len(), 1, "{:?}", stream.unsupported);
}

#[test]
fn the_keys_of_an_omitted_service_share_its_outcome() {
    let with = |profile: &str| {
        let other = format!("{{image: tool, profiles: [{profile}], environment: {{A: b}}, cap_add: [NET_ADMIN]}}");
        convert(&[("compose.yaml", &format!("services: {{app: {{image: app}}, other: {other}}}"))]).1
    };
    let (debug, production) = (with("debug"), with("production"));
    assert_eq!((debug.whole, entry(&debug, "environment", "A").outcome), (true, Outcome::Harmless));
    assert_eq!((production.unsupported.len(), entry(&production, "environment", "A").outcome), (1, Outcome::Lost));
}

#[test]
fn a_profile_hides_neither_the_only_migration_nor_a_database_in_use() {
    let with = |keys: &str, other: &str| {
        let text = format!("services: {{app: {{image: app, {keys}}}, {other}, profiles: [extra]}}}}");
        convert(&[("compose.yaml", &text)]).1.unsupported.concat()
    };
    let (migration, database) = ("migrate: {image: app, command: up", "db: {image: postgres");
    has(&with("command: serve", migration), &["services.migrate: this migration starts only with a profile"]);
    has(&with("environment: {DB_HOST: db}", database), &["services.db: this service starts only with a profile"]);
    assert_eq!(with("command: sh -c 'migrate && serve'", migration) + &with("command: serve", database), "");
}

#[test]
fn an_inherited_key_is_judged_although_its_own_service_is_omitted() {
    let text = "services: {base: {image: app, profiles: [never], cap_add: [NET_ADMIN], environment: {A: b}}, \
                app: {extends: base, profiles: !reset []}}";
    let summary = convert(&[("compose.yaml", text)]).1;
    let of_app = summary.account.iter().filter(|entry| entry.service.as_deref() == Some("app"));
    let outcomes = Vec::from_iter(of_app.filter_map(|entry| Some((entry.item.as_deref()?, entry.outcome))));
    assert_eq!(outcomes, [("NET_ADMIN", Outcome::Lost), ("A", Outcome::Carried)]);
}

#[test]
fn only_port_443_beside_port_80_is_left_to_the_edge() {
    for ports in ["'80:80', '443:443', '443:443/udp'", "'8080:80', '8443:443'", "'80:8080', '443:8443'"] {
        let summary = app(&format!("ports: [{ports}]")).1;
        assert!(summary.whole && summary.ports.is_empty(), "{ports}: {summary:#?}");
    }
    for (port, want) in [("8443:8443/udp", "8443/udp"), ("8443:8443", "8443"), ("9443:9443", "9443")] {
        let summary = app(&format!("ports: ['8065:8065', '{port}']")).1;
        assert_eq!((summary.whole, summary.ports[0].port.as_str()), (true, want), "{summary:#?}");
    }
    let summary = app("ports: ['3000:3000', '443:443']").1;
    assert_eq!((summary.whole, entry(&summary, "ports", "443/tcp").outcome), (false, Outcome::Lost));
    assert_eq!(entry(&summary, "ports", "3000/tcp").outcome, Outcome::Carried);
}

#[test]
fn a_job_that_restarts_on_failure_runs_once_or_is_named() {
    let with = |policy: &str, command: &str| {
        let site = format!("{{image: app, ports: ['80:80'], restart: {policy}}}");
        let other = format!("{{image: app, command: [{command}], restart: 'on-failure:5'}}");
        let (file, summary) = convert(&[("compose.yaml", &format!("services: {{site: {site}, other: {other}}}"))]);
        (file["processes"]["other"]["once"] == true, summary.whole)
    };
    assert_eq!(with("always", "import-all"), (true, true));
    assert_eq!(with("always", "celery, beat"), (false, true));
    assert_eq!(with("always", "crunch"), (false, false));
    assert_eq!(with("on-failure", "crunch"), (false, true));
}

#[test]
fn volumes_with_one_name_are_one_volume() {
    let text = "services: {a: {image: a, volumes: ['first:/a', 'third:/c:nocopy']}, b: {image: b, volumes: ['second:/b']}}\n\
                volumes: {first: {name: shop}, second: {name: '${NAME:-shop}'}, third: null}";
    let (file, summary) = convert(&[("compose.yaml", text)]);
    assert_eq!(file["processes"]["b"]["volumes"], json!([{"name": "first", "path": "/b"}]));
    assert_eq!(file["processes"]["a"]["volumes"][1], json!({"name": "third", "path": "/c", "fill": false}));
    assert!(summary.whole, "{summary:#?}");
}

#[test]
fn each_file_of_a_mounted_folder_has_an_entry_and_an_unread_folder_is_lost() {
    let with = |mount: &str| {
        let text = format!("services: {{app: {{image: app, volumes: ['{mount}']}}}}");
        convert(&[("compose.yaml", &text), ("conf/a.conf", "a"), ("conf/more/b.conf", "b")]).1
    };
    let summary = with("./conf:/etc/app:ro");
    for path in ["/etc/app", "/etc/app/a.conf", "/etc/app/more/b.conf"] {
        assert_eq!(entry(&summary, "volumes", path).outcome, Outcome::Carried);
    }
    has(&with("./certs:/certs:ro").unsupported.concat(), &["its volume stays empty"]);
    has(&with("../conf:/conf").unsupported.concat(), &["outside the current one"]);
}

#[test]
fn a_writable_file_is_said_to_be_read_only_and_is_lost_if_the_process_changes_it() {
    let with = |keys: &str| {
        let text = format!("services: {{app: {{{keys}}}}}");
        convert(&[("compose.yaml", &text), ("a.ini", "[a]"), ("state.json", "{}")]).1
    };
    let reason = |summary: &Summary| entry(summary, "volumes", "/a.ini").reason.clone();
    let summary = with("image: app, volumes: ['./a.ini:/a.ini']");
    assert!(summary.whole && reason(&summary).unwrap().contains("read-only here"), "{summary:#?}");
    assert_eq!(reason(&with("image: app, volumes: ['./a.ini:/a.ini:ro']")), None);
    for keys in [
        "image: 'couchdb:3', volumes: ['./a.ini:/opt/couchdb/etc/local.d/a.ini']",
        "image: app, volumes: ['./state.json:/state.json']",
        "image: app, volumes: ['./a.ini:/etc/a.ini'], command: [sh, -c, 'chmod 600 /etc/a.ini && serve']",
    ] {
        has(&with(keys).unsupported.concat(), &["is read-only here, and the process changes it"]);
    }
}

#[test]
fn the_account_shows_no_secret() {
    let keys =
        "environment: {API_TOKEN: $API_TOKEN}, volumes: ['a:/$API_TOKEN'], annotations: [key=s3cr3t-2], x=s3cr3t: 1";
    let text = format!("services: {{app: {{image: app, {keys}}}}}");
    let summary = convert(&[("compose.yaml", &text), (".env", "API_TOKEN=s3cr3t-1")]).1;
    has(&json!(summary.account).to_string(), &["API_TOKEN"]);
}
