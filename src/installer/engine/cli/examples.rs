//! Examples at the end of a verb's help. Pure.

use clap::Command;

/// Lets a verb say `#[command(examples = ["app logs -f  # follow all instances"])]`.
///
/// The attribute must come after `after_long_help`. So for a verb that is deferred it belongs on the struct of its
/// flags, whose attributes are applied last.
pub trait Examples {
    /// Each is a command line without the program's name, then two spaces, `#` and what it does.
    #[must_use]
    fn examples<const N: usize>(self, examples: [&str; N]) -> Self;
}

impl Examples for Command {
    fn examples<const N: usize>(self, examples: [&str; N]) -> Self {
        let header = self.get_styles().get_header();
        let examples = examples.map(|example| match example.split_once("  # ") {
            Some((line, purpose)) => format!("  # {purpose}\n  bko-install {line}"),
            None => format!("  bko-install {example}"),
        });
        let section = format!("{header}Examples:{header:#}\n{}", examples.join("\n"));
        // `--help` shows the long text instead of the short one.
        match self.get_after_long_help().map(|text| format!("{text}\n\n{section}")) {
            Some(long) => self.after_help(section).after_long_help(long),
            None => self.after_help(section),
        }
    }
}
