//! Mounts one volume in the place of another, in one release. Shell.

use bko_apps_core::api::{Volume, annotation};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::volume_moves;
use bko_base::error::Code;
use kube::ResourceExt as _;

use super::get;
use crate::deploy::ops::change::{Change, check};
use crate::deploy::ops::follow::Goal;
use crate::deploy::ops::order::Submitted;
use crate::ops::context::{Context, Failure, Outcome, refused, usage};

/// Switches every process from the volume `old` to `name`. By default, `old` is the volume that `name` was restored from.
pub(crate) async fn submit(ctx: &Context, name: &str, old: Option<String>, note: Option<String>) -> Outcome<Submitted> {
    let old = replaced(&get(ctx, name).await?, old)?;
    let (config, from, to) = (ctx.config().await.ok(), old.clone(), name.to_owned());
    // The stamp names no process type, since no size changes.
    let change = Change::new(Goal::stamped(annotation::RESIZED_AT, "@".to_owned()), move |app| {
        volume_moves::switch(app, &from, &to).map_err(|why| Failure::new(Code::Refused, why))?;
        app.annotations_mut().insert(annotation::SUBJECT.into(), format!("Replace volume {from} with {to}"));
        check(app, config.as_ref())
    });
    let request = change.submit(&ctx.acting_as_caller().await, note).await?;
    ctx.warn(format!("files that the app has written to {old} stay there, and are not copied to {name}"));
    ctx.warn(format!("if the app's shpyrd.yaml mounts {old}, replace it with {name}"));
    Ok(Submitted { handle: request.handle(), request: request.token, version: None })
}

/// The name of the volume that `new` replaces. Fails while `new` lacks its data.
fn replaced(new: &Volume, named: Option<String>) -> Outcome<String> {
    let name = new.name_any();
    if BackupSource::from(new).pending_recovery().is_some() {
        let failure = refused(format!("the restore of volume {name} has not finished, so the app was not switched"));
        return Err(failure.hint("see `bko-install app backups`"));
    }
    let source = new.spec.recovery.as_ref().map(|recovery| recovery.from.clone()).filter(|from| *from != name);
    named.map(|old| bko_base::printable::line(&old, 64)).or(source).ok_or_else(|| {
        usage(format!("volume {name} was not restored from another volume"))
            .hint("name a mounted volume with --replace")
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_restored_volume_replaces_its_source_once_it_has_its_data() {
        let volume = |from: Option<&str>, is_restored: bool| -> Volume {
            let restored =
                bko_base::condition::new("Restored", is_restored, "Why", "", None, jiff::Timestamp::UNIX_EPOCH);
            let spec = json!({"size": "1Gi", "recovery": from.map(|from| json!({"from": from}))});
            let object = json!({"metadata": {"name": "copy"}, "spec": spec, "status": {"conditions": [restored]}});
            bko_base::json::from_value(&object).unwrap()
        };
        let old = |volume: Volume, named: Option<&str>| replaced(&volume, named.map(Into::into)).ok();
        assert_eq!(old(volume(Some("data"), true), None).unwrap(), "data");
        assert_eq!(old(volume(Some("data"), true), Some("other")).unwrap(), "other");
        assert_eq!(old(volume(None, false), Some("other")).unwrap(), "other");
        assert_eq!([old(volume(Some("data"), false), Some("data")), old(volume(None, false), None)], [None, None]);
    }
}
