//! Decides when an expiry is near enough for a warning, and what that says. Pure.

use bko_apps_core::backup_source::BackupSource;
use bko_apps_data_core::collations;
use bko_base::condition;
use jiff::civil::{Date, date};
use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};
use serde::Deserialize;

use crate::faults::{Seen, project_of};
use crate::sight::{Fault, Sight};

/// When the default images and the public root certificates were last brought up to date. Each release sets it.
const PINNED_ON: Date = date(2026, 12, 31);
const NEWEST_POSTGRES: u8 = 18;
const DAY: SignedDuration = SignedDuration::from_hours(24);
const CHECK: &str = "bko-install cluster check";
const INIT: &str = "bko-install cluster init";
const UPGRADE: &str = "bko-install cluster upgrade";

/// A certificate that is watched.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Certificate {
    ApiServer,
    /// With the name of its node.
    Kubelet(String),
    ClusterCa,
    PlatformCa,
    /// It stands for all internal certificates, which one loop renews 30 days ahead.
    Registry,
}

impl Certificate {
    pub(super) const OF_CLUSTER: [Self; 4] = [Self::ApiServer, Self::ClusterCa, Self::PlatformCa, Self::Registry];

    fn key_and_subject(&self) -> (String, String) {
        let (key, subject) = match self {
            Self::Kubelet(node) => return (format!("kubelet.{node}"), format!("The certificate of the node {node}")),
            Self::ApiServer => ("api-server", "The certificate of the Kubernetes API server"),
            Self::ClusterCa => ("cluster-ca", "The CA of Kubernetes"),
            Self::PlatformCa => ("platform-ca", "The platform's internal CA"),
            Self::Registry => ("registry", "The registry's certificate"),
        };
        (key.into(), subject.into())
    }

    /// The days of notice, how to renew it, and the command to run.
    fn advice(&self) -> (i32, &'static str, &'static str) {
        match self {
            Self::ApiServer | Self::Kubelet(_) => {
                (30, "k3s renews its certificates when it restarts, and `cluster prepare` schedules that", CHECK)
            }
            Self::ClusterCa => {
                (180, "rotate it as your distribution documents; on k3s, use `k3s certificate rotate-ca`", CHECK)
            }
            Self::PlatformCa => (180, "the installer renews it, unless you or cert-manager provide it", INIT),
            Self::Registry => (21, "its renewal is overdue, and other internal certificates may be overdue too", INIT),
        }
    }
}

#[derive(Clone, Copy)]
pub(super) struct Validity {
    pub(super) from: Timestamp,
    pub(super) until: Timestamp,
}

/// An API token that is in use and about to expire, as the console publishes it.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Token {
    id: String,
    name: String,
    email: String,
    expires_at: Timestamp,
}

fn warning(title: String, detail: String, command: String) -> Fault {
    Fault { kind: "expiry", title, detail, command, ..Fault::default() }
}

/// A warning that is sent again three days before the `end`, and once more after it.
fn countdown(subject: &str, end: Timestamp, detail: &str, command: String, now: Timestamp) -> Fault {
    let (verb, stage) = match end.duration_since(now) {
        left if left > DAY * 3 => ("expires", "near"),
        left if left.is_positive() => ("expires", "imminent"),
        _ => ("expired", "past"),
    };
    let title = format!("{subject} {verb} on {}", day_of(end));
    Fault { occurrence: stage.into(), ..warning(title, detail.into(), command) }
}

fn day_of(time: Timestamp) -> Date {
    Offset::UTC.to_datetime(time).date()
}

/// A certificate that could not be read neither begins nor ends a warning.
pub(super) fn certificate(certificate: &Certificate, validity: Option<Validity>, now: Timestamp) -> Seen {
    let ((key, subject), (days, detail, command)) = (certificate.key_and_subject(), certificate.advice());
    let sight = validity.map_or(Sight::Unsure, |Validity { from, until }| {
        // Short-lived certificates are rotated late: a kubelet may wait until a tenth of the lifetime is left.
        if until.duration_since(now) > (DAY * days).min(until.duration_since(from) / 12) {
            return Sight::Well;
        }
        Sight::Failing(countdown(&subject, until, detail, command.into(), now))
    });
    Some((format!("expiry.{key}"), sight))
}

pub(super) fn token(Token { id, name, email, expires_at }: &Token, now: Timestamp) -> Seen {
    let (subject, command) = (format!("The API token {name:?} of {email}"), "bko-install tokens list --all".into());
    let detail = "the token was used in the last 30 days, so replace it with a new token, and then revoke it";
    Some((format!("expiry.token.{id}"), Sight::Failing(countdown(&subject, *expires_at, detail, command, now))))
}

/// Warns once for each year of this release's age.
pub(super) fn release(now: Timestamp) -> Seen {
    let years = day_of(now).duration_since(PINNED_ON).as_hours() / (365 * 24);
    let detail = format!(
        "the bundled images of PostgreSQL, Traefik and others, and the public root certificates, date from \
             {PINNED_ON} and are missing later security fixes"
    );
    let fault = warning("The installed version of the platform is over a year old".into(), detail, UPGRADE.into());
    let sight = if years < 1 { Sight::Well } else { Sight::Failing(Fault { occurrence: years.to_string(), ..fault }) };
    Some(("expiry.release".into(), sight))
}

fn names(database: &BackupSource) -> Option<(&str, &str)> {
    Some((project_of(database.metadata.namespace.as_deref()?)?, database.metadata.name.as_deref()?))
}

