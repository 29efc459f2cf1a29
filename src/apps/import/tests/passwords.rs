//! A password that only joins a stack's own services is generated.

use serde_json::{Value, json};

use super::{has, import};

/// The server has a setting of its own, so it stays a process.
fn with_client(client: &str, more: &[(&str, &str)]) -> (Value, String) {
    let server = "image: 'postgres:17', command: -c fsync=on, environment: {POSTGRES_PASSWORD: $POSTGRES_PASSWORD}";
    let compose = format!("services: {{job: {{image: job, {client}}}, db: {{{server}}}}}");
    import(&[&[("compose.yaml", compose.as_str())], more].concat())
}

#[test]
fn an_unset_password_of_a_server_and_its_clients_is_generated() {
    let (file, notes) =
        with_client("environment: {DSN: 'postgres://u:${POSTGRES_PASSWORD}@db', SECRET_KEY: $SECRET_KEY}", &[]);
    let password = json!({"generate": true, "format": "alphanumeric", "length": 32});
    assert_eq!(file["config"], json!({"POSTGRES_PASSWORD": password, "SECRET_KEY": {"generate": true}}));
    let env = json!({"DSN": "postgres://u:${POSTGRES_PASSWORD}@db", "SECRET_KEY": "${SECRET_KEY}"});
    assert_eq!(file["processes"]["job"]["env"], env);
    has(&notes, &["a deploy generates them unless you set them: POSTGRES_PASSWORD, SECRET_KEY"]);
}

#[test]
fn the_copies_of_a_password_in_an_env_file_follow_it() {
    let text = "POSTGRES_PASSWORD=s3cr3t\nDB_PASS=s3cr3t\nDATABASE_URL=postgres://u:s3cr3t@db/u\nMAIL_PASSWORD=s3cr3t";
    for name in [".env", ".env.example"] {
        let (file, notes) = with_client("env_file: .env", &[(name, text)]);
        let want = json!({
            "POSTGRES_PASSWORD": "${POSTGRES_PASSWORD}", "DB_PASS": "${POSTGRES_PASSWORD}",
            "DATABASE_URL": "postgres://u:${POSTGRES_PASSWORD}@db/u", "MAIL_PASSWORD": "${MAIL_PASSWORD}",
        });
        assert_eq!(file["processes"]["job"]["env"], want);
        assert!(file["config"]["POSTGRES_PASSWORD"]["generate"] == true, "{file}");
        assert!(file["config"]["MAIL_PASSWORD"]["required"] == true, "{file}");
        has(&format!("{file}{notes}"), &[]);
    }
}

#[test]
fn the_url_of_an_example_gets_the_password_of_its_server_if_the_user_is_the_same() {
    for (user, want) in [("postgres", "postgres://postgres:${POSTGRES_PASSWORD}@db/a"), ("other", "${DATABASE_URL}")] {
        let text = format!("POSTGRES_PASSWORD=changeme\nDATABASE_URL=postgres://{user}:s3cr3t@db/a\nAPP_KEY=");
        let (file, _) = with_client("env_file: .env", &[(".env.example", &text)]);
        assert_eq!(file["processes"]["job"]["env"]["DATABASE_URL"], want);
        assert_eq!(file["config"]["APP_KEY"]["length"], 32);
    }
}

#[test]
fn a_password_that_the_user_must_know_is_not_generated() {
    for client in [
        "environment: {DB_PASSWORD: $POSTGRES_PASSWORD, ADMIN_PASSWORD: $POSTGRES_PASSWORD}",
        "environment: {DB_PASSWORD: $POSTGRES_PASSWORD, DATABASE_URL: $DATABASE_URL}",
        "depends_on: [db]",
    ] {
        let password = &with_client(client, &[]).0["config"]["POSTGRES_PASSWORD"];
        assert!(password["required"] == true && password["generate"].is_null(), "{client}");
    }
    let (file, _) = with_client("environment: [SECRET_KEY]", &[(".env", "SECRET_KEY=s3cr3t")]);
    assert_eq!(file["config"]["SECRET_KEY"]["required"], true);
}

#[test]
fn a_written_password_is_generated_if_every_client_takes_it_from_a_variable() {
    let with = |password: &str, client: &str| {
        let server = format!("image: postgis/postgis, environment: {{POSTGRES_PASSWORD: '{password}'}}");
        import(&[("compose.yaml", &format!("services: {{job: {{image: job, {client}}}, db: {{{server}}}}}"))]).0
    };
    for password in ["s3cr3t", "${POSTGRES_PASSWORD:-s3cr3t}"] {
        let client = "environment: {DB_PASS: s3cr3t, DSN: 'pg://u:s3cr3t@db', CONN: 'Host=db;Password=s3cr3t'}";
        let file = with(password, client);
        assert_eq!(file["config"]["POSTGRES_PASSWORD"]["generate"], true);
        assert_eq!(file["processes"]["job"]["env"]["DSN"], "pg://u:${POSTGRES_PASSWORD}@db");
        has(&file.to_string(), &[]);
    }
    for client in ["depends_on: [db]", "environment: {DB_PASS: s3cr3t}, command: 'load -ps3cr3t'"] {
        assert_eq!(with("s3cr3t", client)["processes"]["db"]["env"]["POSTGRES_PASSWORD"], "s3cr3t", "{client}");
    }
}

#[test]
fn an_empty_password_of_dotenv_counts_as_unset() {
    let (file, _) = with_client("environment: {DB_PASSWORD: $POSTGRES_PASSWORD}", &[(".env", "POSTGRES_PASSWORD=")]);
    assert_eq!(file["config"]["POSTGRES_PASSWORD"]["generate"], true);
}
