# For `promtool test rules`, beside the rendered rules. A value is a minute.
rule_files: [rules.yaml]
tests:
  - name: RoutesFailing needs three errors and a tenth, and counts across a restart
    interval: 1m
    input_series:
      - {series: 'buildkit_operator_routes_total{result="error", pod="a"}', values: 0x9 1x9 2x4 stale}
      - {series: 'buildkit_operator_routes_total{result="error", pod="b"}', values: _x25 0 2x60}
      - {series: 'buildkit_operator_routes_total{result="warm", pod="b"}', values: _x25 0x61}
    alert_rule_test:
      - {alertname: RoutesFailing, eval_time: 24m}
      - alertname: RoutesFailing
        eval_time: 33m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: 'More than a tenth of the builds get no daemon. Run: bko-install ps --all'
              runbook_url: trouble.md#routesfailing
      - {alertname: RoutesFailing, eval_time: 70m}
  - name: a busy farm may have a few errors
    interval: 1m
    input_series:
      - {series: 'buildkit_operator_routes_total{result="error"}', values: 0+1x40}
      - {series: 'buildkit_operator_routes_total{result="warm"}', values: 0+20x40}
    alert_rule_test:
      - {alertname: RoutesFailing, eval_time: 40m}
  - name: DaemonsQueued outlasts a change of pods
    interval: 1m
    input_series:
      - {series: 'buildkit_operator_daemons_queued{pod="a"}', values: 0x4 3x7 stale}
      - {series: 'buildkit_operator_daemons_queued{pod="b"}', values: 0x13 3x11 0x10}
    alert_rule_test:
      - {alertname: DaemonsQueued, eval_time: 19m}
      - alertname: DaemonsQueued
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: 'Daemons keep waiting for their turn to start, now 3. Run: bko-install ps'
              runbook_url: trouble.md#daemonsqueued
      - {alertname: DaemonsQueued, eval_time: 30m}
  - name: DaemonFailed outlasts a change of pods
    interval: 1m
    input_series:
      - {series: 'buildkit_operator_daemons_failed{pod="a"}', values: 0x4 1x2 stale}
      - {series: 'buildkit_operator_daemons_failed{pod="b"}', values: 0x8 1x6 0x10}
    alert_rule_test:
      - {alertname: DaemonFailed, eval_time: 9m}
      - alertname: DaemonFailed
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: 'The daemon of a project cannot start. Run: bko-install ps --all'
              runbook_url: trouble.md#daemonfailed
      - {alertname: DaemonFailed, eval_time: 20m}
  - name: CacheNearlyFull spares a cache at its usual size, and other programs' metrics
    interval: 1m
    input_series:
      - {series: 'cache_bytes_used{pod="p1-0"}', values: 85x4 92x40 50x10}
      - {series: 'cache_bytes_total{pod="p1-0"}', values: 100x60}
      - {series: 'buildkit_operator_companion_pruned_bytes_total{pod="p1-0"}', values: 0x60}
      - {series: 'cache_bytes_used{pod="other"}', values: 99x60}
      - {series: 'cache_bytes_total{pod="other"}', values: 100x60}
    alert_rule_test:
      - {alertname: CacheNearlyFull, eval_time: 34m}
      - alertname: CacheNearlyFull
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, pod: p1-0}
            exp_annotations:
              summary: 'The cache of p1-0 stays 92% full. Run: bko-install ps --all'
              runbook_url: trouble.md#cachenearlyfull
      - {alertname: CacheNearlyFull, eval_time: 50m}
  - name: FarmHasNoLeader spares a handover
    interval: 1m
    input_series:
      - {series: 'buildkit_operator_leader{pod="a"}', values: 1x9 stale}
      - {series: 'buildkit_operator_leader{pod="b"}', values: 0x10 1x9 0x9 1x5}
    alert_rule_test:
      - {alertname: FarmHasNoLeader, eval_time: 9m}
      - {alertname: FarmHasNoLeader, eval_time: 16m}
      - alertname: FarmHasNoLeader
        eval_time: 27m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: 'No controller is running, so build daemons cannot start or stop. Run: bko-install cluster status'
              runbook_url: trouble.md#farmhasnoleader
      - {alertname: FarmHasNoLeader, eval_time: 32m}
  - name: DeliveryHasNoLeader spares a handover
    interval: 1m
    input_series:
      - {series: 'dk_leader{pod="a"}', values: 1x9 stale}
      - {series: 'dk_leader{pod="b"}', values: 0x10 1x9 0x9 1x5}
    alert_rule_test:
      - {alertname: DeliveryHasNoLeader, eval_time: 9m}
      - {alertname: DeliveryHasNoLeader, eval_time: 16m}
      - alertname: DeliveryHasNoLeader
        eval_time: 27m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: 'No delivery controller is running, so packages are not rolled out. Run: bko-install cluster status'
              runbook_url: trouble.md#deliveryhasnoleader
      - {alertname: DeliveryHasNoLeader, eval_time: 32m}
  - name: AppsHaveNoLeader spares a handover
    interval: 1m
    input_series:
      - {series: 'bko_apps_leader{pod="a"}', values: 1x9 stale}
      - {series: 'bko_apps_leader{pod="b"}', values: 0x10 1x9 0x9 1x5}
    alert_rule_test:
      - {alertname: AppsHaveNoLeader, eval_time: 9m}
      - {alertname: AppsHaveNoLeader, eval_time: 16m}
      - alertname: AppsHaveNoLeader
        eval_time: 27m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: 'No apps are being built, rolled out or backed up. Run: bko-install cluster status'
              runbook_url: trouble.md#appshavenoleader
      - {alertname: AppsHaveNoLeader, eval_time: 32m}
  - name: FarmCertificateEnding outlasts a change of pods
    interval: 1m
    input_series:
      - {series: 'buildkit_operator_cert_expiry_seconds{certificate="daemon", pod="a"}', values: 2500000x4 1200000x30 stale}
      - {series: 'buildkit_operator_cert_expiry_seconds{certificate="daemon", pod="b"}', values: _x37 1200000x33 2500000x10}
    alert_rule_test:
      - {alertname: FarmCertificateEnding, eval_time: 64m}
      - alertname: FarmCertificateEnding
        eval_time: 65m
        exp_alerts:
          - exp_labels: {severity: warning, certificate: daemon}
            exp_annotations:
              summary: 'The certificate "daemon" expires within 14 days. Run: bko-install certs list'
              runbook_url: trouble.md#farmcertificateending
      - {alertname: FarmCertificateEnding, eval_time: 75m}
  - name: AppCertificateEnding outlasts a change of pods
    interval: 1m
    input_series:
      - {series: 'bko_apps_certificate_expiry_seconds{issuer="acme", pod="a"}', values: 2500000x4 1200000x30 stale}
      - {series: 'bko_apps_certificate_expiry_seconds{issuer="acme", pod="b"}', values: _x37 1200000x33 2500000x10}
    alert_rule_test:
      - {alertname: AppCertificateEnding, eval_time: 64m}
      - alertname: AppCertificateEnding
        eval_time: 65m
        exp_alerts:
          - exp_labels: {severity: warning, issuer: acme}
            exp_annotations:
              summary: 'A certificate of the issuer "acme" expires within 14 days. Run: kubectl describe configmaps -n bko-apps-edge -l shpyrd.io/certificate'
              runbook_url: trouble.md#appcertificateending
      - {alertname: AppCertificateEnding, eval_time: 75m}
  - name: PackageFailed outlasts a change of pods
    interval: 1m
    input_series:
      - {series: 'dp_package_deployments_total{namespace="dk-c0", phase="Failed", pod="a"}', values: 0x4 1x5 stale}
      - {series: 'dp_package_deployments_total{namespace="dk-c0", phase="Failed", pod="b"}', values: _x12 1x8 0x10}
    alert_rule_test:
      - {alertname: PackageFailed, eval_time: 14m}
      - alertname: PackageFailed
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: dk-c0}
            exp_annotations:
              summary: 'A package has failed. Run: bko-install pkg status -n dk-c0'
              runbook_url: trouble.md#packagefailed
      - {alertname: PackageFailed, eval_time: 25m}
  - name: PackageWaits outlasts a change of pods
    interval: 1m
    input_series:
      - {series: 'dp_package_deployments_total{namespace="dk-c0", phase="Pulling", pod="a"}', values: 0x4 1x15 stale}
      - {series: 'dp_package_deployments_total{namespace="dk-c0", phase="Pulling", pod="b"}', values: _x22 1x18 0x10}
    alert_rule_test:
      - {alertname: PackageWaits, eval_time: 34m}
      - alertname: PackageWaits
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: dk-c0}
            exp_annotations:
              summary: 'A package is not starting. Run: bko-install pkg status -n dk-c0'
              runbook_url: trouble.md#packagewaits
      - {alertname: PackageWaits, eval_time: 45m}
  - name: PackageMissedItsStart outlasts a change of pods
    interval: 1m
    input_series:
      - {series: 'dk_package_schedule_missed{namespace="dk-c0", deployment="totals", pod="a"}', values: 0x4 1x1 stale}
      - {series: 'dk_package_schedule_missed{namespace="dk-c0", deployment="totals", pod="b"}', values: _x8 1x2 0x10}
    alert_rule_test:
      - {alertname: PackageMissedItsStart, eval_time: 4m}
      - alertname: PackageMissedItsStart
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: dk-c0, deployment: totals}
            exp_annotations:
              summary: 'totals did not start on schedule. Run: bko-install pkg status -n dk-c0'
              runbook_url: trouble.md#packagemisseditsstart
      - {alertname: PackageMissedItsStart, eval_time: 15m}
  - name: StoreNotReady outlasts a change of pods
    interval: 1m
    input_series:
      - {series: 'dk_store_ready{namespace="dk-c0", store="warehouse", pod="a"}', values: 1x4 0x5 stale}
      - {series: 'dk_store_ready{namespace="dk-c0", store="warehouse", pod="b"}', values: _x12 0x8 1x10}
    alert_rule_test:
      - {alertname: StoreNotReady, eval_time: 14m}
      - alertname: StoreNotReady
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: dk-c0, store: warehouse}
            exp_annotations:
              summary: 'A store is not ready. Run: kubectl describe store warehouse -n dk-c0'
              runbook_url: trouble.md#storenotready
      - {alertname: StoreNotReady, eval_time: 25m}
  - name: CellNotReady outlasts a change of pods
    interval: 1m
    input_series:
      - {series: 'dk_cell_ready{cell="c0", pod="a"}', values: 1x4 0x5 stale}
      - {series: 'dk_cell_ready{cell="c0", pod="b"}', values: _x12 0x8 1x10}
    alert_rule_test:
      - {alertname: CellNotReady, eval_time: 14m}
      - alertname: CellNotReady
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, cell: c0}
            exp_annotations:
              summary: 'A cell is not ready. Run: bko-install cell show c0'
              runbook_url: trouble.md#cellnotready
      - {alertname: CellNotReady, eval_time: 25m}
  - name: MigrationWaits outlasts a change of state
    interval: 1m
    input_series:
      - {series: 'dk_migrations{namespace="dk-c0", state="Unreachable"}', values: 1x14 stale}
      - {series: 'dk_migrations{namespace="dk-c0", state="ExecutionFailed"}', values: _x15 1x19 stale}
      - {series: 'dk_migrations{namespace="dk-c0", state="Applied"}', values: 3x50}
    alert_rule_test:
      - {alertname: MigrationWaits, eval_time: 29m}
      - alertname: MigrationWaits
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: dk-c0}
            exp_annotations:
              summary: 'A migration is stuck. Run: bko-install migrate status -n dk-c0'
              runbook_url: trouble.md#migrationwaits
      - {alertname: MigrationWaits, eval_time: 40m}
  - name: PackageIsStale spares a package without a schedule
    interval: 1m
    input_series:
      - {series: 'dk_package_last_success_timestamp_seconds{namespace="dk-c0", deployment="totals"}', values: -93000x19 1200x10}
      - {series: 'dk_package_schedule_missed{namespace="dk-c0", deployment="totals"}', values: 0x30}
      - {series: 'dk_package_last_success_timestamp_seconds{namespace="dk-c0", deployment="once"}', values: -999999x30}
    alert_rule_test:
      - {alertname: PackageIsStale, eval_time: 9m}
      - alertname: PackageIsStale
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: dk-c0, deployment: totals}
            exp_annotations:
              summary: 'A scheduled package has no recent successful run. Run: bko-install pkg logs totals -n dk-c0'
              runbook_url: trouble.md#packageisstale
      - {alertname: PackageIsStale, eval_time: 25m}
  - name: DeliveryCannotWrite spares one error
    interval: 1m
    input_series:
      - {series: 'dp_errors_total{type="api"}', values: 0x4 1x19 2+1x19 21x20}
    alert_rule_test:
      - {alertname: DeliveryCannotWrite, eval_time: 21m}
      - alertname: DeliveryCannotWrite
        eval_time: 41m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: 'The API server is rejecting requests from the delivery server. Run: bko-install cluster status'
              runbook_url: trouble.md#deliverycannotwrite
      - {alertname: DeliveryCannotWrite, eval_time: 55m}
  - name: SignatureRefused tells of the first one
    interval: 1m
    input_series:
      - {series: 'dk_signature_verifications_total{result="SignatureRefused"}', values: 0x4 1x30}
      - {series: 'dk_signature_verifications_total{result="Verified"}', values: 0+1x35}
    alert_rule_test:
      - {alertname: SignatureRefused, eval_time: 4m}
      - alertname: SignatureRefused
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: 'A package has a signature that its cell does not trust. Run: bko-install pkg status'
              runbook_url: trouble.md#signaturerefused
      - {alertname: SignatureRefused, eval_time: 25m}
  - name: LineageIsLost tells of the first one
    interval: 1m
    input_series:
      - {series: 'dk_lineage_events_total{result="dropped"}', values: 0x4 1x30}
      - {series: 'dk_lineage_events_total{result="sent"}', values: 0+1x35}
    alert_rule_test:
      - {alertname: LineageIsLost, eval_time: 4m}
      - alertname: LineageIsLost
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: 'Events do not reach the OpenLineage server. Run: kubectl logs deployment/bko-delivery -n bko-delivery'
              runbook_url: trouble.md#lineageislost
      - {alertname: LineageIsLost, eval_time: 25m}
  - name: RegistryNearlyFull ends with a collection
    interval: 1m
    input_series:
      - {series: 'bko_apps_registry_available_bytes', values: 50x4 10x20 60x10}
      - {series: 'bko_apps_registry_capacity_bytes', values: 100x40}
    alert_rule_test:
      - {alertname: RegistryNearlyFull, eval_time: 19m}
      - alertname: RegistryNearlyFull
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: 'The registry has 10% of its volume left. Run: bko-install app registry collect'
              runbook_url: trouble.md#registrynearlyfull
      - {alertname: RegistryNearlyFull, eval_time: 30m}
  - name: ScheduledRunFailed outlasts a change of pods
    interval: 1m
    input_series:
      - {series: 'bko_apps_schedule_failed{namespace="app-shop", process="report", pod="a"}', values: 0x4 1x1 stale}
      - {series: 'bko_apps_schedule_failed{namespace="app-shop", process="report", pod="b"}', values: _x8 1x17 0x10}
    alert_rule_test:
      - {alertname: ScheduledRunFailed, eval_time: 9m}
      - alertname: ScheduledRunFailed
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: app-shop, process: report}
            exp_annotations:
              summary: 'The last scheduled run of report has failed. Run: bko-install app schedules --app shop'
              runbook_url: trouble.md#scheduledrunfailed
      - {alertname: ScheduledRunFailed, eval_time: 30m}
  - name: ScheduledRunsSkipped outlasts a change of pods
    interval: 1m
    input_series:
      - {series: 'bko_apps_schedule_skipped_runs{namespace="app-shop", process="report", pod="a"}', values: 0x4 1+1x7 stale}
      - {series: 'bko_apps_schedule_skipped_runs{namespace="app-shop", process="report", pod="b"}', values: _x14 9+1x11 0x10}
    alert_rule_test:
      - {alertname: ScheduledRunsSkipped, eval_time: 19m}
      - alertname: ScheduledRunsSkipped
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: app-shop, process: report}
            exp_annotations:
              summary: 'The schedule of report is skipping runs. Run: bko-install app schedules --app shop'
              runbook_url: trouble.md#scheduledrunsskipped
      - {alertname: ScheduledRunsSkipped, eval_time: 30m}
  - name: DrainFailing outlasts a change of pods
    interval: 1m
    input_series:
      - {series: 'bko_apps_drain_failing{namespace="app-shop", name="loki", pod="a"}', values: 0x4 1x7 stale}
      - {series: 'bko_apps_drain_failing{namespace="app-shop", name="loki", pod="b"}', values: _x14 1x11 0x10}
    alert_rule_test:
      - {alertname: DrainFailing, eval_time: 19m}
      - alertname: DrainFailing
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: app-shop, name: loki}
            exp_annotations:
              summary: 'The drain loki is failing. Run: bko-install app drains list --app shop'
              runbook_url: trouble.md#drainfailing
      - {alertname: DrainFailing, eval_time: 30m}
  - name: LogStoreFailing outlasts a change of pods
    interval: 1m
    input_series:
      - {series: 'bko_apps_log_store_waiting_apps{pod="a"}', values: 0x4 2x7 stale}
      - {series: 'bko_apps_log_store_waiting_apps{pod="b"}', values: _x14 1x11 0x10}
    alert_rule_test:
      - {alertname: LogStoreFailing, eval_time: 19m}
      - alertname: LogStoreFailing
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: 'The log store takes no lines. Run: kubectl -n bko-apps logs -l app.kubernetes.io/name=bko-drains --tail=100'
              runbook_url: trouble.md#logstorefailing
      - {alertname: LogStoreFailing, eval_time: 30m}
  - name: DatabaseBackupFailed names the project where labels are not honoured
    interval: 1m
    input_series:
      - {series: 'bko_apps_database_backup_failed{namespace="bko-apps", exported_namespace="app-shop", name="db", pod="a"}', values: 0x4 1x30 stale}
      - {series: 'bko_apps_database_backup_failed{namespace="bko-apps", exported_namespace="app-shop", name="db", pod="b"}', values: _x37 1x33 0x10}
    alert_rule_test:
      - {alertname: DatabaseBackupFailed, eval_time: 64m}
      - alertname: DatabaseBackupFailed
        eval_time: 65m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: bko-apps, exported_namespace: app-shop, name: db}
            exp_annotations:
              summary: 'The backups of a database are failing. Run: bko-install app pg backups db --app shop'
              runbook_url: trouble.md#databasebackupfailed
      - {alertname: DatabaseBackupFailed, eval_time: 75m}
  - name: DatabaseBackupIsOld needs no earlier success
    interval: 1m
    input_series:
      - {series: 'bko_apps_database_backup_due_timestamp_seconds{namespace="app-shop", name="db"}', values: -43200x29 86400x10}
    alert_rule_test:
      - {alertname: DatabaseBackupIsOld, eval_time: 15m}
      - alertname: DatabaseBackupIsOld
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: app-shop, name: db}
            exp_annotations:
              summary: 'A successful backup of a database is 12h 20m 0s overdue. Run: bko-install app pg backups db --app shop'
              runbook_url: trouble.md#databasebackupisold
      - {alertname: DatabaseBackupIsOld, eval_time: 31m}
  - name: DatabaseLogFailing spares a short outage
    interval: 1m
    input_series:
      - {series: 'bko_apps_database_log_failed{namespace="app-shop", name="db"}', values: 1x9 0x9 1x19 0x10}
    alert_rule_test:
      - {alertname: DatabaseLogFailing, eval_time: 34m}
      - alertname: DatabaseLogFailing
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: app-shop, name: db}
            exp_annotations:
              summary: 'The write-ahead log of a database is not being backed up. Run: bko-install app pg info db --app shop'
              runbook_url: trouble.md#databaselogfailing
      - {alertname: DatabaseLogFailing, eval_time: 45m}
  - name: DataBackupFailed tells a volume from a bucket of its name
    interval: 1m
    input_series:
      - {series: 'bko_apps_data_backup_failed{namespace="app-shop", kind="Volume", name="files"}', values: 1x70}
      - {series: 'bko_apps_data_backup_failed{namespace="app-shop", kind="ObjectBucket", name="files"}', values: 0x70}
    alert_rule_test:
      - {alertname: DataBackupFailed, eval_time: 59m}
      - alertname: DataBackupFailed
        eval_time: 60m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: app-shop, kind: Volume, name: files}
            exp_annotations:
              summary: 'The backups of Volume files are failing. Run: bko-install app backups --app shop'
              runbook_url: trouble.md#databackupfailed
  - name: DataBackupIsOld ends with a good backup
    interval: 1m
    input_series:
      - {series: 'bko_apps_data_backup_due_timestamp_seconds{namespace="app-shop", kind="Redis", name="queue"}', values: -43200x29 86400x10}
    alert_rule_test:
      - alertname: DataBackupIsOld
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: app-shop, kind: Redis, name: queue}
            exp_annotations:
              summary: 'A successful backup of Redis queue is 12h 20m 0s overdue. Run: bko-install app backups --app shop'
              runbook_url: trouble.md#databackupisold
      - {alertname: DataBackupIsOld, eval_time: 31m}
  - name: DiskNearlyFull is silent on the claims of others
    interval: 1m
    input_series:
      - {series: 'kubelet_volume_stats_available_bytes{namespace="app-shop", persistentvolumeclaim="postgres-db"}', values: 16x4 10x24 50x15}
      - {series: 'kubelet_volume_stats_capacity_bytes{namespace="app-shop", persistentvolumeclaim="postgres-db"}', values: 100x45}
      - {series: 'kubelet_volume_stats_available_bytes{namespace="foreign", persistentvolumeclaim="data"}', values: 1x45}
      - {series: 'kubelet_volume_stats_capacity_bytes{namespace="foreign", persistentvolumeclaim="data"}', values: 100x45}
    alert_rule_test:
      - {alertname: DiskNearlyFull, eval_time: 19m}
      - alertname: DiskNearlyFull
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: app-shop, persistentvolumeclaim: postgres-db}
            exp_annotations:
              summary: 'A disk is 90% full. Run: kubectl describe persistentvolumeclaim postgres-db -n app-shop'
              runbook_url: trouble.md#disknearlyfull
      - {alertname: DiskNearlyFull, eval_time: 42m}
  - name: BackupFailed outlasts a change of pods
    interval: 1m
    input_series:
      - {series: 'bko_backup_failed{pod="a"}', values: 0x4 1x2 stale}
      - {series: 'bko_backup_failed{pod="b"}', values: _x9 1x6 0x10}
    alert_rule_test:
      - {alertname: BackupFailed, eval_time: 9m}
      - alertname: BackupFailed
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: 'The last archive of the cluster has failed. Run: bko-install cluster backup'
              runbook_url: trouble.md#backupfailed
      - {alertname: BackupFailed, eval_time: 20m}
  - name: BackupIsOld fires for the time 0, with monitors.backupAgeHours=1
    interval: 1m
    input_series:
      - {series: 'bko_backup_last_success_timestamp_seconds', values: 0x123 7400x5}
      - {series: 'bko_backup_enabled', values: 1x129}
    alert_rule_test:
      - {alertname: BackupIsOld, eval_time: 119m}
      - alertname: BackupIsOld
        eval_time: 122m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: 'The cluster has no recent good archive. Run: bko-install cluster backup'
              runbook_url: trouble.md#backupisold
      - {alertname: BackupIsOld, eval_time: 125m}
  - name: an installation without a schedule has no old backup
    interval: 1m
    input_series:
      - {series: 'bko_backup_last_success_timestamp_seconds', values: -999999x70}
      - {series: 'bko_backup_enabled', values: 0x70}
    alert_rule_test:
      - {alertname: BackupIsOld, eval_time: 70m}
  - name: ServerIsDown waits for the last pod
    interval: 1m
    input_series:
      - {series: 'up{job="buildkit-operator-gateway"}', values: 1x45}
      - {series: 'up{job="bko-apps-registry"}', values: 1x45}
      - {series: 'up{job="bko-edge"}', values: 1x45}
      - {series: 'up{job="bko-console", pod="a"}', values: 0x45}
      - {series: 'up{job="bko-console", pod="b"}', values: 1x19 0x14 1x10}
      - {series: 'up{job="bko-drains"}', values: 1x19 stale _x14 1x10}
    alert_rule_test:
      - {alertname: ServerIsDown, eval_time: 29m}
      - alertname: ServerIsDown
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: critical, job: bko-console}
            exp_annotations:
              summary: 'No pod of bko-console answers. Run: bko-install cluster status'
              runbook_url: trouble.md#serverisdown
          - exp_labels: {severity: critical, job: bko-drains}
            exp_annotations:
              summary: 'No pod of bko-drains answers. Run: bko-install cluster status'
              runbook_url: trouble.md#serverisdown
      - {alertname: ServerIsDown, eval_time: 36m}
