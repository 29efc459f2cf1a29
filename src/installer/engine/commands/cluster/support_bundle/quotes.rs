//! Removes what a message quotes from elsewhere: values, fields of objects, and the output of containers. Pure.

/// What the kubelet writes before the output of a probe's or a hook's command.
const BEFORE_OUTPUT: [&str; 3] = [" probe failed: ", " probe warning: ", " hook ("];

/// The results of probes that run no command.
const NETWORK_RESULTS: [&str; 3] = ["HTTP probe failed with statuscode", "Get \"", "dial tcp"];

/// Cuts a message where the output of a command in a container begins.
pub(super) fn without_command_output(message: &str) -> &str {
    let starts =
        BEFORE_OUTPUT.iter().flat_map(|words| message.match_indices(words).map(|(at, words)| at + words.len()));
    let is_output = |start: &usize| !NETWORK_RESULTS.iter().any(|result| message[*start..].starts_with(result));
    starts.filter(is_output).min().map_or(message, |start| &message[..start])
}

/// Empties the quotation marks of an error of rendering or planning, which may quote any value or field.
pub(super) fn without_values(message: &str) -> String {
    Vec::from_iter(message.lines().map(line_without_values)).join("\n")
}

/// Empties the values in a finding's list of the fields that admission has changed. Webhooks inject keys as variables.
pub(super) fn without_injected_values(message: &str) -> String {
    let reduce = |line: &str| if line.starts_with("- .spec") { line_without_values(line) } else { line.to_owned() };
    Vec::from_iter(message.lines().map(reduce)).join("\n")
}

fn line_without_values(line: &str) -> String {
    // A conflict quotes excerpts of two values, whose quotation marks need not come in pairs.
    if let Some((field, _)) = line.split_once("\" is ").filter(|_| line.contains(" and would become ")) {
        return format!("{field}\" differs");
    }
    let (mut kept, mut is_quoted, mut letters) = (String::new(), false, line.chars());
    while let Some(letter) = letters.next() {
        match letter {
            '"' => {
                kept.push_str(if is_quoted { "\"" } else { "\"…" });
                is_quoted = !is_quoted;
            }
            '\\' if is_quoted => {
                letters.next();
            }
            _ if is_quoted => {}
            _ => kept.push(letter),
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_values_are_removed() {
        for (message, want) in [
            (r#"invalid type: string "a\"b", expected u8"#, r#"invalid type: string "…", expected u8"#),
            ("found \"cut\nnext line", "found \"…\nnext line"),
            (r#".data.a of "kubectl" is …ter2" and would become …x""#, r#".data.a of "kubectl" differs"#),
        ] {
            assert_eq!(without_values(message), want);
        }
    }

    #[test]
    fn a_variable_that_a_webhook_injects_loses_its_value() {
        let path = ".spec.containers[a].env[LICENSE]".to_owned();
        let mutation = bko_core::preflight::admission::Mutation { path, sent: None, got: Some("hunter22".into()) };
        assert_eq!(
            without_injected_values(&format!("changed by \"agent\"\n- {mutation}: harmless")),
            "changed by \"agent\"\n- .spec.containers[a].env[LICENSE] is set to \"…\": harmless"
        );
    }

    #[test]
    fn the_output_of_a_probe_is_removed_and_its_status_code_stays() {
        assert_eq!(without_command_output("Liveness probe failed: row 1\nrow 2"), "Liveness probe failed: ");
        let http = "Readiness probe failed: HTTP probe failed with statuscode: 503";
        assert_eq!(without_command_output(http), http);
    }
}
