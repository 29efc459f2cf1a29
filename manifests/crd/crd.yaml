# Generated from src/farm/core/api.rs by a test.
apiVersion: "apiextensions.k8s.io/v1"
kind: "CustomResourceDefinition"
metadata:
  name: "buildprojects.buildkit-operator.socialgouv.github.io"
spec:
  group: "buildkit-operator.socialgouv.github.io"
  names:
    kind: "BuildProject"
    plural: "buildprojects"
    shortNames:
      - "bp"
      - "buildproj"
    singular: "buildproject"
  scope: "Namespaced"
  versions:
    - additionalPrinterColumns:
        - jsonPath: ".spec.arch"
          name: "Arch"
          type: "string"
        - jsonPath: ".spec.tier"
          name: "Tier"
          type: "string"
        - jsonPath: ".status.phase"
          name: "Phase"
          type: "string"
        - jsonPath: ".status.replicas"
          name: "Replicas"
          type: "integer"
        - jsonPath: ".status.endpoint"
          name: "Endpoint"
          type: "string"
        - jsonPath: ".metadata.creationTimestamp"
          name: "Age"
          type: "date"
      name: "v1alpha1"
      schema:
        openAPIV3Schema:
          description: "Auto-generated derived type for BuildProjectSpec via `CustomResource`"
          properties:
            spec:
              description: "One project of the farm: which builds share a cache, and how its daemon is kept."
              properties:
                arch:
                  description: "Architecture that the daemon builds natively. Never changes."
                  enum:
                    - "amd64"
                    - "arm64"
                  type: "string"
                  x-kubernetes-validations:
                    - message: "arch cannot change: the cache holds its binaries"
                      rule: "self == oldSelf"
                cacheVolumeGi:
                  default: 60
                  description: "Size of the cache volume, in GiB. The volume grows to it, and never shrinks."
                  format: "int32"
                  maximum: 65536
                  minimum: 1
                  type: "integer"
                deleteSnapshotsWithProject:
                  description: "Whether all snapshots are deleted with the project. Otherwise the last one is kept."
                  type: "boolean"
                fanout:
                  description: "Number of clones, at most 64, which take the builds beyond 64 in flight."
                  format: "int32"
                  maximum: 64
                  minimum: 0
                  type: "integer"
                idleTimeoutSec:
                  default: 900
                  description: "Seconds without a build after which a warm daemon goes to zero."
                  format: "int32"
                  minimum: 0
                  type: "integer"
                key:
                  description: "Routing key; also the object's name. Never changes."
                  maxLength: 53
                  minLength: 1
                  type: "string"
                  x-kubernetes-validations:
                    - message: "key cannot change: it names the daemon and its cache"
                      rule: "self == oldSelf"
                name:
                  description: "Component of a monorepo; empty when the repository makes one image."
                  type: "string"
                repo:
                  description: "Normalised repository reference, for people and for identity checks."
                  type: "string"
                resources:
                  default: {}
                  description: "Requests and limits of the daemon's container. Default: requests by its tier, and no limits."
                  properties:
                    claims:
                      description: "Claims lists the names of resources, defined in spec.resourceClaims, that are used by this container.\n\nThis field depends on the DynamicResourceAllocation feature gate.\n\nThis field is immutable. It can only be set for containers."
                      items:
                        description: "ResourceClaim references one entry in PodSpec.ResourceClaims."
                        properties:
                          name:
                            description: "Name must match the name of one entry in pod.spec.resourceClaims of the Pod where this field is used. It makes that resource available inside a container."
                            type: "string"
                          request:
                            description: "Request is the name chosen for a request in the referenced claim. If empty, everything from the claim is made available, otherwise only the result of this request."
                            type: "string"
                        required:
                          - "name"
                        type: "object"
                      type: "array"
                    limits:
                      additionalProperties:
                        x-kubernetes-int-or-string: true
                      description: "Limits describes the maximum amount of compute resources allowed. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/"
                      type: "object"
                    requests:
                      additionalProperties:
                        x-kubernetes-int-or-string: true
                      type: "object"
                  type: "object"
                restoreFromSnapshot:
                  description: "VolumeSnapshot that the cache volume is made from, at creation only."
                  nullable: true
                  type: "string"
                s3CachePolicy:
                  default: "cadence"
                  description: "When builds export to the cold cache, if the farm has one. With never, they do not import either."
                  enum:
                    - "cadence"
                    - "always"
                    - "never"
                  type: "string"
                securityProfile:
                  default: "rootless"
                  description: "How the daemon is confined. After a change it begins with an empty cache."
                  enum:
                    - "rootless"
                    - "userns"
                    - "privileged"
                  type: "string"
                snapshotEverySec:
                  description: "Least seconds between two snapshots of the cache; 0 takes none."
                  format: "int32"
                  minimum: 0
                  type: "integer"
                storageClass:
                  description: "StorageClass of the cache volume, at creation only; the cluster's default when absent."
                  nullable: true
                  type: "string"
                target:
                  description: "Dockerfile target."
                  type: "string"
                tier:
                  default: "warm"
                  description: "`hot` never scales to zero."
                  enum:
                    - "hot"
                    - "warm"
                  type: "string"
              required:
                - "arch"
                - "key"
              type: "object"
              x-kubernetes-validations:
                - message: "storageClass cannot change: the cache volume is made once"
                  rule: "has(self.storageClass) == has(oldSelf.storageClass) && (!has(self.storageClass) || self.storageClass == oldSelf.storageClass)"
                - message: "restoreFromSnapshot cannot change: the cache volume is made once"
                  rule: "has(self.restoreFromSnapshot) == has(oldSelf.restoreFromSnapshot) && (!has(self.restoreFromSnapshot) || self.restoreFromSnapshot == oldSelf.restoreFromSnapshot)"
            status:
              description: "What the farm observed and decided."
              nullable: true
              properties:
                cache:
                  description: "Disk space of the cache volume when the last build ended."
                  nullable: true
                  properties:
                    bytesTotal:
                      description: "Bytes in all."
                      format: "int64"
                      type: "integer"
                    bytesUsed:
                      description: "Bytes in use."
                      format: "int64"
                      type: "integer"
                  required:
                    - "bytesTotal"
                    - "bytesUsed"
                  type: "object"
                cacheBytes:
                  description: "Size of the cache as BuildKit last counted it, without other data on the same disk; absent while unknown."
                  format: "int64"
                  nullable: true
                  type: "integer"
                callers:
                  description: "Who had routes in flight lately; builds are attributed by it."
                  items:
                    description: "A period in which one caller had routes in flight."
                    properties:
                      by:
                        description: "The caller; absent where the periods of several were merged."
                        nullable: true
                        properties:
                          provider:
                            description: "The identity provider's type, such as `github`; or `bearer`, `admin` or `open`."
                            type: "string"
                          subject:
                            description: "The verified claim `sub`."
                            type: "string"
                        required:
                          - "provider"
                        type: "object"
                      first:
                        description: "Time of the first route."
                        format: "date-time"
                        type: "string"
                      last:
                        description: "Time of the last route."
                        format: "date-time"
                        type: "string"
                      until:
                        description: "When all routes of that time were released."
                        format: "date-time"
                        nullable: true
                        type: "string"
                      waitedMs:
                        description: "How long the first route waited for the daemon; absent while it waits."
                        format: "int64"
                        nullable: true
                        type: "integer"
                    required:
                      - "first"
                      - "last"
                    type: "object"
                  type: "array"
                conditions:
                  description: "Standard conditions; `Ready` is always there."
                  items:
                    description: "Condition contains details for one aspect of the current state of this API Resource."
                    properties:
                      lastTransitionTime:
                        description: "lastTransitionTime is the last time the condition transitioned from one status to another. This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable."
                        format: "date-time"
                        type: "string"
                      message:
                        description: "message is a human readable message indicating details about the transition. This may be an empty string."
                        type: "string"
                      observedGeneration:
                        description: "observedGeneration represents the .metadata.generation that the condition was set based upon. For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date with respect to the current state of the instance."
                        format: "int64"
                        type: "integer"
                      reason:
                        type: "string"
                      status:
                        description: "status of the condition, one of True, False, Unknown."
                        type: "string"
                      type:
                        description: "type of condition in CamelCase or in foo.example.com/CamelCase."
                        type: "string"
                    required:
                      - "lastTransitionTime"
                      - "message"
                      - "reason"
                      - "status"
                      - "type"
                    type: "object"
                  type: "array"
                  x-kubernetes-list-map-keys:
                    - "type"
                  x-kubernetes-list-type: "map"
                discard:
                  description: "A request to delete the cache. The controller clears it when the cache is gone."
                  nullable: true
                  properties:
                    committed:
                      default: false
                      description: "Whether the controller has begun to delete, so that the request can no longer be withdrawn."
                      type: "boolean"
                    reason:
                      description: "Why the cache is deleted."
                      enum:
                        - "Requested"
                        - "Unused"
                        - "OverLimit"
                      type: "string"
                    scope:
                      description: "Whether the project is deleted too."
                      enum:
                        - "Cache"
                        - "Project"
                      type: "string"
                    since:
                      description: "When it was requested. This identifies the request."
                      format: "date-time"
                      type: "string"
                    waitingFor:
                      description: "What the controller is waiting for."
                      type: "string"
                  required:
                    - "reason"
                    - "scope"
                    - "since"
                  type: "object"
                endpoint:
                  description: "Where clients reach the daemon."
                  type: "string"
                gate:
                  description: "Whether builds may be sent to the daemon, which is decided only here."
                  properties:
                    closed:
                      default: false
                      description: "Whether the daemon is being taken down."
                      type: "boolean"
                    epoch:
                      default: 0
                      description: "Grows by one whenever the gate opens or closes."
                      format: "int64"
                      type: "integer"
                  type: "object"
                inflight:
                  description: "Builds that hold the daemon, one entry each."
                  items:
                    description: "A build that holds its daemon until it is released or expires."
                    properties:
                      id:
                        description: "SHA-256 of the build's identifier."
                        type: "string"
                      since:
                        description: "When the build was routed."
                        format: "date-time"
                        type: "string"
                    required:
                      - "id"
                      - "since"
                    type: "object"
                  maxItems: 2000
                  type: "array"
                  x-kubernetes-list-type: "atomic"
                inflightBuilds:
                  default: 0
                  description: "Number of `inflight` entries, for printing."
                  format: "int32"
                  type: "integer"
                lastBuildTime:
                  description: "When a build or a prewarm last asked for the daemon."
                  format: "date-time"
                  nullable: true
                  type: "string"
                lastBuilds:
                  description: "The builds that ended last, newest first, from BuildKit's history."
                  items:
                    description: "A build that ended."
                    properties:
                      by:
                        description: "Who routed it; absent when nobody did, or when several callers could have."
                        nullable: true
                        properties:
                          provider:
                            description: "The identity provider's type, such as `github`; or `bearer`, `admin` or `open`."
                            type: "string"
                          subject:
                            description: "The verified claim `sub`."
                            type: "string"
                        required:
                          - "provider"
                        type: "object"
                      completed:
                        description: "When it ended."
                        format: "date-time"
                        type: "string"
                      error:
                        description: "How it failed: `exit code: 137`, or the name of a status code; empty when it did not."
                        type: "string"
                      insight:
                        description: "What the cache saved; absent when the build's status stream could not be read."
                        nullable: true
                        properties:
                          avoidedMs:
                            default: 0
                            description: "Total duration of the cached and shared steps, had this build run them."
                            format: "int64"
                            type: "integer"
                          cached:
                            default: 0
                            description: "Steps that came from the cache."
                            format: "int32"
                            type: "integer"
                          canceled:
                            default: 0
                            description: "Steps that were interrupted."
                            format: "int32"
                            type: "integer"
                          coveragePercent:
                            description: "Cached steps whose usual duration is known. The others save nothing in these figures."
                            format: "int32"
                            nullable: true
                            type: "integer"
                          executed:
                            default: 0
                            description: "Steps that ran and succeeded."
                            format: "int32"
                            type: "integer"
                          executedMs:
                            default: 0
                            description: "Total duration of the executed and failed steps."
                            format: "int64"
                            type: "integer"
                          failed:
                            default: 0
                            description: "Steps that failed."
                            format: "int32"
                            type: "integer"
                          hitPercent:
                            description: "Cached steps out of the cached, executed, shared and failed ones."
                            format: "int32"
                            nullable: true
                            type: "integer"
                          misses:
                            description: "The first three steps that missed the cache."
                            items:
                              description: "Why a step missed the cache."
                              properties:
                                input:
                                  description: "The input that missed, the variables that changed, or `heredoc`."
                                  nullable: true
                                  type: "string"
                                reason:
                                  description: "`NoCache`, `FirstBuild`, `NewStep`, `BaseImage`, `Content`, `Input`, `Variable` or `Unknown`."
                                  type: "string"
                                step:
                                  description: "Its position and instruction, without its command."
                                  nullable: true
                                  type: "string"
                              required:
                                - "reason"
                              type: "object"
                            type: "array"
                          overheadMs:
                            default: 0
                            description: "Time spent on importing and exporting cache."
                            format: "int64"
                            type: "integer"
                          peakMemoryBytes:
                            description: "Highest sampled memory of the daemon and all its steps during the build, without the page cache."
                            format: "int64"
                            nullable: true
                            type: "integer"
                          savedMs:
                            default: 0
                            description: "How much shorter the critical path was than without a cache, less overhead and wait. It can be negative."
                            format: "int64"
                            type: "integer"
                          shared:
                            default: 0
                            description: "Steps that an overlapping build ran for this one."
                            format: "int32"
                            type: "integer"
                          skipped:
                            default: 0
                            description: "Steps that never started."
                            format: "int32"
                            type: "integer"
                          waitedMs:
                            default: 0
                            description: "Time that the route waited for the daemon."
                            format: "int64"
                            type: "integer"
                        type: "object"
                      ref:
                        description: "BuildKit's id of the build."
                        type: "string"
                      started:
                        description: "When it began."
                        format: "date-time"
                        nullable: true
                        type: "string"
                      stepsCached:
                        default: 0
                        description: "Of these, answered by the cache."
                        format: "int32"
                        type: "integer"
                      stepsCompleted:
                        default: 0
                        description: "Of these, done."
                        format: "int32"
                        type: "integer"
                      stepsTotal:
                        default: 0
                        description: "Steps in all; 0 where the daemon does not count them."
                        format: "int32"
                        type: "integer"
                    required:
                      - "completed"
                      - "ref"
                    type: "object"
                  maxItems: 5
                  type: "array"
                lastCacheExportGrant:
                  description: "When a build was last asked to export to the cold cache."
                  format: "date-time"
                  nullable: true
                  type: "string"
                lastPause:
                  description: "When the idle daemon was last restarted for a snapshot or a resize."
                  nullable: true
                  properties:
                    epoch:
                      description: "The epoch of the closed gate."
                      format: "int64"
                      type: "integer"
                    since:
                      description: "When the daemon went down."
                      format: "date-time"
                      type: "string"
                  required:
                    - "epoch"
                    - "since"
                  type: "object"
                lastSnapshot:
                  description: "The newest VolumeSnapshot of the cache that is ready to use."
                  type: "string"
                phase:
                  description: "Where a daemon is in its life."
                  enum:
                    - "Pending"
                    - "Idle"
                    - "Scaling"
                    - "Warm"
                    - "Failed"
                  nullable: true
                  type: "string"
                queue:
                  description: "The daemon's ticket, while it waits in the cold-start queue."
                  nullable: true
                  properties:
                    number:
                      description: "The order within a round."
                      format: "int64"
                      type: "integer"
                    round:
                      description: "A repository has one daemon in each round."
                      format: "int64"
                      type: "integer"
                  required:
                    - "number"
                    - "round"
                  type: "object"
                recentBuildTimes:
                  description: "Routes of the last 24 hours, oldest first, at most 30; of those in one\nquarter of an hour the oldest give way first."
                  items:
                    description: "Time is a wrapper around time.Time which supports correct marshaling to YAML and JSON.  Wrappers are provided for many of the factory methods that the time package offers."
                    format: "date-time"
                    type: "string"
                  type: "array"
                replicas:
                  default: 0
                  description: "Replicas that the daemon's StatefulSet is asked for."
                  format: "int32"
                  type: "integer"
                stoppedAfter:
                  description: "The `lastBuildTime` whose idle time was ended by `stop`."
                  format: "date-time"
                  nullable: true
                  type: "string"
                wakeUntil:
                  description: "Until when a dial of the gateway, or a route that ended in the queue, keeps the daemon without a build."
                  format: "date-time"
                  nullable: true
                  type: "string"
              type: "object"
          required:
            - "spec"
          title: "BuildProject"
          type: "object"
          x-kubernetes-validations:
            - message: "spec.key must equal metadata.name: routes find the object by it"
              rule: "self.metadata.name == self.spec.key"
      served: true
      storage: true
      subresources:
        status: {}
