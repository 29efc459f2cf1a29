description: Scrape objects, alerting rules and Grafana dashboards
family: monitors
runlevel: rc3
needs: [namespaces]
enabled: monitors.prometheusOperator or monitors.grafanaDashboards or (apps.enabled and prometheus.enabled)
values:
  monitors.enabled:
    type: bool
    default: true
    description: Whether anything of the monitors is installed, the rules of the platform's own Prometheus included
  monitors.prometheusOperator:
    type: bool
    default: false
    description: Whether PodMonitors and a PrometheusRule are installed; the cluster must serve these kinds
  monitors.grafanaDashboards:
    type: bool
    default: false
    description: Whether a dashboard for each family is installed, as a ConfigMap that Grafana's sidecar finds
  monitors.labels:
    type: map
    items: string
    format: labels
    default: {}
    description: Labels by which your Prometheus and Grafana select these objects, such as release=kube-prometheus-stack
  monitors.runbookUrl:
    type: string
    default: docs/operate/troubleshooting.md
    description: Where your people read the troubleshooting page; each alert links to its heading there, or by default to the console if that has an address
  monitors.disabledAlerts:
    type: list
    items: string
    default: []
    description: Names of alerts that are left out
  monitors.maxForSeconds:
    type: int
    min: 0
    max: 3600
    default: 3600
    description: Longest time for which a fault must last before its alert fires; lower it to try the alerts out
  monitors.backupAgeHours:
    type: int
    min: 1
    max: 9000
    default: 26
    description: Age of the cluster's last good archive at which BackupIsOld begins; raise it if backup.schedule is not daily
  monitors.packageAgeHours:
    type: int
    min: 1
    max: 9000
    default: 26
    description: Age of a scheduled package's last good run at which PackageIsStale fires
