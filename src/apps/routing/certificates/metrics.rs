//! What the loop measures. The series are by issuer and reason, so their number does not grow with the hosts.

use std::collections::BTreeMap;

use bko_apps_core::edge::{CertificateRecord, CertificateSource};
use jiff::Timestamp;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

type Labels = Vec<(&'static str, String)>;

const ISSUERS: [&str; 4] = ["platform", "acme", "cert-manager", "secret"];

/// The metrics of certificates.
#[derive(Clone, Default)]
pub struct Metrics {
    expiry: Family<Labels, Gauge>,
    failing: Family<Labels, Gauge>,
    failures: Family<Labels, Counter>,
}

impl Metrics {
    /// Metrics that `registry` shows.
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let Self { expiry, failing, failures } = metrics.clone();
        registry.register("bko_apps_certificate_expiry_seconds", "Time until the first certificate expires", expiry);
        registry.register("bko_apps_certificates_failing", "Certificates that are failing", failing);
        registry.register("bko_apps_certificate_failures", "Failures to issue or renew a certificate", failures);
        metrics
    }

    pub(crate) fn failure(&self, source: &CertificateSource, reason: &str) {
        self.failures.get_or_create(&vec![("issuer", source.kind().into()), ("reason", reason.into())]).inc();
    }

    /// Sets the gauges. An issuer without records has none.
    pub(crate) fn show(&self, records: &[(CertificateSource, CertificateRecord)], now: Timestamp) {
        let (mut left, mut failing) = (BTreeMap::<_, i64>::new(), BTreeMap::<_, i64>::new());
        for (source, record) in records {
            *failing.entry(source.kind()).or_default() += i64::from(record.reason.is_some());
            if let Some(seconds) = record.not_after.map(|end| end.duration_since(now).as_secs()) {
                left.entry(source.kind()).and_modify(|least| *least = seconds.min(*least)).or_insert(seconds);
            }
        }
        for (family, values) in [(&self.expiry, left), (&self.failing, failing)] {
            for issuer in ISSUERS {
                let labels = vec![("issuer", issuer.to_owned())];
                if let Some(value) = values.get(issuer) {
                    family.get_or_create(&labels).set(*value);
                } else {
                    family.remove(&labels);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pair::tests::{DAY, now};

    #[test]
    fn the_gauges_tell_of_an_issuers_worst_and_go_with_its_records() {
        let mut registry = Registry::default();
        let metrics = Metrics::register(&mut registry);
        let shown = |records: &[(CertificateSource, CertificateRecord)]| {
            metrics.show(records, now());
            let mut text = String::new();
            prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
            Vec::from_iter(text.lines().filter(|line| !line.starts_with('#')).map(str::to_owned))
        };
        let record = |days: i32, reason: Option<&str>| {
            let (not_after, reason) = (Some(now() + DAY * days), reason.map(Into::into));
            (CertificateSource::Acme, CertificateRecord { not_after, reason, ..CertificateRecord::default() })
        };
        let want = [
            r#"bko_apps_certificate_expiry_seconds{issuer="acme"} 86400"#,
            r#"bko_apps_certificates_failing{issuer="acme"} 1"#,
        ];
        assert_eq!(shown(&[record(50, None), record(1, Some("Refused")), record(70, None)]), want);
        assert!(shown(&[]).is_empty());
    }
}
