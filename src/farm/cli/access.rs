//! How commands reach the routing API: one set of options.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use bko_base::error::usage;
use bko_base::names;
use bko_engine::cli::exit::{Code, Failure};
use bko_runtime::http_client::{Http, Pinned};
use clap::Args;

use super::key::yes_or_no;
use crate::client::{
    self, Api, BaseUrl, CertificatesError, GatewayOverride, Mint, TlsError, Token, TokenSource, api_trust, pem,
};
use crate::host::control::Info;
use crate::ops;

/// A variable that is set to nothing counts as not set; clap reads the types by
/// their names, and would read `Option<Option<T>>` as an option without a value.
pub(super) type Maybe<T> = Option<T>;

/// How to get there: `bko-install credentials` prints all of it.
#[derive(Debug, Args)]
#[command(next_help_heading = "Access")]
pub(super) struct ApiArgs {
    /// Address of the routing API: http://…, https://…, or unix:///SOCKET
    // Read later: clap shows a value that it refuses, and there may be a password in it.
    #[arg(long, env = "BUILDKIT_OPERATOR_BUILDD_URL", value_name = "URL", hide_env_values = true)]
    buildd_url: Option<String>,
    /// Send tokens over http:// to another machine, where anybody on the way can read them
    #[arg(long, env = "BUILDKIT_OPERATOR_ALLOW_HTTP", value_parser = yes_or_no)]
    allow_http: bool,
    /// Folder with the client certificate: ca.pem, cert.pem, key.pem
    #[arg(long, env = "BUILDKIT_OPERATOR_CLIENT_CERTS", value_name = "DIR", value_parser = folder)]
    client_certs: Option<PathBuf>,
    /// CA certificate of the daemons, instead of a folder: PEM, PEM in base64, or a file
    #[arg(long, env = "BUILDKIT_OPERATOR_CA", value_name = "PEM|FILE", hide_env_values = true)]
    ca: Option<String>,
    /// CA certificate of the routing API, in the same forms as --ca [default: the daemons' CA and the system's CAs]
    #[arg(long, env = "BUILDKIT_OPERATOR_API_CA", value_name = "PEM|FILE", hide_env_values = true)]
    api_ca: Option<String>,
    /// Token for the routing API; prefer the environment variable, because other users can read a command line
    #[arg(long, env = "BUILDKIT_OPERATOR_TOKEN", value_name = "TOKEN", hide_env_values = true)]
    token: Option<String>,
    /// Token that lets its holder act for any repository
    #[arg(long, env = "BUILDKIT_OPERATOR_ADMIN_TOKEN", value_name = "TOKEN", hide_env_values = true)]
    admin_token: Option<String>,
    /// Identity token that the CI system issued for this job, such as one of GitLab's `id_tokens`
    #[arg(long, env = "BUILDKIT_OPERATOR_ID_TOKEN", value_name = "JWT", hide_env_values = true)]
    id_token: Option<String>,
    /// File with an identity token, read for every call, such as a projected service account token
    #[arg(long, env = "BUILDKIT_OPERATOR_ID_TOKEN_FILE", value_name = "FILE", hide_env_values = true)]
    id_token_file: Option<String>,
    /// Audience of the identity token requested from GitHub or Forgejo
    #[arg(long, env = "BUILDKIT_OPERATOR_OIDC_AUDIENCE", value_name = "AUDIENCE", default_value = AUDIENCE)]
    oidc_audience: String,
    /// URL at which GitHub or Forgejo issues identity tokens
    #[arg(long, env = "ACTIONS_ID_TOKEN_REQUEST_URL", hide = true, hide_env_values = true)]
    id_token_request_url: Option<String>,
    /// Token that authorises the request for an identity token
    #[arg(long, env = "ACTIONS_ID_TOKEN_REQUEST_TOKEN", hide = true, hide_env_values = true)]
    id_token_request_token: Option<String>,
    /// Domain of the gateway; overrides the routing API's response
    #[arg(long, env = "BUILDKIT_OPERATOR_GATEWAY_HOST", value_name = "DOMAIN", value_parser = names::domain_or_nothing)]
    gateway_host: Option<String>,
    /// IP address of the gateway, if its names are not in DNS
    #[arg(long, env = "BUILDKIT_OPERATOR_GATEWAY_IP", value_name = "ADDRESS", value_parser = address)]
    gateway_ip: Option<Maybe<IpAddr>>,
}

