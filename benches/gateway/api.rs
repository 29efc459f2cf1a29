//! An API server that lists one daemon, the sink, and never tells of a change.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};

use anyhow::Result;
use serde_json::{Value, json};

use crate::namespace::SCRATCH;
use crate::wire::{self, DAEMON, SINK_PORT};

const PORT: u16 = 7001;

pub(crate) fn kubeconfig() -> String {
    format!("{SCRATCH}/kubeconfig")
}

/// Writes the kubeconfig, and serves on threads of its own.
pub(crate) fn serve() -> Result<()> {
    // As in a pod, the cluster has a CA. Without one, a client would first load all roots of the system.
    let (server, authority) = (format!("http://{}", wire::address(PORT)), format!("{SCRATCH}/ca.pem"));
    std::fs::write(&authority, rcgen::generate_simple_self_signed([])?.cert.pem())?;
    let config = json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "x",
        "contexts": [{"name": "x", "context": {"cluster": "x", "user": "x"}}],
        "clusters": [{"name": "x", "cluster": {"server": server, "certificate-authority": authority}}],
        "users": [{"name": "x", "user": {}}],
    });
    std::fs::write(kubeconfig(), config.to_string())?;
    let listener = TcpListener::bind(wire::address(PORT))?;
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            std::thread::spawn(move || converse(&stream));
        }
    });
    Ok(())
}

fn converse(mut stream: &TcpStream) -> Result<()> {
    let mut lines = BufReader::new(stream).lines().map_while(Result::ok);
    while let Some(request) = lines.next() {
        lines.find(String::is_empty);
        let target = request.split(' ').nth(1).unwrap_or_default();
        if target.contains("watch=true") {
            continue;
        }
        let (status, body) = match object(target.split('?').next().unwrap_or_default()) {
            Some(object) => ("200 OK", object.to_string()),
            None => ("404 Not Found", String::new()),
        };
        let head = format!("HTTP/1.1 {status}\r\ncontent-type: application/json\r\ncontent-length: {}", body.len());
        stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes())?;
    }
    Ok(())
}

fn object(path: &str) -> Option<Value> {
    let list = |mut item: Value| {
        item["metadata"]["namespace"] = path.rsplit('/').nth(1).into();
        json!({"metadata": {"resourceVersion": "1"}, "items": [item]})
    };
    Some(match path.rsplit('/').next()? {
        "version" => json!({
            "major": "1", "minor": "36", "gitVersion": "v1.36.3", "gitCommit": "", "gitTreeState": "",
            "buildDate": "", "goVersion": "", "compiler": "", "platform": "",
        }),
        "services" => list(json!({"metadata": {"name": DAEMON}})),
        "endpointslices" => list(json!({
            "metadata": {"name": DAEMON, "labels": {"kubernetes.io/service-name": DAEMON}},
            "addressType": "IPv4", "endpoints": [{"addresses": ["127.0.0.1"]}], "ports": [{"port": SINK_PORT}],
        })),
        _ => return None,
    })
}
