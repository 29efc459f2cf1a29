- path: /things
  template: things.html
  nav: {group: Things, label: Things, icon: box, order: 1}
  reads:
    list: {operation: echo, query: [q]}
    hidden: {operation: secret, optional: true}
  live: {every: 1s, until: list.calls > 1}
  follows:
    call: {operation: count, query: {after: last}}
    template: lines.html
    id: line
- path: /things/{project}/grow
  template: things.html
  action:
    call: {operation: grow, body: {count: form.count|whole, note: form.note}}
    requires: {type its name: form.name == path.project}
    then: url('/things', sent=answer.body, version=answer.version)
- path: /off
  template: things.html
  reads: {list: absent}
- path: /table
  template: table.html
- path: /things/{project}/rights
  template: rights.html
  reads: {list: echo}
  live: {every: 1ms, until: list.calls > 2}
- path: /flood
  template: things.html
  follows: {call: {operation: full}, template: lines.html}
- path: /things/{project}/terminal
  template: things.html
  terminal: {operation: grow}
- path: /things/{project}/order
  template: order.html
  action:
    call: {operation: order, body: {count: form.amount|whole}}
    then: none if query.stay else url('/things', path.project, 'order', number=answer.calls)
