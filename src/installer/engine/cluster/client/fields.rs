//! The fields of a kubeconfig's cluster and user: checked, and given the meaning that they have for
//! kubectl. No message shows a value that may be a credential.
#![expect(clippy::disallowed_methods, reason = "shell: the files that a kubeconfig names are read here")]

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bko_base::network::is_loopback_host;
use http::{HeaderValue, Uri};
use kube::Config;
use kube::config::{AuthInfo, Cluster, ExecAuthCluster};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::proxy::{self, Proxy};
use super::token_file::TokenFile;

/// What is wrong with a field. The reason continues a sentence that begins with its name.
#[derive(Debug)]
pub(super) struct BadField {
    pub(super) field: String,
    pub(super) why: String,
}

fn bad(field: &str, why: impl Into<String>) -> BadField {
    BadField { field: field.to_owned(), why: why.into() }
}

/// An entry by the names that its fields have in the file.
struct Fields(Map<String, Value>);

impl Fields {
    /// For Go, an empty text is an unset field, and line breaks are no part of base64.
    fn of(entry: &impl Serialize) -> Self {
        let Ok(Value::Object(mut fields)) = serde_json::to_value(entry) else { return Self(Map::new()) };
        for (name, value) in &mut fields {
            if let Value::String(text) = value
                && name.ends_with("-data")
            {
                text.retain(|c| !matches!(c, '\r' | '\n'));
            }
        }
        fields.retain(|_, value| value.as_str() != Some(""));
        Self(fields)
    }

    fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name)?.as_str()
    }

    /// The content of `NAME-data`, else that of the file `NAME`; and which of the two it is.
    fn content(&self, name: &str) -> Result<Option<(String, Vec<u8>)>, BadField> {
        let data = format!("{name}-data");
        if let Some(text) = self.text(&data) {
            let bytes = STANDARD.decode(text).map_err(|_| bad(&data, "is not base64"))?;
            return Ok(Some((data, bytes)));
        }
        // The library has put the kubeconfig's folder before every path, also before an empty one.
        let Some(path) = self.path(name) else { return Ok(None) };
        let unread = |error| bad(name, format!("refers to \"{path}\", which cannot be read: {error}"));
        Ok(Some((name.to_owned(), bko_runtime::file::read(path).map_err(unread)?)))
    }

    fn path(&self, name: &str) -> Option<&str> {
        self.text(name).filter(|path| !path.ends_with(std::path::is_separator))
    }

    fn certificates(&self, name: &str) -> Result<Option<Vec<Vec<u8>>>, BadField> {
        let Some((field, pem)) = self.content(name)? else { return Ok(None) };
        let all: Vec<_> = CertificateDer::pem_slice_iter(&pem).flatten().map(|der| der.to_vec()).collect();
        if all.is_empty() { Err(bad(&field, "contains no PEM certificate")) } else { Ok(Some(all)) }
    }

    fn remove(&mut self, names: &[&str]) {
        self.0.retain(|name, _| !names.contains(&name.as_str()));
    }

    fn into_entry<T: DeserializeOwned + Default>(mut self) -> T {
        for name in ["certificate-authority", "client-certificate", "client-key", "tokenFile"] {
            if self.path(name).is_none() {
                self.remove(&[name]);
            }
        }
        // It is what this type was written as, less optional fields.
        bko_base::json::from_value(&Value::Object(self.0)).unwrap_or_default()
    }
}

/// A user's credentials: those that the library sends, and the file that we read the token from.
pub(super) fn user(user: AuthInfo) -> Result<(AuthInfo, Option<TokenFile>), BadField> {
    let mut fields = Fields::of(&user);
    if fields.certificates("client-certificate")?.is_some() {
        let lacking = || bad("client-key", "or client-key-data must be set together with a client certificate");
        let (field, key) = fields.content("client-key")?.ok_or_else(lacking)?;
        PrivateKeyDer::from_pem_slice(&key).map_err(|_| bad(&field, "contains no unencrypted PEM private key"))?;
    } else {
        fields.remove(&["client-key", "client-key-data"]);
    }
    // The file wins over a token beside it, which stands in while the file cannot be read.
    let token_file = match fields.path("tokenFile").map(TokenFile::open) {
        Some(Ok(file)) => Some(file),
        Some(Err(why)) if fields.text("token").is_none() => return Err(bad("tokenFile", why)),
        _ => None,
    };
    fields.remove(if token_file.is_some() { &["tokenFile", "token", "exec"] } else { &["tokenFile"] });
    let provided = user.auth_provider.as_ref().and_then(|provider| provider.config.get("id-token"));
    let headers = ["token", "as", "as-uid"].map(|name| (name, fields.text(name)));
    for (name, text) in headers.into_iter().chain([("auth-provider.config.id-token", provided.map(String::as_str))]) {
        if text.is_some_and(|text| HeaderValue::from_str(text).is_err()) {
            return Err(bad(name, "contains a line break or another control character"));
        }
    }
    Ok((fields.into_entry(), token_file))
}

