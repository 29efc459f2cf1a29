//! `cluster create`. Shell.

use bko_base::dns;
use bko_core::profile::Values;
use bko_engine::cli::bundle::Recorded;
use bko_engine::cli::{Global, Output, block_on, connect, report};
use bko_engine::cluster::Event;
use bko_engine::commands::cluster::{self, ClusterCommand, InitArgs};
use clap::{Arg, Args, value_parser};
use k8s_openapi::api::core::v1::Node;
use kube::Api;
use kube::api::ListParams;
use serde_json::json;

use super::kind::{Kind, NameArgs};
use super::layout::Layout;
use crate::ops::{Outcome, ask, usage};

const HTTPS_PORT: &str = "edge.httpsPort";
const TRAFFIC_POLICY: &str = "edge.service.externalTrafficPolicy";

#[derive(Args)]
#[command(mut_arg("profile", local))]
pub(crate) struct CreateArgs {
    #[command(flatten)]
    cluster: NameArgs,
    /// The number of worker nodes, at most 16 [default: 0]
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(..=16))]
    workers: Option<u8>,
    /// Port of 127.0.0.1 for HTTP [default: 80]
    #[arg(long, value_name = "PORT", value_parser = value_parser!(u16).range(1..))]
    http_port: Option<u16>,
    /// Port of 127.0.0.1 for HTTPS [default: 443]
    #[arg(long, value_name = "PORT", value_parser = value_parser!(u16).range(1..))]
    https_port: Option<u16>,
    /// Apps are served at NAME.DOMAIN, which must resolve to 127.0.0.1 [default: apps.localhost]
    #[arg(long, value_name = "DOMAIN", value_parser = domain)]
    domain: Option<String>,
    /// The node image, which determines the Kubernetes version [default: kind's]
    #[arg(long, value_name = "REF")]
    node_image: Option<String>,
    /// Create the cluster without installing anything
    #[arg(long)]
    no_init: bool,
    #[command(flatten, next_help_heading = "Options of init")]
    init: InitArgs,
}

fn local(profile: Arg) -> Arg {
    profile.default_value("local").help("Profile to use: `local`, or a file that extends it")
}

fn domain(text: &str) -> Result<String, &'static str> {
    let is_domain = dns::is_name(text) && !dns::is_address(text);
    is_domain.then(|| text.to_owned()).ok_or("expected a domain in lower case, such as apps.localhost")
}

pub(super) fn run(mut args: CreateArgs, global: &Global) -> Outcome {
    args.init.bundle.set.extend(args.domain.iter().map(|domain| format!("apps.routing.domain={domain}")));
    let (kind, layout) = provide(&args, global)?;
    if args.no_init {
        report::message(global, "Nothing was installed. To install, run the same command without --no-init.");
        return Ok(());
    }
    args.init.bundle.set.push(format!("{HTTPS_PORT}={}", layout.https_port));
    cluster::run(ClusterCommand::Init(Box::new(args.init)), &kind.global)
}

/// Makes the cluster unless it exists. Wrong values are refused first, since that takes minutes.
fn provide(args: &CreateArgs, global: &Global) -> Outcome<(Kind, Layout)> {
    let (kind, bundle) = (Kind::new(&args.cluster, global)?, &args.init.bundle);
    let (profile, values) = bundle.resolve_quietly(global, Recorded::default(), "unused/image:v0")?;
    if values.overrides().contains_key(HTTPS_PORT) {
        return Err(usage(format!("value \"{HTTPS_PORT}\" is set by this command")).hint("use --https-port instead"));
    }
    if !args.no_init {
        bundle.require_image(&values)?;
    }
    let is_new = !Kind::clusters()?.contains(&kind.name);
    let layout = if is_new {
        let layout = args.over(DEFAULT);
        check(layout, &values)?;
        bundle.render(global, &profile, &values)?;
        kind.create(&layout.configuration(&values)?, args.node_image.as_deref())?;
        layout
    } else {
        existing(args, &kind)?
    };
    announce(&kind, layout, is_new, args.init.run.output.output)?;
    Ok((kind, layout))
}

const DEFAULT: Layout = Layout { workers: 0, http_port: 80, https_port: 443 };

impl CreateArgs {
    /// A layout with what the flags change.
    fn over(&self, layout: Layout) -> Layout {
        Layout {
            workers: self.workers.map_or(layout.workers, usize::from),
            http_port: self.http_port.unwrap_or(layout.http_port),
            https_port: self.https_port.unwrap_or(layout.https_port),
        }
    }
}

fn check(layout: Layout, values: &Values) -> Outcome {
    if [layout.http_port, DEFAULT.http_port].contains(&layout.https_port) {
        let error =
            usage(format!("port {} is already used for HTTP, so it cannot be used for HTTPS", layout.https_port));
        return Err(error.hint("pass two ports, such as `--http-port 8080 --https-port 8443`"));
    }
    if layout.workers > 0 && values.get(TRAFFIC_POLICY).is_some_and(|policy| policy == "Local") {
        let error =
            usage(format!("value \"{TRAFFIC_POLICY}\" is Local, so no request would reach the edge on a worker"));
        return Err(error.hint("set it to Cluster, or omit --workers"));
    }
    Ok(())
}

/// The layout of the cluster that exists. Flags that it does not follow are warned of.
fn existing(args: &CreateArgs, kind: &Kind) -> Outcome<Layout> {
    kind.export_context()?;
    let nodes = block_on(async {
        let nodes = Api::<Node>::all(connect::connect(&kind.global).await?);
        ask("list the nodes", nodes.list(&ListParams::default())).await
    })?;
    let (name, found) = (&kind.name, Layout::of(&nodes.items));
    let why = match found {
        None => "was not created by this command, so the ports may not reach the edge proxy, and its nodes may not \
             trust the registry"
            .into(),
        Some(found) if found != args.over(found) => {
            let Layout { workers, http_port, https_port } = found;
            format!(
                "keeps the settings that it was created with: --workers {workers} --http-port {http_port} \
                 --https-port {https_port}"
            )
        }
        Some(_) if args.node_image.is_some() => "keeps its existing nodes, so --node-image is ignored".into(),
        Some(found) => return Ok(found),
    };
    let message =
        format!("cluster \"{name}\" {why}; to recreate it, run `bko-install cluster delete --name {name}` first");
    report::reporter(&kind.global, args.init.run.output.output)(Event::Warning { message });
    Ok(found.unwrap_or(args.over(DEFAULT)))
}

fn announce(Kind { name, global }: &Kind, layout: Layout, is_new: bool, output: Output) -> Outcome {
    let (context, Layout { http_port, https_port, .. }) = (global.context.as_deref().unwrap_or_default(), layout);
    match output {
        Output::Json => report::print_json(&json!({
            "event": "cluster", "name": name, "context": context, "created": is_new,
            "httpPort": http_port, "httpsPort": https_port,
        })),
        Output::Text if global.quiet => Ok(()),
        Output::Text => {
            let state = if is_new { "created" } else { "exists" };
            report::print(&format!(
                "cluster {name} {state}: context {context}, ports {http_port} and {https_port} of 127.0.0.1"
            ))
        }
    }
}
