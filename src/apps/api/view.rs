//! What the pages of apps show, worked out of a snapshot. Pure.

/// A snapshot of these parts, in JSON: `spec`, `status`, `releases` and `builds`.
#[cfg(test)]
pub(crate) fn snapshot(parts: serde_json::Value) -> crate::projects::ops::snapshot::Snapshot {
    use bko_apps_core::api::{App, Build, Release};
    use serde::Serialize;
    use serde::de::DeserializeOwned;
    use serde_json::{Value, json};

    fn over<T: Default + Serialize + DeserializeOwned>(given: &Value) -> T {
        let mut whole = json!(T::default());
        for (name, value) in given["spec"].as_object().into_iter().flatten() {
            whole["spec"][name] = value.clone();
        }
        whole["status"] = given["status"].clone();
        bko_base::json::from_value(&whole).unwrap()
    }
    let (app, list) = (over::<App>(&parts), |name: &str| parts[name].as_array().cloned().unwrap_or_default());
    crate::projects::ops::snapshot::Snapshot {
        status: app.status.clone().unwrap_or_default(),
        releases: list("releases").iter().map(over::<Release>).collect(),
        builds: list("builds").iter().map(over::<Build>).collect(),
        app,
        ..Default::default()
    }
}
