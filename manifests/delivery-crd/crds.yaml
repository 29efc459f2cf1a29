# Generated from src/delivery/core/api by a test.
apiVersion: "apiextensions.k8s.io/v1"
kind: "CustomResourceDefinition"
metadata:
  name: "cells.datakit.infoblox.dev"
spec:
  group: "datakit.infoblox.dev"
  names:
    kind: "Cell"
    plural: "cells"
    singular: "cell"
  scope: "Cluster"
  versions:
    - additionalPrinterColumns:
        - jsonPath: ".spec.namespace"
          name: "Namespace"
          type: "string"
        - jsonPath: ".status.ready"
          name: "Ready"
          type: "boolean"
        - jsonPath: ".status.storeCount"
          name: "Stores"
          type: "integer"
        - jsonPath: ".status.packageCount"
          name: "Packages"
          type: "integer"
        - jsonPath: ".metadata.creationTimestamp"
          name: "Age"
          type: "date"
      name: "v1alpha1"
      schema:
        openAPIV3Schema:
          description: "A namespace in which packages run, with its stores."
          properties:
            spec:
              description: "A namespace in which packages run, with its stores."
              properties:
                deployFrom:
                  description: "Namespaces whose PackageDeployments may target the cell, besides its own."
                  items:
                    type: "string"
                  type: "array"
                labels:
                  additionalProperties:
                    type: "string"
                  description: "Describe the cell, for example its region."
                  type: "object"
                namespace:
                  description: "Where its workloads and stores are."
                  pattern: "^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$"
                  type: "string"
              required:
                - "namespace"
              type: "object"
            status:
              description: "The state of a cell."
              properties:
                conditions:
                  description: "What holds, and why."
                  items:
                    description: "Condition contains details for one aspect of the current state of this API Resource."
                    properties:
                      lastTransitionTime:
                        format: "date-time"
                        type: "string"
                      message:
                        description: "message is a human readable message indicating details about the transition. This may be an empty string."
                        type: "string"
                      observedGeneration:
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
                observedGeneration:
                  description: "The generation that this status describes."
                  format: "int64"
                  type: "integer"
                packageCount:
                  default: 0
                  description: "PackageDeployments that target it."
                  format: "int32"
                  type: "integer"
                ready:
                  default: false
                  description: "Whether packages can run in it."
                  type: "boolean"
                storeCount:
                  default: 0
                  description: "Stores in its namespace."
                  format: "int32"
                  type: "integer"
              type: "object"
              default:
                observedGeneration: -1
          required:
            - "spec"
          title: "Cell"
          type: "object"
      served: true
      storage: true
      subresources:
        status: {}
---
apiVersion: "apiextensions.k8s.io/v1"
kind: "CustomResourceDefinition"
metadata:
  name: "datasets.datakit.infoblox.dev"
spec:
  group: "datakit.infoblox.dev"
  names:
    kind: "DataSet"
    plural: "datasets"
    singular: "dataset"
  scope: "Namespaced"
  versions:
    - additionalPrinterColumns:
        - jsonPath: ".spec.store"
          name: "Store"
          type: "string"
        - jsonPath: ".status.conditions[?(@.type=='Ready')].status"
          name: "Ready"
          type: "string"
        - jsonPath: ".metadata.creationTimestamp"
          name: "Age"
          type: "date"
      name: "v1alpha1"
      schema:
        openAPIV3Schema:
          description: "A table, prefix or topic in a store."
          properties:
            spec:
              description: "A table, prefix or topic in a store."
              properties:
                classification:
                  description: "How sensitive data is."
                  enum:
                    - "public"
                    - "internal"
                    - "confidential"
                    - "restricted"
                  type: "string"
                format:
                  description: "Format of the data, for example `parquet`."
                  type: "string"
                prefix:
                  description: "Its prefix, in a bucket."
                  type: "string"
                schema:
                  description: "Its columns."
                  items:
                    description: "A column of a data set."
                    properties:
                      from:
                        description: "The column that it derives from, as `dataset.column`."
                        type: "string"
                      name:
                        description: "Its name."
                        type: "string"
                      pii:
                        default: false
                        description: "Whether it identifies a person."
                        type: "boolean"
                      type:
                        description: "Its data type."
                        type: "string"
                    required:
                      - "name"
                      - "type"
                    type: "object"
                  type: "array"
                schemaRef:
                  description: "A schema that is kept elsewhere, instead of `schema`."
                  type: "string"
                store:
                  description: "Name of the Store."
                  minLength: 1
                  type: "string"
                table:
                  description: "Its table, in a database."
                  type: "string"
                topic:
                  description: "Its topic, in a broker."
                  type: "string"
              required:
                - "store"
              type: "object"
              x-kubernetes-validations:
                - message: "set exactly one of table, prefix, topic"
                  rule: "[has(self.table), has(self.prefix), has(self.topic)].exists_one(present, present)"
                - message: "set schema or schemaRef, not both"
                  rule: "!(has(self.schema) && has(self.schemaRef))"
            status:
              description: "The state of a data set."
              properties:
                conditions:
                  description: "What holds, and why."
                  items:
                    description: "Condition contains details for one aspect of the current state of this API Resource."
                    properties:
                      lastTransitionTime:
                        format: "date-time"
                        type: "string"
                      message:
                        description: "message is a human readable message indicating details about the transition. This may be an empty string."
                        type: "string"
                      observedGeneration:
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
                observedGeneration:
                  description: "The generation that this status describes."
                  format: "int64"
                  type: "integer"
              type: "object"
              default:
                observedGeneration: -1
          required:
            - "spec"
          title: "DataSet"
          type: "object"
      served: true
      storage: true
      subresources:
        status: {}
