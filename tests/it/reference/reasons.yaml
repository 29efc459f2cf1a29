# The source of docs/reference/reasons.md. A section explains its reasons, or names a `schema` of the console's API.
sections:
  - title: Apps and releases
    about: >-
      These are reasons of the condition `Ready` of an App and of its Releases, and of a deploy that fails. An App also
      reports the reason of its failed [build](#builds). Once you have fixed a cause outside the app's settings, `app retry`
      [makes the failed change again](../apps/releases.md#after-a-failed-change).
    reasons:
      NoSource: Nothing is deployed yet.
      Queued, Building: A build waits for its turn, or runs.
      Releasing: The release command runs.
      Rehearsing: The release is being tried on copies of its data.
      Deploying: Instances are being replaced.
      Returning: A rollout has failed, and the live release is being rolled out again.
      Running: The live release runs.
      Sleeping, Waking: "`web` has no instance until its next request, or is starting for one."
      AddonsIdle: A preview has a condition of this name while its add-ons may sleep.
      RootImage: The image or a process needs root. Run the command that the message names.
      UnknownUser: The image's `/etc/passwd` or `/etc/group` lacks the name of the user. Add it, or use a number.
      WrongArchitecture: No node can run the image. Build it for the nodes' architecture.
      ImageNotFound: >-
        Check the reference, and store a login for a private image. The images of other projects are out of reach.
      ImageGone: After a restore, the live release has no image. Run `app redeploy --rebuild`, or deploy again.
      RegistryUnavailable: The registry does not answer. It is tried again.
      SourceUnavailable: Check the Git URL and the revision, and store a token for a private repository.
      AccessForbidden, SettingsForbidden, SwitchRefused: >-
        The `shpyrd.yaml` in the source asks for more than its deployer may set or has agreed to.
      AccessTooOpen: >-
        The `shpyrd.yaml` in the source closes the app more than it is closed. The deploy goes on once the app's access
        matches, or change the file and deploy again.
      AccessNotChosen: >-
        New apps of the installation are not public, and this App has no `access`. The deploy goes on once an admin has
        chosen with `app access`.
      InvalidSpec, UnknownProcess, TwoWebPorts, InvalidVariable, UnknownSize, Unsupported: >-
        A setting is wrong. Fix the key that the message names.
      MissingConfig: A variable that `config` or a process needs is not set. The deploy goes on once it is.
      QuotaExceeded: Choose a smaller size or fewer instances, or ask for more quota.
      DoesNotFit: A size fits no node, so nothing was stopped. A database or a key-value store reports this too.
      WaitingForAddon: The release waits for an add-on that is starting or being restored.
      AddonMissing, AddonFailed, AddonNotReady: >-
        Create or fix the add-on that the message names, or detach it. A first release then goes on, and a later one
        needs `app retry`.
      VolumeMissing: A process mounts a volume that does not exist. Run `app volumes create NAME --size 1Gi`.
      VolumeMisplaced: >-
        The program would not write to a volume, because its home or its folder is elsewhere. The message has the fix.
      VolumeUnmounted: >-
        The image declares a `VOLUME` whose files would be lost. Mount a volume there, or add it to `temporaryFolders`.
      VolumeZone: A process can only mount volumes of one zone.
      WaitingForData, DataMissing: A volume is still being filled from its backup, or could not be filled.
      StoppedForDisk: The app's data exceeds its size on a [nearly full disk](../apps/server.md#when-the-disk-is-full).
      HoldsDatabase: A separate condition of a Volume whose running backup has found the files of a database in it.
      StoppedForBackup: >-
        The processes that write to a volume are [stopped for its backup](../apps/volume-backups.md#stop-a-database-for-its-backup),
        or are starting again. The Volume has a condition of this name.
      UnknownData: >-
        A restore has found [data that its archive does not know](../operate/restore.md#data-that-the-archive-does-not-know).
      HostTaken: Another app had that domain first.
      ReleaseCommandFailed: >-
        Fix what its last lines say, and deploy, or change the config and run `app retry`. Return to its restore point
        if it has done harm.
      RunOnceFailed: A process with `once` has failed. Fix what its last lines say, and run `app retry` or deploy.
      WaitingForBackup: A new image waits for [the backups of the data](../apps/updates.md) that it could change.
      RestorePointFailed: >-
        The release command or the new image has not started. Fix the backups and run `app retry`, or set `rollout.backup` to `false`.
      RehearsalFailed, WaitingForAcceptance: >-
        The [rehearsal](#rehearsals) has failed or is held. Read its report; production is unchanged.
      CrashLoop: A process exited by itself, also with code 0, or ran out of memory, against which `app resize` helps.
      Misconfigured: >-
        An instance could not start, for example because the image lacks its command, a shell or the program of its
        health check.
      DeadlineExceeded: >-
        The health check never passed, or no node had capacity. Listen on `0.0.0.0:$PORT`, or in IPv6 on `[::]:$PORT`.
      Unhealthy: An instance was ready, and then failed its health check until it was stopped.
      ImagePull: Two pulls have failed, and a minute is over. `cluster check` shows whether each node can pull.
      Cancelled: Somebody ran `app cancel`. `app retry` tries the change again.
      SecretMissing, ReleaseMissing: Somebody deleted a release or its environment. Run `app redeploy`.
      NoAccess: The controller lacks its Role in the project. Run `app create NAME` again.
      WriteRefused: The API server or an admission policy refused an object, and the message quotes it.
      RunFailed, RunSkipped: An Event that a run of a schedule has failed, or was skipped.
      RehearsalAccepted: An Event that somebody has accepted a held rehearsal.

  - title: Builds
    about: A failed Build has one of these as `status.failure.reason`. `app logs --build N` shows its log.
    reasons:
      BuildFailed: A step failed, or the Dockerfile is not valid.
      BuildTimeout: The build did not finish within `build.timeout`.
      OutOfMemory, DiskFull: A step was stopped at the limit of memory, or of a shared disk.
      NothingToBuild: No strategy applies, no buildpack detects the source, or a chosen one does not.
      InvalidSource, InvalidProcfile: The archive, a path or a line is refused.
      InvalidSpec, InvalidVariable: >-
        A frontend has no digest, the builder lacks a chosen buildpack, or a pull secret or a name is not valid.
      SecretMissing: "`build.secrets` has a name that is no config var."
      SourceUnavailable: The archive or the commit cannot be fetched.
      FarmUnavailable: The farm refuses or does not answer. A full farm is waited for until `build.timeout`.
      RegistryUnavailable: The registry did not answer for five minutes.
      PushRefused, RegistryFull: The registry's credentials or certificate do not fit, or it has no disk space.
      Interrupted, JobFailed: The build's pod was terminated, or its Job cannot use its own files.

  - title: Rehearsals
    about: >-
      These are reasons of a Rehearsal's condition `Ready`, and of the objections in its report. A deployer's release is
      held if its rehearsal cannot be carried out.
    reasons:
      Queued, Passed: The rehearsal is waiting for a free slot, or found no problem in what it checks.
      LongLock: Held, because a table was locked for longer than `rehearsal.maxLock`.
      RowsDeleted: Held, because a table lost more rows than `rehearsal.maxDeletedRows`.
      LongRowLock: Held, because rows were locked by a transaction that took longer than `rehearsal.maxLock`.
      ValuesLost, ValuesChanged: Held, because more values were erased or overwritten than `rehearsal.maxChangedValues`.
      TypeNarrowed: Held, because a narrower type changed values, or the table was too large to compare all of them.
      TableRenamed, ColumnRenamed, ViewDropped: Held, because the live release may use the old name, and no `rehearsal.command` tests it.
      TableDropped, ColumnDropped: Held, because data was dropped without `rehearsal.allowDrops`.
      NoRestorePoint: Held, because a deployer's release would get data that cannot be backed up.
      NotCompared: Held, because a deployer's release command may change MariaDB or a volume unnoticed.
      LiveReleaseFails: Held, because the live release fails on the migrated copy, as it would during the rollout.
      NewReleaseFails: The new release fails on the copy. An update is held for this reason, and for all below but `Cancelled`.
      FilesLost: Held, because the new images of an update deleted or emptied most of a volume's files.
      ReleaseCommandFailed: The release command has failed on the copy.
      ReleaseCommandHangs: The release command ran longer than `rehearsal.timeout`.
      GaveWay: An app needed the quota, or a pod of the rehearsal was evicted or deleted.
      Preempted: More important pods needed the node, or it was drained. The rehearsal starts again, for up to an hour.
      NoRoom: A pod found no node for 20 minutes (one without `apps.builds.giveWay`), or no quota for 30 seconds.
      DeadlineExceeded: The backup or the restore took more than two hours.
      NoDatabase, NoPlace: No database is attached to the app, or the installation has no backup location.
      NoCopy, ServerFailed: The data has no verified backup, the backup could not be restored, or a temporary server exited.
      NotIsolated: Its pods could reach something real, because the cluster does not enforce network policies.
      CannotStart, JobLost: A pod of the rehearsal cannot start, or its Job is gone.
      Cancelled: Somebody ran `app cancel`, or a newer release replaced this one.

  - title: Autoscaling
    about: These are reasons of an App's condition `Autoscaling`.
    reasons:
      Measured: The instances follow the load.
      Measuring: There are no figures yet, as after each start. The condition is `Unknown`.
      NoMetricsServer: The cluster does not serve `metrics.k8s.io`. Install metrics-server.
      NotMeasured: >-
        There have been no figures for three minutes, and the message quotes the autoscaler. Read the log of
        metrics-server, which may not trust the kubelets' certificates.
      NoCpuRequest: The process reserves no CPU, so its load is no share of anything. Give it a `size`.
      VolumeNotShared: The process mounts a volume that allows only one instance.

  - title: Domains
    about: >-
      These are reasons of an App's condition `DomainsReady`, which can also have that of a
      [certificate](#certificates).
    reasons:
      Served: Each host is served with a certificate.
      WaitingForDns, Issuing: A host waits for its DNS records or for its certificate. There is no Event.
      NoRoute: The app is internal, no release with `web` runs, or the edge is not installed. There is no Event.
      InvalidSpec, HostTaken, TooManyHosts: >-
        A host is no valid name, is the platform's or another project's, or is beyond the limit.
      DnsWrong, DnsMissing: DNS leads a host elsewhere, or lacks a record of one that is served.
      InvalidTls: >-
        An entry of `tls` names no host of the app, is there twice, or names two sources or a Secret that cannot exist.

  - title: Certificates
    about: These say why a host of an app gets no new certificate.
    reasons:
      InvalidCertificate: The certificate is missing, damaged, too long or not one for a server.
      InvalidKey: The key is missing, damaged, encrypted or of a kind that is not supported.
      KeyMismatch: The key is that of another certificate.
      WrongHost: The certificate does not cover the host.
      NotYetValid: The certificate's validity has not begun. It is served once it has.
      Expiring: The certificate, or the platform's authority, expires soon, and the platform cannot renew it.
      Expired: The certificate has expired.
      ForeignHost: The certificate also covers a host that is not the project's.
      SecretMissing: The Secret that should hold it does not exist, or the controller may not read it.
      InvalidAuthority: The platform's authority, in the Secret `bko-edge-ca`, cannot sign for this host.
      NotConfigured: The installation lacks an email, an issuer, cert-manager or one of its own Secrets.
      Unreachable: The test request to the host has not come back, so nothing was ordered.
      Unavailable: The ACME authority gives no usable answer.
      Refused: The authority has refused, and the message quotes it.
      RateLimited: A rate limit of the authority is reached.
      WriteFailed: The API server has refused a write. An issued certificate is kept in memory and written again.
      Stalled: cert-manager's order makes no progress. The message says what it waits for.

  - title: Add-ons and volumes
    about: These are reasons of the condition `Ready` of a Postgres, a MariaDB, a Redis, an ObjectBucket or a Volume.
    reasons:
      Starting: The server starts, or recovers from a crash.
      External: Somebody else runs the database. Its URL is well formed, and was not tried.
      InvalidSpec, InvalidSecret, SecretMissing: A field or a Secret is wrong. A server that runs is left as it is.
      NoAccess: The project's Role lacks the rights for add-ons. `app create NAME` brings it up to date.
      NoProvider: CloudNativePG is asked for, and not installed.
      NameTaken: A Service or a Secret of that name is somebody else's, or a process type would get it.
      Upgrading: The database is closed while its data is copied to a new major version.
      UpgradeChecking, UpgradeCopying, DeletingKeptData, UpgradeDone, UpgradeFailed: >-
        The condition `Upgrade` shows how far the last `app pg upgrade` has come.
      OtherData: >-
        Kept data of this name has another version or provider, or is in a bucket whose Secret the project lacks.
      QuotaExceeded: Servers count towards the project's quota. A size that does not fit stops no server.
      WriteRefused, PodRefused, ClaimRefused: The API server refused an object, and the message quotes it.
      UnreadableObject: The controller cannot decode one of the add-on's objects. A server that runs is left as it is.
      ClaimUnbound, Unschedulable: There is no disk or no node. After two minutes that is a failure.
      ImagePullFailed, Crashing, OutOfMemory: The container does not run.
      DiskFull: CloudNativePG has stopped a server for lack of disk space. Raise `storage`.
      Unrecoverable: CloudNativePG has given up.
      NoExtension: The server runs, but its image lacks one of `extensions`, or that cannot be created.
      Restoring, RestoreFailed, NoBackup: >-
        It is being filled from a backup, that has failed, or there is no backup to fill it from.
      WaitingForServer: A separate condition, which a database has while its restore waits for its server.
      DataLost: Its [disk was wiped or replaced](../apps/lost-disks.md), and the message names the restore.
      DiskWiped, FolderMissing, ClaimDeleted: The reasons of the separate condition `DataLost`.
      ReplacingDisk: A person has asked for a restore or for an empty start, and the old disk is being deleted.
      BucketsOff, NoToken: The installation has no Garage, or the controller lacks its token.
      NoPublicHost: A bucket has `browsers`, and the installation has no `apps.buckets.host`.
      GarageUnavailable, GarageRefused: >-
        Garage does not answer, or answers with an error. A bucket's deletion waits for it.
      Emptying: The objects of a deleted bucket are being deleted.
      MadeAgain: An Event that a bucket with an existing key was created again, empty.

  - title: Backups of data
    about: These are reasons of the condition `Backups` of an add-on or a Volume.
    reasons:
      Scheduled: It is backed up on its schedule.
      BackupFailed, BackupUnproved: The last backup has failed, or could not be verified. The message says why.
      NoPlace: The installation has no backup location. An administrator sets one with `cluster backup-location`.
      NoData: There is nothing to back up yet, such as a volume without a disk.
      OptedOut, NotScheduled, Preview: >-
        It is backed up only on request, because its backups are switched off, it is an external database without
        `spec.backups`, or it belongs to a preview.
      InvalidSchedule: The schedule is wrong, so the data is backed up only on request.
      InvalidRetention: The retention is wrong, so no old backup is deleted.
      InvalidDiskSpace: "`diskSpace` is wrong, so its Jobs get the default."

  - title: Collations
    about: A database has the condition `Collations` only while its last dump has found a changed collation.
    reasons:
      CollationChanged: A new image may sort text differently. [Rebuild the indexes](../operate/long-term.md#collations).

  - title: The write-ahead log
    about: These are reasons of a database's condition `Log`, on which point-in-time recovery depends.
    reasons:
      Streaming: The log is being stored, and a verified base backup leads to it.
      Starting: Its pod starts, it has no base backup yet, or the controller has yet to look for a gap.
      Interrupted: >-
        The log is not being stored, and the server keeps it meanwhile. Fix the backup location or the database. After
        ten minutes the message has the error.
      Gap, LogGap: >-
        The server has dropped log that was not stored; the second word is the Event. Wait for the base backup that is
        taken at once.
      BaseFailed: The newest base backup has failed, or is not verified. The message says why.
      NotSupported: The provider is not `builtin`.

  - title: Log drains
    about: These are reasons of a LogDrain's condition `Ready`.
    reasons:
      Waiting, Delivering: The receiver has not taken a line yet, or takes them.
      AddressRefused: >-
        The host has no public address, or `http://` leaves the allowed networks. An administrator can add its network
        to `apps.drains.allowedNetworks`.
      NotTrusted: Fix the receiver's certificate, or add its authority to `apps.drains.caBundle`.
      Unreachable, Timeout, ReceiverError: >-
        Check the URL and the receiver. `https://` and `syslog+tls://` need a port with TLS. The drain goes on by
        itself.
      Blocked: Loki's administrator has blocked the tenant. The drain goes on once that ends.
      Unauthorized, BadHeaders: Fix the Secret with the drain's headers.
      Redirected: The receiver redirects. Name the final URL.
      LinesRefused: >-
        The receiver refuses everything, so it may want another format or path; Loki wants `loki`. Change the LogDrain's
        `format` or `url` with `kubectl` to keep the lines that wait.
      NoAccess: The project is older than drains. Run `app create NAME`, which changes nothing else.
      LogUnreadable: The API server cannot get a pod's log. `kubectl logs` fails in the same way.
      UnknownPositions: A later release has stored the positions. Install it again, or remove the drain and add it anew.
      Invalid, NoProject, TooMany: Fix or remove the LogDrain, as the message says.
      Gap: An Event that lines were lost, because the node no longer had them or the receiver refused them.

  - title: Packages
    about: >-
      These are reasons of the conditions and Events of a PackageDeployment, which can also have those of its
      [stores](#stores-and-cells).
    reasons:
      Pulling, PackageReady: The package is being fetched, or was fetched.
      TagMoved: The version's tag now names another digest. The pinned one runs on.
      SignatureVerified, NotRequired: The package has a trusted signature, or the cell asks for none.
      StoresResolved, NoStores: Its stores were found, or it needs none.
      MigrationsApplied, NoMigrations: Its migrations have run, or it has none.
      Progressing, JobRunning, DeploymentRunning, JobCompleted: Its workload starts, runs or has succeeded.
      Scheduled, Suspended: Its CronJob runs on its schedule, or is suspended.
      Published: Its semantic model is in its ConfigMap.
      WaitingForRun: Another run has to finish first, because of `concurrencyPolicy`.
      PullFailed, PullSecretNotFound, Unsigned, SignatureLookupFailed: >-
        The package or a signature of it cannot be fetched. It is tried again within 5 minutes, or 10 after a 404. The
        manifest layers of one cell may have 64 MiB together.
      InvalidPackage, SignatureRefused, ImageNotPinned, ImageRunsAsRoot, GenerationFailed: >-
        This package cannot run. It is tried again when `spec` changes.
      ValidationFailed, ModeMismatch: A field is wrong or contradicts `dk.yaml`, and the message names it.
      PodNotStarting: No node fits, or the image cannot start.
      ApplyFailed, NameTaken: A quota or a webhook refuses an object, or another object has its name.
      WaitingForMigration, MigrationStalled: One of its [migrations](#migrations) is still to run, or needs a person.
      SchemaAhead: A database has migrations that the package lacks. If `schemaPolicy` is `refuse`, it does not run.
      JobFailed, JobAborted: A run has failed, or its Job was removed before it finished.
      RolloutFailed, RolledBack: A rollout has failed; with `rollbackOnFailure` the last good revision runs again.

  - title: Stores and cells
    about: These are reasons of a Store, a DataSet or a Cell, and of the packages and migrations that use them.
    reasons:
      Configured, Reachable, Connected: The Store is ready, by the probe `none`, `tcp` or `login`.
      StoreResolved, NamespaceReady: The DataSet's Store exists, or the controller has its rights in the Cell.
      CellNotFound, DataSetNotFound, StoreNotFound, SecretNotFound, SecretKeyMissing, StoreInvalid: >-
        Create or correct what the message names.
      CellNotOpen: Add the PackageDeployment's namespace to the Cell's `deployFrom`.
      AccessDenied: The controller lacks its rights in the Cell's namespace. Grant them.
      StoreNameClash: Two Stores give the same `<NAME>` in their environment variables. Rename one.
      TooManyDataSets: Select at most 1,000 data sets, with 4 MiB in all.
      Unreachable, TlsFailed, LoginFailed, DatabaseNotFound: The connection fails. Try it with `store check`.

  - title: Migrations
    about: >-
      These are the states of a ClickHouseMigration or a PostgresMigration, which can also have the reason of its
      [store](#stores-and-cells).
    reasons:
      Pending, WaitingForLower: It waits for its turn, or for a migration of a lower order.
      Running, StatementRunning, MutationRunning: It runs, or a statement or a mutation of it still does.
      Applied: The ledger has it as applied.
      Suspended: Its Store has `migrations.suspend`.
      LockHeld, LockLost: Another controller holds the database's lock, or has taken it over and goes on.
      ExecutionFailed: >-
        Correct the text. It is tried again within 10 minutes, or at once after `migrate resolve --failed`.
      OutcomeUnknown: Check the database, and run `migrate resolve` with `--applied` or `--failed`.
      ChecksumMismatch, Renamed: It was changed after it ran. Restore the text, name or order, or run `migrate accept`.
      OrderTaken, DuplicateOrder: Take a free order. One package that is deployed twice in a cell causes this too.
      OutOfOrder: >-
        A higher order has run. Take a higher one, or annotate it with `datakit.infoblox.dev/allow-out-of-order=true`.
      BaselineRefused: >-
        The ledger has an unfinished or higher order. Remove the annotation `datakit.infoblox.dev/request`.
      LedgerMissing: >-
        The database has no ledger, although migrations were applied. Run `migrate baseline` if it has their schema. If
        it is new, delete the migrations and create them again.
      OtherTool: Another tool has migrated the database. Record what it has with `migrate baseline`.
      Undo, MarkerUnsupported: The file is or may hold an undo, or has a marker of another tool that is not honoured.
      TableBusy: End the long transaction that locks the table.
      WaitingForHosts, MutationStuck: Start the host or fix the mutation, or give it up and run `migrate resolve`.
      VariableMissing, VariableUnsafe, SecretNotFound, ConfigMapNotFound: Add or correct the variable or its source.
      WrongEngine: The Store's connector is not the migration's engine.
      Standby, LookupFailed: >-
        The server is read-only, or a Secret or ConfigMap cannot be read. Run `bko-install store check`.
      ClusterRequired, ClusterNotFound, LedgerNotReplicated: Correct the ClickHouse migration's `cluster`.
      Unsplittable, NoStatements, TooLarge, ValidationFailed: Change the migration as the message suggests.
      TransactionControl, SessionState, ClientCommand, InlineData: >-
        The statement cannot be part of a migration. The message says what to write instead.
      PermissionDenied, SessionEnded, LedgerUnavailable, ServerUnsupported: The server refuses; follow the message.
      LedgerBehind: An Event that the ledger lacks an applied migration, so the database is taken to be restored.
      Accepted, ResolvedApplied, ResolvedFailed, Baselined, RequestRefused: >-
        An Event that `migrate accept`, `resolve` or `baseline` was carried out, or refused.

  - title: Build projects
    about: These are reasons of [the conditions of a BuildProject](build-project.md#status).
    reasons:
      DaemonReady, DaemonStarting, ScaledToZero: The daemon takes builds, starts, or is at zero with its cache kept.
      Queued: The daemon waits in [the cold-start queue](build-project.md#the-cold-start-queue).
      RollHeld: A changed pod template waits for the builds in flight.
      Settled, AsExpected: Nothing is in progress, and nothing is wrong.
      NotApplicable: The settings that the message names have no effect on this project.
      InvalidSpec, ConfigurationRejected: The spec is wrong, or the daemons' `buildkitd.toml` is.
      VolumeNotGrown: The cache's volume should grow and cannot. Builds go on.
      Resizing, FileSystemResizePending: The volume grows, or its file system is still to follow.
      ResizeRefused: The StorageClass needs `allowVolumeExpansion`, and the namespace's quota must allow the size.
      ResizeFailed: The volume's driver cannot grow it.
      VolumeGivenUp: The volume's node is gone, and the volume is being replaced.
      SnapshotReady: The newest snapshot is ready.
      NoSnapshotYet, SnapshotPending: There is no snapshot, or the newest is not ready. No other is taken meanwhile.
      SnapshotFailed: >-
        The newest snapshot has an error, or is not ready after six hours. It is replaced after the daemon's next run.
      SnapshotRefused: The API server refused the snapshot, perhaps for a quota. It is asked again after ten minutes.
      SnapshotsUnavailable: The VolumeSnapshotClass, the CRDs of snapshots or the volume are missing.

  - title: Faults of daemons
    about: >-
      `/route` waits for a fault to clear during its grace period. After that the BuildProject is `Failed`, and `/route`
      answers 503 with the reason at once. `daemon.unschedulableWaitSeconds` and `daemon.volumeWaitSeconds` scale the
      waits for nodes and volumes.
    reasons:
      SafeguardDropped: >-
        The cluster drops a field that confines the daemon, such as `hostUsers` before Kubernetes 1.33. No grace period.
      QuotaExceeded, PodNotCreated: A quota or an admission policy refuses the pod. The grace period is 5 s.
      Unschedulable: >-
        No node takes the pod. The grace period is 32 s if no node ever could, and unlimited if nodes are full or being
        added.
      VolumeNotBound, VolumeNotAttached, WaitingForDetach: >-
        The volume cannot be created or attached, or is still on another node. The grace period is 90 s.
      VolumeNotMounted: The volume cannot be mounted. The grace period is 30 s.
      ImageNotFound: The registry lacks the image or denies access. The grace period is 5 s.
      ImagePullFailed: The registry does not answer. The grace period is unlimited.
      ConfigurationMissing, ContainerNotStarted: A Secret is missing, or the runtime refuses. The grace period is 5 s.
      CrashLooping: >-
        A container keeps exiting, and the message has its last log line. No grace period if it exits within 10 s of its
        start.
      PodFailed: The pod was evicted. The grace period is 8 s.
      NodeLost: >-
        The node of the pod or of its volume does not answer. The grace period is 30 s, or 5 s once the pod is being
        deleted.
      NodeCordoned: The volume is bound to a cordoned node. The grace period is unlimited.

  - title: Events of build projects
    about: "`kubectl describe` shows these for a BuildProject, and those of the sweeper for a cache's claim."
    reasons:
      DaemonCreated, ScaledUp: The daemon and its cache were created, or the daemon leaves zero.
      GaveWay: No node has capacity for another daemon, so this idle one goes to zero.
      Rolled, Paused: The daemon is replaced, or is restarted while idle for a snapshot or a resize.
      OutOfMemory, DaemonRestarted: A container was killed for memory or has exited, and was started again.
      CacheLost: BuildKit found its database corrupt, and started over with an empty cache.
      RepositoryChanged, KeyContested: >-
        A build was refused, because it belongs to another repository or its key is another project's.
      CloneCreated, CloneRetiring, CloneReaped, ForkReaped: >-
        A clone was created or gets no more builds, or an idle clone or fork was deleted with its cache.
      VolumeResized, VolumeSizeAdopted: The volume has grown, or `cacheVolumeGi` was raised to its size.
      NodeGone, VolumeReplaced: The volume's node is gone, and the daemon gets a new volume.
      WokenToPrune: The disk that the cache shares is nearly full, so the daemon starts in order to prune.
      SnapshotRequested, SnapshotDiscarded: A snapshot was requested, or deleted because the daemon started before it.
      CacheDiscarded: The cache or the project was deleted by `prune`, by `rm` or because it expired.
      CacheExpiring: The cache is due to expire, and is deleted after its grace period unless it is used.
      CacheLimitExceeded: The caches that are in use or exempt exceed `expiry.maxTotal`, and this is the largest.
      CacheOrphaned, CacheSwept, SweepStopped: >-
        The sweeper found or deleted a cache without a project, or a brake keeps it from deleting any.

  - title: Cache misses
    about: The insight of a build gives one of these for each of the first three steps that missed the cache.
    reasons:
      NoCache, FirstBuild: The client asked for no cache, or nothing had run on this cache when the build began.
      NewStep: >-
        The step has not succeeded on this cache with this command, base image and earlier steps. If only its heredoc
        changed, `input` is `heredoc`.
      BaseImage: The step has succeeded before, but only on another base image. `input` names its `FROM`.
      Variable: An `ARG` or `ENV` of the step has changed. `input` names them, unless one was only removed.
      Content: The step is a `COPY`, an `ADD` or a `RUN` with a bind mount, so its files probably changed.
      Input: An earlier step missed, and `input` names it.
      Unknown: No cause was found, and the cache may have dropped the result. Builds of earlier releases say `Evicted`.

  - title: The build command
    about: "`bko-install build` reports one of these as the `reason` of its outcome."
    reasons:
      Succeeded: The build, or the dry run, succeeded. Exit code 0.
      BuilderFailed: The builder ran and failed, and its output says why. The exit code is the builder's.
      Interrupted: A signal stopped the build. Exit code 129, 130 or 143.
      InvalidInput: A flag, an environment variable, a file or the client certificate is wrong or missing. Exit code 2.
      NoBuilder: No suitable builder is installed. Exit code 1.
      Unauthorized: The routing API answers 401 or 403. Exit code 1.
      RouteFailed: The call of the routing API failed in another way that waiting does not fix. Exit code 1.
      RouteTimeout: No daemon was ready in time, or the routing API did not answer. Exit code 4.
      DaemonUnresolved: DNS does not know the daemon's name. Exit code 1.
      DaemonUnreachable: The daemon takes no connection. Another try may succeed. Exit code 1.
      CertificateRefused: Client and daemon do not trust each other. Exit code 1.
      Failed: Any other error. Exit code 1.

  - title: The gateway
    about: The gateway's log and metrics give one of these for each connection that it refuses.
    reasons:
      not_tls: The first bytes are not TLS, or are a PROXY header from outside `gateway.proxyFrom`.
      malformed: The ClientHello is malformed or ends early.
      too_large: The ClientHello has more than 16 KiB.
      timeout: The ClientHello did not come in time, by default within 10 s.
      no_sni: The ClientHello names no server.
      unmatched: No project owns the name.
      over_limit: A limit of connections is reached.
      backend_down: The daemon was not ready in time, by default 18 s, may not be woken, or could not be reached.
      draining: The gateway stopped before the connection was routed.

  - title: The console's API
    about: >-
      Every error of the API has one of these as its `reason`, with the HTTP status that is given here. Treat an unknown
      reason like `Failed`. An unknown field of a request is `Invalid`, and a path of a family that is not installed is
      `NotFound`. A 405 has the header `Allow`. A 429 has `Retry-After`, which is 30 s; the hint of a locked-out sign-in
      has the real time. The routing API of the farm has [statuses](http-api.md#statuses) instead.
    schema: Reason
