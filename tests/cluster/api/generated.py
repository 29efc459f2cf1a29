"""Goes from create to rollback with the generated package `console_client`. Takes URL, PROJECT and IMAGE."""

import hashlib
import importlib
import io
import json
import os
import pkgutil
import sys
from typing import TypeVar

import console_client
from console_client import AuthenticatedClient, models
from console_client.api.apps import (
    change_config_vars,
    create_project,
    deploy,
    follow_request,
    get_release,
    get_request_state,
    list_config_vars,
    list_releases,
    put_source,
    rollback,
)
from console_client.types import File, Response

T = TypeVar("T")


def want(kind: type[T], answer: object) -> T:
    assert isinstance(answer, kind), f"want {kind.__name__}, found {answer!r}"
    return answer


def released(client: AuthenticatedClient, project: str, answer: object) -> int:
    """Follows a change to its end, and returns its release."""
    handle = want(models.SubmittedWithEvents, answer).handle
    stream = want(File, follow_request.sync(project, handle, client=client))
    lines = [json.loads(line) for line in stream.payload]
    reports = [models.StreamLineReport.from_dict(line).report for line in lines if "report" in line]
    assert len(reports) == 1 and not reports[0].problem, lines
    for line in lines:
        if "event" in line:
            assert models.StreamLineEvent.from_dict(line).to_dict() == line
    state = want(models.RequestState, get_request_state.sync(project, handle, client=client))
    assert state.state is models.RequestProgress.SUCCEEDED, state
    return want(int, state.release)


def config_vars(client: AuthenticatedClient, project: str) -> list[str]:
    return want(models.ConfigVars, list_config_vars.sync(project, client=client)).names


def refused(answer: Response[T], status: int, reason: models.Reason) -> None:
    problem = want(models.Problem, answer.parsed)
    assert answer.status_code == status and problem.reason is reason and problem.error, answer


def main(url: str, project: str, image: str) -> None:
    # Models import each other only when they parse, so one that is missing would go unseen.
    for module in pkgutil.walk_packages(console_client.__path__, "console_client."):
        importlib.import_module(module.name)

    client = AuthenticatedClient(url, os.environ["SHPYRD_TOKEN"], raise_on_unexpected_status=True)
    created = create_project.sync(client=client, body=models.NewProject(name=project), wait=True)
    want(models.CreatedProjectWithEvents, created)

    # The store does not look into an archive, and nothing builds here.
    archive = b"the source of a generated client"
    sha256 = hashlib.sha256(archive).hexdigest()
    stored = put_source.sync(project, sha256, client=client, body=File(io.BytesIO(archive)))
    assert want(models.StoredSource, stored).stored

    assert released(client, project, deploy.sync(project, client=client, body=models.Deployment(image=image))) == 1
    change = models.ConfigChange(set_=models.ConfigChangeSet.from_dict({"GREETING": "canary-config-var"}))
    assert released(client, project, change_config_vars.sync(project, client=client, body=change)) == 2
    assert config_vars(client, project) == ["GREETING"]
    back = models.Rollback.from_dict({"release": 1, "config": "restore"})
    assert released(client, project, rollback.sync(project, client=client, body=back)) == 3
    releases = want(list, list_releases.sync(project, client=client))
    reasons = {release.spec.number: release.spec.reason for release in releases}
    assert reasons[2] is models.ReleaseReason.CONFIG and reasons[3] is models.ReleaseReason.ROLLBACK, reasons

    stranger = AuthenticatedClient(url, "no-such-token")
    refused(list_releases.sync_detailed(project, client=stranger), 401, models.Reason.UNAUTHENTICATED)
    refused(get_release.sync_detailed(project, "99", client=client), 404, models.Reason.NOTFOUND)
    outdated = change_config_vars.sync_detailed(project, client=client, body=change, if_match='"1"')
    refused(outdated, 412, models.Reason.OUTDATED)
    misnamed = create_project.sync_detailed(client=client, body=models.NewProject(name="Not a name"))
    refused(misnamed, 400, models.Reason.INVALID)


if __name__ == "__main__":
    main(*sys.argv[1:])
