//! The settings of an nginx that stays a process → the same for plain HTTP, which is what the edge proxy sends. Pure.

use std::ops::Range;

use super::super::Folder;
use super::interpolation::Dotenv;
use super::service::Service;
use super::{build, ports, volumes};

/// The variables of larger settings are not followed.
const MOST_DIRECTIVES: usize = 1000;

/// A directive, or a block with the directives in it at any depth.
#[derive(Default)]
struct Directive<'t> {
    span: Range<usize>,
    words: Vec<&'t str>,
    /// The position of the `server` block that has it.
    server: Option<usize>,
}

/// The settings without TLS.
pub(super) struct Plain {
    pub(super) text: String,
    /// The paths of the certificates and keys that it no longer reads.
    pub(super) files: Vec<String>,
}

/// The texts of the settings that a proxy mounts, or that its Dockerfile copies.
pub(super) fn settings(proxy: &Service<'_>, folder: &Folder<'_>, dotenv: &Dotenv) -> Vec<String> {
    let mut paths = Vec::new();
    for source in volumes::sources(proxy, dotenv).iter().filter(|source| source.contains('/')) {
        let Some(path) = build::locate(folder, source) else { continue };
        let below = folder.list.map(|list| list(&path)).unwrap_or_default();
        paths.extend(below.iter().filter(|name| name.contains(".conf")).map(|name| format!("{path}/{name}")));
        paths.push(path);
    }
    let copied = proxy.build.iter().flat_map(|build| build.settings(folder)).map(|(_, text)| text);
    paths.iter().filter_map(|path| folder.mounted_text(path)).chain(copied).collect()
}

/// All directives, in their order. None if the braces do not match.
fn parse(text: &str) -> Option<Vec<Directive<'_>>> {
    let (mut all, mut open, mut current) = (Vec::<Directive<'_>>::new(), Vec::<usize>::new(), Directive::default());
    let mut position = 0;
    while let Some(letter) = text[position..].chars().next() {
        let rest = &text[position..];
        let length = match letter {
            '#' => rest.find('\n').unwrap_or(rest.len()),
            ';' | '{' => {
                let is_server = |index: &usize| all[*index].words == ["server"];
                current.server = open.last().and_then(|last| Some(*last).filter(is_server).or(all[*last].server));
                current.span.end = position + 1;
                open.extend((letter == '{').then_some(all.len()));
                all.push(std::mem::take(&mut current));
                1
            }
            '}' => {
                all[open.pop()?].span.end = position + 1;
                1
            }
            _ if letter.is_whitespace() => letter.len_utf8(),
            _ => {
                let length = word_length(rest, letter)?;
                if current.words.is_empty() {
                    current.span.start = position;
                }
                current.words.push(&rest[..length]);
                length
            }
        };
        position += length;
    }
    (open.is_empty() && all.iter().all(|one| !one.words.is_empty())).then_some(all)
}

/// A word ends with its quote, or before a space, a semicolon or a brace other than that of `${NAME}`.
fn word_length(rest: &str, first: char) -> Option<usize> {
    let is_quoted = ['"', '\''].contains(&first);
    let mut letters = rest.char_indices().zip(rest.chars().skip(1));
    let end = letters.find(|((_, before), next)| match is_quoted {
        true => *next == first && *before != '\\',
        false => next.is_whitespace() || *next == ';' || (*next == '{' && *before != '$'),
    });
    end.map(|((start, before), _)| start + before.len_utf8() + usize::from(is_quoted))
}

