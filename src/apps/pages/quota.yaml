- path: /apps/{project}/quota
  template: quota.html
  reads: {app: getAppOverview, quota: getQuota}

- path: /apps/{project}/quota/set
  template: quota-set.html
  reads: {quota: getQuota}
  action:
    requires:
      choose a resource, and give its limit: form.resource and (form.limit or '')|trim
    call:
      operation: changeQuota
      body: {set: "{(form.other or '')|trim or form.resource: form.limit|trim}"}
    then: &quota url('/apps', path.project, 'quota')

- path: /apps/{project}/quota/unset
  template: quota-unset.html
  reads: {quota: getQuota}
  action:
    call: {operation: changeQuota, body: {unset: [query.resource]}}
    then: *quota

- path: /apps/{project}/quota/reset
  template: quota-reset.html
  reads: {quota: getQuota}
  action:
    call: {operation: resetQuota}
    then: *quota