/// A major version appears each autumn, 15 in 2022, and gets its last fixes in November five years later.
pub(super) fn postgres_version(database: &BackupSource, now: Timestamp) -> Seen {
    let (app, name) = names(database)?;
    let major: u8 = Some(database.database()).filter(|it| !it.is_external())?.version.as_ref()?.parse().ok()?;
    let (key, year, today) = (format!("postgres-version/{app}/{name}"), 2012 + i16::from(major), day_of(now));
    if today < date(year, 5, 1) {
        return Some((key, Sight::Well));
    }
    let verb = if today < date(year, 12, 1) { "ends" } else { "ended" };
    let title = format!("Support for PostgreSQL {major} of the database {name} of {app} {verb} in November {year}");
    let (advice, command) = if major < NEWEST_POSTGRES {
        let command = format!("bko-install app pg upgrade {name} --version {NEWEST_POSTGRES} --app {app}");
        ("upgrade the database, or delete it if another has replaced it", command)
    } else {
        ("upgrade the platform, and then the database", UPGRADE.into())
    };
    let fault = warning(title, format!("that version receives no security fixes afterwards; {advice}"), command);
    Some((key, Sight::Failing(Fault { app: Some(app.into()), occurrence: verb.into(), ..fault })))
}

pub(super) fn collations(database: &BackupSource) -> Seen {
    let (app, name) = names(database)?;
    let changed = condition::find(&database.conditions, collations::CONDITION);
    let sight = changed.map_or(Sight::Well, |changed| {
        let title = format!("The database {name} of {app} needs its indexes rebuilt");
        let detail = format!("{}; see docs/operate/long-term.md#collations", changed.message);
        let command = format!("bko-install app pg psql {name} --app {app}");
        Sight::Failing(Fault { app: Some(app.into()), ..warning(title, detail, command) })
    });
    Some((format!("collations/{app}/{name}"), sight))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn on(day: &str) -> Timestamp {
        format!("{day}T00:00:00Z").parse().unwrap()
    }

    fn fault(seen: Seen) -> Option<Fault> {
        if let Sight::Failing(fault) = seen?.1 { Some(fault) } else { None }
    }

    fn stage(seen: Seen) -> String {
        fault(seen).map(|fault| fault.occurrence).unwrap_or_default()
    }

    fn database(status: Value) -> BackupSource {
        let metadata = json!({"namespace": "app-shop", "name": "db"});
        let object = json!({"kind": "Postgres", "metadata": metadata, "spec": {}, "status": status});
        bko_base::json::from_value(&object).unwrap()
    }

    #[test]
    fn a_certificate_is_reported_once_its_renewal_is_overdue() {
        for (which, from, today, want) in [
            (Certificate::ApiServer, "2030-01-31", "2030-12-31", ""),
            (Certificate::ApiServer, "2030-01-31", "2031-01-01", "near"),
            (Certificate::ApiServer, "2030-01-31", "2031-01-28", "imminent"),
            (Certificate::ApiServer, "2030-01-31", "2031-01-31", "past"),
            (Certificate::ApiServer, "2031-01-01", "2031-01-28", ""),
            (Certificate::Registry, "2030-01-31", "2031-01-09", ""),
            (Certificate::Registry, "2030-01-31", "2031-01-10", "near"),
            (Certificate::PlatformCa, "2021-01-31", "2030-08-03", ""),
            (Certificate::PlatformCa, "2021-01-31", "2030-08-04", "near"),
        ] {
            let validity = Validity { from: on(from), until: on("2031-01-31") };
            assert_eq!(stage(certificate(&which, Some(validity), on(today))), want, "{from} {today}");
        }
        assert_eq!(certificate(&Certificate::ClusterCa, None, on("2031-01-01")).unwrap().1, Sight::Unsure);
    }

    #[test]
    fn a_token_is_named_with_its_owner() {
        let published = json!({"id": "1", "name": "ci", "email": "ana@a.test", "expiresAt": on("2030-01-10")});
        let warned = fault(token(&bko_base::json::from_value(&published).unwrap(), on("2030-01-01"))).unwrap();
        assert_eq!(warned.title, "The API token \"ci\" of ana@a.test expires on 2030-01-10");
    }

    #[test]
    fn an_old_release_is_reported_once_a_year() {
        let after = |days: i32| stage(release(on(&PINNED_ON.to_string()) + DAY * days));
        assert_eq!([-400, 364, 365, 729, 730].map(after), ["", "", "1", "1", "2"]);
        assert_eq!(fault(release(on("2040-01-01"))).unwrap().command, "bko-install cluster upgrade");
    }

    #[test]
    fn a_postgres_version_is_reported_from_half_a_year_before_its_end() {
        let seen = |version: &str, day: &str| postgres_version(&database(json!({"version": version})), on(day));
        assert_eq!(["2027-04-30", "2027-05-01", "2027-12-01"].map(|day| stage(seen("15", day))), ["", "ends", "ended"]);
        let commands = ["17", "18"].map(|version| fault(seen(version, "2030-05-01")).unwrap().command);
        assert_eq!(commands, ["bko-install app pg upgrade db --version 18 --app shop", UPGRADE]);
    }

    #[test]
    fn a_changed_collation_is_reported_while_its_condition_exists() {
        let changed = condition::new(collations::CONDITION, false, "Changed", "de-x-icu", None, on("2030-01-01"));
        assert!(fault(collations(&database(json!({"conditions": [changed]})))).unwrap().detail.starts_with("de-x-icu"));
        assert_eq!(collations(&database(json!({}))).unwrap().1, Sight::Well);
    }
}
