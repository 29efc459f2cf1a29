- path: /people
  template: people.html
  nav: {group: Platform, label: People, icon: people, order: 41}
  reads:
    people: {operation: listPeople, query: [q, sort, after]}
    workspace: getWorkspace
- path: /people/new
  template: person-new.html
  action:
    call:
      operation: addPerson
      body: {email: form.email, name: form.name, role: form.role or none, password: form.password or none}
    then: url('/people', answer.id)
- path: /people/{person}
  template: person.html
  reads:
    person: getPerson
    grants: {operation: listPersonGrants, query: [sort, after]}
    config: getConfig
- path: /people/{person}/edit
  template: person-edit.html
  reads: {person: getPerson}
  action:
    call:
      operation: changePerson
      body: {name: form.name, unlink: form.unlink is defined}
    then: url('/people', person.id, done='unlinked' if form.unlink is defined else 'saved', revoked=answer.revokedTokens or none)
- path: /people/{person}/password
  template: person-password.html
  reads: {person: getPerson}
  action:
    requires:
      the new passwords do not match, so nothing was changed: form.password == form.again
    call: {operation: changePerson, body: {password: form.password}}
    then: url('/people', person.id, done='password', revoked=answer.revokedTokens or none)
- path: /people/{person}/role
  template: role.html
  reads: {person: getPerson}
  action:
    call: {operation: addGrant, body: {email: person.email, role: form.role}}
    then: url('/people', person.id)
- path: /people/{person}/project-role
  template: project-role.html
  reads: {person: getPerson, projects: listProjects}
  action:
    requires:
      choose a project: form.project
      choose a role: form.role
    call: {operation: addMember, path: {project: form.project}, body: {email: person.email, role: form.role}}
    then: url('/people', person.id)
- path: /people/{person}/disable
  template: person-disable.html
  reads: {person: getPerson}
  action:
    call: {operation: changePerson, body: {disabled: true}}
    then: url('/people', person.id)
- path: /people/{person}/enable
  template: person-enable.html
  reads: {person: getPerson}
  action:
    call: {operation: changePerson, body: {disabled: false}}
    then: url('/people', person.id)
- path: /people/{person}/remove
  template: person-remove.html
  reads: {person: getPerson}
  action:
    call: {operation: removePerson}
    then: url('/people')
- path: /people/{person}/grants/{grant}/revoke
  template: grant-revoke.html
  reads:
    person: getPerson
    grants: {operation: listPersonGrants, query: {q: path.grant}}
  action:
    call: {operation: removeGrant}
    then: url('/people', person.id)

- path: /teams
  template: teams.html
  nav: {group: Platform, label: Teams, icon: teams, order: 42}
  reads:
    teams: {operation: listTeams, query: [q, sort, after]}
# A team may be called "new".
- path: /teams/_new
  template: team-new.html
  action:
    call:
      operation: addTeam
      body:
        name: form.name
        description: form.description
        members: &addresses (form.members or '')|replace(',', ' ')|split|list
        groups: &groups (form.groups or '')|lines|map('trim')|select|list
    then: url('/teams', answer.name)
- path: /teams/{team}
  template: team.html
  reads:
    team: getTeam
    grants: {operation: listTeamGrants, query: [sort, after]}
- path: /teams/{team}/edit
  template: team-edit.html
  reads: {team: getTeam}
  action:
    call: {operation: changeTeam, body: {description: form.description, groups: *groups}}
    then: url('/teams', team.name)
- path: /teams/{team}/role
  template: role.html
  reads: {team: getTeam}
  action:
    call: {operation: addGrant, body: {team: team.name, role: form.role}}
    then: url('/teams', team.name)
- path: /teams/{team}/project-role
  template: project-role.html
  reads: {team: getTeam, projects: listProjects}
  action:
    requires:
      choose a project: form.project
      choose a role: form.role
    call: {operation: addMember, path: {project: form.project}, body: {team: team.name, role: form.role}}
    then: url('/teams', team.name)
- path: /teams/{team}/members
  template: team-join.html
  reads: {team: getTeam}
  action:
    call: {operation: changeTeam, body: {add: *addresses}}
    then: url('/teams', team.name)
- path: /teams/{team}/members/{email}/remove
  template: team-leave.html
  reads: {team: getTeam}
  action:
    call: {operation: changeTeam, body: {remove: [path.email]}}
    then: url('/teams', team.name)
- path: /teams/{team}/remove
  template: team-remove.html
  reads: {team: getTeam}
  action:
    call: {operation: removeTeam}
    then: url('/teams')
- path: /teams/{team}/grants/{grant}/revoke
  template: grant-revoke.html
  reads:
    team: getTeam
    grants: {operation: listTeamGrants, query: {q: path.grant}}
  action:
    call: {operation: removeGrant}
    then: url('/teams', team.name)

- path: /tokens
  template: tokens.html
  nav: {group: Platform, label: Tokens, icon: tokens, order: 43}
  reads:
    own: {operation: listTokens, query: [q, sort, after]}
- path: /tokens/all
  template: tokens.html
  reads:
    all: {operation: listAllTokens, query: [q, sort, after]}
- path: /tokens/new
  template: token-new.html
  reads:
    projects: {operation: listProjects, optional: true}
  action:
    requires:
      a token for one project needs a role: form.role or not form.project
    call:
      operation: createToken
      body:
        name: form.name
        days: form.days|whole
        ceiling: "{'role': form.role, 'project': form.project or none} if form.role else none"
- path: /tokens/{token}/revoke
  template: token-revoke.html
  reads:
    own: {operation: listTokens, query: {q: path.token}}
    all: {operation: listAllTokens, query: {q: path.token}, optional: true, when: not own.items}
  action:
    call: {operation: revokeToken}
    then: url('/tokens/all' if all else '/tokens')

- path: /audit
  template: audit.html
  nav: {group: Platform, label: Audit trail, icon: audit, order: 44}
  reads:
    trail:
      operation: listAudit
      query:
        actor: query.actor
        action: query.action
        project: query.project
        outcome: query.outcome
        tokenId: query.tokenId
        since: (now - query.hours|whole * 3600000)|iso if query.hours else none
        after: query.after
- path: /audit/verify
  template: audit-verify.html
  reads: {check: verifyAudit}
