//! The signing keys and the hosts in the files of settings of own code.

use serde_json::json;

use super::repository;
use crate::import::tests::has;

const WEB: &str = "web: {build: ., ports: ['80:80']}";
const COPIES: (&str, &str) = ("Dockerfile", "FROM a\nWORKDIR /app\nCOPY . .");

#[test]
fn a_short_signing_key_is_generated() {
    for image in ["build: .", "image: a/shop"] {
        let (file, _) = repository(&format!("web: {{{image}, ports: ['80:80'], environment: [SECRET_KEY=foo]}}"), &[]);
        assert_eq!(file["config"], json!({"SECRET_KEY": {"generate": true}}), "{image}");
    }
}

#[test]
fn a_signing_key_in_the_image_is_overridden() {
    let spring = "src/main/resources/application.yml";
    for (path, text, name) in [
        ("appsettings.json", "\u{feff}{\"Jwt\": { // a\n\"Key\": \"s3cr3t\",}}", "Jwt__Key"),
        ("appsettings.Production.json", r#"{"App": {"ISSUER": "http://a", "KEY": "s3cr3t"}}"#, "App__KEY"),
        ("src/main/resources/application.properties", "app.jwt.secret-key = s3cr3t", "APP_JWT_SECRET_KEY"),
        (spring, "a: b\n---\njwt:\n  secret: ${JWT_SECRET:s3cr3t}", "JWT_SECRET"),
        (".env", "APP_SECRET=s3cr3t", "APP_SECRET"),
        (".env", "APP_KEY=base64:s3cr3t", "APP_KEY"),
        ("config/secrets.yml", r#"secret_key_base: <%= ENV["SHOP_BASE"] || "s3cr3t" %>"#, "SHOP_BASE"),
        ("config/application.rb", "config.secret_key_base = ENV.fetch('BASE') { 's3cr3t' }", "BASE"),
    ] {
        let (file, notes) = repository(WEB, &[COPIES, (path, text)]);
        assert_eq!(file["config"][name]["generate"], true, "{text}: {file}");
        has(&format!("{file}{notes}"), &[&format!("{path} shows a signing key")]);
    }
}

#[test]
fn the_key_of_another_service_or_outside_the_image_is_not_generated() {
    let foreign =
        r#"{"Stripe": {"SecretKey": "a"}, "Auth0": {"Audience": "a", "ClientSecret": "b"}, "Jwt": {"Key": ""}}"#;
    for files in [
        [COPIES, ("appsettings.json", foreign), (".env", "APP_ID=1\nAPP_SECRET=abcdef")],
        [COPIES, (".dockerignore", ".env"), (".env", "APP_SECRET=abcdef")],
    ] {
        let (file, _) = repository(WEB, &files);
        assert!(file["config"].is_null(), "{file}");
    }
}

#[test]
fn projects_with_one_key_get_one_config_var() {
    let services = "web: {build: {dockerfile: a}, ports: ['80:80']}, auth: {build: {dockerfile: b}}";
    let files = [
        ("a", "FROM a\nCOPY . .\nCMD dotnet Shop.dll"),
        ("b", "FROM a\nCOPY x/y/Auth.csproj .\nCOPY . .\nCMD dotnet Auth.dll"),
        ("src/Shop/appsettings.json", r#"{"Jwt": {"Key": "s3cr3t"}}"#),
        ("x/y/appsettings.json", r#"{"Jwt": {"Secret": "s3cr3t"}}"#),
    ];
    let (file, _) = repository(services, &files);
    let key = &file["processes"]["web"]["env"]["Jwt__Key"];
    assert!(key.is_string() && *key == file["processes"]["auth"]["env"]["Jwt__Secret"], "{file}");
}

#[test]
fn a_renamed_host_in_the_image_is_overridden_or_lost() {
    let services = format!("{WEB}, shop_db: {{image: mysql}}");
    let settings = ("appsettings.json", r#"{"ConnectionStrings": {"Shop": "server=shop_db;database=shop_db"}}"#);
    let (file, _) = repository(&services, &[COPIES, settings]);
    assert_eq!(file["env"]["ConnectionStrings__Shop"], "server=shop-db;database=shop_db");
    let (_, notes) = repository(&services, &[COPIES, ("config/database.yml", "production:\n  host: shop_db\n")]);
    has(&notes, &["config/database.yml has the host shop_db"]);
}
