use serde_json::{Value, json};

use crate::import::Request;
use crate::import::tests::{has, import, import_service, request, with};

const SERVERS: &str = "
  postgres: {image: 'postgres:17', container_name: pg, environment: {POSTGRES_PASSWORD: s3cr3t, POSTGRES_DB: shop}}
  redis: {image: 'docker.io/valkey/valkey:8'}
  minio: {image: quay.io/minio/minio}
  mysql: {image: mysql}
";

/// What becomes of an app with these variables beside those servers.
fn beside_servers(variables: &Value) -> (Value, String) {
    import_service(
        "web",
        &[("compose.yaml", &format!("services:\n  web: {{build: ., environment: {variables}}}{SERVERS}"))],
    )
}

#[test]
fn an_address_of_a_server_keeps_its_form() {
    let parts = "${DATABASE_USER}:${DATABASE_PASSWORD}@${DATABASE_HOST}:${DATABASE_PORT}/${DATABASE_NAME}";
    for (value, want) in [
        ("postgres://postgres:s3cr3t@postgres/shop?sslmode=disable", "${DATABASE_URL}"),
        ("postgresql://${U}:${P}@pg:${N}/shop?pool=5", "${DATABASE_URL}?pool=5"),
        ("postgresql+asyncpg://u:s3cr3t@postgres:5432/shop", &format!("postgresql+asyncpg://{parts}")),
        (
            "jdbc:postgresql://pg/shop?password=s3cr3t",
            "jdbc:postgresql://${DATABASE_HOST}:${DATABASE_PORT}/${DATABASE_NAME}?password=${DATABASE_PASSWORD}",
        ),
        (
            "Host=pg;User Id=u;Password=s3cr3t",
            "Host=${DATABASE_HOST};User Id=${DATABASE_USER};Password=${DATABASE_PASSWORD}",
        ),
        ("pgsql:host=pg;dbname=shop", "pgsql:host=${DATABASE_HOST};dbname=${DATABASE_NAME}"),
        ("redis://:s3cr3t@redis:6379/2", "${REDIS_URL}/2"),
        ("redis:6379", "${REDIS_HOST}:${REDIS_PORT}"),
        ("http://minio:9000/", "${BUCKET_ENDPOINT_URL}"),
    ] {
        assert_eq!(beside_servers(&json!({"ANY": value})).0["config"], json!({"ANY": {"from": want}}), "{value}");
    }
    for value in
        ["minio:9000", "rediss://redis", "redis://a,redis://redis", "u:s3cr3t@tcp(mysql:3306)/x", "http://web:80"]
    {
        let (file, notes) = beside_servers(&json!({"ANY": value}));
        assert_eq!(file["config"]["ANY"]["required"], true, "{value}");
        has(&format!("{notes}{file}"), &["environment.ANY: ANY points at"]);
    }
}

#[test]
fn a_login_follows_its_host_and_a_driver_stays() {
    let (file, notes) = beside_servers(&json!({
        "DB_TYPE": "postgres", "DB_HOST": "postgres", "DB_PORT": 5432, "DB_USERNAME": "postgres", "DB_PASSWORD": "s3cr3t",
        "DB_DATABASE": "other", "APP_NAME": "shop", "CACHE_DRIVER": "redis", "REDIS_HOST": "redis", "REDIS_DB": 1,
        "COPY": "x-s3cr3t", "REPORTS": "postgres://postgres:123@example.com/x",
    }));
    assert_eq!(file["bindings"][0], json!({"kind": "Postgres", "name": "postgres", "prefix": "DB"}));
    assert_eq!(
        file["env"],
        json!({"DB_TYPE": "postgres", "APP_NAME": "shop", "CACHE_DRIVER": "redis", "REDIS_DB": "1"})
    );
    let want = json!({"DB_USERNAME": {"from": "${DB_USER}"}, "DB_DATABASE": {"from": "${DB_NAME}"}, "REPORTS": {"required": true}});
    assert_eq!(file["config"], want);
    has(
        &notes,
        &["DB_DATABASE refers to a database", "change the app to read REDIS_PASSWORD", "COPY: this seems to contain"],
    );
}

#[test]
fn the_login_of_another_server_is_not_an_add_ons() {
    let (file, _) = beside_servers(&json!({
        "DB_HOST": "mysql", "DB_USER": "postgres", "DB_PORT": 3306, "DB_STATS_HOST": "pg",
        "AWS_ENDPOINT_URL": "http://minio:9000", "AWS_DEFAULT_REGION": "us-east-1", "AWS_SES_REGION": "eu-west-1",
    }));
    assert_eq!(file["env"], json!({"DB_USER": "postgres", "DB_PORT": "3306", "AWS_SES_REGION": "eu-west-1"}));
    assert_eq!(file["config"]["AWS_DEFAULT_REGION"]["from"], "${BUCKET_REGION}");

    let text = "
services:
  cache: {image: redis}
  queue: {image: redis}
  web: {build: ., environment: {REDIS_CACHE_HOST: cache, REDIS_HOST: queue, REDIS_PASSWORD: s3cr3t}}
";
    let (file, notes) = import(&[("compose.yaml", text)]);
    let want = json!([{"kind": "Redis", "name": "cache", "prefix": "REDIS_CACHE"}, {"kind": "Redis", "name": "queue"}]);
    assert_eq!((&file["bindings"], &file["config"]), (&want, &Value::Null), "{notes}");
}

