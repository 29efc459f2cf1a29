//! The help of `app`, with its verbs grouped by topic. Reads only the terminal's width.

use std::fmt::Write as _;

use clap::{Arg, Command};

/// Each topic becomes a heading that ends with "commands:", by which tests/released finds the verbs below it.
const TOPICS: [(&str, &[&str]); 8] = [
    ("Basic", &["init", "templates", "create", "deploy", "list", "info", "open", "destroy"]),
    (
        "Release",
        &[
            "releases",
            "builds",
            "rollback",
            "redeploy",
            "retry",
            "update",
            "promote",
            "wait",
            "cancel",
            "rehearse",
            "rehearsals",
        ],
    ),
    ("Git", &["connect", "disconnect", "previews", "credentials"]),
    ("Process", &["config", "scale", "resize", "restart", "run", "schedules"]),
    ("Troubleshooting", &["ps", "logs", "metrics", "shell", "drains"]),
    ("Data", &["pg", "mariadb", "redis", "bucket", "volumes", "attach", "detach", "backups", "tunnel"]),
    ("Networking", &["domains", "access", "exposure", "maintenance"]),
    ("Administration", &["quota", "allow-root", "grant-port", "revoke-port", "registry"]),
];

/// The topic of a verb that [`TOPICS`] does not list, so that the help never omits a verb.
const OTHER: &str = "Other";

pub(crate) trait GroupVerbs {
    /// Lists the verbs by topic. Call it after all verbs are added. They stay visible to completions and man pages.
    fn group_verbs(self) -> Self;
}

impl GroupVerbs for Command {
    fn group_verbs(self) -> Self {
        let entries = entries(&self);
        let grouped = Vec::from_iter(TOPICS.iter().flat_map(|(_, verbs)| verbs.iter().copied()));
        let others = Vec::from_iter(entries.iter().map(|(name, _)| *name).filter(|name| !grouped.contains(name)));
        let header = self.get_styles().get_header();
        let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
        // Writing to a string cannot fail.
        for (topic, verbs) in TOPICS.iter().copied().chain([(OTHER, others.as_slice())]) {
            if !verbs.is_empty() {
                let _ = writeln!(template, "\n{header}{topic} commands:{header:#}");
            }
            let listed = verbs.iter().filter_map(|verb| entries.iter().find(|(name, _)| name == verb));
            template.extend(listed.map(|(_, lines)| lines.as_str()));
        }
        let _ = write!(template, "\n{header}Options:{header:#}\n{{options}}{{after-help}}");
        self.help_template(template).mut_args(global_options_last)
    }
}

/// The name of each visible verb and its lines in the help, aligned and wrapped by clap.
fn entries(app: &Command) -> Vec<(&str, String)> {
    // A clone has the same styles and the same width.
    let rendered = app.clone().disable_help_subcommand(true).help_template("{subcommands}").render_help();
    let (plain, styled) = (rendered.to_string(), rendered.ansi().to_string());
    let mut entries: Vec<(&str, String)> = Vec::new();
    for (plain, styled) in plain.lines().zip(styled.lines()).filter(|(plain, _)| !plain.trim().is_empty()) {
        // The continuation of a description is indented further than a name.
        let first_word = plain.strip_prefix("  ").and_then(|rest| rest.split(' ').next());
        if let Some(verb) = first_word.and_then(|word| app.find_subcommand(word)) {
            entries.push((verb.get_name(), String::new()));
        }
        if let Some((_, lines)) = entries.last_mut() {
            lines.push_str(styled);
            lines.push('\n');
        }
    }
    entries
}

/// A template cannot show the options' own headings, so those of the root would mix with those of `app`.
fn global_options_last(option: Arg) -> Arg {
    let offset = if option.get_help_heading().is_some() { 100 } else { 0 };
    let order = option.get_display_order() + offset;
    option.display_order(order)
}

#[cfg(test)]
mod tests {
    use clap::Args as _;

    use super::*;
    use crate::cli::AppArgs;

    fn app(width: usize) -> Command {
        AppArgs::augment_args(Command::new("app").term_width(width))
    }

    #[test]
    fn every_verb_is_in_exactly_one_topic() {
        let app = app(100);
        let mut verbs = Vec::from_iter(app.get_subcommands().filter(|verb| !verb.is_hide_set()).map(Command::get_name));
        let mut grouped = Vec::from_iter(TOPICS.iter().flat_map(|(_, verbs)| verbs.iter().copied()));
        verbs.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(verbs, grouped, "list each verb of `app` once in TOPICS");
    }

    #[test]
    fn the_help_shows_each_description_under_its_topic_within_the_width() {
        let words = |text: &str| Vec::from_iter(text.split_whitespace()).join(" ");
        for width in [40, 80, 200] {
            let mut app = app(width);
            for help in [app.render_help().to_string(), app.render_long_help().to_string()] {
                for (topic, verbs) in TOPICS {
                    let heading = format!("{topic} commands:");
                    let section = help.split("\n\n").find(|section| section.starts_with(&heading)).unwrap();
                    let about = |verb: &str| app.find_subcommand(verb).unwrap().get_about().unwrap().to_string();
                    let expected = Vec::from_iter(verbs.iter().map(|verb| format!("{verb} {}", about(verb))));
                    assert_eq!(words(section), format!("{heading} {}", expected.join(" ")));
                    assert!(section.lines().all(|line| line.chars().count() <= width), "{section}");
                }
                assert!(help.contains("--app <NAME>") && !help.contains("Other commands:"), "{help}");
            }
        }
    }

    #[test]
    fn a_verb_without_a_topic_is_still_listed() {
        let help = Command::new("app").subcommand(Command::new("new").about("Do it")).group_verbs().render_help();
        assert!(help.to_string().contains("Other commands:\n  new "), "{help}");
    }
}
