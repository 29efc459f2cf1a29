//! Which service becomes the release command, and so gets a restore point and rehearsals. Pure.

use bko_apps_core::validate::{RELEASE, WEB};

use super::super::jobs::{self, Role};
use super::File;
use super::member::Member;

/// The release command runs before all processes of the app's own code, so it must need none of them.
fn may_be_release(member: &Member<'_, '_>, members: &[Member<'_, '_>], file: &File<'_, '_>) -> bool {
    let service = member.service;
    let mut own_code = members.iter().filter(|other| other.service.is_built() && other.process != member.process);
    service.is_built()
        && member.process != WEB
        && (member.command.is_some() || member.entrypoint.is_some())
        && jobs::role(service, file.all, file.dotenv) == Role::Release
        && !own_code.any(|other| service.uses(other.service))
}

/// Renames that member. Of several jobs it is the migration, and the others run `once`.
pub(super) fn choose(members: &mut [Member<'_, '_>], file: &File<'_, '_>) {
    let candidates = (0..members.len()).filter(|index| may_be_release(&members[*index], members, file));
    if let Some(index) = candidates.min_by_key(|index| !jobs::is_named_migration(members[*index].service)) {
        members[index].process = RELEASE.to_owned();
    }
}
