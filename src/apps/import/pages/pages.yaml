# With `app` in the query, a template leads to its review for that app, and else to a new app.
- path: /apps/-/templates
  template: templates.html
  reads: {catalogue: listTemplates}

# A Compose file is too long for an address, so its review is the answer of this form, and carries the file on.
- path: /apps/{project}/compose
  template: compose.html
  reads: {app: getAppOverview, vars: listConfigVars, permissions: getPermissions}
  action:
    call: {operation: checkCompose, body: {compose: form.compose, databases: query.databases or none}}

- path: /apps/{project}/stack
  template: stack.html
  reads:
    app: getAppOverview
    vars: listConfigVars
    permissions: getPermissions
    of_template:
      operation: checkTemplate
      when: query.template
      path: {name: query.template}
      query: {databases: query.databases or none}
    of_file:
      operation: checkCompose
      when: form and form.compose
      body: {compose: form.compose, databases: query.databases or none}
  action:
    call:
      operation: deployStack
      body:
        compose: form.compose or none
        template: query.template or none
        databases: query.databases or none
        digest: form.digest
        variables: form|prefixed('var-')
        note: form.note or none
    then: url('/apps', path.project, 'changes', answer.handle)