#[test]
fn a_binding_hides_no_variable_that_must_differ_from_it() {
    let (file, _) =
        beside_servers(&json!({"DATABASE_URL": "postgis://u:s3cr3t@pg/shop", "REDIS_URL": "redis://redis/1"}));
    assert_eq!(
        (&file["bindings"][0]["prefix"], &file["bindings"][1]["prefix"]),
        (&json!("POSTGRES"), &json!("REDIS_2"))
    );
    assert_eq!(file["config"]["REDIS_URL"]["from"], "${REDIS_2_URL}/1");
}

#[test]
fn an_override_file_is_merged_as_compose_does() {
    let file = "
services:
  base: {build: ., environment: [A=1, B=1, C=1], command: one, ports: ['80:80'], profiles: [never]}
  site: {extends: base, profiles: !reset [], volumes: ['old:/data'], env_file: app.env}
";
    let overriding = "
services:
  site:
    command: [two, $$HOME]
    environment: {B: '${B:-2}', C: !reset null, D: '${D:-2}'}
    ports: !override [{target: 81, published: 80}]
    volumes: [{type: volume, source: new, target: /data}]
";
    let files =
        [("compose.yaml", file), ("compose.override.yaml", overriding), (".env", "D=3"), ("app.env", "A=0\nE=4")];
    let (file, _) = import(&files);
    assert_eq!(file["env"], json!({"A": "1", "B": "2", "D": "3", "E": "4"}));
    let want = json!({"args": ["two", "$HOME"], "port": 81, "volumes": [{"name": "new", "path": "/data"}]});
    assert_eq!(file["processes"], json!({"web": want}));
}

#[test]
fn a_value_of_an_env_file_is_interpolated_unless_it_is_quoted() {
    let text = "
services:
  web: {build: ., env_file: app.env, environment: {SITE: '${SITE}', FEED: '${FEED}', LOST: '${LOST}'}}
";
    let dotenv = "ZONE=${ZONE:-shop.example}\nSITE=https://$ZONE\nLOST=x$NONE\nTOKEN=s3cr3t-1\nFEED=/feed/$TOKEN";
    let own = "Z=1\nLINK=$SITE/$Z\nFORMAT='${Z} $Z'\nPRICE=\"\\$Z\"\nOPEN=$NONE";
    let (file, notes) = import(&[("compose.yaml", text), (".env", dotenv), ("app.env", own)]);
    let want = json!({
        "SITE": "https://shop.example", "Z": "1", "LINK": "https://shop.example/1", "FORMAT": "${Z} $Z", "PRICE": "$Z",
    });
    assert_eq!(file["env"], want, "{notes}");
    assert_eq!(
        (&file["config"]["LOST"]["required"], &file["config"]["OPEN"]["required"]),
        (&json!(true), &json!(true))
    );
    has(&format!("{notes}{file}"), &["LOST in .env needs a variable", "environment.FEED: "]);
}

#[test]
fn services_of_one_image_are_processes_and_others_are_apps() {
    let text = "
services:
  proxy: {image: nginx, ports: ['80:80']}
  front: {build: ./front, ports: ['3000:3000']}
  jobs: {image: shop, command: work --token s3cr3t-x}
  mail: {image: 'shop:latest', entrypoint: [/bin/sh, -c], command: [send], environment: {ROLE: mail}}
  prepare: {build: {context: back/}, command: sh -c 'wait-for db:5432 && migrate'}
  back:
    build: ./back
    image: shop
    command: serve --port 8000
    ports: ['8000:8000']
    environment: {ROLE: web}
    depends_on: {db: {condition: service_healthy}, prepare: {condition: service_completed_successfully}}
  db: {build: ./db}
";
    let files = [("docker-compose.yml", text), ("db/Dockerfile", "FROM postgis/postgis:16 AS base\nFROM base\n")];
    let (file, notes) = import_service("back", &files);
    let want = json!({
        "web": {"command": "serve --port 8000", "port": 8000},
        "mail": {"command": ["sh", "-c", "send"]},
        "release": {"command": "wait-for db:5432 && migrate"},
    });
    assert_eq!((&file["subPath"], &file["processes"]), (&json!("back"), &want));
    has(
        &notes,
        &[
            "proxy: the platform's edge proxy handles routing",
            "rename the first shpyrd.yaml, and run `bko-install app init --service front`",
            "jobs.command: this seems to contain a secret",
            "mail.environment.ROLE: another process has a different ROLE",
            "prepare.command: this refers to the host db",
            "db.build: an add-on does not have the extensions",
            "change the app to read DATABASE_URL",
        ],
    );
    let front = with(&Request { service: Some("front"), ..request() }, &files).unwrap().text;
    assert!(front.contains("subPath: front") && !front.contains("bindings"), "{front}");
}

