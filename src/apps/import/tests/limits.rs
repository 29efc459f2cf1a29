//! A project that is too large for an app gets one message.

use serde_json::json;

use super::{has, import, request, with};

#[test]
fn too_many_services_or_variables_stop_the_import() {
    let services = |count: usize, keys: &str| {
        format!("services:\n{}", String::from_iter((0..count).map(|at| format!("  s{at}: {{image: a, {keys}}}\n"))))
    };
    let variables = |count: usize, value: &str| String::from_iter((0..count).map(|at| format!("V{at}={value}\n")));
    for (compose, env, want) in [
        (services(101, ""), String::new(), "more than 100 services"),
        (services(65, ""), String::new(), "65 services would be processes, and an app has at most 64"),
        (services(1, "env_file: a.env"), variables(10_000, "a"), "a.env: it has 10000 variables"),
        (services(1, "env_file: a.env, environment: [A=1]"), variables(1000, "a"), "s0 has 1001 variables"),
        (services(6, "env_file: a.env"), variables(100, &"a b ".repeat(250)), "more than 512 KiB"),
    ] {
        has(&with(&request(), &[("compose.yaml", &compose), ("a.env", &env)]).err().unwrap(), &[want]);
    }
}

#[test]
fn volumes_beyond_the_limit_and_invalid_variables_are_lost_and_the_rest_stays() {
    let service = |at: usize| format!("  s{at}: {{image: a, volumes: ['v{at}:/a'], environment: [A=1, 1B=2, C=3]}}\n");
    let compose = format!("services:\n{}", String::from_iter((0..34).map(service)));
    let (file, notes) = import(&[("compose.yaml", &compose)]);
    assert_eq!(file["volumes"].as_object().unwrap().len(), 32);
    assert_eq!(file["processes"]["s33"], json!({"image": "a", "env": {"A": "1", "C": "3"}}));
    assert_eq!(notes.matches("volumes[0]: an app can have at most 32 volumes").count(), 2, "{notes}");
    assert_eq!(notes.matches("is not a valid variable name").count(), 34, "{notes}");
}

#[test]
fn mounted_files_beyond_the_limit_are_lost() {
    let compose = "services: {job: {image: job, volumes: ['./a:/a:ro', './b:/b:ro', './c:/c:ro', './d:/d:ro']}}";
    let large = "text\n".repeat(40_000);
    let files = [("compose.yaml", compose), ("a", &large), ("b", &large), ("c", &large), ("d", "small")];
    let unsupported = with(&request(), &files).unwrap().summary.unwrap().unsupported;
    assert_eq!(unsupported.len(), 1, "{unsupported:?}");
    has(&unsupported[0], &["volumes[2]: all variables and mounted files may have 512 KiB together"]);
}
