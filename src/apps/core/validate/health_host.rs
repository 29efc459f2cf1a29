//! What is wrong with the `host` of a health check.

use bko_base::{dns, printable};

use crate::api::HealthCheck;

/// A fault goes on from the key's name.
pub(super) fn check(health: &HealthCheck) -> Result<(), String> {
    let Some(host) = &health.host else { return Ok(()) };
    if health.path.is_none() {
        return Err("needs a path".into());
    }
    let (name, port) = host.split_once(':').unwrap_or((host, "443"));
    let is_port = port.bytes().all(|digit| digit.is_ascii_digit()) && port.parse::<u16>().is_ok_and(|port| port > 0);
    if dns::is_name(name) && is_port {
        return Ok(());
    }
    let given = printable::line(host, 64);
    Err(format!(
        "is \"{given}\": expected a name in lowercase letters, such as www.example.com or www.example.com:8443"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_of_a_health_check_is_a_name_and_perhaps_a_port() {
        let with = |host: &str| HealthCheck { path: Some("/".into()), host: Some(host.into()), ..Default::default() };
        for host in ["localhost", "www.example.com", "shop.apps.localhost:8443"] {
            assert_eq!(check(&with(host)), Ok(()));
        }
        for host in ["", "https://a.example", "a.example/up", "*.example", "a\r\nB: c", "a:", "a:0", "a:+1", "a:65536"]
        {
            assert!(check(&with(host)).unwrap_err().contains("expected a name"), "{host}");
        }
        assert_eq!(check(&HealthCheck { path: None, ..with("localhost") }).unwrap_err(), "needs a path");
    }
}
