use std::collections::BTreeMap;

use bko_base::document;
use serde_json::{Value, json};

use crate::import::summary::RootNeed;
use crate::import::tests::{has, import};
use crate::import::{Summary, from_files};

fn files(files: &[(&str, &str)]) -> BTreeMap<String, String> {
    files.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect()
}

fn convert(given: &[(&str, &str)]) -> (Value, Summary) {
    let converted = from_files("shop", &files(given)).unwrap();
    (document::parse_value(&converted.text).unwrap(), converted.summary)
}

/// The services are in flow style.
fn stack(services: &str) -> (Value, Summary) {
    convert(&[("compose.yaml", &format!("services: {{{services}}}"))])
}

#[test]
fn each_service_is_a_process_that_keeps_its_name_and_its_order() {
    let (file, summary) = stack(
        "blog: {image: 'blog:1', ports: ['80:8000'], depends_on: {setup: {condition: service_completed_successfully}}, \
                environment: {QUEUE: 'amqp://my_queue:5672/my_queue'}, volumes: ['files:/srv']}, \
         setup: {image: tools, user: root, volumes: ['files:/srv:ro']}, \
         my_queue: {image: rabbitmq, hostname: rabbit, tmpfs: '/spool:size=1m'}",
    );
    let want = json!({
        "image": "blog:1", "port": 8000, "hostNames": ["blog"], "after": ["setup"],
        "env": {"QUEUE": "amqp://my-queue:5672/my_queue"}, "volumes": [{"name": "files", "path": "/srv"}],
    });
    let processes = &file["processes"];
    assert_eq!(processes["web"], want);
    assert!(processes["setup"]["once"] == true && processes["setup"]["volumes"][0]["readOnly"] == true);
    let queue = json!({
        "image": "rabbitmq", "hostname": "rabbit", "hostNames": ["rabbit"], "temporaryFolders": ["/spool"],
        "volumes": [{"name": "my-queue-var-lib-rabbitmq", "path": "/var/lib/rabbitmq"}],
    });
    assert_eq!(processes["my-queue"], queue);
    assert_eq!((summary.whole, summary.root), (true, RootNeed::Yes), "{summary:?}");
}

