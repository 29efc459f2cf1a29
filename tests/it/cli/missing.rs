//! The lists of delivery, against an API server that has one Cell and nothing else.

use serde_json::json;

use super::stderr;
use crate::answering::answering;

fn answer(path: &str) -> String {
    let (status, body) = match path.split('?').next().unwrap().split_once("/cells/") {
        Some((_, "c0")) => (200, json!({"metadata": {"name": "c0"}, "spec": {"namespace": "sales"}})),
        Some(_) => (404, json!({"kind": "Status", "status": "Failure", "reason": "NotFound", "code": 404})),
        None => (200, json!({"metadata": {}, "items": []})),
    };
    let body = body.to_string();
    format!("HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

#[tokio::test]
async fn a_name_that_matches_nothing_is_told_on_standard_error() {
    let (address, kubeconfig) = (answering(answer).await, tempfile::NamedTempFile::new().unwrap());
    let config = json!({
        "current-context": "it",
        "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}],
        "clusters": [{"name": "it", "cluster": {"server": format!("http://{address}")}}],
        "users": [{"name": "it", "user": {}}],
    });
    std::fs::write(&kubeconfig, config.to_string()).unwrap();
    for (line, code, want) in [
        ("pkg status", 0, ""),
        ("pkg status nope", 0, "warning: there is no package with the name \"nope\"\n"),
        ("migrate status", 0, ""),
        ("migrate status -n nope", 0, "warning: there is no migration with the namespace \"nope\"\n"),
        ("migrate plan --cell c0", 0, "warning: there is no migration with the namespace \"sales\"\n"),
        ("migrate status --cell c1", 1, "c1"),
        ("migrate accept orders --reason same --cell c0", 1, "sales"),
    ] {
        let mut command = tokio::process::Command::new(crate::executable());
        command.args(line.split(' ')).arg("--json").arg("--kubeconfig").arg(kubeconfig.path()).env_clear();
        let output = command.output().await.unwrap();
        let said = stderr(&output);
        assert_eq!(output.status.code(), Some(code), "{line}: {said}");
        if code == 0 {
            assert_eq!((said.as_str(), output.stdout.as_slice()), (want, b"[]\n".as_slice()), "{line}");
        } else {
            assert!(said.contains(want), "{line}: {said}");
        }
    }
}
