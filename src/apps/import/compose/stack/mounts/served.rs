//! The files that a served folder never gets, neither as `files` nor through a generated `COPY`. Pure.

use bko_base::dockerignore::Rules;

use super::super::super::interpolation::Dotenv;
use super::super::super::service::Service;
use super::super::super::{build, nginx, volumes};
use super::image::is_web_server;
use super::source::is_in;
use crate::import::{Folder, Node};

/// The patterns for the names that no served folder has: env files, deployment settings, private keys and backups.
const PRIVATE: &str = ".git .env* *.env env.local shpyrd.y*ml *compose*.y*ml *.key *.pem *.p8 *.p12 *.pfx *.ppk *.jks \
                       *.keystore id_rsa id_dsa id_ecdsa id_ed25519 ssh_host_*_key *.bak *.old *~";
/// The patterns for the names that a server without PHP would send as they are. The first four match the names that
/// begin with a dot, except `.well-known` and Apache's `.ht` files.
const PRIVATE_WITHOUT_PHP: &str = ".[^hw]* .h[^t]* .w[^e]* .we[^l]* app.yaml *.php *.php[0-9s] *.phtml *.phar *.sql \
                                   *.sql.gz *.sql.zip *.sqlite* *.db *.db-wal";
/// The usual document roots of web servers.
const ROOTS: [&str; 4] = ["/usr/share/nginx/html", "/usr/local/apache2/htdocs", "/usr/share/caddy", "/var/www"];
/// The most files that a remark names.
const MOST_NAMED: usize = 10;

pub(super) fn is_in_git(path: &str) -> bool {
    path.split('/').any(|part| part == ".git")
}

/// Whether a web server publishes the folder at `path` that it mounts at `target`. Its settings and certificates are
/// in other folders.
pub(super) fn is_document_root(
    service: &Service<'_>,
    path: &str,
    target: &str,
    folder: &Folder<'_>,
    dotenv: &Dotenv,
) -> bool {
    if !is_web_server(service) {
        return !service.is_built() && service.program().1.contains("apache") && target == "/var/www/html";
    }
    let names_root = |line: &str| {
        let mut words = line.split([' ', '\t', ';', '"', '{']).filter(|word| !["", "*"].contains(word));
        words.any(|word| ["root", "alias", "DocumentRoot"].contains(&word))
            && words.next().is_some_and(|root| is_in(target, root.trim_end_matches('/')))
    };
    target == "/srv"
        || ROOTS.iter().any(|root| is_in(target, root))
        || (!is_in(target, "/etc") && has_index(path, folder))
        || nginx::settings(service, folder, dotenv).iter().any(|text| text.lines().any(names_root))
}

pub(super) fn has_index(path: &str, folder: &Folder<'_>) -> bool {
    ["index.php", "index.html"].iter().any(|name| folder.is_file(format!("{path}/{name}").trim_start_matches("./")))
}

fn passes_to_php(server: &Service<'_>, folder: &Folder<'_>, dotenv: &Dotenv) -> bool {
    let mut settings = nginx::settings(server, folder, dotenv);
    for path in volumes::sources(server, dotenv).iter().filter_map(|source| build::locate(folder, source)) {
        settings.extend(folder.mounted_text(&format!("{path}/Caddyfile")));
    }
    // The stock settings of nginx have `fastcgi_pass` in a comment.
    let mut lines = settings.iter().flat_map(|text| text.lines()).filter(|line| !line.trim().starts_with('#'));
    lines.any(|line| ["fastcgi", "fcgi"].iter().any(|word| line.contains(word)))
}

/// The patterns, in the syntax of `.dockerignore`, for the files that a folder of this server must not have.
pub(super) fn private_patterns(server: &Service<'_>, folder: &Folder<'_>, dotenv: &Dotenv) -> Vec<String> {
    let mut names = Vec::from_iter(PRIVATE.split_whitespace());
    if is_web_server(server) && !passes_to_php(server, folder, dotenv) {
        names.extend(PRIVATE_WITHOUT_PHP.split_whitespace());
        // Apache reads its access rules from these files, and does not send them.
        names.extend((server.program().0 != "httpd").then_some(".ht*"));
    }
    names.iter().map(|name| format!("**/{name}")).collect()
}

/// The files among `names` that match a pattern, in upper or lower case.
pub(super) fn private_files(patterns: &[String], names: &[String]) -> Vec<String> {
    let rules = Rules::parse(&patterns.join("\n"));
    let is_private = |name: &&String| rules.as_ref().is_none_or(|rules| rules.ignore(&name.to_ascii_lowercase()));
    names.iter().filter(is_private).cloned().collect()
}

pub(super) fn name_left_out(from: &Node<'_>, private: &[String]) {
    if private.is_empty() {
        return;
    }
    let mut named = private[..private.len().min(MOST_NAMED)].join(", ");
    if private.len() > MOST_NAMED {
        named = format!("{named} and {} more", private.len() - MOST_NAMED);
    }
    from.remark(&format!("this folder is served, so its private files are left out: {named}"));
}