---
apiVersion: "apiextensions.k8s.io/v1"
kind: "CustomResourceDefinition"
metadata:
  name: "packagedeployments.datakit.infoblox.dev"
spec:
  group: "datakit.infoblox.dev"
  names:
    kind: "PackageDeployment"
    plural: "packagedeployments"
    shortNames:
      - "pkgd"
      - "pd"
    singular: "packagedeployment"
  scope: "Namespaced"
  versions:
    - additionalPrinterColumns:
        - jsonPath: ".spec.package.name"
          name: "Package"
          type: "string"
        - jsonPath: ".spec.package.version"
          name: "Version"
          type: "string"
        - jsonPath: ".status.phase"
          name: "Status"
          type: "string"
        - jsonPath: ".metadata.creationTimestamp"
          name: "Age"
          type: "date"
      name: "v1alpha1"
      schema:
        openAPIV3Schema:
          description: "One version of a package, and how it runs."
          properties:
            spec:
              description: "One version of a package, and how it runs."
              properties:
                backoffLimit:
                  description: "Retries of a run, not counting evictions. Default: 3."
                  format: "int32"
                  minimum: 0
                  type: "integer"
                cell:
                  description: "The Cell that it runs in, whose `deployFrom` must allow that. Default: its own namespace."
                  type: "string"
                concurrencyPolicy:
                  description: "What a new run does while another runs."
                  enum:
                    - "Forbid"
                    - "Replace"
                    - "Allow"
                  type: "string"
                env:
                  description: "Environment variables. Each replaces the package's of the same name."
                  items:
                    description: "EnvVar represents an environment variable present in a Container."
                    properties:
                      name:
                        description: "Name of the environment variable. May consist of any printable ASCII characters except '='."
                        type: "string"
                      value:
                        type: "string"
                      valueFrom:
                        description: "Source for the environment variable's value. Cannot be used if value is not empty."
                        properties:
                          configMapKeyRef:
                            description: "Selects a key of a ConfigMap."
                            properties:
                              key:
                                description: "The key to select."
                                type: "string"
                              name:
                                type: "string"
                              optional:
                                description: "Specify whether the ConfigMap or its key must be defined"
                                type: "boolean"
                            required:
                              - "key"
                              - "name"
                            type: "object"
                          fieldRef:
                            properties:
                              apiVersion:
                                description: "Version of the schema the FieldPath is written in terms of, defaults to \"v1\"."
                                type: "string"
                              fieldPath:
                                description: "Path of the field to select in the specified API version."
                                type: "string"
                            required:
                              - "fieldPath"
                            type: "object"
                          fileKeyRef:
                            description: "FileKeyRef selects a key of the env file. Requires the EnvFiles feature gate to be enabled."
                            properties:
                              key:
                                type: "string"
                              optional:
                                type: "boolean"
                              path:
                                type: "string"
                              volumeName:
                                description: "The name of the volume mount containing the env file."
                                type: "string"
                            required:
                              - "key"
                              - "path"
                              - "volumeName"
                            type: "object"
                          resourceFieldRef:
                            properties:
                              containerName:
                                description: "Container name: required for volumes, optional for env vars"
                                type: "string"
                              divisor:
                                description: "Specifies the output format of the exposed resources, defaults to \"1\""
                                x-kubernetes-int-or-string: true
                              resource:
                                description: "Required: resource to select"
                                type: "string"
                            required:
                              - "resource"
                            type: "object"
                          secretKeyRef:
                            description: "Selects a key of a secret in the pod's namespace"
                            properties:
                              key:
                                description: "The key of the secret to select from.  Must be a valid secret key."
                                type: "string"
                              name:
                                type: "string"
                              optional:
                                description: "Specify whether the Secret or its key must be defined"
                                type: "boolean"
                            required:
                              - "key"
                              - "name"
                            type: "object"
                        type: "object"
                    required:
                      - "name"
                    type: "object"
                  type: "array"
                historyLimit:
                  description: "How many finished Jobs are kept, with their logs."
                  properties:
                    failed:
                      description: "Of those that failed. Default: 3."
                      format: "int32"
                      minimum: 0
                      type: "integer"
                    success:
                      description: "Of those that succeeded. Default: 3."
                      format: "int32"
                      minimum: 0
                      type: "integer"
                  type: "object"
                imagePullSecrets:
                  description: "Secrets with which package and image are pulled."
                  items:
                    description: "An object in the same namespace."
                    properties:
                      name:
                        description: "Its name."
                        type: "string"
                    type: "object"
                  type: "array"
                livenessProbe:
                  description: "Stops a container that fails it."
                  properties:
                    exec:
                      description: "A command must succeed."
                      properties:
                        command:
                          description: "Program and arguments."
                          items:
                            type: "string"
                          minItems: 1
                          type: "array"
                      required:
                        - "command"
                      type: "object"
                    failureThreshold:
                      description: "Failures in a row that fail. Default: 3."
                      format: "int32"
                      minimum: 1
                      type: "integer"
                    httpGet:
                      description: "An HTTP request must succeed."
                      properties:
                        path:
                          description: "Its path."
                          type: "string"
                        port:
                          description: "Its port."
                          format: "int32"
                          maximum: 65535
                          minimum: 1
                          type: "integer"
                        scheme:
                          description: "`HTTP` or `HTTPS`."
                          pattern: "^HTTPS?$"
                          type: "string"
                      required:
                        - "port"
                      type: "object"
                    initialDelaySeconds:
                      description: "Seconds before the first check."
                      format: "int32"
                      minimum: 0
                      type: "integer"
                    periodSeconds:
                      description: "Seconds between checks. Default: 10."
                      format: "int32"
                      minimum: 1
                      type: "integer"
                    successThreshold:
                      description: "Successes in a row that pass. Default: 1."
                      format: "int32"
                      minimum: 1
                      type: "integer"
                    tcpSocket:
                      description: "A port must accept a connection."
                      properties:
                        port:
                          description: "Its port."
                          format: "int32"
                          maximum: 65535
                          minimum: 1
                          type: "integer"
                      required:
                        - "port"
                      type: "object"
                    timeoutSeconds:
                      description: "Seconds that a check may take. Default: 1."
                      format: "int32"
                      minimum: 1
                      type: "integer"
                  type: "object"
                  x-kubernetes-validations:
                    - message: "set exactly one of httpGet, exec, tcpSocket"
                      rule: "[has(self.httpGet), has(self.exec), has(self.tcpSocket)].exists_one(present, present)"
                mode:
                  description: "How a package runs."
                  enum:
                    - "batch"
                    - "streaming"
                    - "semantic"
                  type: "string"
                nodeSelector:
                  additionalProperties:
                    type: "string"
                  description: "Labels that the node of a pod must have."
                  type: "object"
                nonRetryableExitCodes:
                  description: "Exit codes that fail a run at once."
                  items:
                    format: "int32"
                    maximum: 255
                    minimum: 1
                    type: "integer"
                  maxItems: 255
                  type: "array"
                package:
                  description: "The package."
                  properties:
                    digest:
                      description: "The digest that runs. Default: that of the version's tag, resolved once for each change of `spec`."
                      pattern: "^(sha256:[0-9a-f]{64})?$"
                      type: "string"
                    name:
                      description: "Its name."
                      minLength: 1
                      type: "string"
                    namespace:
                      description: "Its namespace in the registry."
                      type: "string"
                    registry:
                      description: "Host and path, for example `registry.example.com/data`."
                      minLength: 1
                      type: "string"
                    version:
                      description: "Its version."
                      minLength: 1
                      type: "string"
                  required:
                    - "name"
                    - "registry"
                    - "version"
                  type: "object"
                podAnnotations:
                  additionalProperties:
                    type: "string"
                  description: "Further annotations of the pods."
                  type: "object"
                podLabels:
                  additionalProperties:
                    type: "string"
                  description: "Further labels of the pods."
                  type: "object"
                readinessProbe:
                  description: "Says when a pod is ready."
                  properties:
                    exec:
                      description: "A command must succeed."
                      properties:
                        command:
                          description: "Program and arguments."
                          items:
                            type: "string"
                          minItems: 1
                          type: "array"
                      required:
                        - "command"
                      type: "object"
                    failureThreshold:
                      description: "Failures in a row that fail. Default: 3."
                      format: "int32"
                      minimum: 1
                      type: "integer"
                    httpGet:
                      description: "An HTTP request must succeed."
                      properties:
                        path:
                          description: "Its path."
                          type: "string"
                        port:
                          description: "Its port."
                          format: "int32"
                          maximum: 65535
                          minimum: 1
                          type: "integer"
                        scheme:
                          description: "`HTTP` or `HTTPS`."
                          pattern: "^HTTPS?$"
                          type: "string"
                      required:
                        - "port"
                      type: "object"
                    initialDelaySeconds:
                      description: "Seconds before the first check."
                      format: "int32"
                      minimum: 0
                      type: "integer"
                    periodSeconds:
                      description: "Seconds between checks. Default: 10."
                      format: "int32"
                      minimum: 1
                      type: "integer"
                    successThreshold:
                      description: "Successes in a row that pass. Default: 1."
                      format: "int32"
                      minimum: 1
                      type: "integer"
                    tcpSocket:
                      description: "A port must accept a connection."
                      properties:
                        port:
                          description: "Its port."
                          format: "int32"
                          maximum: 65535
                          minimum: 1
                          type: "integer"
                      required:
                        - "port"
                      type: "object"
                    timeoutSeconds:
                      description: "Seconds that a check may take. Default: 1."
                      format: "int32"
                      minimum: 1
                      type: "integer"
                  type: "object"
                  x-kubernetes-validations:
                    - message: "set exactly one of httpGet, exec, tcpSocket"
                      rule: "[has(self.httpGet), has(self.exec), has(self.tcpSocket)].exists_one(present, present)"
                replicas:
                  description: "Pods of a streaming package. Default: the package's, then 1."
                  format: "int32"
                  minimum: 0
                  type: "integer"
                resources:
                  description: "CPU and memory. A request or a limit replaces both of the package's. Default: the package's."
                  properties:
                    limits:
                      description: "What it may use at most."
                      properties:
                        cpu:
                          description: "For example `250m`."
                          maxLength: 32
                          type: "string"
                          x-kubernetes-validations:
                            - message: "expected a quantity, such as 250m or 512Mi"
                              rule: "isQuantity(self) && !self.startsWith('-')"
                        memory:
                          description: "For example `512Mi`."
                          maxLength: 32
                          type: "string"
                          x-kubernetes-validations:
                            - message: "expected a quantity, such as 250m or 512Mi"
                              rule: "isQuantity(self) && !self.startsWith('-')"
                      type: "object"
                    requests:
                      description: "What is reserved."
                      properties:
                        cpu:
                          description: "For example `250m`."
                          maxLength: 32
                          type: "string"
                          x-kubernetes-validations:
                            - message: "expected a quantity, such as 250m or 512Mi"
                              rule: "isQuantity(self) && !self.startsWith('-')"
                        memory:
                          description: "For example `512Mi`."
                          maxLength: 32
                          type: "string"
                          x-kubernetes-validations:
                            - message: "expected a quantity, such as 250m or 512Mi"
                              rule: "isQuantity(self) && !self.startsWith('-')"
                      type: "object"
                  type: "object"
                rollbackOnFailure:
                  description: "Whether a failed rollout returns to the last good revision. Default: false."
                  type: "boolean"
                schedule:
                  description: "When a batch package runs. Default: the package's, then once."
                  properties:
                    cron:
                      description: "A cron expression of five fields."
                      type: "string"
                    suspend:
                      description: "Whether no further run starts. Default: false."
                      type: "boolean"
                    timezone:
                      description: "An IANA time zone. Default: `UTC`."
                      type: "string"
                  type: "object"
                schemaPolicy:
                  description: "What happens when a database has migrations that the package lacks."
                  enum:
                    - "allow-ahead"
                    - "refuse"
                  type: "string"
                serviceAccountName:
                  description: "Account of the pods. They get a token only if one is named."
                  type: "string"
                startingDeadlineSeconds:
                  description: "How late a scheduled run may start. Default: 600."
                  format: "int64"
                  minimum: 0
                  type: "integer"
                strategy:
                  description: "How pods are replaced."
                  enum:
                    - "RollingUpdate"
                    - "Recreate"
                  type: "string"
                terminationGracePeriodSeconds:
                  description: "Seconds from SIGTERM to SIGKILL. Default: 30."
                  format: "int64"
                  minimum: 0
                  type: "integer"
                timeout:
                  description: "The limit of a run with its retries, or of a rollout. Default: the package's, then none; streaming `10m`."
                  pattern: "^([0-9]+(\\.[0-9]+)?(ms|s|m|h))+$"
                  type: "string"
                tolerations:
                  description: "Taints that the node of a pod may have."
                  items:
                    properties:
                      effect:
                        type: "string"
                      key:
                        type: "string"
                      operator:
                        type: "string"
                      tolerationSeconds:
                        format: "int64"
                        type: "integer"
                      value:
                        type: "string"
                    type: "object"
                  type: "array"
              required:
                - "package"
              type: "object"
            status:
              description: "What runs, and what has run."
              properties:
                conditions:
                  description: "What holds, and why."
                  items:
                    description: "Condition contains details for one aspect of the current state of this API Resource."
                    properties:
                      lastTransitionTime:
                        format: "date-time"
                        type: "string"
                      message:
                        description: "message is a human readable message indicating details about the transition. This may be an empty string."
                        type: "string"
                      observedGeneration:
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
                formerNamespaces:
                  description: "Earlier namespaces in which something may be left."
                  items:
                    type: "string"
                  type: "array"
                history:
                  description: "The last runs, newest first."
                  items:
                    description: "One Job; or, without a UID, a streaming or semantic revision that became ready."
                    properties:
                      completionTime:
                        description: "When it ended."
                        format: "date-time"
                        type: "string"
                      digest:
                        description: "Digest of the package that ran."
                        type: "string"
                      exitCode:
                        description: "Exit code of its last container."
                        format: "int32"
                        type: "integer"
                      failedAttempts:
                        description: "How many of its attempts have failed."
                        format: "int32"
                        type: "integer"
                      id:
                        description: "Name of the Job."
                        type: "string"
                      lastExit:
                        description: "While it retries: how the last attempt ended."
                        type: "string"
                      message:
                        description: "Why it failed."
                        type: "string"
                      recordsProcessed:
                        description: "The `records` of its termination message."
                        format: "int64"
                        type: "integer"
                      request:
                        description: "The value of the run annotation that asked for it."
                        type: "string"
                      startTime:
                        description: "When it started."
                        format: "date-time"
                        type: "string"
                      status:
                        default: "Running"
                        description: "Its state."
                        enum:
                          - "Running"
                          - "Succeeded"
                          - "Failed"
                          - "Aborted"
                        type: "string"
                      uid:
                        description: "UID of the Job."
                        type: "string"
                      version:
                        description: "Version of the package that ran."
                        type: "string"
                    type: "object"
                  type: "array"
                lastRun:
                  description: "The newest run."
                  properties:
                    completionTime:
                      description: "When it ended."
                      format: "date-time"
                      type: "string"
                    digest:
                      description: "Digest of the package that ran."
                      type: "string"
                    exitCode:
                      description: "Exit code of its last container."
                      format: "int32"
                      type: "integer"
                    failedAttempts:
                      description: "How many of its attempts have failed."
                      format: "int32"
                      type: "integer"
                    id:
                      description: "Name of the Job."
                      type: "string"
                    lastExit:
                      description: "While it retries: how the last attempt ended."
                      type: "string"
                    message:
                      description: "Why it failed."
                      type: "string"
                    recordsProcessed:
                      description: "The `records` of its termination message."
                      format: "int64"
                      type: "integer"
                    request:
                      description: "The value of the run annotation that asked for it."
                      type: "string"
                    startTime:
                      description: "When it started."
                      format: "date-time"
                      type: "string"
                    status:
                      default: "Running"
                      description: "Its state."
                      enum:
                        - "Running"
                        - "Succeeded"
                        - "Failed"
                        - "Aborted"
                      type: "string"
                    uid:
                      description: "UID of the Job."
                      type: "string"
                    version:
                      description: "Version of the package that ran."
                      type: "string"
                  type: "object"
                lastScheduleTime:
                  description: "When the newest scheduled run was started."
                  format: "date-time"
                  type: "string"
                lineage:
                  description: "The open runs and unsent events of OpenLineage, as JSON that only the controller reads."
                  type: "string"
                namespace:
                  description: "The namespace of its workload."
                  type: "string"
                observedGeneration:
                  description: "The generation that this status describes."
                  format: "int64"
                  type: "integer"
                phase:
                  description: "The state of a PackageDeployment in one word."
                  enum:
                    - "Pending"
                    - "Pulling"
                    - "Ready"
                    - "Running"
                    - "Completed"
                    - "Failed"
                  type: "string"
                resolved:
                  description: "What the version was resolved to."
                  properties:
                    at:
                      description: "When it was resolved."
                      format: "date-time"
                      type: "string"
                    digest:
                      description: "Digest of the package."
                      type: "string"
                    generation:
                      default: 0
                      description: "The generation that it was resolved for."
                      format: "int64"
                      type: "integer"
                    image:
                      description: "The image that runs, by digest."
                      type: "string"
                    signer:
                      description: "The key or identity whose signature was verified."
                      type: "string"
                    tag:
                      description: "The version's tag."
                      type: "string"
                  required:
                    - "digest"
                  type: "object"
                revision:
                  description: "Name of the Job that the current spec asks for."
                  type: "string"
                runRequest:
                  description: "The last value of the run annotation that was served."
                  type: "string"
              type: "object"
              default:
                observedGeneration: -1
          required:
            - "spec"
          title: "PackageDeployment"
          type: "object"
          x-kubernetes-validations:
            - message: "with a schedule the name may have at most 52 characters, the limit for a CronJob"
              rule: "!has(self.spec.schedule) || size(self.metadata.name) <= 52"
      served: true
      storage: true
      subresources:
        status: {}
