//! Splits one simple command of a POSIX shell into its words. No IO, and nothing is run.

use std::iter::Peekable;
use std::str::Chars;

use super::{Environment, UNKNOWN, is_name_character, is_variable_name, variable};

const SEVERAL_COMMANDS: &str = "its shell runs a pipeline or several commands";
const UNCLOSED: &str = "a quote or bracket in its shell command is not closed";

/// Expands variables and drops redirections. What only a running shell could expand becomes `UNKNOWN`.
pub(super) fn split(script: &str, environment: &Environment) -> Result<Vec<String>, &'static str> {
    let mut rest = script.trim().chars().peekable();
    let mut words = Words::default();
    let mut quote = None;
    while let Some(character) = rest.next() {
        match character {
            _ if quote == Some(character) => quote = None,
            _ if quote == Some('\'') => words.push(character),
            '\\' if quote.is_none() => words.push(rest.next().unwrap_or('\\')),
            '\\' => words.push(rest.next_if(|next| "$`\"\\".contains(*next)).unwrap_or('\\')),
            '$' => words.push_expansion(&expansion(&mut rest, environment)?, quote.is_some()),
            '`' => {
                rest.find(|next| *next == '`').ok_or(UNCLOSED)?;
                words.push(UNKNOWN);
            }
            _ if quote.is_some() => words.push(character),
            '\'' | '"' => {
                quote = Some(character);
                words.current.get_or_insert_default();
            }
            '#' if words.current.is_none() && !script.contains('\n') => break,
            '~' if words.current.is_none() => words.push(UNKNOWN),
            '*' | '?' => words.push(UNKNOWN),
            '<' | '>' => {
                while rest.next_if(|next| matches!(*next, '>' | '&')).is_some() {}
                words.start_redirection();
            }
            '&' if rest.peek() == Some(&'>') => words.end_word(),
            ';' | '&' | '|' | '(' | ')' | '\n' => return Err(SEVERAL_COMMANDS),
            ' ' | '\t' => words.end_word(),
            _ => words.push(character),
        }
    }
    words.end_word();
    if quote.is_some() { Err(UNCLOSED) } else { Ok(words.finished) }
}

/// Reads what follows a `$`, and returns its value.
fn expansion(rest: &mut Peekable<Chars<'_>>, environment: &Environment) -> Result<String, &'static str> {
    let name: String = if rest.next_if_eq(&'(').is_some() {
        read_brackets(rest, '(', ')')?;
        return Ok(UNKNOWN.to_string());
    } else if rest.next_if_eq(&'{').is_some() {
        read_brackets(rest, '{', '}')?
    } else {
        std::iter::from_fn(|| rest.next_if(|next| is_name_character(*next))).collect()
    };
    Ok(if is_variable_name(&name) { variable(&name, environment) } else { UNKNOWN.to_string() })
}

/// The text up to the bracket that closes the one which was just read.
fn read_brackets(rest: &mut Peekable<Chars<'_>>, open: char, close: char) -> Result<String, &'static str> {
    let mut text = String::new();
    let mut depth = 1;
    loop {
        let character = rest.next().ok_or(UNCLOSED)?;
        depth += i32::from(character == open) - i32::from(character == close);
        if depth == 0 {
            return Ok(text);
        }
        text.push(character);
    }
}

#[derive(Default)]
struct Words {
    finished: Vec<String>,
    /// `None` between words. A pair of quotes makes an empty word.
    current: Option<String>,
    /// Whether the next word to end is the file of a redirection, and so no argument.
    is_redirected: bool,
}

impl Words {
    fn push(&mut self, character: char) {
        self.current.get_or_insert_default().push(character);
    }

    /// Outside of quotes, white space in the value separates words.
    fn push_expansion(&mut self, value: &str, is_quoted: bool) {
        for character in value.chars() {
            if character.is_whitespace() && !is_quoted {
                self.end_word();
            } else {
                self.push(character);
            }
        }
    }

    fn end_word(&mut self) {
        let Some(word) = self.current.take() else { return };
        if !std::mem::take(&mut self.is_redirected) {
            self.finished.push(word);
        }
    }

    fn start_redirection(&mut self) {
        // The number in `2>` is a file descriptor.
        self.current = self.current.take().filter(|word| word.parse::<u8>().is_err());
        self.end_word();
        self.is_redirected = true;
    }
}
