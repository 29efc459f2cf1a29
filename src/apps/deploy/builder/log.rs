//! The Job's log. IO: writes to standard output.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::sync::Mutex;

use bko_apps_core::api::BuildPhase;
use bko_apps_core::job::{self, Order};
use bko_base::mask::{Before, Masker, variables};
use bko_base::printable::printable;
use bko_runtime::lock;

/// Container runtimes split a line at 16 KiB. A piece without our prefix could pass for the report.
const LONGEST_LINE: usize = 15_000;

/// Prints lines, each with the prefix of the phase.
pub(crate) struct Log {
    pub(crate) phase: BuildPhase,
    /// Names the image that the lines are about, if the build has several.
    mark: String,
    masker: Masker,
    /// By the `#N` of a step. Steps print at the same time, and a secret may span several lines of one.
    steps: Mutex<BTreeMap<String, Before>>,
}

impl Log {
    pub(crate) fn new() -> Self {
        Self { phase: BuildPhase::Fetching, mark: String::new(), masker: Masker::new([]), steps: Mutex::default() }
    }

    /// The log of one of several images.
    pub(crate) fn of_image(name: &str) -> Self {
        Self { mark: job::image_mark(name), ..Self::new() }
    }

    /// From now on no part of this value is shown.
    pub(crate) fn hide(&mut self, value: &str) {
        if variables::can_be_secret(value.trim()) {
            self.masker.hide(&plain(value));
        }
    }

    /// Hides the password of `user:password`. The user has the project's id, which also names its daemon and its images.
    pub(crate) fn hide_password(&mut self, login: &str) {
        self.hide(login.split_once(':').map_or(login, |(_, password)| password));
    }

    /// Hides what the farm's history hides of the same build: the secrets among its arguments, and in its source's URL.
    pub(crate) fn hide_secrets_of(&mut self, order: &Order) {
        order.variables().for_each(|(name, value)| self.hide_variable(name, value));
        let of_source = order.source.git.iter().flat_map(|git| variables::secrets_of_urls(&git.url));
        of_source.for_each(|secret| self.masker.hide(secret));
    }

    /// Hides what is secret of a variable that the build gets.
    pub(crate) fn hide_variable(&mut self, name: &str, value: &str) {
        let secrets = variables::secrets(name, value).into_iter().chain(variables::secrets_of_urls(value));
        secrets.for_each(|secret| self.masker.hide(secret));
    }

    /// The text without secrets, colours and control characters.
    pub(crate) fn clean(&self, text: &str) -> String {
        printable(&self.masker.text(&plain(text)))
    }

    pub(crate) fn say(&self, text: &str) {
        // A closed log is no reason to stop building.
        let _ = std::io::stdout().lock().write_all(self.lines(text).as_bytes());
    }

    /// Prints the last line, which is for the controller.
    pub(crate) fn report(message: &str) {
        let _ = std::io::stdout().lock().write_all(format!("{}{message}\n", job::REPORT).as_bytes());
    }

    fn lines(&self, text: &str) -> String {
        let clean = match text.split_once(' ').filter(|(step, output)| step.starts_with('#') && !output.contains('\n'))
        {
            Some((step, output)) if step[1..].parse::<usize>().is_ok() => {
                let mut steps = lock(&self.steps);
                let masked = self.masker.line(steps.entry(step.to_owned()).or_default(), &plain(output), usize::MAX);
                format!("{step} {}", printable(&masked))
            }
            _ => self.clean(text),
        };
        // While one image is pushed, others are still being built.
        let prefix = job::prefix(if self.mark.is_empty() { self.phase } else { BuildPhase::Building });
        clean.lines().flat_map(pieces).flat_map(|line| [prefix, self.mark.as_str(), line, "\n"]).collect()
    }
}

/// The line in pieces of at most [`LONGEST_LINE`] bytes.
fn pieces(line: &str) -> impl Iterator<Item = &str> {
    let mut left = Some(line);
    std::iter::from_fn(move || {
        let text = left?;
        let (piece, rest) = text.split_at(text.floor_char_boundary(LONGEST_LINE));
        left = Some(rest).filter(|rest| !rest.is_empty());
        Some(piece)
    })
}

/// Colours go before masking, since one may stand in the middle of a secret.
fn plain(text: &str) -> String {
    let mut parts = text.split("\x1b[");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        plain.extend(part.chars().skip_while(|c| (' '..='?').contains(c)).skip(1));
    }
    plain.retain(|c| !c.is_control() || c == '\n' || c == '\t');
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_has_its_prefix_and_nothing_that_a_terminal_obeys() {
        let mut log = Log::new();
        log.hide("hunter2-first\nhunter2-second\non\n");
        let text = log.lines("\x1b[1;31mred\x1b[0m\x07 on\r\npush  | hunter2-second");
        assert_eq!(text, "fetch | red on\nfetch | push  | ***\n");
    }

    #[test]
    fn no_line_is_so_long_that_a_runtime_would_split_it() {
        let name = format!("#1 {}report | {{}}", "é".repeat(1 << 19));
        let text = Log::new().lines(&format!("{name}\n\nnext"));
        assert!(text.lines().all(|line| line.len() < 16 << 10));
        let printed: Vec<_> = text.lines().map(|line| line.strip_prefix("fetch | ").unwrap()).collect();
        assert!(printed.concat() == format!("{name}next"));
        assert_eq!(printed[printed.len() - 2..], ["", "next"]);
    }

    #[test]
    fn what_the_farm_hides_of_a_build_is_hidden_here() {
        let env =
            [("NPM_TOKEN", "correct-horse-battery"), ("PIN", "4711"), ("PORT", "8080"), ("FLAVOUR", "production")];
        let mut order = Order::default();
        order.settings.env = bko_base::json::from_value(
            &env.map(|(name, value)| serde_json::json!({"name": name, "value": value})).into_iter().collect(),
        )
        .unwrap();
        let mut log = Log::new();
        log.hide_secrets_of(&order);
        log.hide("true\n");
        for (line, want) in [
            ("#1 production 8080 true 4711", "#1 production 8080 true ***"),
            ("#1 Y29ycmVjdC1ob3JzZS1iYXR0ZXJ5", "#1 ***"),
            ("#1 wrapped: correct-h", "#1 wrapped: ***"),
            ("#2 another step", "#2 another step"),
            ("#1 orse-", "#1 ***"),
            ("#1 battery.", "#1 ***."),
            ("#2 -----BEGIN PRIVATE KEY-----", "#2 ***"),
            ("#2 MIIEvQ", "#2 ***"),
            ("fetching https://me:hunter2@example.org", "fetching https://…@example.org"),
        ] {
            assert_eq!(log.lines(line), format!("fetch | {want}\n"));
        }
    }

    #[test]
    fn the_password_of_a_project_is_hidden_and_its_id_is_not() {
        use base64::Engine as _;
        let (user, mut log) = (bko_apps_core::project::User::Push("0123456789abcdef".into()), Log::new());
        let (token, daemon) = (user.token(b"key"), "waiting for a daemon for apps/app-shop/build-0123456789abcdef");
        log.hide_password(&token);
        assert_eq!(log.clean(daemon), daemon);
        assert_eq!(log.clean(&token), format!("{}:***", token.split_once(':').unwrap().0));
        let encoded = base64::engine::general_purpose::STANDARD.encode(&token);
        assert!(!log.clean(&encoded).contains(&encoded[encoded.len() - 40..][..12]));
    }
}
