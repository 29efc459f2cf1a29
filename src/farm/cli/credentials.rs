//! `bko-install credentials`.
//!
//! In: the command's options. Out: address, token and client certificate. IO: reads the API server
//! or the state folder, and writes to standard output.

mod format;

use bko_base::names::{OPERATOR_NAMESPACE, dns_label, domain_or_nothing, object_name};
use bko_engine::cli::exit::Failure;
use bko_engine::cli::{Global, Output, OutputArgs, block_on, report};
use clap::{Args, ValueEnum};

use super::access::base_url;
use super::host;
use crate::host::args::StateArgs;
use crate::ops::credentials::{Handover, Request, node_port, of_cluster, of_host};

/// Print what a CI system needs: address, token, certificate.
#[derive(Debug, Args)]
#[command(
    after_long_help = "Secrets are written only to standard output: redirect it to a file that only you can read (umask 077), or \
         pipe it to the CI system's own command. Nothing is changed in the cluster. Use the options for settings \
         that cannot be read from the installation."
)]
pub struct CredentialsArgs {
    /// Format of the credentials; json is the same as --output json
    #[arg(long, value_enum, default_value_t = Format::Env, conflicts_with_all = ["output", "json"])]
    format: Format,
    /// Address of the routing API [default: `api.DOMAIN` through the gateway, else the Service within the cluster]
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    /// Domain of the gateway [default: the installed one]
    #[arg(long, value_name = "DOMAIN", value_parser = domain_or_nothing)]
    gateway_host: Option<String>,
    /// Port of the gateway [default: the installed one]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    gateway_port: Option<u16>,
    /// Secret with the client certificate
    #[arg(long, value_name = "SECRET", default_value = "buildkit-client-certs", value_parser = object_name)]
    client_secret: String,
    /// Leave out the shared token, for CI jobs that present their OIDC identity
    #[arg(long)]
    no_token: bool,
    /// Leave out the shared client certificate and its key, which only a farm with identity.dataPath=shared needs
    #[arg(long)]
    no_client_cert: bool,
    #[command(flatten)]
    place: Place,
    /// A farm on this host.
    #[command(flatten)]
    state: StateArgs,
    #[command(flatten)]
    output: OutputArgs,
}

/// Where the control plane is.
#[derive(Clone, Debug, Args)]
pub(super) struct Place {
    /// Namespace of the control plane
    #[arg(long, value_name = "NAMESPACE", default_value = OPERATOR_NAMESPACE, value_parser = dns_label)]
    pub(super) operator_namespace: String,
    /// Namespace of the daemons [default: the installed one]
    #[arg(long, value_name = "NAMESPACE", value_parser = dns_label)]
    namespace: Option<String>,
    /// Secret with the token [default: the installed one]
    #[arg(long, value_name = "SECRET", value_parser = object_name)]
    pub(super) token_secret: Option<String>,
}

/// For whom.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    /// Variables to source in a POSIX shell.
    Env,
    /// GitHub: `gh` commands that set secrets and variables.
    Github,
    /// GitLab: `glab` commands that set variables, or change them.
    Gitlab,
    /// JSON, for programs and for setting the variables by hand, as for Forgejo.
    Json,
}

/// Runs the command.
pub fn run(args: CredentialsArgs, global: &Global) -> Result<(), Failure> {
    let Handover { mut credentials, unread, forward } = block_on(gather(&args, global))?;
    if args.no_token {
        credentials.token = None;
    }
    if args.no_client_cert {
        credentials.remove_client_certificate();
    }
    if let Some(forward) = forward {
        report::message(
            global,
            &format!("these addresses refer to this machine; keep this command running while you use them: {forward}"),
        );
    }
    let outside = credentials.reachable_from_outside();
    if let Some(objects) = unread.filter(|_| !outside) {
        report::message(
            global,
            &format!(
                "warning: not allowed to read {objects}, so this routing API address works only inside the \
                     cluster; set another with --url, and the gateway with --gateway-host"
            ),
        );
    } else if !outside {
        report::message(
            global,
            "warning: this routing API address works only inside the cluster or on this host; set another with --url",
        );
    }
    let format = if args.output.output == Output::Json { Format::Json } else { args.format };
    let text = match format {
        Format::Env => format::env(&credentials),
        Format::Github => format::github(&credentials),
        Format::Gitlab => format::gitlab(&credentials),
        Format::Json => format::json(&credentials)?,
    };
    report::print(&text)
}

async fn gather(args: &CredentialsArgs, global: &Global) -> Result<Handover, Failure> {
    let address =
        |failure: Failure| failure.hint("--url is the address at which the CI system reaches the routing API");
    let url = args.url.as_deref().map(base_url).transpose().map_err(address)?;
    let Place { operator_namespace, namespace, token_secret } = args.place.clone();
    let request = Request {
        url,
        gateway_host: args.gateway_host.clone().filter(|host| !host.is_empty()),
        gateway_port: args.gateway_port,
        operator_namespace,
        namespace,
        token_secret,
        client_secret: args.client_secret.clone(),
    };
    if let Some((_, info)) = host::preferred(&args.state, global).await? {
        return of_host(&info, &request);
    }
    let what = "no build farm found: none is running on this host, and no cluster is reachable";
    let client = host::cluster_instead(global, what, "").await?;
    let handover = of_cluster(&client, &request).await?;
    if args.gateway_port.is_none()
        && let Some(printed) = handover.credentials.gateway_port
        && let Some(port) = node_port(&client, &request.operator_namespace).await
        && port != printed
    {
        let advice = format!(
            "the gateway has the node port {port}; unless you forward port {printed} to the gateway, run this command \
             with --gateway-port {port}, and set BUILDKIT_OPERATOR_GATEWAY_IP to the address of a node \
             (`kubectl get nodes -o wide`)"
        );
        report::message(global, &advice);
    }
    Ok(handover)
}