const AUDIENCE: &str = "buildkit-operator";

/// Accepts an empty path. CI systems set empty variables, and clap's own path parser refuses them.
fn folder(text: &str) -> Result<PathBuf, std::convert::Infallible> {
    Ok(PathBuf::from(text))
}

fn address(text: &str) -> Result<Option<IpAddr>, String> {
    or_nothing(text, |text| text.parse().map_err(|_| "expected an IPv4 or IPv6 address".to_owned()))
}

/// Treats an empty value as absent: CI systems set empty variables as often as they leave them out.
pub(super) fn or_nothing<T>(text: &str, parse: impl Fn(&str) -> Result<T, String>) -> Result<Option<T>, String> {
    match text.trim() {
        "" => Ok(None),
        text => parse(text).map(Some),
    }
}

/// The trimmed value, unless it is empty.
pub(super) fn value(given: Option<&String>) -> Option<&str> {
    given.map(|text| text.trim()).filter(|text| !text.is_empty())
}

/// Parses the address of the routing API. The error hides any password in it.
pub(super) fn base_url(text: &str) -> Result<BaseUrl, Failure> {
    let parsed = text.parse::<BaseUrl>();
    parsed.map_err(|error| Failure::new(Code::Usage, error).hint("`bko-install credentials` prints the address"))
}

impl ApiArgs {
    /// Fills in the options that were not given from the farm on this host. `certificate` says
    /// whether a client certificate was given.
    pub(super) fn use_host(&mut self, info: &Info, certificate: bool) -> anyhow::Result<()> {
        self.buildd_url = Some(info.base());
        if !certificate && self.folder().is_none() && self.ca().is_none() {
            self.client_certs = Some(info.certificates.clone());
        }
        if let (None, Some(gateway)) = (self.gateway_ip.flatten(), info.gateway) {
            self.gateway_ip = Some(Some(gateway));
        }
        // An explicit token or identity takes precedence.
        let given = value(self.token.as_ref()).or(value(self.id_token.as_ref())).or(value(self.id_token_file.as_ref()));
        if given.is_none() && info.token.is_some() {
            self.token = ops::host::token(info)?;
        }
        Ok(())
    }

    /// The address of the routing API, if one was given.
    pub(super) fn base(&self) -> Result<Option<BaseUrl>, Failure> {
        value(self.buildd_url.as_ref()).map(base_url).transpose()
    }

    /// The folder with the client certificate. It takes precedence over inline values.
    pub(super) fn folder(&self) -> Option<&PathBuf> {
        self.client_certs.as_ref().filter(|folder| !folder.as_os_str().is_empty())
    }

    /// The authority of the daemons as a value.
    pub(super) fn ca(&self) -> Option<&str> {
        value(self.ca.as_ref())
    }

    /// Overrides for the daemon address in the routing answer.
    pub(super) fn gateway(&self, port: Option<u16>) -> GatewayOverride {
        let host = self.gateway_host.clone().filter(|host| !host.is_empty());
        GatewayOverride { host, port, address: self.gateway_ip.flatten() }
    }