---
apiVersion: "apiextensions.k8s.io/v1"
kind: "CustomResourceDefinition"
metadata:
  name: "stores.datakit.infoblox.dev"
spec:
  group: "datakit.infoblox.dev"
  names:
    kind: "Store"
    plural: "stores"
    singular: "store"
  scope: "Namespaced"
  versions:
    - additionalPrinterColumns:
        - jsonPath: ".spec.connector"
          name: "Connector"
          type: "string"
        - jsonPath: ".status.ready"
          name: "Ready"
          type: "boolean"
        - jsonPath: ".metadata.creationTimestamp"
          name: "Age"
          type: "date"
      name: "v1alpha1"
      schema:
        openAPIV3Schema:
          description: "A database, bucket or broker, and how to connect to it."
          properties:
            spec:
              description: "A database, bucket or broker, and how to connect to it."
              properties:
                connection:
                  additionalProperties:
                    x-kubernetes-preserve-unknown-fields: true
                  description: "Settings that are not secret, for example `host`."
                  type: "object"
                connector:
                  description: "Its technology, for example `postgres`."
                  minLength: 1
                  type: "string"
                connectorVersion:
                  description: "Versions of the connector that it was written for."
                  type: "string"
                migrations:
                  description: "What the migrations of this store get unless they say otherwise."
                  properties:
                    cluster:
                      description: "The ClickHouse cluster whose hosts all get them."
                      type: "string"
                    envFrom:
                      description: "Sources of `${VARIABLES}`. A migration's own sources win."
                      items:
                        description: "A Secret or a ConfigMap whose keys are variables."
                        properties:
                          configMapRef:
                            description: "The ConfigMap."
                            properties:
                              name:
                                description: "Its name."
                                type: "string"
                            type: "object"
                          prefix:
                            description: "Goes before each key."
                            type: "string"
                          secretRef:
                            description: "The Secret."
                            properties:
                              name:
                                description: "Its name."
                                type: "string"
                            type: "object"
                        type: "object"
                        x-kubernetes-validations:
                          - message: "set exactly one of secretRef, configMapRef"
                            rule: "[has(self.secretRef), has(self.configMapRef)].exists_one(present, present)"
                      maxItems: 64
                      type: "array"
                    suspend:
                      description: "No migration begins while this is true. Decisions are still recorded."
                      type: "boolean"
                    timeout:
                      description: "How long a statement may take. Default: `10m`."
                      pattern: "^([0-9]+(\\.[0-9]+)?(ms|s|m|h))+$"
                      type: "string"
                  type: "object"
                probe:
                  description: "How a store is checked."
                  enum:
                    - "none"
                    - "tcp"
                    - "login"
                  type: "string"
                secretRef:
                  description: "The store's Secret, in its namespace. Default: the one of the store's name."
                  properties:
                    name:
                      description: "Its name."
                      type: "string"
                  type: "object"
                secrets:
                  additionalProperties:
                    type: "string"
                  description: "Secret settings. `${KEY}` stands for that key of the store's Secret."
                  type: "object"
              required:
                - "connector"
              type: "object"
            status:
              description: "The state of a store."
              properties:
                conditions:
                  description: "What holds, and why."
                  items:
                    description: "Condition contains details for one aspect of the current state of this API Resource."
                    properties:
                      lastTransitionTime:
                        format: "date-time"
                        type: "string"
                      message:
                        description: "message is a human readable message indicating details about the transition. This may be an empty string."
                        type: "string"
                      observedGeneration:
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
                observedGeneration:
                  description: "The generation that this status describes."
                  format: "int64"
                  type: "integer"
                ready:
                  default: false
                  description: "Whether its settings are complete and its probe passes."
                  type: "boolean"
              type: "object"
              default:
                observedGeneration: -1
          required:
            - "spec"
          title: "Store"
          type: "object"
      served: true
      storage: true
      subresources:
        status: {}
