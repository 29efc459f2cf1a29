//! What is wrong with a connection to a forge.

use bko_base::printable;

use crate::api::Connection;

const MOST_CHECKS: usize = 20;
const LONGEST_NAME: usize = 255;
const MOST_PATTERNS: usize = 20;
const LONGEST_PATTERN: usize = 128;

/// Checks a connection.
///
/// # Errors
/// The first fault. It begins with its field.
pub fn connection(connection: &Connection) -> Result<(), String> {
    let Connection { url, branch, path, watch, wait_for_checks, checks, .. } = connection;
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://")).unwrap_or_default();
    let is_odd = |c: char| matches!(c, '@' | '?' | '#' | '\\') || c.is_whitespace();
    if rest.split('/').filter(|part| !part.is_empty()).count() < 3 || rest.starts_with('/') || url.contains(is_odd) {
        return Err("url: expected a URL such as https://github.com/acme/shop, without a user or a token".into());
    }
    let is_name = |text: &str| (1..=LONGEST_NAME).contains(&text.len()) && !text.contains(char::is_control);
    let is_branch = |text: &str| is_name(text) && !text.contains([' ', ':']) && !text.starts_with('-');
    if !branch.as_deref().is_none_or(is_branch) {
        return Err("branch: expected a branch name, such as main".into());
    }
    if path.as_deref().is_some_and(|path| !is_name(path) || path.starts_with('/') || leads_up(path)) {
        return Err("path: expected a folder inside the repository, without .. and without a leading /".into());
    }
    patterns(watch).map_err(|fault| format!("watch: {fault}"))?;
    if checks.len() > MOST_CHECKS || !checks.iter().all(|name| is_name(name)) {
        return Err(format!("checks: expected at most {MOST_CHECKS} names of up to {LONGEST_NAME} bytes"));
    }
    if !checks.is_empty() && !wait_for_checks {
        return Err("checks: has no effect without waitForChecks".into());
    }
    Ok(())
}

fn patterns(patterns: &[String]) -> Result<(), String> {
    if patterns.len() > MOST_PATTERNS {
        return Err(format!("expected at most {MOST_PATTERNS} patterns"));
    }
    for pattern in patterns {
        let path = pattern.strip_prefix('!').unwrap_or(pattern);
        let is_empty = path.split('/').all(|part| matches!(part, "" | "."));
        if pattern.len() > LONGEST_PATTERN || is_empty || leads_up(path) || pattern.contains('{') {
            return Err(format!(
                "\"{}\" is not a valid pattern: expected a path from the root of the repository in up to \
                     {LONGEST_PATTERN} bytes, with *, ? and ** as its only wildcards",
                printable::line(pattern, 64)
            ));
        }
    }
    Ok(())
}

fn leads_up(path: &str) -> bool {
    path.split('/').any(|part| part == "..")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn told(mut fields: Value) -> Result<(), String> {
        fields["forge"] = json!("gitea");
        fields["url"] = json!(fields["url"].as_str().unwrap_or("https://git.example/a/b.git"));
        connection(&bko_base::json::from_value(&fields).unwrap())
    }

    #[test]
    fn a_wrong_connection_is_told_by_its_field() {
        assert_eq!(told(json!({"branch": "a/$(b)", "path": "./web/", "watch": ["!*.md"]})), Ok(()));
        for (fields, want) in [
            (json!({"url": "https://canary@git.example/a/b"}), "url: "),
            (json!({"url": "https://git.example/a"}), "url: "),
            (json!({"url": "ssh://git.example/a/b"}), "url: "),
            (json!({"branch": "main:web"}), "branch: "),
            (json!({"path": "../web"}), "path: "),
            (json!({"watch": ["*.{js,ts}"]}), "watch: "),
            (json!({"checks": ["test"]}), "checks: "),
        ] {
            let fault = told(fields).unwrap_err();
            assert!(fault.starts_with(want) && !fault.contains("canary"), "{fault}");
        }
    }
}
