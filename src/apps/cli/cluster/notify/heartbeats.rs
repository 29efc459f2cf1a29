//! The heartbeats in `cluster notify list`. Pure.

use bko_apps_notify::{HeartbeatState, Ledger, Receiver, Receivers};
use bko_base::table;
use serde::Serialize;

#[derive(Serialize)]
pub(super) struct Row {
    name: String,
    /// Only the host, since the rest of the URL is a secret.
    to: String,
    state: &'static str,
    reason: Option<String>,
}

/// The ledger `is_stale` while no controller renews its Lease.
pub(super) fn rows(receivers: &Receivers, ledger: &Ledger, is_stale: bool) -> Vec<Row> {
    let row = |(name, monitor): (&String, &Receiver)| {
        let (state, reason) = match ledger.heartbeats.get(name) {
            _ if is_stale => ("withheld", Some("The controller is not running".to_owned())),
            Some(HeartbeatState { withheld: Some(reason), .. }) => ("withheld", Some(reason.clone())),
            Some(HeartbeatState { error: Some(error), .. }) => ("failing", Some(error.clone())),
            Some(_) => ("sending", None),
            None => ("pending", None),
        };
        Row { name: name.clone(), to: monitor.shown(), state, reason }
    };
    receivers.heartbeats.iter().map(row).collect()
}

pub(super) fn render(rows: &[Row]) -> String {
    let cells = |row: &Row| {
        [row.name.as_str(), row.to.as_str(), row.state, row.reason.as_deref().unwrap_or("-")].map(str::to_owned)
    };
    table::plain(["HEARTBEAT", "TO", "STATE", "REASON"], rows.iter().map(cells))
}