---
apiVersion: "apiextensions.k8s.io/v1"
kind: "CustomResourceDefinition"
metadata:
  name: "clickhousemigrations.datakit.infoblox.dev"
spec:
  group: "datakit.infoblox.dev"
  names:
    kind: "ClickHouseMigration"
    plural: "clickhousemigrations"
    singular: "clickhousemigration"
  scope: "Namespaced"
  versions:
    - additionalPrinterColumns:
        - jsonPath: ".spec.store"
          name: "Store"
          type: "string"
        - jsonPath: ".spec.database"
          name: "Database"
          type: "string"
        - jsonPath: ".spec.order"
          name: "Order"
          type: "integer"
        - jsonPath: ".status.applied"
          name: "Applied"
          type: "boolean"
        - jsonPath: ".status.conditions[?(@.type==\"Ready\")].reason"
          name: "State"
          type: "string"
        - jsonPath: ".metadata.creationTimestamp"
          name: "Age"
          type: "date"
      name: "v1alpha1"
      schema:
        openAPIV3Schema:
          description: "One step of the schema of a ClickHouse database."
          properties:
            spec:
              description: "One step of the schema of a ClickHouse database."
              properties:
                cluster:
                  description: "The ClickHouse cluster whose hosts all get it."
                  type: "string"
                database:
                  description: "Name of the database. Never changes."
                  maxLength: 253
                  minLength: 1
                  type: "string"
                  x-kubernetes-validations:
                    - message: "database cannot change: create a new migration"
                      rule: "self == oldSelf"
                envFrom:
                  description: "Sources of the `${VARIABLES}` in the statements."
                  items:
                    description: "A Secret or a ConfigMap whose keys are variables."
                    properties:
                      configMapRef:
                        description: "The ConfigMap."
                        properties:
                          name:
                            description: "Its name."
                            type: "string"
                        type: "object"
                      prefix:
                        description: "Goes before each key."
                        type: "string"
                      secretRef:
                        description: "The Secret."
                        properties:
                          name:
                            description: "Its name."
                            type: "string"
                        type: "object"
                    type: "object"
                    x-kubernetes-validations:
                      - message: "set exactly one of secretRef, configMapRef"
                        rule: "[has(self.secretRef), has(self.configMapRef)].exists_one(present, present)"
                  maxItems: 64
                  type: "array"
                order:
                  description: "Lower orders run first. Never changes."
                  format: "int64"
                  minimum: 0
                  type: "integer"
                  x-kubernetes-validations:
                    - message: "order cannot change: create a new migration"
                      rule: "self == oldSelf"
                sql:
                  description: "The statements as one text."
                  type: "string"
                statements:
                  description: "The statements one by one, instead of `sql`."
                  items:
                    type: "string"
                  type: "array"
                store:
                  description: "Name of the Store. Never changes."
                  maxLength: 253
                  minLength: 1
                  type: "string"
                  x-kubernetes-validations:
                    - message: "store cannot change: create a new migration"
                      rule: "self == oldSelf"
                timeout:
                  description: "How long a statement may take. Default: `10m`."
                  pattern: "^([0-9]+(\\.[0-9]+)?(ms|s|m|h))+$"
                  type: "string"
                transaction:
                  description: "With `false`, each statement runs by itself. Default: as the text's markers say, else `true`."
                  type: "boolean"
                variables:
                  description: "Whether `${NAME}` is a variable. Default: `true`, unless the text has an undo section."
                  type: "boolean"
              required:
                - "database"
                - "order"
                - "store"
              type: "object"
              x-kubernetes-validations:
                - message: "set exactly one of sql, statements"
                  rule: "[has(self.sql), has(self.statements)].exists_one(present, present)"
            status:
              description: "How far a migration has come."
              properties:
                ahead:
                  description: "The first higher orders in the ledger that have no object here. Only a last migration shows them."
                  items:
                    format: "int64"
                    type: "integer"
                  type: "array"
                answer:
                  description: "The answer to the last request."
                  properties:
                    refusal:
                      description: "Why it was refused, if it was."
                      type: "string"
                    request:
                      description: "A hash of the request's annotation."
                      type: "string"
                  required:
                    - "request"
                  type: "object"
                applied:
                  default: false
                  description: "Whether all statements have run."
                  type: "boolean"
                appliedAt:
                  description: "When the last one ended."
                  format: "date-time"
                  type: "string"
                attempts:
                  description: "How often it was begun."
                  format: "int32"
                  type: "integer"
                by:
                  description: "Who has written its last row in the ledger."
                  type: "string"
                checksum:
                  description: "SHA-256 of the text that ran."
                  type: "string"
                complete:
                  description: "Whether the ledger then had all of that release's migrations of this database."
                  type: "boolean"
                conditions:
                  description: "What holds, and why."
                  items:
                    description: "Condition contains details for one aspect of the current state of this API Resource."
                    properties:
                      lastTransitionTime:
                        format: "date-time"
                        type: "string"
                      message:
                        description: "message is a human readable message indicating details about the transition. This may be an empty string."
                        type: "string"
                      observedGeneration:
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
                hosts:
                  additionalProperties:
                    type: "string"
                  description: "The hosts of `cluster`, and what each lacks. Only the last migration shows them."
                  type: "object"
                observedGeneration:
                  description: "The generation that this status describes."
                  format: "int64"
                  type: "integer"
                queryId:
                  description: "The query id of its latest statement."
                  type: "string"
                refresh:
                  description: "The refresh annotation for which the ledger was read."
                  type: "string"
                release:
                  description: "The release annotation for which the ledger was read."
                  type: "string"
                statement:
                  description: "How many of its statements are done."
                  format: "int32"
                  type: "integer"
                survey:
                  description: "What another tool has applied, if that was asked."
                  properties:
                    order:
                      description: "The highest order that the tool has applied. It has all lower ones too."
                      format: "int64"
                      type: "integer"
                    refusal:
                      description: "Why the database cannot be taken over, if it cannot."
                      type: "string"
                    request:
                      description: "A hash of the annotation that has asked."
                      type: "string"
                    strangers:
                      description: "The first versions in the table for which there is no migration."
                      items:
                        type: "string"
                      type: "array"
                  required:
                    - "request"
                  type: "object"
              type: "object"
              default:
                observedGeneration: -1
          required:
            - "spec"
          title: "ClickHouseMigration"
          type: "object"
      served: true
      storage: true
      subresources:
        status: {}
