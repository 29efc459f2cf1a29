- path: /account
  template: account.html
  nav: {group: You, label: Account, icon: people, order: 50}
  reads:
    account: &account {operation: getAccount, when: &person "me.credential == 'session'"}
    sessions: {operation: listSessions, query: [after], when: *person}
    tokens: {operation: listTokens, query: {limit: 5, sort: "'-usedAt'"}, when: *person}
    config: getConfig
- path: /account/password
  template: account-password.html
  reads: {account: *account, config: getConfig}
  action:
    requires:
      the new passwords do not match, so nothing was changed: form.password == form.again
    call:
      operation: changePassword
      body: {current: form.current, password: form.password, revokeTokens: form.revoke is defined}
- path: /account/sessions/{session}/end
  template: session-end.html
  reads:
    sessions: {operation: listSessions, query: {q: path.session}}
  action:
    call: {operation: endSession}
    then: url('/account')
- path: /account/sessions/end-others
  template: sessions-end.html
  action:
    call: {operation: endOtherSessions}
    then: url('/account')
