//! When a database becomes an add-on, and what its clients then read.

use serde_json::{Value, json};

use super::repository;
use crate::import::Request;
use crate::import::tests::{has, lines, request, with};

const POSTGRES: &str = "environment: {POSTGRES_USER: u, POSTGRES_PASSWORD: s3cr3t, POSTGRES_DB: shop}";
const URL: &str = "environment: {DATABASE_URL: 'postgres://u:s3cr3t@db/shop'}";

fn beside(server: &str, variables: &Value) -> (Value, String) {
    repository(&format!("web: {{build: ., environment: {variables}}}, {server}"), &[])
}

fn choosing(choices: &str, services: &str) -> Result<(Value, String), String> {
    let request = Request { databases: choices.parse()?, ..request() };
    let imported = with(&request, &[("compose.yaml", &format!("services: {{{services}}}"))])?;
    Ok((bko_base::document::parse_value(&imported.text).unwrap(), lines(&imported)))
}

#[test]
fn an_address_of_a_server_keeps_its_form() {
    let servers = format!("db: {{image: postgres, container_name: pg, {POSTGRES}}}, redis: {{image: valkey/valkey}}");
    let (host, login) = ("${DATABASE_HOST}", "${DATABASE_USER}:${DATABASE_PASSWORD}");
    for (value, want) in [
        ("postgres://u:s3cr3t@db/shop?sslmode=disable", "${DATABASE_URL}".to_owned()),
        (
            "postgresql://${U}:${P}@pg:${N}/shop?pool=5",
            format!("postgresql://{login}@{host}:5432/${{DATABASE_NAME}}?pool=5"),
        ),
        ("postgresql+asyncpg://u:s3cr3t@db/shop", format!("postgresql+asyncpg://{login}@{host}/${{DATABASE_NAME}}")),
        (
            "jdbc:postgresql://pg/shop?user=u&password=s3cr3t",
            format!(
                "jdbc:postgresql://{host}/${{DATABASE_NAME}}?user=${{DATABASE_USER}}&password=${{DATABASE_PASSWORD}}"
            ),
        ),
        (
            "Host=pg;User Id=u;Password=s3cr3t",
            format!("Host={host};User Id=${{DATABASE_USER}};Password=${{DATABASE_PASSWORD}}"),
        ),
        ("redis://redis:6379/2", "${REDIS_URL}/2".to_owned()),
    ] {
        assert_eq!(beside(&servers, &json!({"ANY": value})).0["config"], json!({"ANY": {"from": want}}), "{value}");
    }
}

#[test]
fn a_login_follows_its_host_and_a_driver_stays() {
    let (file, notes) = beside(
        &format!("db: {{image: postgres, {POSTGRES}}}"),
        &json!({
            "DB_TYPE": "postgres", "APP_NAME": "shop", "SPRING_DATASOURCE_URL": "jdbc:postgresql://db:5432/shop",
            "SPRING_DATASOURCE_USERNAME": "u", "SPRING_DATASOURCE_PASSWORD": "s3cr3t",
        }),
    );
    assert_eq!(file["env"], json!({"DB_TYPE": "postgres", "APP_NAME": "shop"}));
    assert_eq!(file["config"]["SPRING_DATASOURCE_PASSWORD"]["from"], "${DATABASE_PASSWORD}");
    has(&format!("{file}{notes}"), &["no superuser", "--as-process db"]);
}

#[test]
fn a_login_in_a_shared_env_file_is_rewired_and_not_asked_for() {
    let dotenv = "POSTGRES_USER=u\nPOSTGRES_PASSWORD=s3cr3t\nPOSTGRES_HOST=db\nDATABASE_URL=postgres://u:s3cr3t@db/u\nPOSTGRES_DB=u\nDEBUG=0";
    let (file, notes) = repository(
        "web: {build: ., env_file: a.env}, db: {image: 'postgres:18', env_file: a.env}",
        &[("a.env", dotenv)],
    );
    assert_eq!(file["bindings"], json!([{"kind": "Postgres", "name": "db", "version": "18"}]), "{notes}");
    assert!(!file.to_string().contains("required") && file["env"] == json!({"DEBUG": "0"}), "{file}");
    has(&format!("{file}{notes}"), &[]);
}