/// The configuration of a client of this cluster, and the proxy that the cluster names.
pub(super) fn cluster(
    cluster: Cluster,
    mut user: AuthInfo,
    has_token_file: bool,
) -> Result<(Config, Option<Proxy>), BadField> {
    let fields = Fields::of(&cluster);
    let root_cert = fields.certificates("certificate-authority")?;
    let cluster: Cluster = fields.into_entry();
    let accept_invalid_certs = cluster.insecure_skip_tls_verify.unwrap_or(false);
    let has_credentials = has_token_file || !Fields::of(&user).0.is_empty();
    let wants_tls = root_cert.is_some() || accept_invalid_certs || has_credentials;
    let server = cluster.server.as_deref().ok_or_else(|| bad("server", "is not set"))?;
    let mut config = Config::new(url(server, wants_tls).map_err(|why| bad("server", why))?);
    if cluster.tls_server_name.as_deref().is_some_and(|name| ServerName::try_from(name).is_err()) {
        return Err(bad("tls-server-name", "is neither a host name nor an address"));
    }
    let proxy = cluster.proxy_url.as_deref().map(|url| Proxy::parse(url, proxy::FIELD));
    let proxy = proxy.transpose().map_err(|why| bad(proxy::FIELD, why))?;
    if let Some(exec) = user.exec.as_mut().filter(|exec| exec.provide_cluster_info) {
        exec.cluster = ExecAuthCluster::try_from(&cluster).ok();
    }
    config.root_cert = root_cert;
    config.accept_invalid_certs = accept_invalid_certs;
    config.tls_server_name = cluster.tls_server_name;
    config.auth_info = user;
    Ok((config, proxy))
}

/// Whether credentials may be sent to this server.
pub(super) fn is_protected(url: &Uri) -> bool {
    url.scheme_str() == Some("https") || url.host().is_some_and(is_loopback_host)
}

/// Removes the credentials for a server on another machine that has no TLS. kubectl sends none there either, and
/// `kubectl proxy` needs none.
pub(super) fn withhold_credentials(config: &mut Config, token_file: &mut Option<TokenFile>) {
    if is_protected(&config.cluster_url) {
        return;
    }
    let mut fields = Fields::of(&config.auth_info);
    fields.0.retain(|name, _| name == "as" || name.starts_with("as-"));
    (config.auth_info, *token_file) = (fields.into_entry(), None);
}

/// kubectl takes an address without a scheme for plain HTTP, and then leaves out certificates and
/// credentials. That suits `kubectl proxy`, and is a slip wherever the kubeconfig has either.
fn url(server: &str, wants_tls: bool) -> Result<Uri, &'static str> {
    const NO_URL: &str = "is not a URL such as https://HOST:6443";
    let (scheme, rest) = match server.split_once("://") {
        Some(parts) => parts,
        None if wants_tls => return Err("has no scheme: put https:// before it"),
        None => ("http", server),
    };
    let scheme = scheme.to_ascii_lowercase();
    let uri: Uri = format!("{scheme}://{rest}").parse().map_err(|_| NO_URL)?;
    let (host, port) = proxy::host_and_port(&uri).filter(|_| matches!(&*scheme, "http" | "https")).ok_or(NO_URL)?;
    let port = port.map(|port| format!(":{port}")).unwrap_or_default();
    // Without a query, which would end up within every path, and a password, which messages would show.
    format!("{scheme}://{host}{port}{}", uri.path()).parse().map_err(|_| NO_URL)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_go_without_tls_only_to_this_machine() {
        let sent = |server: &str| {
            let user = serde_json::json!({
                "token": "t", "username": "u", "password": "p", "exec": {"command": "login"}, "as": "ada",
            });
            let mut config = Config::new(url(server, true).unwrap());
            config.auth_info = bko_base::json::from_value(&user).unwrap();
            withhold_credentials(&mut config, &mut None);
            let AuthInfo { token, password, exec, impersonate, .. } = config.auth_info;
            assert_eq!(impersonate.as_deref(), Some("ada"));
            [token.is_some(), password.is_some(), exec.is_some()]
        };
        assert_eq!(["https://h", "http://127.0.0.1:8001", "http://[::1]:8001"].map(sent), [[true; 3]; 3]);
        assert_eq!(["http://h:8001", "HTTP://192.0.2.1"].map(sent), [[false; 3]; 2]);
    }

    #[test]
    fn a_server_is_a_url_or_is_refused() {
        for (server, wanted) in [
            ("https://h:6443", "https://h:6443/"),
            ("HTTPS://h/k8s/clusters/c?x=1", "https://h/k8s/clusters/c"),
            ("https://alice:hunter2@[fd00::1]:6443", "https://[fd00::1]:6443/"),
            ("localhost:8001", "http://localhost:8001/"),
        ] {
            assert_eq!(url(server, false).unwrap().to_string(), wanted);
        }
        for server in
            ["h:6443", "tcp://h", "https://", "https://:6443", "https://h:66443", "https://h:x", "https://h\n"]
        {
            assert!(url(server, true).is_err(), "{server}");
        }
    }
}
