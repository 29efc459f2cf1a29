//! Reads kubeconfigs as kubectl does. The library parses them; which files count, and what their
//! fields mean, is decided here, so that no field reaches the library unchecked.
#![expect(clippy::disallowed_methods, reason = "shell: kubectl's files and variables are read here")]

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use bko_core::distribution::Distribution;
use kube::Config;
use kube::config::{Context, Kubeconfig, KubeconfigError};

use super::fields::{self, BadField};
use super::proxy::Proxy;
use super::token_file::TokenFile;
use super::{ConnectError, ConnectOptions, first_line};

/// How to reach an API server, and as whom.
pub(super) struct Access {
    pub(super) config: Config,
    pub(super) proxy: Option<Proxy>,
    pub(super) token_file: Option<TokenFile>,
    /// Whether it is that of a pod's service account.
    pub(super) is_in_pod: bool,
}

pub(super) fn access(options: &ConnectOptions<'_>) -> Result<Access, ConnectError> {
    let (file, kubeconfig) = match read(options)? {
        Some(found) => found,
        None => match Config::incluster() {
            // A pod's proxy is for the world outside: its NO_PROXY seldom names the API server's address.
            Ok(config) => return Ok(Access { config, proxy: None, token_file: None, is_in_pod: true }),
            Err(_) => first_of(&Distribution::KUBECONFIGS.map(Path::new))?,
        },
    };
    let context = context(&file, options.context, &kubeconfig)?;
    let cluster = kubeconfig.clusters.iter().find(|cluster| cluster.name == context.cluster);
    let user = kubeconfig.auth_infos.iter().find(|user| Some(&user.name) == context.user.as_ref());
    let wrong = |what: &'static str, name: &str| {
        let (file, name) = (file.clone(), name.to_owned());
        move |BadField { field, why }| ConnectError::Field { file, what, name, field, why }
    };
    let (auth_info, mut token_file) = fields::user(user.and_then(|user| user.auth_info.clone()).unwrap_or_default())
        .map_err(wrong("user", context.user.as_deref().unwrap_or_default()))?;
    let cluster = cluster.and_then(|cluster| cluster.cluster.clone()).unwrap_or_default();
    let (mut config, proxy) =
        fields::cluster(cluster, auth_info, token_file.is_some()).map_err(wrong("cluster", &context.cluster))?;
    fields::withhold_credentials(&mut config, &mut token_file);
    if let Some(namespace) = context.namespace.filter(|namespace| !namespace.is_empty()) {
        config.default_namespace = namespace;
    }
    let proxy = match proxy {
        Some(proxy) => Some(proxy),
        None => Proxy::of_environment(&config.cluster_url, |name| std::env::var(name).ok())?,
    };
    Ok(Access { config, proxy, token_file, is_in_pod: false })
}

/// The kubeconfig, and what messages call it. `None` if none is named and the usual one is missing.
fn read(options: &ConnectOptions<'_>) -> Result<Option<(String, Kubeconfig)>, ConnectError> {
    if let Some(path) = options.kubeconfig {
        return Ok(Some((quoted(path), read_file(path)?)));
    }
    let listed = std::env::var_os("KUBECONFIG").unwrap_or_default();
    let listed: Vec<PathBuf> = std::env::split_paths(&listed).filter(|path| !path.as_os_str().is_empty()).collect();
    if !listed.is_empty() {
        return Ok(Some(("of $KUBECONFIG".to_owned(), merged(&listed)?)));
    }
    let Some(home) = std::env::home_dir() else { return Ok(None) };
    match read_file(&home.join(".kube").join("config")) {
        Err(ConnectError::ReadFile { .. }) if options.context.is_none() => Ok(None),
        kubeconfig => Ok(Some(("\"~/.kube/config\"".to_owned(), kubeconfig?))),
    }
}

/// The first of these files that exists. One that may not be read is not passed over, as the next is another cluster's.
fn first_of(paths: &[&Path]) -> Result<(String, Kubeconfig), ConnectError> {
    let path = paths.iter().find(|path| path.exists()).ok_or(ConnectError::NoConfiguration)?;
    Ok((quoted(path), read_file(path)?))
}

/// The first file that defines a name wins. Missing files are skipped, unless all are missing.
fn merged(paths: &[PathBuf]) -> Result<Kubeconfig, ConnectError> {
    let (mut all, mut missing) = (Kubeconfig::default(), Vec::new());
    for path in paths {
        match read_file(path) {
            Err(ConnectError::ReadFile { path, source }) if source.kind() == ErrorKind::NotFound => {
                missing.push(ConnectError::ReadFile { path, source });
            }
            next => all = all.merge(next?).map_err(|error| file_error(path, error))?,
        }
    }
    let is_none_there = missing.len() == paths.len();
    missing.into_iter().next().filter(|_| is_none_there).map_or(Ok(all), Err)
}

