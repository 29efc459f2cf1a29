# `next` is the sign-in to an app or of the command line that the setup has interrupted.
- path: /account/two-factor
  template: two-factor.html
  reads: {state: getTwoFactor, account: getAccount, config: getConfig}
  action:
    call: {operation: startTwoFactorSetup, body: {password: form.password}}
    then: url('/account/two-factor/confirm', next=query.next or none)
- path: /account/two-factor/confirm
  template: two-factor-confirm.html
  reads:
    state: {operation: getTwoFactor, optional: true}
    setup: {operation: getTwoFactorSetup, optional: true}
  action:
    call: {operation: enableTwoFactor, body: {code: form.code}}
- path: /account/two-factor/recovery-codes
  template: two-factor-codes.html
  action:
    call: {operation: renewRecoveryCodes, body: &proof {password: form.password, code: form.code}}
- path: /account/two-factor/disable
  template: two-factor-disable.html
  reads: {state: getTwoFactor}
  action:
    call: {operation: disableTwoFactor, body: *proof}
    then: url('/account/two-factor')
- path: /people/two-factor
  template: two-factor-policy.html
  reads: {workspace: getWorkspace}
  action:
    call: {operation: setTwoFactorPolicy, body: {required: form.required == 'true'}}
    then: url('/people')
- path: /people/{person}/reset-two-factor
  template: two-factor-reset.html
  reads: {person: getPerson}
  action:
    call: {operation: resetTwoFactor}
    then: url('/people', person.id)
