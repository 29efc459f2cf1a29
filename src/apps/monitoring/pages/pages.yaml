- path: /apps/{project}/metrics
  template: metrics.html
  reads:
    app: getAppOverview
    metrics: {operation: getAppMetrics, query: [range, by, mode], optional: true}
  live: {every: 30s}

# The first read is made only to be refused. It says who may see the page, which also stands while the second fails.
- path: /capacity
  template: capacity.html
  nav: {group: Platform, label: Capacity, icon: scale, order: 46}
  reads:
    allowed: {operation: getCapacity, when: "not may('getCapacity')"}
    capacity: {operation: getCapacity, optional: true}
    usage: {operation: getClusterUsage, optional: true}
  live: {every: 30s}