/// None unless one `server` serves the pages over TLS, and all others only redirect. A server that asks clients for
/// certificates must not lose that check.
pub(super) fn without_tls(text: &str) -> Option<Plain> {
    let all = parse(text).filter(|all| all.iter().all(|one| !one.words[0].starts_with("ssl_verify_client")))?;
    let serves = |one: &&Directive<'_>| one.words[0].ends_with("_pass") || one.words[0] == "try_files";
    let is_tls = |one: &Directive<'_>| one.words[0] == "listen" && one.words.contains(&"ssl");
    let is_redirect =
        |one: &Directive<'_>| one.words[0] == "return" && one.words.iter().any(|word| word.contains("https://"));
    // A `return` outside any `location` or `if` answers each request, so the locations of its server never run.
    let is_nested = |one: &Directive<'_>| {
        let mut around = all.iter().filter(|block| block.span.start < one.span.start && one.span.end <= block.span.end);
        around.any(|block| block.server.is_some())
    };
    let redirects = all.iter().filter(|one| is_redirect(one)).take(MOST_DIRECTIVES);
    let always_redirecting = Vec::from_iter(redirects.filter(|one| !is_nested(one)).map(|one| one.server));
    let mut serving = all.iter().filter(serves).map(|one| one.server).filter(|it| !always_redirecting.contains(it));
    let main = serving.next()??;
    let redirecting = Vec::from_iter(all.iter().filter(|one| is_redirect(one)).filter_map(|one| one.server));
    let others = Vec::from_iter((0..all.len()).filter(|index| all[*index].words == ["server"] && *index != main));
    let ends_tls = all.iter().any(|one| one.server == Some(main) && is_tls(one));
    if !ends_tls || serving.any(|server| server != Some(main)) || redirecting.contains(&main) || others.len() > 8 {
        return None;
    }
    let (mut plain, mut end, mut listens) = (Plain { text: String::new(), files: Vec::new() }, 0, false);
    for (index, one) in all.iter().enumerate() {
        let (name, value) = (one.words[0], one.words.get(1).copied().unwrap_or_default());
        let is_certificate =
            name.starts_with("ssl_") || (name == "include" && (value.contains("ssl") || value.contains("letsencrypt")));
        plain.files.extend((is_certificate && value.starts_with('/')).then(|| value.to_owned()));
        let new = match name {
            _ if one.span.start < end => continue,
            "server" if others.contains(&index) => redirecting.contains(&index).then_some("")?,
            "listen" if !std::mem::replace(&mut listens, true) => "listen 80 default_server;",
            "listen" | "http2" | "http3" => "",
            "proxy_set_header" if value.eq_ignore_ascii_case("X-Forwarded-Proto") => {
                "proxy_set_header X-Forwarded-Proto $http_x_forwarded_proto;"
            }
            _ if is_certificate => "",
            _ => continue,
        };
        let before = &text[end..one.span.start];
        plain.text.extend([if new.is_empty() { before.trim_end_matches([' ', '\t']) } else { before }, new]);
        end = one.span.end;
    }
    plain.text.push_str(&text[end..]);
    Some(plain)
}

/// The value that `set` has surely given a variable when nginx comes to a directive.
fn value_at<'t>(all: &[Directive<'t>], name: &str, place: &Directive<'_>) -> Option<&'t str> {
    let is_set = |one: &&Directive<'t>| matches!(one.words[..], ["set", variable, _] if variable == name);
    let sets = Vec::from_iter(all.iter().filter(is_set));
    let last = sets.iter().rfind(|one| one.span.start < place.span.start).or(sets.first())?;
    let mut around = all.iter().filter(|one| one.span.start < last.span.start && last.span.end <= one.span.end);
    let is_sure = around.all(|block| block.span.contains(&place.span.start));
    // A later `set` in an `if` may change it.
    let may_change = all
        .iter()
        .filter(|one| one.words[0] == "if")
        .any(|block| sets.iter().any(|one| block.span.contains(&one.span.start)));
    (is_sure && !may_change).then(|| last.words[2].trim_matches(['"', '\'']))
}

