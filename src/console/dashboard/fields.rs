//! Finds the field of a form that an error of the API is about, so that the page can name it by its label. Pure.
//!
//! An error about one value of a request has the form `PATH: message`. The page's call declares which field of the
//! form fills that path, and only the template knows the field's label.

use std::cmp::Reverse;
use std::sync::{Arc, OnceLock};

use bko_api::Problem;
use minijinja::Value;
use minijinja::value::Serde;

use crate::page::{Call, Expression};
use crate::visit::Values;

#[derive(Debug)]
struct FieldError {
    /// The name of the form's field.
    field: String,
    /// Which entry is wrong if the field is a list, counted from 1.
    entry: Option<usize>,
    message: String,
}

impl FieldError {
    fn labelled(&self, label: &str) -> String {
        match self.entry {
            Some(entry) => format!("entry {entry} of “{label}”: {}", self.message),
            None => format!("“{label}”: {}", self.message),
        }
    }
}

/// A path of a call, such as `.ceiling.project`, with the form's fields that its expression reads.
type Source<'a> = (String, Vec<&'a str>);

/// Gives the macros of `forms.html` what they need to show the problem with its field's label.
pub(crate) fn add_to(values: &mut Values, call: &Call, problem: &Problem) {
    let Some(found) = find(call, &problem.error) else { return };
    values.insert("invalid_field".into(), found.field.clone().into());
    let label = Arc::new(OnceLock::<String>::new());
    let (noted, problem) = (Arc::clone(&label), problem.clone());
    let note_label = move |text: &str| {
        noted.get_or_init(|| text.to_owned());
        String::new()
    };
    // A hidden field has no label.
    let labelled_problem = move || {
        let error = label.get().map_or_else(|| problem.error.clone(), |label| found.labelled(label));
        Value::from(Serde(Problem { error, ..problem.clone() }))
    };
    values.insert("note_label".into(), Value::from_function(note_label));
    values.insert("labelled_problem".into(), Value::from_function(labelled_problem));
}

fn find(call: &Call, error: &str) -> Option<FieldError> {
    let mut all = Vec::from_iter([&call.body, &call.query, &call.path].into_iter().flat_map(|part| sources("", part)));
    all.sort_by_key(|(path, _)| Reverse(path.len()));
    let (mut path, mut rest, mut found) = (String::new(), error, None::<FieldError>);
    // A path may come in several parts, as in `processes.web: command: …`.
    while let Some((part, message)) = rest.split_once(": ").filter(|(part, _)| !part.contains(' ')) {
        let (name, index) = part.split_once('[').unwrap_or((part, ""));
        (path, rest) = (format!("{path}.{name}"), message);
        if let Some(field) = all.iter().find_map(|source| field_at(source, &path)) {
            let entry = index.trim_end_matches(']').parse::<u16>().ok().map(|index| usize::from(index) + 1);
            found = Some(FieldError { field: field.into(), entry, message: message.into() });
        } else if let Some(of_list) = found.as_mut().filter(|found| found.entry.is_some()) {
            // As in `members[0]: email: …`.
            of_list.message = message.into();
        }
    }
    found
}

fn sources<'a>(path: &str, expression: &'a Expression) -> Vec<Source<'a>> {
    match expression {
        Expression::String(text) => {
            let name = |rest: &'a str| rest.split(|c: char| !c.is_alphanumeric() && c != '_').next();
            vec![(path.to_owned(), text.split("form.").skip(1).filter_map(name).collect())]
        }
        Expression::Array(items) => items.iter().flat_map(|item| sources(path, item)).collect(),
        Expression::Object(all) => all.iter().flat_map(|(name, it)| sources(&format!("{path}.{name}"), it)).collect(),
        _ => Vec::new(),
    }
}

/// The field behind an error's path. Of several fields in one expression, it is the one that the path names last.
fn field_at<'a>(source: &Source<'a>, path: &str) -> Option<&'a str> {
    let ((declared, fields), (parent, last)) = (source, path.rsplit_once('.')?);
    let named = fields.iter().copied().find(|field| *field == last);
    if !declared.is_empty() && path.ends_with(declared.as_str()) {
        let only = fields.first().copied().filter(|first| fields.iter().all(|field| field == first));
        return named.or(only);
    }
    named.filter(|_| parent.ends_with(declared.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const CALL: &str = r#"
operation: any
path: {process: form.name|trim}
body:
  to: form.time or none
  compose: form.compose
  members: form.people|lines
  ceiling: "{'role': form.role, 'project': form.project} if form.role else none"
  timeout: form.runTimeout
  healthCheck: {timeout: form.checkTimeout}
  template: query.template
"#;

    #[test]
    fn an_error_is_traced_from_its_path_to_the_field_of_the_form() {
        let call: Call = bko_base::yaml::from_str(CALL).unwrap();
        let shown = |error: &str| find(&call, error).map(|found| found.labelled(&found.field));
        for (error, want) in [
            ("to: that time is in the future", "“time”: that time is in the future"),
            ("process: expected a name", "“name”: expected a name"),
            ("ceiling.project: expected 1 to 63", "“project”: expected 1 to 63"),
            ("members[1]: email: expected an address", "entry 2 of “people”: expected an address"),
            ("processes.web: healthCheck.timeout: too long", "“checkTimeout”: too long"),
            ("processes.web.timeout: line 2: too long", "“runTimeout”: line 2: too long"),
        ] {
            assert_eq!(shown(error).as_deref(), Some(want));
        }
        for error in ["compose.yaml: line 1: no end", "template: unknown", "ceiling: too high", "nothing to: do", "to"]
        {
            assert_eq!(shown(error), None, "{error}");
        }
    }
}
