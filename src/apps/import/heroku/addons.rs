//! The list of add-ons, which both files of Heroku have.

use bko_apps_core::bindings::AddonKind::{self, ObjectBucket, Postgres, Redis};

use crate::import::{Node, Plan};

/// Each service that has a counterpart, with the first word of its variables.
const KNOWN: [(&str, AddonKind, &str); 10] = [
    ("heroku-postgresql", Postgres, "DATABASE"),
    ("dokku-postgres", Postgres, "DATABASE"),
    ("postgresql", Postgres, "DATABASE"),
    ("heroku-redis", Redis, "REDIS"),
    ("dokku-redis", Redis, "REDIS"),
    ("redis", Redis, "REDIS"),
    ("rediscloud", Redis, "REDISCLOUD"),
    ("redistogo", Redis, "REDISTOGO"),
    ("openredis", Redis, "OPENREDIS"),
    ("bucketeer", ObjectBucket, "BUCKETEER_AWS"),
];
const SCHEDULERS: [&str; 3] = ["scheduler", "advanced-scheduler", "crontogo"];
const LOG_SERVICES: [&str; 6] = ["papertrail", "logentries", "logdna", "logtail", "coralogix", "sumologic"];

pub(super) fn read(list: &Node<'_>, plan: &mut Plan) {
    let mut names = Vec::new();
    for addon in list.items() {
        let from = if addon.peek().is_object() { addon.get("plan") } else { addon.clone() };
        let Some(text) = from.text() else { continue };
        let service = text.split(':').next().unwrap_or_default().trim().to_ascii_lowercase();
        let Some((_, kind, usual)) = KNOWN.into_iter().find(|(name, ..)| *name == service) else {
            addon.leave(&advice(&service));
            continue;
        };
        let prefix = addon.get("as").text().map_or_else(|| usual.to_owned(), |name| name.to_ascii_uppercase());
        let name = match kind {
            _ if prefix != usual || usual.starts_with("REDIS") && usual != "REDIS" => prefix.as_str(),
            Postgres | AddonKind::MariaDb => "db",
            Redis => "redis",
            ObjectBucket => "files",
        };
        names.push(name.to_owned());
        let name = match names.iter().filter(|other| *other == name).count() {
            1 => plan.addon(&from, kind, name, Some(&prefix)),
            // Heroku gives a second one the name of a colour.
            number => plan.addon(&from, kind, &format!("{name}{number}"), None),
        };
        let verb = kind.verb();
        addon.get("options").leave(&format!("to choose its options, run `bko-install app {verb} create {name}` first"));
        match kind {
            Postgres | AddonKind::MariaDb => {
                from.remark(&format!("the database {name} starts empty; `bko-install app {verb} import` loads a dump"))
            }
            Redis => {}
            ObjectBucket => from.remark(&format!(
                "the bucket starts empty; change the app to read its name from {prefix}_BUCKET, and its server \
                     from {prefix}_ENDPOINT_URL"
            )),
        }
    }
}

fn advice(service: &str) -> String {
    if SCHEDULERS.contains(&service) {
        format!(
            "the jobs of {service} are not defined in any file; add each to processes, with its command and a schedule"
        )
    } else if LOG_SERVICES.contains(&service) {
        format!("send the logs to {service} with `bko-install app drains add`")
    } else {
        format!(
            "there is no add-on like {service}; get it elsewhere, and set its variables with `bko-install app config set`"
        )
    }
}
