//! A heartbeat to an outside monitor, which raises the alarm when it stops. IO: one GET.

use std::time::Duration;

use bko_runtime::http_client::read_bounded;
use bko_runtime::s3::cause;
use serde::Deserialize;

use crate::ledger::{ATTEMPT, Ledger};
use crate::receiver::Receiver;
use crate::sight::{Sight, Sights};
use crate::webhook;

pub(crate) const INTERVAL: Duration = Duration::from_secs(60);

/// Why no heartbeat may be sent. A fault counts before it has lasted, or a controller that keeps restarting would never
/// withhold one.
pub(crate) fn obstacle(sights: &Sights, ledger: &Ledger) -> Option<String> {
    let open = ledger.open.iter().map(|(key, open)| (key, open.message.kind.as_str(), &open.message.title));
    let new = sights.iter().filter_map(|(key, sight)| match sight {
        Sight::Failing(fault) if !fault.is_slow => Some((key, fault.kind, &fault.title)),
        _ => None,
    });
    let fault =
        open.chain(new).find(|(key, kind, _)| matches!(*kind, "platform" | "backup") || key.starts_with("pressure/"));
    let unreachable =
        || ledger.unreachable_receiver().map(|name| format!("The receiver {name} is not accepting notifications"));
    fault.map(|(_, _, title)| title.clone()).or_else(unreachable)
}

/// Uses GET, since older versions of Uptime Kuma accept nothing else.
pub(crate) async fn send(monitor: &Receiver) -> Result<(), String> {
    let request = webhook::client(monitor)?.get(monitor.webhook()?).timeout(ATTEMPT);
    let mut answer = request.send().await.map_err(cause)?;
    if !answer.status().is_success() {
        return Err(format!("the monitor responded with {}", answer.status()));
    }
    check_body(&read_bounded(&mut answer, 1024).await.map_err(cause)?)
}

/// A monitor may answer 200 to a heartbeat that it ignores. The error quotes nothing, since a server may echo the URL.
fn check_body(body: &[u8]) -> Result<(), String> {
    #[derive(Deserialize)]
    struct UptimeKuma {
        ok: bool,
    }
    if body.starts_with(b"OK (not found)") || bko_base::json::from_slice::<UptimeKuma>(body).is_ok_and(|it| !it.ok) {
        return Err("the monitor has no active check at this URL".into());
    }
    if body.starts_with(b"OK (rate limited)") {
        return Err("the monitor is rate limiting requests to this URL".into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::sight::Fault;

    #[test]
    fn only_faults_of_the_platform_and_its_backups_withhold_it_until_they_have_ended() {
        for (key, kind, is_withheld) in [
            ("down/bko-apps/registry", "platform", true),
            ("archive", "backup", true),
            ("pressure/one", "disk", true),
            ("disk/one", "disk", false),
            ("instances/shop", "app", false),
        ] {
            let sights = Sights::from([(key.to_owned(), Sight::Failing(Fault { kind, ..Fault::default() }))]);
            let mut ledger = Ledger::default();
            assert_eq!(obstacle(&sights, &ledger).is_some(), is_withheld, "{key}");
            ledger.observe(&sights, |_| false, Timestamp::UNIX_EPOCH);
            assert_eq!(obstacle(&Sights::new(), &ledger).is_some(), is_withheld, "{key}");
        }
    }

    #[test]
    fn a_heartbeat_that_the_monitor_ignores_has_failed() {
        let bodies = ["", "OK", r#"{"ok":true}"#, "OK (not found)", "OK (rate limited)", r#"{"ok":false,"msg":""}"#];
        assert_eq!(bodies.map(|body| check_body(body.as_bytes()).is_ok()), [true, true, true, false, false, false]);
    }
}