#[test]
fn a_database_stays_a_process_where_the_add_on_would_not_do() {
    let stock = format!("image: postgres, {POSTGRES}");
    let parts = "DB_HOST: db, DB_PASSWORD: s3cr3t, DB_NAME: shop";
    for (client, server, why) in [
        (format!("image: ghcr.io/logto-io/logto, {URL}"), stock.clone(), "needs a superuser"),
        (format!("build: ., command: 'rails db:create', {URL}"), stock.clone(), "needs a superuser"),
        (format!("build: ., environment: {{{parts}, DB_ADMIN_USER: u}}"), stock.clone(), "as an administrator"),
        (format!("build: ., environment: {{{parts}, DB_USER: u, DB_READ_USER: r}}"), stock.clone(), "another user"),
        (format!("build: ., environment: {{{parts}, DB_USER: u, DB_TEST_NAME: t}}"), stock.clone(), "or database"),
        ("build: ., environment: {A: 'postgres://u:s3cr3t@db/test'}".into(), stock.clone(), "cannot be rewritten"),
        (format!("build: ., {URL}"), format!("image: postgis/postgis, {POSTGRES}"), "extensions"),
        (
            format!("build: ., {URL}"),
            format!("{stock}, volumes: ['./a.sql:/docker-entrypoint-initdb.d/a.sql']"),
            "init scripts",
        ),
        ("build: ., environment: {REDIS_HOST: db}".into(), "image: redis".into(), "no variable for the password"),
    ] {
        let (file, notes) = repository(&format!("web: {{{client}}}, db: {{{server}}}"), &[("a.sql", "SELECT 1")]);
        assert!(file["bindings"].is_null() && file["processes"]["db"]["image"].is_string(), "{client}: {file}");
        has(&notes, &[why, "--as-addon db"]);
    }
    let (file, _) = repository(&format!("web: {{build: ., command: 'flask db upgrade', {URL}}}, db: {{{stock}}}"), &[]);
    assert_eq!(file["bindings"][0]["kind"], "Postgres");
}

#[test]
fn the_user_can_keep_a_process_and_can_choose_the_add_on() {
    let services = "web: {build: ., environment: {DB_HOST: db, DB_USER: root, DB_PASSWORD: pw, CACHE: 'redis://cache'}}, \
                    db: {image: 'mysql:8', environment: {MYSQL_ROOT_PASSWORD: pw}}, cache: {image: redis}";
    let (file, notes) = choosing("", services).unwrap();
    assert_eq!(
        (&file["bindings"], &file["processes"]["db"]["image"]),
        (&json!([{"kind": "Redis", "name": "cache"}]), &json!("mysql:8"))
    );
    has(&notes, &["MySQL is not MariaDB"]);

    let (file, _) = choosing("db:process,db:addon,cache:process", services).unwrap();
    assert_eq!(
        (&file["bindings"], &file["processes"]["cache"]["image"]),
        (&json!([{"kind": "MariaDB", "name": "db"}]), &json!("redis"))
    );
    assert_eq!(file["config"]["DB_USER"]["from"], "${DATABASE_USER}");

    has(
        &choosing("web:addon", services).unwrap_err(),
        &["web is no service that an add-on can replace; the file has db, cache"],
    );
    has(&choosing("db", services).unwrap_err(), &["expected SERVICE:process"]);
}

#[test]
fn minio_becomes_a_bucket_if_own_code_needs_just_one() {
    let servers =
        "minio: {image: minio/minio, command: server /data}, setup: {image: minio/mc, entrypoint: mc mb a/files}";
    let mut variables = json!({
        "S3_ENDPOINT": "http://minio:9000", "S3_ACCESS_KEY": "minioadmin", "S3_SECRET_KEY": "minioadmin",
        "S3_BUCKET": "files", "S3_REGION": "us-east-1", "S3_CREATE_BUCKET": "true", "AWS_SES_REGION": "eu-west-1",
    });
    let (file, notes) = beside(servers, &variables);
    assert_eq!(file["env"], json!({"S3_CREATE_BUCKET": "true", "AWS_SES_REGION": "eu-west-1"}), "{notes}");
    assert_eq!(file["config"]["S3_SECRET_KEY"]["from"], "${BUCKET_SECRET_ACCESS_KEY}");
    assert_eq!(
        (&file["config"]["S3_BUCKET"]["from"], &file["processes"]),
        (&json!("${BUCKET_BUCKET}"), &json!({"web": {}}))
    );
    variables["S3_LOGS_BUCKET"] = "logs".into();
    has(&beside(servers, &variables).1, &["uses several buckets"]);
}

#[test]
fn a_binding_hides_no_variable_that_must_differ_from_it() {
    let servers = "cache: {image: redis}, queue: {image: redis}";
    let (file, _) = beside(servers, &json!({"REDIS_URL": "redis://queue/1", "CACHE_URL": "redis://cache"}));
    assert_eq!(
        file["bindings"],
        json!([{"kind": "Redis", "name": "cache"}, {"kind": "Redis", "name": "queue", "prefix": "QUEUE"}])
    );
    assert_eq!(file["processes"]["web"]["env"], json!({"REDIS_URL": "${QUEUE_URL}/1"}));
    assert_eq!(file["config"], json!({"CACHE_URL": {"from": "${REDIS_URL}"}}));
}