/// An address with its variables written out. None if it has a path, which nginx treats differently without variables.
fn fixed_address(all: &[Directive<'_>], pass: &Directive<'_>) -> Option<String> {
    let written = pass.words.get(1)?.trim_matches(['"', '\'']);
    let mut parts = written.strip_suffix("$request_uri").unwrap_or(written).split('$');
    let mut address = parts.next()?.to_owned();
    for part in parts {
        let end = part.find(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_').unwrap_or(part.len());
        address.extend([value_at(all, &format!("${}", &part[..end]), pass)?, &part[end..]]);
    }
    let authority = address.split_once("://").map_or(address.as_str(), |(_, rest)| rest);
    let is_plain = authority.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-:".contains(&byte));
    (is_plain && !authority.is_empty()).then_some(address)
}

/// The settings with a name in each `proxy_pass` that has a variable, so that nginx asks no resolver, and those names.
/// None if there is no such variable, or if one is not a fixed name.
pub(super) fn without_variables(text: &str) -> Option<(String, Vec<String>)> {
    let all = parse(text).filter(|all| all.len() <= MOST_DIRECTIVES)?;
    let has_variable = |one: &&Directive<'_>| {
        one.words[0].ends_with("_pass") && one.words.get(1).is_some_and(|it| it.replace("${", "").contains('$'))
    };
    let (mut fixed, mut hosts, mut end) = (String::new(), Vec::new(), 0);
    for pass in all.iter().filter(has_variable) {
        let address = fixed_address(&all, pass)?;
        hosts.extend(address.rsplit('/').next().and_then(|it| it.split(':').next()).map(str::to_owned));
        fixed.extend([text.get(end..pass.span.start)?, pass.words[0], " ", address.as_str(), ";"]);
        end = pass.span.end;
    }
    (!hosts.is_empty()).then(|| (fixed + &text[end..], hosts))
}

/// Whether it is an nginx that ends TLS in just one file, from which that can be removed.
pub(super) fn can_lose_tls(proxy: &Service<'_>, folder: &Folder<'_>, dotenv: &Dotenv) -> bool {
    if proxy.program().0 != "nginx" || !ports::is_listed(proxy, 80, dotenv) {
        return false;
    }
    let listens = |text: &str| text.lines().any(|line| !line.trim_start().starts_with('#') && line.contains("listen "));
    let texts = settings(proxy, folder, dotenv);
    let listening = Vec::from_iter(texts.iter().filter(|text| listens(text)));
    matches!(listening.as_slice(), [text] if without_tls(text).is_some())
        && texts.iter().all(|text| !text.contains("ssl_verify_client"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const REDIRECT: &str =
        "server { listen 80; location /.well-known { root /a; } return 301 https://$host$request_uri; }";

    #[test]
    fn only_one_server_behind_its_redirect_loses_tls() {
        let main = "server {\n listen 443 ssl; listen [::]:443 ssl; # a } b\n server_name ${NAME}; ssl_certificate /c/a.pem;\n \
                    location ~ \"^/a{2}\" { proxy_set_header X-Forwarded-Proto $scheme; proxy_pass http://api; } }";
        let plain = without_tls(&format!("upstream api {{ server api:80; }}\n{REDIRECT}\n{main}")).unwrap();
        let want = "upstream api { server api:80; }\n\nserver {\n listen 80 default_server; # a } b\n server_name ${NAME};\n \
                    location ~ \"^/a{2}\" { proxy_set_header X-Forwarded-Proto $http_x_forwarded_proto; proxy_pass http://api; } }";
        assert_eq!((plain.text.as_str(), plain.files), (want, vec!["/c/a.pem".to_owned()]));
        let unreached = REDIRECT.replace("root /a;", "proxy_pass http://api;");
        assert_eq!(without_tls(&format!("upstream api {{ server api:80; }}\n{unreached}\n{main}")).unwrap().text, want);
        for text in [
            format!(
                "server {{ location /a {{ proxy_pass http://a; }} location / {{ return 301 https://a; }} }}\n{main}"
            ),
            format!("{main}\n{main}"),
            format!("server {{ listen 80; root /public; }}\n{main}"),
            main.replace("server_name", "ssl_verify_client on; server_name"),
            main.replace(" ssl;", ";"),
            format!("{main} }}"),
        ] {
            assert!(without_tls(&text).is_none(), "{text}");
        }
    }
}
