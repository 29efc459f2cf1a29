//! Which pods are the servers of add-ons, and how passwords are hidden in their logs.

use bko_base::mask::Masker;
use k8s_openapi::api::core::v1::{Pod, Secret};

use crate::api::label;

/// The labels that carry an add-on's name on its servers.
pub const LABELS: [&str; 3] = [label::POSTGRES, label::MARIADB, label::REDIS];
const HIDDEN: &str = "***";

/// The name of the add-on that a pod serves.
pub fn name(pod: &Pod) -> Option<&str> {
    let labels = pod.metadata.labels.as_ref()?;
    LABELS.iter().find_map(|key| labels.get(*key)).map(String::as_str)
}

/// The names of the Secrets that hold the passwords of an add-on's server.
pub fn secrets(pod: &Pod) -> Vec<String> {
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    let variables = containers.flat_map(|container| container.env.iter().flatten());
    let references = variables.filter_map(|variable| variable.value_from.as_ref()?.secret_key_ref.as_ref());
    let mut names = Vec::from_iter(references.map(|reference| reference.name.clone()));
    // A server of CloudNativePG reads its Secret through the API, so its pod does not name it.
    let database = pod.metadata.labels.as_ref().and_then(|labels| labels.get(label::POSTGRES));
    names.extend(database.map(|database| format!("{database}-app")));
    names.sort();
    names.dedup();
    names
}

/// Hides passwords in the log of one add-on.
pub struct PasswordMask(Masker);

impl PasswordMask {
    /// Hides the passwords in these Secrets, and any text that has the form of a credential.
    pub fn new(secrets: &[Secret]) -> Self {
        let entries = secrets.iter().flat_map(|secret| secret.data.iter().flatten());
        let passwords = entries.filter(|(key, _)| key.contains("password"));
        Self(Masker::new(passwords.filter_map(|(_, value)| std::str::from_utf8(&value.0).ok())))
    }

    /// One line of the log, without passwords.
    pub fn apply(&self, line: &str) -> String {
        match password_start(line) {
            // The end of an SQL literal depends on its escapes, so the rest of the line is hidden.
            Some(start) => self.0.text(&line[..start]) + HIDDEN,
            None => self.0.text(line),
        }
    }
}

/// Where a password begins in a statement that PostgreSQL quotes, or in a setting that Redis quotes.
fn password_start(line: &str) -> Option<usize> {
    let lower = line.to_ascii_lowercase();
    let literal = lower.match_indices("password").find_map(|(at, word)| {
        let value = lower[at + word.len()..].trim_start_matches([' ', '\t', '=']);
        ["'", "e'", "$$"].iter().any(|quote| value.starts_with(quote)).then_some(line.len() - value.len())
    });
    let setting = lower.find("requirepass ").map(|at| at + "requirepass ".len());
    literal.into_iter().chain(setting).min()
}

#[cfg(test)]
mod tests {
    use k8s_openapi::ByteString;
    use serde_json::json;

    use super::*;

    #[test]
    fn passwords_are_hidden_and_a_deadlock_stays_readable() {
        let data = [("password", "0f3a9c1d77e2b648"), ("host", "db-rw.app-shop.svc")];
        let data = data.map(|(key, value)| (key.to_owned(), ByteString(value.into())));
        let mask = PasswordMask::new(&[Secret { data: Some(data.into()), ..Secret::default() }]);
        for (line, masked) in [
            ("FATAL:  role \"0f3a9c1d77e2b648\" does not exist", "FATAL:  role \"***\" does not exist"),
            ("STATEMENT:  ALTER ROLE é Password 'it''s mine' LOGIN", "STATEMENT:  ALTER ROLE é Password ***"),
            ("STATEMENT:  UPDATE users SET password = E'a\\'b'", "STATEMENT:  UPDATE users SET password = ***"),
            (">>> 'requirepass another'", ">>> 'requirepass ***"),
        ] {
            assert_eq!(mask.apply(line), masked);
        }
        for line in ["ERROR:  deadlock detected", "password authentication failed at db-rw.app-shop.svc"] {
            assert_eq!(mask.apply(line), line);
        }
    }

    #[test]
    fn a_server_is_known_by_its_label_and_names_each_secret_once() {
        let variable =
            |name: &str| json!({"name": "A", "valueFrom": {"secretKeyRef": {"name": name, "key": "password"}}});
        let pod = json!({
            "metadata": {"labels": {label::POSTGRES: "db"}},
            "spec": {"containers": [{"name": "postgres", "env": [variable("db-app"), variable("db-log")]}]},
        });
        let pod: Pod = bko_base::json::from_value(&pod).unwrap();
        assert_eq!(crate::log_lines::process(&pod), Some("db"));
        assert_eq!(secrets(&pod), ["db-app", "db-log"]);
    }
}