#[test]
fn a_file_of_servers_alone_gives_add_ons() {
    let (file, _) = import(&[("compose.yml", "services: {db: {image: postgres}, ui: {image: adminer}}")]);
    assert_eq!((&file["bindings"], &file["processes"]), (&json!([{"kind": "Postgres", "name": "db"}]), &Value::Null));
    has(&with(&request(), &[("compose.yml", "web: {image: x}")]).err().unwrap(), &["the file has no `services`"]);
}

#[test]
fn a_second_database_of_a_server_is_not_the_apps() {
    let url = |database: &str| format!("postgres://u:s3cr3t@pg/{database}");
    for (second, variables) in [
        ("TEST_DATABASE_URL", json!({"TEST_DATABASE_URL": url("test"), "DATABASE_URL": url("shop")})),
        ("TEST_DATABASE_URL", json!({"TEST_DATABASE_URL": url("test")})),
        ("OLD_URL", json!({"OLD_URL": url("shop"), "DATABASE_URL": url("main")})),
        ("STATS_URL", json!({"STATS_URL": url("stats"), "MAIN_URL": url("shop")})),
        ("STATS_URL", json!({"STATS_URL": url("${DB}_stats"), "DATABASE_URL": url("${DB}")})),
        ("LOG_DB_NAME", json!({"LOG_DB_HOST": "pg", "LOG_DB_NAME": "log", "DB_HOST": "pg", "DB_NAME": "shop"})),
    ] {
        let (file, notes) = beside_servers(&variables);
        assert_eq!(file["config"][second]["required"], true, "{variables}");
        has(&notes, &[&format!("{second} refers to a second database in postgres")]);
        assert_eq!(notes.matches("a second database").count(), 1, "{notes}");
    }
    let (file, _) = beside_servers(&json!({"DATABASE_URL": url("main"), "DIRECT_URL": url("main")}));
    assert_eq!(file["config"], json!({"DIRECT_URL": {"from": "${DATABASE_URL}"}}));
}

#[test]
fn an_empty_secret_is_pointed_out_and_blocks_no_deploy() {
    let text = "services: {web: {build: ., env_file: app.env, environment: {SECRET_KEY_BASE: '', TITLE: ''}}}";
    let (file, notes) = import(&[("compose.yaml", text), ("app.env", "SMTP_PASSWORD=")]);
    let env = json!({"SMTP_PASSWORD": "", "SECRET_KEY_BASE": "", "TITLE": ""});
    assert_eq!((&file["env"], &file["config"]), (&env, &Value::Null));
    has(&notes, &["SECRET_KEY_BASE is empty", "env_file: SMTP_PASSWORD is empty"]);
    assert!(!notes.contains("TITLE"), "{notes}");
}

#[test]
fn a_mount_that_is_left_out_says_what_is_lost() {
    for (origin, mode, is_lost, can_copy) in [
        ("image: shop", "rw", true, false),
        ("image: shop", "ro", false, false),
        ("build: .", "rw", true, true),
        ("build: .", "ro", false, true),
    ] {
        let text = format!("services: {{web: {{{origin}, volumes: ['./public/system:/app/public/system:{mode}']}}}}");
        let (_, notes) = import_service("web", &[("compose.yaml", &text)]);
        has(&notes, &["volumes[0]: it is not mounted"]);
        assert_eq!((notes.contains("lost on a restart"), notes.contains("copy")), (is_lost, can_copy), "{notes}");
    }
}

#[test]
fn a_ports_protocol_may_be_in_capitals() {
    let text = "services: {web: {build: ., ports: [{target: 80, protocol: UDP}, {target: 81, protocol: TCP}]}}";
    assert_eq!(import(&[("compose.yaml", text)]).0["processes"]["web"]["port"], 81);
}

#[test]
fn a_no_break_space_in_a_command_is_pointed_out() {
    let (_, notes) = import(&[("compose.yaml", "services: {web: {build: ., command: serve\u{a0}now}}")]);
    has(&notes, &["web.command: this contains a no-break space, which does not separate words"]);
}

#[test]
fn hosts_that_only_compose_has_are_named_in_a_check_and_in_a_list() {
    let text = "
services:
  site:
    build: .
    environment: {ALLOWED_HOSTS: 'localhost 127.0.0.1 [::1]'}
    healthcheck: {test: [CMD, curl, -f, 'http://site:8000/up']}
";
    let (file, notes) = import(&[("compose.yaml", text)]);
    assert_eq!(file["processes"]["web"]["healthCheck"], Value::Null);
    has(&notes, &["healthcheck.test: this check refers to the host site", "ALLOWED_HOSTS points at your own machine"]);
}
