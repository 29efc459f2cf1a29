//! `app domains` and `app maintenance`. Shell.

use std::path::{Path, PathBuf};
use std::time::Duration;

use bko_apps_core::api::{DnsState, DomainStatus, Issuer};
use bko_base::table;
use bko_runtime::duration::at_most_an_hour;
use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use crate::api::Wait;
use crate::cli::session::{Cli, cell};
use crate::deploy::cli::file;
use crate::ops::{Outcome, usage};
use crate::routing::api::hosts::{ADD_DOMAINS, Maintenance, NewDomains, SET_MAINTENANCE};
use crate::routing::ops::domains;

#[derive(Subcommand)]
pub(crate) enum DomainVerb {
    /// List hosts, with their DNS results and the state of their certificates
    List,
    /// Add hosts, or change their certificate, and print the DNS records to create
    Add(AddArgs),
    /// Remove hosts
    Remove {
        /// Host names, such as www.example.com
        #[arg(value_name = "HOST", required = true)]
        hosts: Vec<String>,
        /// Do not wait for the controller
        #[arg(long)]
        no_wait: bool,
    },
}

#[derive(Args)]
pub(crate) struct AddArgs {
    /// Host names, such as www.example.com
    #[arg(value_name = "HOST", required = true)]
    hosts: Vec<String>,
    /// The issuer of the hosts' certificates [default: the installation's issuer]
    #[arg(long, conflicts_with_all = ["certificate", "key", "secret"])]
    #[arg(value_parser = PossibleValuesParser::new(["platform", "acme", "cert-manager"]).try_map(issuer))]
    issuer: Option<Issuer>,
    /// Your own certificate in PEM, followed by its intermediates. It replaces an earlier one
    #[arg(long, value_name = "FILE")]
    certificate: Option<PathBuf>,
    /// The certificate's key in PEM, without a password [default: the key in the file of --certificate]
    #[arg(long, value_name = "FILE", requires = "certificate")]
    key: Option<PathBuf>,
    /// A Secret in the app's namespace with tls.crt and tls.key
    #[arg(long, value_name = "NAME", conflicts_with_all = ["certificate", "key"])]
    secret: Option<String>,
    /// Wait until the hosts are served with a certificate
    #[arg(long)]
    wait: bool,
    /// The timeout for --wait
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = at_most_an_hour, requires = "wait")]
    timeout: Duration,
    /// Do not wait for the controller
    #[arg(long, conflicts_with = "wait")]
    no_wait: bool,
}

#[derive(Args)]
pub(crate) struct MaintenanceArgs {
    /// Whether the app's hosts respond with 503 and a maintenance page
    #[arg(value_parser = ["on", "off"])]
    state: String,
    /// Do not wait for the controller
    #[arg(long)]
    no_wait: bool,
}

fn issuer(name: String) -> serde_json::Result<Issuer> {
    bko_base::json::from_value(&name.into())
}

pub(crate) async fn run(cli: &Cli, verb: DomainVerb) -> Outcome {
    match verb {
        DomainVerb::List => show(cli, &cli.open().await?.domains().await?),
        DomainVerb::Add(args) => add(cli, args).await,
        DomainVerb::Remove { hosts, no_wait } => {
            let app = &cli.open().await?;
            let removed = app.remove_domains(&hosts, !no_wait).await?;
            let text = format!("Removed {}. Delete the DNS records that point here.", removed.join(", "));
            cli.show(&json!({"app": app.name(), "removed": removed}), &text)
        }
    }
}

async fn add(cli: &Cli, args: AddArgs) -> Outcome {
    let mut body = NewDomains { hosts: args.hosts, needs_edge: args.wait, ..NewDomains::default() };
    if let Some(chain) = args.certificate {
        body.certificate = Some(read("--certificate", &chain)?);
        // Without one, the key is looked for in the chain's file.
        body.key = Some(args.key.map(|key| read("--key", &key)).transpose()?.unwrap_or_default());
    } else if args.issuer.is_some() {
        body.issuer = args.issuer;
    } else {
        body.secret = args.secret;
    }
    let app = &cli.open().await?;
    let call = app.call(ADD_DOMAINS, &[]).query(&Wait { wait: !args.no_wait }).json(&body);
    let mut hosts = app.reported(call).await?.domains;
    if args.wait && hosts.iter().any(|host| domains::trouble(host).is_some()) {
        // The wait may be for these records.
        cli.say(&text(&hosts));
        hosts = app.until_secure(&Vec::from_iter(hosts.into_iter().map(|one| one.host)), args.timeout).await?;
    }
    show(cli, &hosts)
}