/// The library reads a file whole. A pipe can be read only once, so it is left to the library.
fn check_size(path: &Path) -> Result<(), ConnectError> {
    #[cfg(unix)]
    if path.metadata().is_ok_and(|found| std::os::unix::fs::FileTypeExt::is_fifo(&found.file_type())) {
        return Ok(());
    }
    match bko_runtime::file::read(path) {
        Err(error) if error.kind() == ErrorKind::FileTooLarge => {
            Err(ConnectError::Malformed { file: quoted(path), why: error.to_string() })
        }
        _ => Ok(()),
    }
}

fn read_file(path: &Path) -> Result<Kubeconfig, ConnectError> {
    check_size(path)?;
    let mut kubeconfig = Kubeconfig::read_from(path).map_err(|error| file_error(path, error))?;
    // kubectl writes what is unset as "", and that must not win over a later file.
    for field in [&mut kubeconfig.current_context, &mut kubeconfig.kind, &mut kubeconfig.api_version] {
        field.take_if(|text| text.is_empty());
    }
    Ok(kubeconfig)
}

/// The context that is asked for, else the current one.
fn context(file: &str, asked: Option<&str>, kubeconfig: &Kubeconfig) -> Result<Context, ConnectError> {
    let file = file.to_owned();
    let known: Vec<String> = kubeconfig.contexts.iter().map(|context| context.name.clone()).collect();
    let Some(name) = asked.filter(|name| !name.is_empty()).or(kubeconfig.current_context.as_deref()) else {
        return Err(ConnectError::NoContext { file, known });
    };
    let Some(found) = kubeconfig.contexts.iter().find(|context| context.name == name) else {
        return Err(ConnectError::UnknownContext { file, context: name.to_owned(), known });
    };
    let context = found.context.clone().unwrap_or_default();
    let users: Vec<String> = kubeconfig.auth_infos.iter().map(|user| user.name.clone()).collect();
    let clusters: Vec<String> = kubeconfig.clusters.iter().map(|cluster| cluster.name.clone()).collect();
    let user = context.user.as_ref().filter(|user| !user.is_empty());
    // A user that does not exist would make us anonymous, and the error one about permissions.
    for (what, wanted, known) in [("cluster", Some(&context.cluster), clusters), ("user", user, users)] {
        if let Some(wanted) = wanted.filter(|wanted| !known.contains(wanted)) {
            return Err(ConnectError::Dangling { file, what, name: wanted.clone(), context: name.to_owned(), known });
        }
    }
    Ok(context)
}

fn quoted(path: &Path) -> String {
    format!("\"{}\"", path.display())
}

fn file_error(path: &Path, error: KubeconfigError) -> ConnectError {
    let file = quoted(path);
    match error {
        // Bytes that are no text are a malformed file, not an unreadable one.
        KubeconfigError::ReadConfig(source, path) if source.kind() != ErrorKind::InvalidData => {
            ConnectError::ReadFile { path, source }
        }
        // Further lines would show the file itself, which holds credentials.
        KubeconfigError::Parse(error) => {
            let why = first_line(&error.to_string()).trim_start_matches("error: ").to_owned();
            ConnectError::Malformed { file, why: unquoted(&why) }
        }
        error => ConnectError::Malformed { file, why: first_line(&error.to_string()) },
    }
}

/// Removes quoted input from a parse error: it may be a credential, or the whole of an unrelated
/// file.
fn unquoted(why: &str) -> String {
    match (why.find('"'), why.rfind('"')) {
        (Some(first), Some(last)) if why.contains("invalid ") => {
            // A message that was cut short has no second quote.
            let rest = if last > first { why.get(last + 1..).unwrap_or_default() } else { "" };
            format!("{}{rest}", why.get(..first).unwrap_or_default().trim_end())
        }
        _ => why.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_file_of_a_distribution_counts_even_if_it_is_broken() {
        let folder = tempfile::tempdir().unwrap();
        let [absent, broken, good] = ["absent", "broken", "good"].map(|name| folder.path().join(name));
        std::fs::write(&broken, "[").unwrap();
        std::fs::write(&good, "current-context: default").unwrap();
        assert!(matches!(first_of(&[&absent]), Err(ConnectError::NoConfiguration)));
        assert!(matches!(first_of(&[&broken, &good]), Err(ConnectError::Malformed { .. })));
        let (file, kubeconfig) = first_of(&[&absent, &good, &broken]).unwrap();
        assert_eq!((file, kubeconfig.current_context.as_deref()), (quoted(&good), Some("default")));
    }
}
