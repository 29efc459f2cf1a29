//! Keeps a Service for each instance of an app with session affinity. IO: the API server.
//!
//! It runs beside the app's pass, so a quota that refuses such a Service holds up no rollout.

use bko_apps_core::affinity::{self, Changes, POD_LABEL};
use bko_apps_core::kinds;
use bko_runtime::queue::Key;
use bko_runtime::requests::Error;
use bko_runtime::writer::Writer;
use k8s_openapi::api::core::v1::Pod;
use kube::core::ObjectMeta;
use serde_json::json;

use crate::context::Context;

/// Returns whether all writes have succeeded. One that fails holds up no other.
pub(super) async fn keep_services(context: &Context, key: &Key) -> bool {
    let Context { caches, requests, metrics, .. } = context;
    let Changes { unlabelled, writes } =
        affinity::changes(&key.name, &caches.route(key), &caches.objects(&key.namespace));
    let mut outcomes = Vec::new();
    for (uid, name) in unlabelled {
        let pod = ObjectMeta { name: Some(name), ..ObjectMeta::default() };
        let fields = json!({"metadata": {"uid": uid, "labels": {POD_LABEL: uid}}});
        let patched = requests.of::<Pod>(Some(&key.namespace)).patch(&pod, None, fields).await;
        outcomes.push(patched.map(|_| metrics.write("update", "Pod")));
    }
    for write in &writes {
        let sent = Writer::new(requests, &kinds::WRITTEN).send(write).await;
        outcomes.push(sent.map(|_| metrics.write(write.verb(), write.kind())));
    }
    // A conflict means that a cache lags, and its next change brings another pass.
    let mut errors = outcomes.into_iter().filter_map(Result::err);
    let Some(error) = errors.find(|error| !matches!(error, Error::Overtaken | Error::Exists)) else { return true };
    tracing::warn!(app = %key, %error, "cannot keep the Service of an instance for session affinity, trying again");
    metrics.error("failed");
    false
}
