//! Receives OpenLineage events inside the sandbox, and holds them against OpenLineage's JSON Schemas.

use std::process::Command;
use std::sync::{Arc, Mutex};

use axum::routing::post;
use axum::{Json, Router};
use http::StatusCode;
use serde_json::Value;
use tokio::net::TcpListener;

use crate::ADDRESS;
use crate::task::Task;
use crate::tools::Tools;

/// An endpoint that keeps what it is sent.
pub struct Collector {
    /// The value for `OPENLINEAGE_URL`.
    pub url: String,
    events: Arc<Mutex<Vec<Value>>>,
    _server: Task,
}

impl Collector {
    /// Starts one that pods can reach.
    pub async fn start() -> anyhow::Result<Self> {
        let listener = TcpListener::bind((ADDRESS, 0)).await?;
        let (url, events) = (format!("http://{}", listener.local_addr()?), Arc::<Mutex<Vec<Value>>>::default());
        let kept = events.clone();
        let keep = move |Json(event): Json<Value>| async move {
            // A sender that waited too long for the answer sends the same event again.
            let mut kept = kept.lock().unwrap();
            if !kept.contains(&event) {
                kept.push(event);
            }
            StatusCode::CREATED
        };
        let server = axum::serve(listener, Router::new().route("/api/v1/lineage", post(keep)));
        Ok(Self { url, events, _server: Task::spawn(server.into_future()) })
    }

    /// The events so far, oldest first.
    pub fn events(&self) -> Vec<Value> {
        self.events.lock().unwrap().clone()
    }
}

/// Fails unless there are events, and each event and facet satisfies the schema that it names.
pub async fn validate(events: &[Value]) -> anyhow::Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, serde_json::to_vec(events)?)?;
    let mut command = Command::new("/usr/bin/python3");
    command.args(["-Ic", include_str!("lineage.py")]).arg(Tools::locate(&[])?.file("openlineage")).arg(file.path());
    crate::process::output(command).await.map(drop)
}