#[test]
fn only_a_variable_with_a_question_mark_or_a_secret_of_dotenv_is_required() {
    let text = "
services:
  job:
    image: job
    environment: {A: $A, B: '${B:-${C:-c}}', D: '${D:?}', PRICE: $$5, ZONE: $ZONE, TOKEN: $API_TOKEN}
    command: run ${FLAGS} --d $D '$$(date)'
    healthcheck: {test: \"ping '$D'\", interval: 2s}
";
    let (file, notes) = import(&[("compose.yaml", text), (".env", "ZONE=eu\nAPI_TOKEN=s3cr3t-value")]);
    let job = &file["processes"]["job"];
    let want = json!({"A": "${A:-}", "B": "${B:-${C:-c}}", "D": "${D}", "PRICE": "$$5", "ZONE": "eu", "TOKEN": "${API_TOKEN}"});
    assert_eq!(job["env"], want);
    assert_eq!(job["args"], json!(["run", "--d", "$(D)", "$$(date)"]));
    assert_eq!(job["healthCheck"], json!({"command": ["/bin/sh", "-c", "ping ''\"$${D}\"''"]}));
    assert_eq!(Vec::from_iter(file["config"].as_object().unwrap().keys()), ["API_TOKEN", "D"]);
    has(&format!("{file}{notes}"), &["before you commit: ZONE"]);
}

#[test]
fn what_was_private_stays_private() {
    let (file, summary) = stack(
        "web: {image: php, expose: [9000]}, front: {image: nginx, ports: ['80:80']}, \
         admin: {image: admin, ports: ['127.0.0.1:81:80']}, db: {image: mongo, ports: ['27017:27017']}, \
         broker: {image: broker, ports: ['1883:1883', '5353:53/udp']}",
    );
    assert_eq!(file["exposure"], "internal");
    assert_eq!(Vec::from_iter(summary.hosts.iter().map(|host| host.site.as_deref())), [Some("front")]);
    assert_eq!(Vec::from_iter(summary.ports.iter().map(|open| open.port.as_str())), ["1883", "5353/udp"]);
    assert!(!summary.whole);
    has(&summary.unsupported.join("\n"), &["db.ports[0]: the port of a database is not published"]);
}

#[test]
fn a_private_web_gets_the_port_that_its_service_lists() {
    for keys in ["expose: ['9001']", "ports: ['127.0.0.1:81:9001']"] {
        let (file, _) = stack(&format!("web: {{image: site, {keys}}}"));
        assert_eq!(json!([file["exposure"], file["processes"]["web"]["port"]]), json!(["internal", 9001]), "{keys}");
    }
}

#[test]
fn access_to_the_node_is_refused_with_the_reason() {
    for keys in ["privileged: true", "network_mode: host", "devices: [/dev/kvm]", "volumes: ['/run/docker.sock:/s']"] {
        let (file, summary) = stack(&format!("agent: {{image: agent, {keys}}}"));
        assert_eq!((&file["processes"]["agent"], summary.whole), (&json!({"image": "agent"}), false), "{keys}");
        has(&summary.unsupported.join("\n"), &["every other project"]);
    }
}

#[test]
fn a_database_is_an_add_on_only_if_its_clients_can_be_rewired() {
    let server = "image: 'postgres:17', environment: {POSTGRES_USER: u, POSTGRES_PASSWORD: pw, POSTGRES_DB: shop}";
    let with = |client: &str, more: &str| {
        stack(&format!(
            "app: {{image: app, {client}}}, db: {{{server}, volumes: ['pg:/var/lib/postgresql/data']{more}}}"
        ))
        .0
    };
    let parts = "environment: {DB_HOST: db, DB_USER: u, DB_PASS: pw, DB_NAME: shop, APP_NAME: shop}";
    let file = with(parts, "");
    assert_eq!(file["bindings"], json!([{"kind": "Postgres", "name": "db"}]));
    let want = json!({
        "DB_HOST": "${DATABASE_HOST}", "DB_USER": "${DATABASE_USER}", "DB_PASS": "${DATABASE_PASSWORD}",
        "DB_NAME": "${DATABASE_NAME}", "APP_NAME": "shop",
    });
    assert_eq!(file["processes"], json!({"app": {"image": "app", "env": want}}));
    assert_eq!(
        with("environment: {DSN: 'postgres://u:pw@db/shop?a=1'}", "")["processes"]["app"]["env"]["DSN"],
        "postgres://${DATABASE_USER}:${DATABASE_PASSWORD}@${DATABASE_HOST}/${DATABASE_NAME}?a=1"
    );
    for (client, more) in [
        ("depends_on: [db]", ""),
        ("environment: {DB_HOST: db, DB_PASS: pw}", ""),
        ("environment: {DSN: 'postgres://u:pw@db/other'}", ""),
        (parts, ", command: -c wal_level=logical"),
    ] {
        let file = with(client, more);
        assert!(file["bindings"].is_null() && file["volumes"]["pg"]["stopForBackup"] == true, "{client}: {file}");
    }
}

#[test]
fn mounted_files_are_read_at_a_deploy_or_written_out() {
    let text = "
services:
  site:
    image: site
    volumes: ['./run.sh:/run.sh', './conf:/etc/site:ro', './data:/data', './data/logs:/logs']
    secrets: [key]
secrets: {key: {environment: KEY}}
";
    let given = [("compose.yaml", text), ("run.sh", "#!/bin/sh\necho $1"), ("conf/a.conf", "a")];
    let (file, summary) = convert(&given);
    let want = json!([
        {"path": "/run.sh", "content": "#!/bin/sh\necho $1", "executable": true},
        {"path": "/etc/site/a.conf", "content": "a"},
        {"path": "/run/secrets/key", "expand": true, "content": "${KEY}"},
    ]);
    assert_eq!(file["processes"]["site"]["files"], want);
    let logs = json!({"name": "data", "path": "/logs", "subPath": "logs", "fill": false});
    assert_eq!(file["processes"]["site"]["volumes"][1], logs);
    assert_eq!((summary.whole, summary.required), (true, vec!["KEY".to_owned()]));
    assert_eq!(import(&given).0["processes"]["site"]["files"][0]["source"], "run.sh");
}

#[test]
fn a_template_of_coolify_gets_its_hosts_and_generated_values() {
    let (file, summary) =
        convert(&[("compose.yaml", include_str!("../../../../../tests/apps/stack-templates/notes.yaml"))]);
    let (web, broker) = (&file["processes"]["web"], &file["processes"]["message-broker"]);
    assert_eq!((&web["port"], &web["env"]["SERVICE_URL_NOTES"]), (&json!(3000), &json!("${SHPYRD_APP_URL}")));
    assert_eq!(broker["sites"], json!({"message-broker": {"port": 8080}}));
    assert_eq!(broker["env"]["SERVICE_URL_BROKER_8080"], "${SHPYRD_SITE_MESSAGE_BROKER_URL}");
    assert_eq!(file["config"], json!({"SERVICE_HEX_64_NOTES": {"generate": true, "format": "hex", "length": 64}}));
    assert!(summary.whole && summary.addons["db"] == "Postgres", "{summary:?}");

    let (file, summary) = stack(
        "a: {image: a, environment: [SERVICE_URL_A_80, KEY=$SERVICE_SUPABASEANON_KEY]}, \
         b: {image: b, environment: [SERVICE_URL_A_81=/api]}",
    );
    assert_eq!(
        Vec::from_iter(file["config"].as_object().unwrap().keys()),
        ["SERVICE_PASSWORD_JWT", "SERVICE_SUPABASEANON_KEY"]
    );
    assert_eq!((summary.whole, summary.hosts.len()), (false, 1));
}

#[test]
fn a_template_of_dokploy_gets_its_hosts_variables_and_files() {
    let compose = include_str!("../../../../../tests/apps/stack-templates/board/docker-compose.yml");
    let template = include_str!("../../../../../tests/apps/stack-templates/board/template.toml");
    let with_empty_list = template.replace("[config.env]", "[config]\nmounts = []\n[config.env]");
    for template in [template, with_empty_list.as_str()] {
        let (file, summary) = convert(&[("docker-compose.yml", compose), ("template.toml", template)]);
        let web = &file["processes"]["web"];
        assert_eq!(web["env"], json!({"ROOT_URL": "${SHPYRD_APP_URL}", "STORE_URL": "mongodb://store/board"}));
        assert_eq!(web["files"][0]["content"], "password = ${ADMIN_PASSWORD}\n");
        assert_eq!(file["config"]["ADMIN_PASSWORD"]["length"], 24);
        assert!(summary.whole && web["port"] == 8080, "{summary:?}");
    }
    let broken = files(&[("compose.yaml", compose), ("template.toml", "[config]\nenv = s3cr3t")]);
    has(&from_files("shop", &broken).err().unwrap(), &["template.toml:2: "]);
}

#[test]
fn the_examples_are_converted_whole() {
    macro_rules! example {
        ($folder:literal: $($name:literal),+) => {{
            let (file, summary) =
                convert(&[$(($name, include_str!(concat!("../../../../../examples/stacks/", $folder, "/", $name)))),+]);
            assert!(summary.whole && summary.required.is_empty(), "{summary:?}");
            file
        }};
    }
    let blog = example!("wordpress": "compose.yaml", "nginx.conf", "setup.php");
    assert_eq!(blog["bindings"][0]["kind"], "MariaDB", "{blog}");
    assert!(blog["processes"]["setup"]["once"] == true && blog["processes"]["web"]["port"] == 80, "{blog}");
    let tasks = example!("celery": "compose.yaml", "tasks.py");
    assert_eq!(tasks["processes"]["flower"]["sites"], json!({"flower": {"port": 5555}}), "{tasks}");
    assert!(tasks["processes"]["web"]["port"] == 8000 && tasks["processes"]["worker"]["once"].is_null(), "{tasks}");
    let broker = example!("mosquitto": "compose.yaml", "mosquitto.conf");
    assert_eq!(broker["processes"]["mosquitto"]["publicPorts"], json!([{"port": 1883}]), "{broker}");
}

#[test]
fn own_code_keeps_its_pulled_services() {
    let text = "services: {app: {build: ., ports: ['80:80'], depends_on: [queue]}, queue: {image: nats}}";
    let want = json!({"web": {"port": 80, "hostNames": ["app"], "after": ["queue"]}, "queue": {"image": "nats"}});
    assert_eq!(import(&[("compose.yaml", text)]).0["processes"], want);
    assert!(!convert(&[("compose.yaml", text)]).1.whole);
}

#[test]
fn the_service_in_front_of_own_code_gets_the_host_of_the_app() {
    for image in ["nginx", "caddy", "traefik", "openresty/openresty"] {
        for (keys, want) in [
            (", expose: ['8000']", json!({"port": 8000})),
            (", ports: ['127.0.0.1:9000:9000']", json!({"port": 9000})),
            ("", json!({"hostNames": ["api"]})),
        ] {
            let front = format!("front: {{image: {image}, ports: ['80:80'], depends_on: [api]}}");
            let text = format!("services: {{{front}, api: {{build: ./api{keys}}}, queue: {{image: nats}}}}");
            let (file, notes) = import(&[("compose.yaml", &text)]);
            let web = json!({"image": image, "port": 80, "hostNames": ["front"], "after": ["api"]});
            assert_eq!(file["processes"], json!({"web": web, "api": want, "queue": {"image": "nats"}}), "{notes}");
            assert!(file["exposure"].is_null(), "{file}");
        }
    }
    let text = "services: {web: {image: nginx, ports: ['80:80']}, php: {build: .}, queue: {image: nats}}";
    assert_eq!(import(&[("compose.yaml", text)]).0["processes"]["php"], json!({"hostNames": ["php"]}));
}

#[test]
fn own_code_stays_web_beside_a_tool_or_if_it_needs_that_name() {
    let with = |name: &str, image: &str| {
        let others = format!("other: {{image: {image}, ports: ['80:80']}}, queue: {{image: nats}}");
        let text = format!("services: {{{name}: {{build: ./api, expose: ['8000']}}, {others}}}");
        let (file, notes) = import(&[("compose.yaml", &text)]);
        assert!(file["exposure"] == "internal" && file["processes"]["web"]["port"] == 8000, "{file}");
        notes
    };
    has(&with("api", "adminer"), &["change that to `external`"]);
    let notes = with("web", "nginx");
    assert!(notes.contains("visitors reach only its sites") && !notes.contains("`external`"), "{notes}");

    // A Procfile would keep the app's image from running under another name than web.
    let text = "services: {api: {build: ./api}, front: {image: nginx, ports: ['80:80']}}";
    let processes = &import(&[("compose.yaml", text), ("api/Procfile", "web: serve")]).0["processes"];
    assert_eq!((&processes["web"]["image"], &processes["api"]["build"]), (&json!("nginx"), &json!({"context": "api"})));
}

#[test]
fn variables_that_multiply_are_refused() {
    let lines = (1..12).map(|level| format!("v{level} = '{}'\n", format!("${{v{}}}", level - 1).repeat(20)));
    let template = format!("[variables]\nv0 = 'text'\n{}[config.env]\nA = '${{v11}}'", String::from_iter(lines));
    let given = files(&[("compose.yaml", "services: {a: {image: a}}"), ("template.toml", &template)]);
    has(&from_files("shop", &given).err().unwrap(), &["expand to more than"]);
}

#[test]
fn a_dependency_on_an_unknown_service_is_not_carried_over() {
    let with = |needed: &str| stack(&format!("site: {{image: site, depends_on: {needed}}}, php8: {{image: php}}")).1;
    let summary = with("[php]");
    has(&summary.unsupported.join("\n"), &["site.depends_on[0]: the file has no service", "did you mean \"php8\"?"]);
    assert!(!summary.whole);
    let optional = with("{php: {required: false}}");
    assert!(optional.whole && optional.unsupported.is_empty(), "{optional:?}");
}

#[test]
fn an_invalid_condition_is_named_with_the_valid_ones() {
    let with = |condition: &str| {
        let services =
            format!("site: {{image: site, depends_on: {{job: {{condition: {condition}}}}}}}, job: {{image: job}}");
        stack(&services).1.unsupported.join("\n")
    };
    has(&with("service_completed"), &["depends_on.job.condition: expected one of", "service_completed_successfully"]);
    assert_eq!(with("service_started"), "");
}

#[test]
fn an_undeclared_volume_gets_a_remark_if_the_file_declares_others() {
    let services = "services: {site: {image: site, volumes: ['wwww:/www:ro', 'www:/srv', '/cache', './data:/data']}}\n";
    let text = format!("{services}volumes: {{www: null}}\n");
    let notes = import(&[("compose.yaml", text.as_str())]).1;
    has(&notes, &["site.volumes[0]: the top-level `volumes` does not declare", "did you mean \"www\"?"]);
    assert_eq!(notes.matches("does not declare").count(), 1, "{notes}");
    assert!(convert(&[("compose.yaml", text.as_str())]).1.whole);
    let template = text.replace("image: site", "image: site, environment: [SERVICE_URL_SITE_80]");
    for text in [services, template.as_str()] {
        assert!(!import(&[("compose.yaml", text)]).1.contains("does not declare"), "{text}");
    }
}

#[test]
fn an_unset_variable_that_breaks_an_image_is_named() {
    let with =
        |image: &str| stack(&format!("site: {{image: '{image}'}}, job: {{image: job}}")).1.unsupported.join("\n");
    for image in ["${REG}/hub/nginx:stable", "${REG:?}/nginx"] {
        has(&with(image), &["site.image: the variable REG has no value; set it in .env"]);
    }
    assert_eq!(with("${REG:-hub}/nginx:stable${SUFFIX}"), "");
}