    /// The routing API.
    pub(super) fn api(&self, base: BaseUrl) -> Result<Api, Failure> {
        let authority = match (value(self.api_ca.as_ref()), self.folder(), self.ca()) {
            (Some(own), ..) => Some(pem("CA of the routing API", own)),
            (None, Some(folder), _) => Some(client::authority(folder)),
            (None, None, Some(ca)) => Some(pem("CA", ca)),
            (None, None, None) => None,
        };
        let authority = authority.transpose().map_err(certificates)?;
        let trust = api_trust(authority.as_deref()).map_err(tls)?;
        let gateway = self.gateway(None);
        // The API has a name below the gateway's domain, and needs the same address override.
        let text = base.to_string();
        let host = text.split("://").nth(1).and_then(|rest| rest.split([':', '/']).next()).unwrap_or_default();
        let domain = gateway.host.or_else(|| host.strip_prefix("api.").map(str::to_owned));
        let pinned = gateway.address.zip(domain).map(|(address, domain)| Pinned { domain, address });
        let admin = token("BUILDKIT_OPERATOR_ADMIN_TOKEN", self.admin_token.as_ref())?;
        let (mut http, token) = (Http::new(trust, pinned), self.token()?);
        let has_credential = admin.is_some() || !matches!(token, TokenSource::Nobody);
        if has_credential && base.is_plain_http() && !self.allow_http {
            if !base.is_protected() {
                return Err(usage(format!("{base} has no TLS, so a token is not sent there")).hint(
                    "use the https:// address that `bko-install credentials` prints; if you trust the whole network \
                     on the way, set BUILDKIT_OPERATOR_ALLOW_HTTP=1",
                ));
            }
            // A proxy may be on another machine, and would get the token in plain text.
            http = http.without_proxies();
        }
        Ok(Api { base, http, token, admin })
    }

    /// The caller's credential. A token takes precedence over an identity.
    pub(super) fn token(&self) -> Result<TokenSource, Failure> {
        let fixed = token("BUILDKIT_OPERATOR_TOKEN", self.token.as_ref())?;
        let identity = token("BUILDKIT_OPERATOR_ID_TOKEN", self.id_token.as_ref())?;
        if let Some(token) = fixed.or(identity) {
            return Ok(TokenSource::Fixed(token));
        }
        if let Some(path) = value(self.id_token_file.as_ref()).map(PathBuf::from) {
            // The value is not shown: it may be the token itself.
            let failure = usage("BUILDKIT_OPERATOR_ID_TOKEN_FILE does not point to a file")
                .hint("docs/farm/identity.md shows how to mount a token");
            return if path.is_file() { Ok(TokenSource::File(path)) } else { Err(failure) };
        }
        let permit = token("ACTIONS_ID_TOKEN_REQUEST_TOKEN", self.id_token_request_token.as_ref())?;
        Ok(match (value(self.id_token_request_url.as_ref()), permit) {
            (Some(url), Some(token)) => {
                let audience = value(Some(&self.oidc_audience)).unwrap_or(AUDIENCE);
                TokenSource::Minted(Mint { url: url.to_owned(), token, audience: audience.to_owned() })
            }
            _ => TokenSource::Nobody,
        })
    }
}

fn token(variable: &str, given: Option<&String>) -> Result<Option<Token>, Failure> {
    let token = given.and_then(|text| Token::new(text));
    // Some CI systems pass a variable of type file as a path.
    if given.is_some_and(|text| text.trim().starts_with('/') && Path::new(text.trim()).is_file()) {
        return Err(usage(format!("{variable} contains the path of a file instead of the file's contents"))
            .hint("set the variable to the token itself"));
    }
    if token.as_ref().is_none_or(Token::is_well_formed) {
        return Ok(token);
    }
    Err(usage(format!("{variable} contains white space or characters that are not valid in a token"))
        .hint("set only the token, without a name, quotes or \"Bearer\" before it"))
}

/// The failure for a client certificate that cannot be read.
pub(super) fn certificates(error: CertificatesError) -> Failure {
    Failure::new(Code::Usage, error)
        .hint("`bko-install credentials` prints the certificate, `bko-install certs export` writes its files")
}

/// The failure for a certificate that cannot be used.
pub(super) fn tls(error: TlsError) -> Failure {
    Failure::new(Code::Usage, error).hint(RENEW)
}

/// How to get another certificate.
pub(super) const RENEW: &str = "get the current one with `bko-install credentials`";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_with_something_else_in_it_is_refused_and_not_shown() {
        for given in ["Bearer hunter2", "hunter2\nhunter3", "\u{feff}hunter2", "hunter2\u{1b}"] {
            let failure = token("VARIABLE", Some(&given.to_owned())).unwrap_err();
            let error = failure.error.unwrap().to_string();
            assert!(error.contains("VARIABLE") && !error.contains("hunter"), "{error}");
        }
        assert!(token("VARIABLE", Some(&" hunter2\n".to_owned())).unwrap().is_some());
        assert!(token("VARIABLE", Some(&" ".to_owned())).unwrap().is_none());
    }
}