---
apiVersion: "apiextensions.k8s.io/v1"
kind: "CustomResourceDefinition"
metadata:
  name: "postgresmigrations.datakit.infoblox.dev"
spec:
  group: "datakit.infoblox.dev"
  names:
    kind: "PostgresMigration"
    plural: "postgresmigrations"
    singular: "postgresmigration"
  scope: "Namespaced"
  versions:
    - additionalPrinterColumns:
        - jsonPath: ".spec.store"
          name: "Store"
          type: "string"
        - jsonPath: ".spec.database"
          name: "Database"
          type: "string"
        - jsonPath: ".spec.order"
          name: "Order"
          type: "integer"
        - jsonPath: ".status.applied"
          name: "Applied"
          type: "boolean"
        - jsonPath: ".status.conditions[?(@.type==\"Ready\")].reason"
          name: "State"
          type: "string"
        - jsonPath: ".metadata.creationTimestamp"
          name: "Age"
          type: "date"
      name: "v1alpha1"
      schema:
        openAPIV3Schema:
          description: "One step of the schema of a PostgreSQL database."
          properties:
            spec:
              description: "One step of the schema of a PostgreSQL database."
              properties:
                database:
                  description: "Name of the database. Never changes."
                  maxLength: 253
                  minLength: 1
                  type: "string"
                  x-kubernetes-validations:
                    - message: "database cannot change: create a new migration"
                      rule: "self == oldSelf"
                envFrom:
                  description: "Sources of the `${VARIABLES}` in the statements."
                  items:
                    description: "A Secret or a ConfigMap whose keys are variables."
                    properties:
                      configMapRef:
                        description: "The ConfigMap."
                        properties:
                          name:
                            description: "Its name."
                            type: "string"
                        type: "object"
                      prefix:
                        description: "Goes before each key."
                        type: "string"
                      secretRef:
                        description: "The Secret."
                        properties:
                          name:
                            description: "Its name."
                            type: "string"
                        type: "object"
                    type: "object"
                    x-kubernetes-validations:
                      - message: "set exactly one of secretRef, configMapRef"
                        rule: "[has(self.secretRef), has(self.configMapRef)].exists_one(present, present)"
                  maxItems: 64
                  type: "array"
                order:
                  description: "Lower orders run first. Never changes."
                  format: "int64"
                  minimum: 0
                  type: "integer"
                  x-kubernetes-validations:
                    - message: "order cannot change: create a new migration"
                      rule: "self == oldSelf"
                sql:
                  description: "The statements as one text."
                  type: "string"
                statements:
                  description: "The statements one by one, instead of `sql`."
                  items:
                    type: "string"
                  type: "array"
                store:
                  description: "Name of the Store. Never changes."
                  maxLength: 253
                  minLength: 1
                  type: "string"
                  x-kubernetes-validations:
                    - message: "store cannot change: create a new migration"
                      rule: "self == oldSelf"
                timeout:
                  description: "How long a statement may take. Default: `10m`."
                  pattern: "^([0-9]+(\\.[0-9]+)?(ms|s|m|h))+$"
                  type: "string"
                transaction:
                  description: "With `false`, each statement runs by itself. Default: as the text's markers say, else `true`."
                  type: "boolean"
                variables:
                  description: "Whether `${NAME}` is a variable. Default: `true`, unless the text has an undo section."
                  type: "boolean"
              required:
                - "database"
                - "order"
                - "store"
              type: "object"
              x-kubernetes-validations:
                - message: "set exactly one of sql, statements"
                  rule: "[has(self.sql), has(self.statements)].exists_one(present, present)"
            status:
              description: "How far a migration has come."
              properties:
                ahead:
                  description: "The first higher orders in the ledger that have no object here. Only a last migration shows them."
                  items:
                    format: "int64"
                    type: "integer"
                  type: "array"
                answer:
                  description: "The answer to the last request."
                  properties:
                    refusal:
                      description: "Why it was refused, if it was."
                      type: "string"
                    request:
                      description: "A hash of the request's annotation."
                      type: "string"
                  required:
                    - "request"
                  type: "object"
                applied:
                  default: false
                  description: "Whether all statements have run."
                  type: "boolean"
                appliedAt:
                  description: "When the last one ended."
                  format: "date-time"
                  type: "string"
                attempts:
                  description: "How often it was begun."
                  format: "int32"
                  type: "integer"
                by:
                  description: "Who has written its last row in the ledger."
                  type: "string"
                checksum:
                  description: "SHA-256 of the text that ran."
                  type: "string"
                complete:
                  description: "Whether the ledger then had all of that release's migrations of this database."
                  type: "boolean"
                conditions:
                  description: "What holds, and why."
                  items:
                    description: "Condition contains details for one aspect of the current state of this API Resource."
                    properties:
                      lastTransitionTime:
                        format: "date-time"
                        type: "string"
                      message:
                        description: "message is a human readable message indicating details about the transition. This may be an empty string."
                        type: "string"
                      observedGeneration:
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
                hosts:
                  additionalProperties:
                    type: "string"
                  description: "The hosts of `cluster`, and what each lacks. Only the last migration shows them."
                  type: "object"
                observedGeneration:
                  description: "The generation that this status describes."
                  format: "int64"
                  type: "integer"
                queryId:
                  description: "The query id of its latest statement."
                  type: "string"
                refresh:
                  description: "The refresh annotation for which the ledger was read."
                  type: "string"
                release:
                  description: "The release annotation for which the ledger was read."
                  type: "string"
                statement:
                  description: "How many of its statements are done."
                  format: "int32"
                  type: "integer"
                survey:
                  description: "What another tool has applied, if that was asked."
                  properties:
                    order:
                      description: "The highest order that the tool has applied. It has all lower ones too."
                      format: "int64"
                      type: "integer"
                    refusal:
                      description: "Why the database cannot be taken over, if it cannot."
                      type: "string"
                    request:
                      description: "A hash of the annotation that has asked."
                      type: "string"
                    strangers:
                      description: "The first versions in the table for which there is no migration."
                      items:
                        type: "string"
                      type: "array"
                  required:
                    - "request"
                  type: "object"
              type: "object"
              default:
                observedGeneration: -1
          required:
            - "spec"
          title: "PostgresMigration"
          type: "object"
      served: true
      storage: true
      subresources:
        status: {}