fn read(flag: &str, path: &Path) -> Outcome<String> {
    let hint = "specify a PEM file, which contains -----BEGIN";
    let unreadable = |error| usage(format!("{flag}: cannot read {}: {error}", path.display())).hint(hint);
    file::text_at(path).map_err(unreadable)
}

pub(crate) async fn maintenance(cli: &Cli, args: MaintenanceArgs) -> Outcome {
    let (app, is_on) = (&cli.open().await?, args.state == "on");
    app.call(SET_MAINTENANCE, &[])
        .query(&Wait { wait: !args.no_wait })
        .json(&Maintenance { enabled: is_on })
        .send()
        .await?;
    let effect = if is_on {
        "The app's hosts will respond with 503 and a maintenance page, and its instances keep running."
    } else {
        "The app's hosts will serve the app."
    };
    let text = format!("Maintenance of {} is {}. {effect} {}", app.name(), args.state, edge_follows(args.no_wait));
    cli.show(&json!({"app": app.name(), "maintenance": is_on}), &text)
}

/// When a change of the route takes effect. Traefik reads the Ingress by itself, after the controller has written it.
pub(crate) fn edge_follows(no_wait: bool) -> &'static str {
    if no_wait {
        "The change takes effect about a second after the controller has seen it."
    } else {
        "The change takes effect within about a second."
    }
}

fn show(cli: &Cli, hosts: &[DomainStatus]) -> Outcome {
    cli.show(&hosts.iter().map(describe).collect(), &text(hosts))
}

/// Every key is always there.
pub(crate) fn describe(host: &DomainStatus) -> Value {
    json!({
        "host": host.host, "served": host.served, "target": host.target, "address": host.address, "dns": host.dns,
        "answer": host.answer, "records": host.records, "certificate": host.certificate, "notAfter": host.not_after,
        "source": host.source, "reason": host.reason, "message": host.message,
    })
}

fn text(hosts: &[DomainStatus]) -> String {
    let row = |one: &DomainStatus| {
        let served = if one.served { "yes" } else { "no" };
        let [dns, certificate] = [json!(one.dns), json!(one.certificate)].map(|state| cell(state.as_str()));
        let expiry = cell(one.not_after.as_ref().map(|end| end.0.strftime("%F")));
        [one.host.clone(), served.into(), dns, certificate, expiry, cell(one.source.as_deref())]
    };
    let table = table::plain(["HOST", "SERVED", "DNS", "CERTIFICATE", "EXPIRES", "SOURCE"], hosts.iter().map(row));
    let parts = [table].into_iter().chain(hosts.iter().filter_map(advice));
    Vec::from_iter(parts.map(|part| part.trim_end().to_owned())).join("\n\n")
}

/// What is to be said about a host beyond its row.
fn advice(host: &DomainStatus) -> Option<String> {
    let mut lines = Vec::from_iter(host.message.clone());
    lines.extend(host.answer.as_ref().map(|answer| format!("DNS result: {answer}")));
    if host.dns != DnsState::Ok && !host.records.is_empty() {
        let rows = host.records.iter().map(|record| [record.r#type.clone(), record.name.clone(), record.value.clone()]);
        lines.push("Create these DNS records:".into());
        lines.extend(table::plain(["TYPE", "NAME", "VALUE"], rows).lines().map(|line| format!("  {line}")));
    } else if let Some(target) = host.target.as_ref().filter(|_| host.dns == DnsState::Unknown) {
        lines.push(format!("Point the host to {target} in DNS, for example with a CNAME record."));
    }
    (!lines.is_empty()).then(|| format!("{}\n  {}", host.host, lines.join("\n  ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_shown_until_dns_leads_here() {
        let mut host: DomainStatus = bko_base::json::from_value(&json!({
            "host": "a.test", "dns": "wrong", "answer": "A 192.0.2.1", "message": "it leads elsewhere",
            "records": [{"type": "CNAME", "name": "a.test", "value": "shop.apps.test"}],
        }))
        .unwrap();
        let words = |host: &DomainStatus| Vec::from_iter(text(std::slice::from_ref(host)).split_whitespace()).join(" ");
        let want = "HOST SERVED DNS CERTIFICATE EXPIRES SOURCE a.test no wrong - - - a.test it leads elsewhere \
                    DNS result: A 192.0.2.1 Create these DNS records: TYPE NAME VALUE CNAME a.test shop.apps.test";
        assert_eq!(words(&host), want);
        assert_eq!([&describe(&host)["served"], &describe(&host)["dns"]], [&json!(false), &json!("wrong")]);
        host.dns = DnsState::Ok;
        assert!(!words(&host).contains("CNAME"));
    }
}
