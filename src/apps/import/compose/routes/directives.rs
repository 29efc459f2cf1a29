//! The text of an nginx configuration or a Caddyfile → its directives. Pure.

/// Blocks within blocks.
const DEEPEST: usize = 16;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Syntax {
    /// A semicolon ends a directive, and a brace needs no space around it.
    Nginx,
    /// A line ends a directive, and only a brace that stands alone opens or closes a block.
    Caddy,
}

#[derive(Default)]
pub(super) struct Directive {
    pub(super) words: Vec<String>,
    pub(super) block: Option<Vec<Self>>,
}

impl Directive {
    pub(super) fn name(&self) -> &str {
        self.words.first().map_or("", String::as_str)
    }

    pub(super) fn arguments(&self) -> Vec<&str> {
        self.words.iter().skip(1).map(String::as_str).collect()
    }

    pub(super) fn inner(&self) -> &[Self] {
        self.block.as_deref().unwrap_or_default()
    }
}

/// The directives of this name, at any depth.
pub(super) fn named<'d>(all: &'d [Directive], name: &str) -> Vec<&'d Directive> {
    let inner = all.iter().flat_map(|one| named(one.inner(), name));
    all.iter().filter(|one| one.name() == name).chain(inner).collect()
}

/// None if a quote or a block is not closed.
pub(super) fn parse(text: &str, syntax: Syntax) -> Option<Vec<Directive>> {
    let (mut outer, mut done, mut words) = (Vec::new(), Vec::new(), Vec::new());
    let end = if syntax == Syntax::Nginx { ';' } else { '\n' };
    let is_sign = |letter: char| letter == end || (syntax == Syntax::Nginx && "{}".contains(letter));
    let is_space = |letter: char| letter.is_whitespace() && letter != end;
    let mut rest = text.trim_start_matches(is_space);
    while let Some(first) = rest.chars().next() {
        let length = match first {
            '#' => rest.find('\n').unwrap_or(rest.len()),
            '"' | '\'' => rest[1..].find(first)? + 2,
            _ if is_sign(first) => 1,
            _ => rest.find(|letter: char| letter.is_whitespace() || is_sign(letter)).unwrap_or(rest.len()),
        };
        let (token, after) = rest.split_at(length);
        if (first == end || token == "}") && !words.is_empty() {
            done.push(Directive { words: std::mem::take(&mut words), block: None });
        }
        match token {
            "{" if outer.len() == DEEPEST => return None,
            "{" => outer.push((std::mem::take(&mut done), std::mem::take(&mut words))),
            "}" => {
                let (earlier, words) = outer.pop()?;
                let block = Some(std::mem::replace(&mut done, earlier));
                done.push(Directive { words, block });
            }
            _ if first == '#' || first == end => {}
            _ => words.push(token.trim_matches(['"', '\'']).to_owned()),
        }
        rest = after.trim_start_matches(is_space);
    }
    done.extend((!words.is_empty()).then_some(Directive { words, block: None }));
    outer.is_empty().then_some(done)
}
