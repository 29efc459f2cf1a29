//! What a restore of projects makes valid again. Pure.

use bko_backup_cluster::Contents;
use bko_base::object::Live;
use bko_base::{printable, shell};
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::api::rbac::v1::RoleBinding;

use super::objects::{decode, is};

/// How many bindings the warnings name.
const SHOWN: usize = 50;

pub(super) fn warnings(contents: &dyn Contents) -> Vec<String> {
    let objects = || contents.objects().iter().map(|saved| &saved.object);
    let bindings = || objects().filter(|object| is::<RoleBinding>(object));
    let mut warnings = Vec::from_iter(objects().any(is::<Namespace>).then(|| {
        format!(
            "projects are restored to their state of {}; repeat any later command that restricted an app or \
                 replaced a secret, such as `bko-install app access`, `app config set`, `app domains remove` and \
                 `app drains remove`",
            contents.id()
        )
    }));
    for binding in bindings().take(SHOWN) {
        let (namespace, name) =
            (Live(binding).namespace().unwrap_or_default(), Live(binding).name().unwrap_or_default());
        let subjects = decode::<RoleBinding>(binding).unwrap_or_default().subjects.into_iter().flatten();
        let subjects = Vec::from_iter(subjects.map(|subject| subject.name)).join(", ");
        warnings.push(format!(
            "the Role bko-developer in {namespace} is bound to {}; if that was revoked, run `kubectl -n {} delete \
             rolebinding {}`",
            printable::line(&subjects, 300),
            shell::quote(namespace),
            shell::quote(name)
        ));
    }
    if let Some(more @ 1..) = bindings().count().checked_sub(SHOWN) {
        warnings
            .push(format!("{more} more RoleBindings are restored; see `kubectl get rolebindings --all-namespaces`"));
    }
    warnings
}
