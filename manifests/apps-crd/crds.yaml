# Generated from src/apps/core/api by a test.
apiVersion: "apiextensions.k8s.io/v1"
kind: "CustomResourceDefinition"
metadata:
  name: "apps.shpyrd.io"
spec:
  group: "shpyrd.io"
  names:
    kind: "App"
    plural: "apps"
    singular: "app"
  scope: "Namespaced"
  versions:
    - additionalPrinterColumns:
        - jsonPath: ".status.phase"
          name: "Phase"
          type: "string"
        - jsonPath: ".status.liveRelease"
          name: "Live"
          type: "integer"
        - jsonPath: ".status.latestRelease"
          name: "Latest"
          type: "integer"
        - jsonPath: ".status.url"
          name: "URL"
          type: "string"
        - jsonPath: ".metadata.creationTimestamp"
          name: "Age"
          type: "date"
      name: "v1alpha1"
      schema:
        openAPIV3Schema:
          description: "What a project is built from, and how it runs."
          properties:
            spec:
              description: "What a project is built from, and how it runs."
              properties:
                access:
                  description: "Who may open an app."
                  enum:
                    - "public"
                    - "authenticated"
                    - "identified"
                  type: "string"
                allow:
                  description: "Projects whose pods may connect to this one's. A change applies at once."
                  items:
                    type: "string"
                  type: "array"
                bindings:
                  description: "Add-ons whose variables the app gets. They win over config vars."
                  items:
                    description: "An add-on that an app uses."
                    properties:
                      kind:
                        description: "`Postgres`, `MariaDB`, `Redis` or `ObjectBucket`."
                        type: "string"
                      name:
                        description: "Its name."
                        type: "string"
                      prefix:
                        description: "The first word of its variables. Default: `DATABASE`, `REDIS` or `BUCKET`."
                        type: "string"
                      version:
                        description: "The version with which a deploy creates it, such as `\"18\"`. It does not change an add-on that exists."
                        type: "string"
                    required:
                      - "kind"
                      - "name"
                    type: "object"
                  type: "array"
                build:
                  description: "How the source is built. A change builds it again."
                  properties:
                    arch:
                      description: "The architectures to build for, as one image. Default: those of the nodes."
                      items:
                        type: "string"
                      type: "array"
                    builder:
                      description: "The builder image of buildpacks or of `strategy: static`, or the frontend's image by digest."
                      type: "string"
                    buildpacks:
                      description: "The builder's buildpacks that run, in this order. Default: those of `project.toml`, else those that it detects."
                      items:
                        type: "string"
                      type: "array"
                    dockerfile:
                      description: "The Dockerfile, or the frontend's plan file. Default: `Dockerfile`."
                      type: "string"
                    dockerfileInline:
                      description: "The text of a Dockerfile, up to 32 KiB, which is built instead of a file."
                      type: "string"
                    env:
                      description: "Build arguments, or the environment of buildpacks and of a static site's build."
                      items:
                        description: "An environment variable."
                        properties:
                          name:
                            description: "Its name."
                            type: "string"
                          value:
                            description: "Its value."
                            type: "string"
                        required:
                          - "name"
                        type: "object"
                      type: "array"
                    root:
                      description: "Whether the image runs as root. Default: only if it names root, or names no user and exposes a port below 1024."
                      type: "boolean"
                    secrets:
                      description: "Config vars that the build may mount as secrets."
                      items:
                        type: "string"
                      type: "array"
                    static:
                      description: "How a static site is built and served. With `strategy: auto`, this key says that the source is one."
                      properties:
                        command:
                          description: "The shell command that builds the site, or `none`. Default: the script `build` of `package.json`, if any."
                          type: "string"
                        fallback:
                          description: "The page in that folder for paths without a file, or `none`. Default: `index.html` in a single-page app."
                          type: "string"
                        folder:
                          description: "The folder to serve. Default: the framework's, such as `dist`, or the one with `index.html`."
                          type: "string"
                      type: "object"
                    strategy:
                      description: "What turns a source into an image."
                      enum:
                        - "auto"
                        - "dockerfile"
                        - "frontend"
                        - "buildpacks"
                        - "static"
                      type: "string"
                    target:
                      description: "The stage to build."
                      type: "string"
                    timeout:
                      description: "How long a build may take. Default: `30m`."
                      pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                      type: "string"
                  type: "object"
                compatibility:
                  description: "A platform that an app was written for."
                  enum:
                    - "heroku"
                  type: "string"
                config:
                  additionalProperties:
                    description: "A variable that an app needs."
                    properties:
                      description:
                        description: "What it is for, to whoever has to set it."
                        type: "string"
                      format:
                        description: "The kind of random text that a generated config var gets."
                        enum:
                          - "hex"
                          - "alphanumeric"
                          - "lowercase"
                          - "symbols"
                          - "base64"
                          - "uuid"
                        type: "string"
                      from:
                        description: "Its value while it is not set: a text in which `${NAME}` is another variable, and `$$` is `$`."
                        type: "string"
                      generate:
                        description: "Whether it becomes a random config var when it is not set."
                        type: "boolean"
                      length:
                        description: "With `generate`: its length, from 1 to 512. Default: 64."
                        format: "int64"
                        minimum: 0
                        type: "integer"
                      required:
                        description: "Whether nothing is released until it is set."
                        type: "boolean"
                      token:
                        description: "With `generate`: a signed token instead of random text."
                        properties:
                          claims:
                            description: "Its claims, as a JSON object. `iat`, and an `exp` of 100 years later, are added unless they are given."
                            type: "string"
                          signedWith:
                            description: "The config var whose value signs it."
                            type: "string"
                        required:
                          - "signedWith"
                        type: "object"
                    type: "object"
                  description: "The config vars that the app needs, by name. Their values are not here."
                  type: "object"
                connection:
                  description: "The repository at a forge that it is connected to, as `app connect` sets it."
                  properties:
                    branch:
                      description: "The branch whose pushes deploy the app, while `source.git` names the same URL and this revision."
                      type: "string"
                    checks:
                      description: "The checks that count, by name. Default: all that the commit has."
                      items:
                        type: "string"
                      type: "array"
                    forge:
                      description: "Whose API the server has."
                      enum:
                        - "github"
                        - "gitlab"
                        - "gitea"
                        - "forgejo"
                      type: "string"
                    path:
                      description: "The app's folder in the repository. Default: its top."
                      type: "string"
                    url:
                      description: "The repository's `https` or `http` URL, without credentials."
                      type: "string"
                    waitForChecks:
                      description: "Whether a pushed commit is built only once its checks have passed."
                      type: "boolean"
                    watch:
                      description: "Patterns of the paths whose change is built. `!` leaves paths out. Default: the folder that is built."
                      items:
                        type: "string"
                      type: "array"
                  required:
                    - "forge"
                    - "url"
                  type: "object"
                domains:
                  description: "Further host names of `web`, beside `NAME.DOMAIN`."
                  items:
                    type: "string"
                  type: "array"
                edge:
                  description: "What the platform's edge does for the app. A change makes no release."
                  properties:
                    affinity:
                      description: "Whether a cookie keeps each visitor on one instance of `web`."
                      type: "boolean"
                    cdn:
                      description: "Whether ACME challenges are answered over HTTPS too, as a CDN passes them on."
                      type: "boolean"
                    compress:
                      description: "Whether text responses are compressed."
                      type: "boolean"
                    hsts:
                      description: "Whether HSTS makes browsers use only HTTPS for a year."
                      type: "boolean"
                    hstsSubdomains:
                      description: "Whether HSTS also covers all hosts below the app's."
                      type: "boolean"
                    redirect:
                      description: "Of `HOST` and `www.HOST`, the one to which the other is redirected."
                      enum:
                        - "www"
                        - "apex"
                      type: "string"
                    requestHeaders:
                      description: "Whether requests get `X-Request-Id` and `X-Request-Start`. Default: only with `compatibility: heroku`."
                      type: "boolean"
                  type: "object"
                env:
                  description: "Variables that are not secret. Config vars win over them."
                  items:
                    description: "An environment variable."
                    properties:
                      name:
                        description: "Its name."
                        type: "string"
                      value:
                        description: "Its value."
                        type: "string"
                    required:
                      - "name"
                    type: "object"
                  type: "array"
                exposure:
                  description: "From where an app is reached."
                  enum:
                    - "external"
                    - "internal"
                  type: "string"
                globals:
                  description: "Which of the installation's variables the app gets."
                  properties:
                    disabled:
                      description: "Whether it gets none."
                      type: "boolean"
                    exclude:
                      description: "Names that it does not get."
                      items:
                        type: "string"
                      type: "array"
                  type: "object"
                id:
                  description: "Names the project's images and cache, together with its namespace. Default: the App's UID."
                  type: "string"
                image:
                  description: "An image to run instead. It is pinned when it is deployed."
                  type: "string"
                imagePullSecret:
                  description: "A Secret of type `kubernetes.io/dockerconfigjson` for that image, and for base images."
                  type: "string"
                maintenance:
                  description: "Whether the edge answers every request with a maintenance page."
                  type: "boolean"
                processes:
                  additionalProperties:
                    description: "One process type."
                    properties:
                      after:
                        description: "Process types that must be ready, or have finished if they run `once`, before it starts."
                        items:
                          type: "string"
                        type: "array"
                      args:
                        description: "Its arguments."
                        items:
                          type: "string"
                        type: "array"
                      autoscale:
                        description: "Lets the number of instances follow the CPU load, instead of `replicas`."
                        properties:
                          cpuPercent:
                            description: "The load to keep, in percent of the requested CPU. Default: 80."
                            format: "int32"
                            minimum: 1
                            type: "integer"
                          max:
                            description: "The greatest number of instances."
                            format: "int32"
                            maximum: 1000
                            minimum: 1
                            type: "integer"
                          min:
                            description: "The least number of instances."
                            format: "int32"
                            maximum: 1000
                            minimum: 1
                            type: "integer"
                        required:
                          - "max"
                          - "min"
                        type: "object"
                      build:
                        description: "Builds an image of its own from the app's source, instead of `image`. Equal builds share one image."
                        properties:
                          arch:
                            description: "The architectures to build for, as one image. Default: those of the nodes."
                            items:
                              type: "string"
                            type: "array"
                          builder:
                            description: "The builder image of buildpacks or of `strategy: static`, or the frontend's image by digest."
                            type: "string"
                          buildpacks:
                            description: "The builder's buildpacks that run, in this order. Default: those of `project.toml`, else those that it detects."
                            items:
                              type: "string"
                            type: "array"
                          context:
                            description: "The folder to build, from the app's folder, such as `frontend` or `..`. Default: the app's folder."
                            type: "string"
                          dockerfile:
                            description: "The Dockerfile, or the frontend's plan file. Default: `Dockerfile`."
                            type: "string"
                          dockerfileInline:
                            description: "The text of a Dockerfile, up to 32 KiB, which is built instead of a file."
                            type: "string"
                          env:
                            description: "Build arguments, or the environment of buildpacks and of a static site's build."
                            items:
                              description: "An environment variable."
                              properties:
                                name:
                                  description: "Its name."
                                  type: "string"
                                value:
                                  description: "Its value."
                                  type: "string"
                              required:
                                - "name"
                              type: "object"
                            type: "array"
                          root:
                            description: "Whether the image runs as root. Default: only if it names root, or names no user and exposes a port below 1024."
                            type: "boolean"
                          secrets:
                            description: "Config vars that the build may mount as secrets."
                            items:
                              type: "string"
                            type: "array"
                          static:
                            description: "How a static site is built and served. With `strategy: auto`, this key says that the source is one."
                            properties:
                              command:
                                description: "The shell command that builds the site, or `none`. Default: the script `build` of `package.json`, if any."
                                type: "string"
                              fallback:
                                description: "The page in that folder for paths without a file, or `none`. Default: `index.html` in a single-page app."
                                type: "string"
                              folder:
                                description: "The folder to serve. Default: the framework's, such as `dist`, or the one with `index.html`."
                                type: "string"
                            type: "object"
                          strategy:
                            description: "What turns a source into an image."
                            enum:
                              - "auto"
                              - "dockerfile"
                              - "frontend"
                              - "buildpacks"
                              - "static"
                            type: "string"
                          target:
                            description: "The stage to build."
                            type: "string"
                          timeout:
                            description: "How long a build may take. Default: `30m`."
                            pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                            type: "string"
                        type: "object"
                      command:
                        description: "Replaces the image's entrypoint. Default: the Procfile's line, or the image's own."
                        items:
                          type: "string"
                        type: "array"
                      env:
                        additionalProperties:
                          type: "string"
                        description: "Its own variables. `${NAME}` and `${NAME:-default}` are variables of the app, and `$$` is `$`."
                        type: "object"
                      files:
                        description: "Files that it finds in its instances."
                        items:
                          description: "A file that appears in the instances of a process."
                          properties:
                            content:
                              default: ""
                              description: "Its text."
                              type: "string"
                            executable:
                              description: "Whether it can be run as a program."
                              type: "boolean"
                            expand:
                              description: "Whether `${NAME}` in the text is replaced by that variable of the app, as in the process's `env`."
                              type: "boolean"
                            path:
                              description: "Where it appears."
                              type: "string"
                          required:
                            - "path"
                          type: "object"
                        type: "array"
                      healthCheck:
                        description: "The health check. Default: for `web` the image's `HEALTHCHECK`; else TCP, for a process with a port."
                        properties:
                          command:
                            description: "A command that exits with 0."
                            items:
                              type: "string"
                            type: "array"
                          disabled:
                            description: "Whether there is no check."
                            type: "boolean"
                          gracePeriod:
                            description: "How long it may take to start. Default: `rollout.deadline`, or what the image's `HEALTHCHECK` allows."
                            pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                            type: "string"
                          host:
                            description: "The host that `path` is asked for, with the headers that the edge sends. Default: for `web` the app's own."
                            type: "string"
                          interval:
                            description: "The time between two checks. Default: `10s`."
                            pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                            type: "string"
                          path:
                            description: "A path that is requested with `GET` on its port."
                            type: "string"
                          shutdownDelay:
                            description: "How long an instance with a port serves on before SIGTERM. Default: `5s`."
                            pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                            type: "string"
                          tcp:
                            description: "Whether the check is a TCP connection to its port."
                            type: "boolean"
                          timeout:
                            description: "How long a check may take. Default: `5s`."
                            pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                            type: "string"
                        type: "object"
                      hostNames:
                        description: "Further host names by which the project's other processes reach it."
                        items:
                          type: "string"
                        type: "array"
                      hostname:
                        description: "The host name that its instances see. Default: its type for a stock server with a volume, or else the pod's name."
                        type: "string"
                      image:
                        description: "An image of its own. The process then gets only the variables of its `env`, and restarts only when it changes."
                        type: "string"
                      once:
                        description: "Whether it runs to its end once, and again whenever it changes, instead of always."
                        type: "boolean"
                      paths:
                        description: "Paths of the app's hosts that lead to it, such as `/api`. The longest that matches a request wins."
                        items:
                          description: "A path of a host that leads to another process or port than the rest of that host."
                          properties:
                            path:
                              description: "A prefix of whole segments: `/api` matches `/api` and `/api/users`, but not `/apis`."
                              type: "string"
                            port:
                              description: "The port that requests go to. Default: the process's `port`."
                              format: "int32"
                              maximum: 65535
                              minimum: 1
                              type: "integer"
                            protocol:
                              description: "What a process speaks on its port."
                              enum:
                                - "http"
                                - "h2c"
                              type: "string"
                            site:
                              description: "The site whose hosts have the path. Default: the app's own host and its domains."
                              type: "string"
                            strip:
                              description: "Whether the process gets the request without the prefix, which is then in `X-Forwarded-Prefix`. Needs the edge."
                              type: "boolean"
                          required:
                            - "path"
                          type: "object"
                        type: "array"
                      port:
                        description: "The port that it listens on, given as `PORT`; it gets a Service. Default: for `web` the image's, or 8080."
                        format: "int32"
                        maximum: 65535
                        minimum: 1
                        type: "integer"
                      protocol:
                        description: "What a process speaks on its port."
                        enum:
                          - "http"
                          - "h2c"
                        type: "string"
                      publicPorts:
                        description: "Its public TCP and UDP ports. Each needs an administrator's grant."
                        items:
                          description: "A TCP or UDP port that is reachable from outside once an administrator has granted it."
                          properties:
                            port:
                              description: "The number that clients connect to."
                              format: "int32"
                              maximum: 65535
                              minimum: 1
                              type: "integer"
                            target:
                              description: "The number that the process listens on. Default: the same."
                              format: "int32"
                              maximum: 65535
                              minimum: 1
                              type: "integer"
                            transport:
                              description: "Its protocol. Default: `tcp`."
                              enum:
                                - "tcp"
                                - "udp"
                              type: "string"
                          required:
                            - "port"
                          type: "object"
                        type: "array"
                      replicas:
                        description: "Its instances. Default: 1, and 0 for a type such as `console`."
                        format: "int32"
                        maximum: 1000
                        minimum: 0
                        type: "integer"
                      resources:
                        description: "CPU and memory of one instance, instead of `size`."
                        properties:
                          limits:
                            additionalProperties:
                              x-kubernetes-int-or-string: true
                              maximum: 2147483647
                              minimum: 0
                            description: "What it may use. Default: the default size."
                            type: "object"
                          requests:
                            additionalProperties:
                              x-kubernetes-int-or-string: true
                              maximum: 2147483647
                              minimum: 0
                            description: "What it reserves. Default: its limits."
                            type: "object"
                        type: "object"
                      schedule:
                        description: "Runs it as a cron job by this expression instead of always. Not for `web` or `release`."
                        type: "string"
                      sharedMemory:
                        description: "The size of `/dev/shm`, such as `256Mi`. It counts toward the memory of an instance. Default: `64Mi`."
                        type: "string"
                      sites:
                        additionalProperties:
                          description: "A further public host of an app, which leads to one port of a process."
                          properties:
                            access:
                              description: "Who may open an app."
                              enum:
                                - "public"
                                - "authenticated"
                                - "identified"
                              type: "string"
                            domains:
                              description: "Custom domains that lead to it too."
                              items:
                                type: "string"
                              type: "array"
                            port:
                              description: "The port that requests go to. Default: the process's `port`."
                              format: "int32"
                              maximum: 65535
                              minimum: 1
                              type: "integer"
                            protocol:
                              description: "What a process speaks on its port."
                              enum:
                                - "http"
                                - "h2c"
                              type: "string"
                          type: "object"
                        description: "Its public hosts by name, beside the app's own host, which leads to `web`."
                        type: "object"
                      size:
                        description: "A size of the installation's `apps.sizes`. Default: `apps.defaultSize`."
                        type: "string"
                      sleep:
                        description: "Scales `web` to zero without requests, behind the edge."
                        properties:
                          after:
                            description: "Time without requests, from `10s` to `168h`. Default: `30m`."
                            type: "string"
                          resuming:
                            description: "While the app wakes, a browser is held (`wait`), or gets a 503 page that reloads (`page`). Default: `wait`."
                            type: "string"
                        type: "object"
                      stopTimeout:
                        description: "How long it has from SIGTERM to SIGKILL, from `1s` to `24h`. Default: `30s`."
                        pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                        type: "string"
                      temporaryFolders:
                        items:
                          type: "string"
                        type: "array"
                      temporarySize:
                        description: "How much an instance may write outside its volumes before it is replaced, such as `8Gi`. Default: `2Gi`."
                        type: "string"
                      timeZone:
                        description: "The IANA time zone of `schedule`, such as `Europe/Paris`. Default: UTC."
                        type: "string"
                      timeout:
                        description: "How long a run of `schedule` may take with the pull of its image, from `1s` to `168h`. Default: `1h`."
                        pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                        type: "string"
                      user:
                        description: "As whom it runs: `root`, `UID`, `UID:GID` or a name that its image knows. Default: the image's user."
                        type: "string"
                      volumes:
                        description: "Volumes that it mounts. With a `ReadWriteOnce` one it has one instance, which stops before the next starts."
                        items:
                          description: "A Volume in a process."
                          properties:
                            fill:
                              description: "Whether an empty volume first gets the files that the image has at `path`. Default: `true` with an own `image`."
                              type: "boolean"
                            name:
                              description: "The Volume."
                              type: "string"
                            path:
                              description: "Where it appears."
                              type: "string"
                            readOnly:
                              description: "Whether the process cannot write to it."
                              type: "boolean"
                            subPath:
                              description: "A folder of the volume that appears there instead of the whole volume."
                              type: "string"
                          required:
                            - "name"
                            - "path"
                          type: "object"
                        type: "array"
                      workingDir:
                        description: "The folder that it starts in. Default: the image's."
                        type: "string"
                    type: "object"
                  description: "Settings by process type. `release` runs once before each rollout."
                  type: "object"
                  maxProperties: 64
                rehearsal:
                  description: "When a release is tried on copies of its databases first. A change makes no release."
                  properties:
                    allowDrops:
                      description: "Whether views, and tables and columns that hold data, may be dropped."
                      type: "boolean"
                    command:
                      description: "A check that runs in the live release and in the new one, after the release command."
                      items:
                        type: "string"
                      type: "array"
                    enabled:
                      description: "Whether every release with a release command and a database is rehearsed, except a rollback."
                      type: "boolean"
                    maxChangedValues:
                      description: "How many values of a column may be erased or overwritten. Default: 0."
                      format: "int64"
                      minimum: 0
                      type: "integer"
                    maxDeletedRows:
                      description: "How many rows a table may lose. Default: 0."
                      format: "int64"
                      minimum: 0
                      type: "integer"
                    maxLock:
                      description: "How long an existing table or its rows may be locked, up to `6h`. Default: `2s`."
                      pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                      type: "string"
                    timeout:
                      description: "How long the release command may take, from `1s` to `30m`. Default: `10m`."
                      pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                      type: "string"
                  type: "object"
                review:
                  description: "Previews of pull requests. They need `connection`."
                  properties:
                    access:
                      description: "Who may open an app."
                      enum:
                        - "public"
                        - "authenticated"
                        - "identified"
                      type: "string"
                    addons:
                      description: "Where their add-ons come from. Only `fresh`, the default, is supported."
                      type: "string"
                    dataFrom:
                      description: "The app whose scrubbed data their databases begin with, as far as an admin of that app has allowed it."
                      type: "string"
                    enabled:
                      description: "Whether they are made."
                      type: "boolean"
                    env:
                      description: "Their variables that are not secret."
                      items:
                        description: "An environment variable."
                        properties:
                          name:
                            description: "Its name."
                            type: "string"
                          value:
                            description: "Its value."
                            type: "string"
                        required:
                          - "name"
                        type: "object"
                      type: "array"
                    inherit:
                      description: "Must be empty: a preview gets no config var of its parent."
                      items:
                        type: "string"
                      type: "array"
                    max:
                      description: "How many there may be, up to the installation's `apps.previews.max`. Default: 5."
                      format: "int32"
                      type: "integer"
                    sleepAfter:
                      description: "After how long without requests they sleep. Default: `30m`."
                      type: "string"
                    ttl:
                      description: "How long one is kept after its last new commit or approval, from `10s` to `2160h`. Default: `120h`."
                      type: "string"
                  type: "object"
                rollout:
                  description: "How long a rollout may take, and what its failure does. A change counts from the next release."
                  properties:
                    backup:
                      description: "Whether a release command or a new image waits for the backups that are its restore points. Default: `true`."
                      type: "boolean"
                    deadline:
                      description: "How long a rollout may take before it fails. Default: `10m`."
                      pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                      type: "string"
                    onFailure:
                      description: "What a failed rollout does."
                      enum:
                        - "rollback"
                        - "hold"
                      type: "string"
                    watch:
                      pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                      type: "string"
                  type: "object"
                source:
                  description: "What is built."
                  properties:
                    appPath:
                      description: "The app's own folder inside of that one, with its Procfile and Dockerfile. Default: the same folder."
                      type: "string"
                    blob:
                      description: "An archive, as `app deploy` uploads it."
                      properties:
                        ref:
                          description: "The revision that it was made of."
                          type: "string"
                        sha256:
                          description: "Its SHA-256 in hex."
                          pattern: "^[0-9a-f]{64}$"
                          type: "string"
                        url:
                          description: "Where it is fetched. Default: the installation's source store."
                          type: "string"
                      required:
                        - "sha256"
                      type: "object"
                    git:
                      description: "A Git repository."
                      properties:
                        credentialsSecret:
                          description: "A Secret whose key `token` opens it."
                          type: "string"
                        revision:
                          description: "A branch, a tag or a whole commit hash. Default: `HEAD`."
                          type: "string"
                        url:
                          description: "Its `https` or `http` URL, without credentials."
                          type: "string"
                      required:
                        - "url"
                      type: "object"
                    subPath:
                      description: "The folder to build."
                      type: "string"
                  type: "object"
                  x-kubernetes-validations:
                    - message: "set exactly one of git, blob"
                      rule: "[has(self.git), has(self.blob)].exists_one(present, present)"
                tls:
                  description: "Certificates of those hosts that differ from the installation's."
                  items:
                    description: "The certificate of one host, where it differs from the installation's."
                    properties:
                      host:
                        description: "One of `domains`."
                        type: "string"
                      issuer:
                        description: "Who signs a certificate."
                        enum:
                          - "platform"
                          - "acme"
                          - "cert-manager"
                        type: "string"
                      secretName:
                        description: "Instead, a Secret of the project with `tls.crt` and `tls.key`."
                        type: "string"
                    required:
                      - "host"
                    type: "object"
                  type: "array"
                updates:
                  description: "When images are updated to the digests that their tags name then. A change makes no release."
                  properties:
                    schedule:
                      description: "A cron expression, such as `0 4 * * sun`. Without it, images change only on request. Previews ignore it."
                      type: "string"
                    timeZone:
                      description: "The time zone of the schedule, such as `Europe/Paris`. Default: `UTC`."
                      type: "string"
                  type: "object"
                volumes:
                  additionalProperties:
                    description: "A Volume that an App asks for."
                    properties:
                      backups:
                        description: "With `false`, it is backed up only on request. The Volume's own `backups.enabled` comes first."
                        type: "boolean"
                      shared:
                        description: "Whether many instances may mount it, which takes a class with `ReadWriteMany`."
                        type: "boolean"
                      size:
                        description: "Its size, such as `5Gi`."
                        type: "string"
                      stopForBackup:
                        description: "Whether the processes that write to it stop while a backup reads it, as a database needs it."
                        type: "boolean"
                      storageClass:
                        description: "Its StorageClass. Default: the cluster's."
                        type: "string"
                    required:
                      - "size"
                    type: "object"
                  description: "Volumes that are made when a process mounts them. One that exists stays as it is."
                  type: "object"
              type: "object"
              x-kubernetes-validations:
                - message: "set source or image, not both"
                  rule: "!(has(self.source) && has(self.image))"
                - message: "id cannot be changed, because the project's images are named after it"
                  rule: "has(self.id) ? has(oldSelf.id) && self.id == oldSelf.id : !has(oldSelf.id)"
            status:
              description: "The state of an App."
              properties:
                conditions:
                  description: "`Ready`, whose reason and message say what goes on or what is wrong. Behind the edge, `DomainsReady` follows."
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
                connection:
                  description: "What has become of the newest commit of its connected branch."
                  properties:
                    head:
                      description: "That commit."
                      type: "string"
                    message:
                      description: "For people."
                      type: "string"
                    since:
                      description: "Since when `head` has had that state."
                      format: "date-time"
                      type: "string"
                    state:
                      description: "In one word."
                      enum:
                        - "Unknown"
                        - "Taken"
                        - "Unchanged"
                        - "WaitingForChecks"
                        - "ChecksFailed"
                        - "Paused"
                      type: "string"
                    trouble:
                      description: "Why commits get no status at the forge."
                      type: "string"
                    unchangedFrom:
                      description: "The commit that was built last, if `head` has the same files of the app."
                      type: "string"
                  required:
                    - "state"
                  type: "object"
                domains:
                  description: "Its hosts behind the edge, the platform's own first."
                  items:
                    description: "One host of an App behind the edge."
                    properties:
                      address:
                        description: "The address or name of the edge's load balancer."
                        type: "string"
                      answer:
                        description: "What DNS answers, for people."
                        type: "string"
                      certificate:
                        description: "How far a host's certificate is."
                        enum:
                          - "ready"
                          - "issuing"
                          - "failed"
                          - "wildcard"
                        type: "string"
                      dns:
                        default: "unknown"
                        description: "Whether DNS leads it here."
                        enum:
                          - "ok"
                          - "missing"
                          - "wrong"
                          - "unknown"
                        type: "string"
                      host:
                        description: "The host."
                        type: "string"
                      message:
                        description: "What is wrong or awaited, and what to do."
                        type: "string"
                      notAfter:
                        description: "When the certificate that is served ends."
                        format: "date-time"
                        type: "string"
                      reason:
                        description: "What is wrong, in one word. A certificate that is `ready` has one while its renewal fails."
                        type: "string"
                      records:
                        description: "The records to create for it."
                        items:
                          description: "A record of DNS."
                          properties:
                            name:
                              description: "Its whole name."
                              type: "string"
                            type:
                              description: "`CNAME`, `A`, `AAAA`, `ALIAS` or `TXT`."
                              type: "string"
                            value:
                              description: "Its value."
                              type: "string"
                          required:
                            - "name"
                            - "type"
                            - "value"
                          type: "object"
                        type: "array"
                      restored:
                        description: "Whether it was served when the App was backed up, and so is served again without a new proof."
                        type: "boolean"
                      served:
                        description: "Whether the edge leads it to the app."
                        type: "boolean"
                      source:
                        description: "Where its certificate is asked for: `platform`, `acme`, `cert-manager` or `secret`. Absent for the wildcard."
                        type: "string"
                      surplusAddresses:
                        description: "The addresses in that answer that are not the edge's, while others are."
                        items:
                          type: "string"
                        type: "array"
                      target:
                        description: "The name that a CNAME of it should have as its target."
                        type: "string"
                    required:
                      - "host"
                    type: "object"
                  type: "array"
                dryRun:
                  description: "The answer to the annotation `shpyrd.io/dry-run`."
                  properties:
                    build:
                      description: "Its last build."
                      format: "int64"
                      minimum: 0
                      type: "integer"
                    failed:
                      description: "Whether it has ended without one."
                      type: "boolean"
                    hint:
                      description: "What to change or to type."
                      type: "string"
                    message:
                      description: "What it waits for, or why it has failed, as a message for people."
                      type: "string"
                    reason:
                      description: "What it waits for, or why it has failed, in one word."
                      type: "string"
                    rehearsal:
                      description: "Its rehearsal, which has the result."
                      format: "int64"
                      minimum: 0
                      type: "integer"
                    request:
                      description: "Names the request."
                      type: "string"
                    subject:
                      description: "What that message is about."
                      properties:
                        addon:
                          description: "The kind and name of the add-on that a release waits for."
                          type: "string"
                        build:
                          description: "The build that is in progress or has failed."
                          format: "int64"
                          minimum: 0
                          type: "integer"
                        detail:
                          description: "What delays the step, for people."
                          type: "string"
                        host:
                          description: "The host that the app cannot have."
                          type: "string"
                        kind:
                          description: "The kind of the object that the API server refuses."
                          type: "string"
                        probe:
                          description: "A result of a health check that gets a hint or a warning."
                          enum:
                            - "ClosedPort"
                            - "Redirect"
                          type: "string"
                        process:
                          description: "The process type that `detail` describes."
                          type: "string"
                        rehearsal:
                          description: "The rehearsal that is in progress."
                          format: "int64"
                          minimum: 0
                          type: "integer"
                        release:
                          description: "The release that is rehearsed, runs its release command, or has failed."
                          format: "int64"
                          minimum: 0
                          type: "integer"
                      type: "object"
                  required:
                    - "request"
                  type: "object"
                epoch:
                  description: "Rises with each change of `targetRelease`, and with each `prestart`. A workload is never written by a lower one."
                  format: "int64"
                  minimum: 0
                  type: "integer"
                exits:
                  items:
                    description: "One exit of an instance."
                    properties:
                      at:
                        description: "When it exited."
                        format: "date-time"
                        type: "string"
                      exitCode:
                        description: "The exit code."
                        format: "int32"
                        type: "integer"
                      memoryLimit:
                        description: "The instance's memory limit, if it ran out of memory."
                        type: "string"
                      message:
                        description: "The cause for people, such as `exited with code 3`."
                        type: "string"
                      pod:
                        description: "The instance's pod."
                        type: "string"
                      process:
                        description: "The instance's process type."
                        type: "string"
                      reason:
                        description: "Kubernetes' reason, such as `OOMKilled`, `Evicted`, `Error` or `Completed`."
                        type: "string"
                      release:
                        description: "The release that the instance ran."
                        format: "int64"
                        minimum: 0
                        type: "integer"
                      signal:
                        description: "The signal that the exit code stands for, such as `SIGSEGV`."
                        type: "string"
                      temporarySize:
                        description: "The instance's limit for temporary files, if it was stopped for exceeding that."
                        type: "string"
                    required:
                      - "at"
                      - "exitCode"
                      - "message"
                      - "pod"
                      - "process"
                      - "reason"
                    type: "object"
                  type: "array"
                failure:
                  description: "The last release that failed."
                  properties:
                    at:
                      description: "When."
                      format: "date-time"
                      type: "string"
                    hint:
                      description: "What to change or to type."
                      type: "string"
                    logTail:
                      description: "The last lines of the container that failed, without the values of config vars."
                      type: "string"
                    message:
                      description: "Why, for people."
                      type: "string"
                    reason:
                      description: "Why, in one word."
                      type: "string"
                    release:
                      description: "Its release."
                      format: "int64"
                      minimum: 0
                      type: "integer"
                    returned:
                      description: "Whether it had begun to roll, and was taken back."
                      type: "boolean"
                  required:
                    - "message"
                    - "reason"
                    - "release"
                  type: "object"
                hint:
                  description: "What to do about instances of the live release that fail, or about new ones that do not open their port."
                  type: "string"
                image:
                  description: "What `spec.image` was resolved to."
                  properties:
                    basis:
                      description: "A hash of the request."
                      type: "string"
                    image:
                      description: "The image."
                      properties:
                        architectures:
                          description: "What it runs on."
                          items:
                            type: "string"
                          type: "array"
                        config:
                          description: "What else it says about running it. Without this, its commands run as they stand."
                          properties:
                            buildpacks:
                              description: "Whether buildpacks made it."
                              type: "boolean"
                            cmd:
                              description: "Its `CMD`."
                              items:
                                type: "string"
                              type: "array"
                            defaultProcess:
                              description: "The one that they mark as the default."
                              type: "string"
                            entrypoint:
                              description: "Its `ENTRYPOINT`."
                              items:
                                type: "string"
                              type: "array"
                            exposed:
                              description: "The TCP ports of `EXPOSE`, the lowest first."
                              items:
                                format: "int32"
                                type: "integer"
                              type: "array"
                            gid:
                              description: "That of its group."
                              format: "int64"
                              minimum: 0
                              type: "integer"
                            healthCheck:
                              description: "Its `HEALTHCHECK`."
                              properties:
                                command:
                                  description: "A command that exits with 0."
                                  items:
                                    type: "string"
                                  type: "array"
                                disabled:
                                  description: "Whether there is no check."
                                  type: "boolean"
                                gracePeriod:
                                  description: "How long it may take to start. Default: `rollout.deadline`, or what the image's `HEALTHCHECK` allows."
                                  pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                  type: "string"
                                host:
                                  description: "The host that `path` is asked for, with the headers that the edge sends. Default: for `web` the app's own."
                                  type: "string"
                                interval:
                                  description: "The time between two checks. Default: `10s`."
                                  pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                  type: "string"
                                path:
                                  description: "A path that is requested with `GET` on its port."
                                  type: "string"
                                shutdownDelay:
                                  description: "How long an instance with a port serves on before SIGTERM. Default: `5s`."
                                  pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                  type: "string"
                                tcp:
                                  description: "Whether the check is a TCP connection to its port."
                                  type: "boolean"
                                timeout:
                                  description: "How long a check may take. Default: `5s`."
                                  pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                  type: "string"
                              type: "object"
                            home:
                              description: "The home of a named user, unless the image sets `HOME`. For root, the `HOME` that it sets."
                              type: "string"
                            offered:
                              description: "The process types that buildpacks offer, and that no Procfile names."
                              items:
                                type: "string"
                              type: "array"
                            port:
                              description: "Its `ENV PORT`."
                              format: "int32"
                              type: "integer"
                            setsForwardedAllowIps:
                              description: "Whether its `ENV` sets `FORWARDED_ALLOW_IPS`."
                              type: "boolean"
                            uid:
                              description: "The number of its `USER`, if it has one that is known."
                              format: "int64"
                              minimum: 0
                              type: "integer"
                            volumes:
                              description: "The folders of `VOLUME`, without the system's own, such as `/run`."
                              items:
                                type: "string"
                              type: "array"
                          type: "object"
                        declared:
                          description: "How its source closes the app, if it does."
                          properties:
                            access:
                              description: "Who may open an app."
                              enum:
                                - "public"
                                - "authenticated"
                                - "identified"
                              type: "string"
                            exposure:
                              description: "From where an app is reached."
                              enum:
                                - "external"
                                - "internal"
                              type: "string"
                            file:
                              description: "Its path in the source."
                              type: "string"
                          required:
                            - "file"
                          type: "object"
                        processes:
                          additionalProperties:
                            items:
                              type: "string"
                            type: "array"
                          description: "Process types and their commands. An empty command is the image's own."
                          type: "object"
                        reference:
                          description: "Its name and digest."
                          type: "string"
                        user:
                          description: "Its `USER`."
                          type: "string"
                      required:
                        - "reference"
                      type: "object"
                  required:
                    - "basis"
                    - "image"
                  type: "object"
                latestBuild:
                  description: "The number of the last build that may lead to a release. One of `app rehearse` may have a higher one."
                  format: "int64"
                  minimum: 0
                  type: "integer"
                latestRehearsal:
                  description: "The highest number that a rehearsal has had."
                  format: "int64"
                  minimum: 0
                  type: "integer"
                latestRelease:
                  description: "The highest number that a release has had."
                  format: "int64"
                  minimum: 0
                  type: "integer"
                liveAt:
                  description: "When it became live. Absent if that was under an earlier version of the platform."
                  format: "date-time"
                  type: "string"
                liveRelease:
                  description: "The last release that was rolled out in full."
                  format: "int64"
                  minimum: 0
                  type: "integer"
                observedGeneration:
                  description: "The generation that this status describes."
                  format: "int64"
                  type: "integer"
                observedRehearse:
                  description: "The last value of the annotation `shpyrd.io/rehearse` that a release has answered."
                  type: "string"
                observedRequest:
                  description: "The annotation `shpyrd.io/request` that it describes."
                  type: "string"
                paths:
                  description: "The paths of its hosts that lead to other processes."
                  items:
                    description: "What became of a path of the live release."
                    properties:
                      message:
                        description: "Why it has no route."
                        type: "string"
                      path:
                        description: "The prefix."
                        type: "string"
                      process:
                        description: "The process type that it leads to."
                        type: "string"
                      strip:
                        description: "Whether the process gets requests without the prefix."
                        type: "boolean"
                      url:
                        description: "Where it is reached. Absent while it has no route."
                        type: "string"
                    required:
                      - "path"
                      - "process"
                    type: "object"
                  type: "array"
                pendingImages:
                  description: "What the images of processes were resolved to, until the next release has them."
                  items:
                    description: "An image reference and what it named."
                    properties:
                      basis:
                        description: "A hash of the request."
                        type: "string"
                      image:
                        description: "The image."
                        properties:
                          architectures:
                            description: "What it runs on."
                            items:
                              type: "string"
                            type: "array"
                          config:
                            description: "What else it says about running it. Without this, its commands run as they stand."
                            properties:
                              buildpacks:
                                description: "Whether buildpacks made it."
                                type: "boolean"
                              cmd:
                                description: "Its `CMD`."
                                items:
                                  type: "string"
                                type: "array"
                              defaultProcess:
                                description: "The one that they mark as the default."
                                type: "string"
                              entrypoint:
                                description: "Its `ENTRYPOINT`."
                                items:
                                  type: "string"
                                type: "array"
                              exposed:
                                description: "The TCP ports of `EXPOSE`, the lowest first."
                                items:
                                  format: "int32"
                                  type: "integer"
                                type: "array"
                              gid:
                                description: "That of its group."
                                format: "int64"
                                minimum: 0
                                type: "integer"
                              healthCheck:
                                description: "Its `HEALTHCHECK`."
                                properties:
                                  command:
                                    description: "A command that exits with 0."
                                    items:
                                      type: "string"
                                    type: "array"
                                  disabled:
                                    description: "Whether there is no check."
                                    type: "boolean"
                                  gracePeriod:
                                    description: "How long it may take to start. Default: `rollout.deadline`, or what the image's `HEALTHCHECK` allows."
                                    pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                    type: "string"
                                  host:
                                    description: "The host that `path` is asked for, with the headers that the edge sends. Default: for `web` the app's own."
                                    type: "string"
                                  interval:
                                    description: "The time between two checks. Default: `10s`."
                                    pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                    type: "string"
                                  path:
                                    description: "A path that is requested with `GET` on its port."
                                    type: "string"
                                  shutdownDelay:
                                    description: "How long an instance with a port serves on before SIGTERM. Default: `5s`."
                                    pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                    type: "string"
                                  tcp:
                                    description: "Whether the check is a TCP connection to its port."
                                    type: "boolean"
                                  timeout:
                                    description: "How long a check may take. Default: `5s`."
                                    pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                    type: "string"
                                type: "object"
                              home:
                                description: "The home of a named user, unless the image sets `HOME`. For root, the `HOME` that it sets."
                                type: "string"
                              offered:
                                description: "The process types that buildpacks offer, and that no Procfile names."
                                items:
                                  type: "string"
                                type: "array"
                              port:
                                description: "Its `ENV PORT`."
                                format: "int32"
                                type: "integer"
                              setsForwardedAllowIps:
                                description: "Whether its `ENV` sets `FORWARDED_ALLOW_IPS`."
                                type: "boolean"
                              uid:
                                description: "The number of its `USER`, if it has one that is known."
                                format: "int64"
                                minimum: 0
                                type: "integer"
                              volumes:
                                description: "The folders of `VOLUME`, without the system's own, such as `/run`."
                                items:
                                  type: "string"
                                type: "array"
                            type: "object"
                          declared:
                            description: "How its source closes the app, if it does."
                            properties:
                              access:
                                description: "Who may open an app."
                                enum:
                                  - "public"
                                  - "authenticated"
                                  - "identified"
                                type: "string"
                              exposure:
                                description: "From where an app is reached."
                                enum:
                                  - "external"
                                  - "internal"
                                type: "string"
                              file:
                                description: "Its path in the source."
                                type: "string"
                            required:
                              - "file"
                            type: "object"
                          processes:
                            additionalProperties:
                              items:
                                type: "string"
                              type: "array"
                            description: "Process types and their commands. An empty command is the image's own."
                            type: "object"
                          reference:
                            description: "Its name and digest."
                            type: "string"
                          user:
                            description: "Its `USER`."
                            type: "string"
                        required:
                          - "reference"
                        type: "object"
                    required:
                      - "basis"
                      - "image"
                    type: "object"
                  type: "array"
                phase:
                  description: "An App in one word."
                  enum:
                    - "Pending"
                    - "Building"
                    - "Releasing"
                    - "Deploying"
                    - "Running"
                    - "Sleeping"
                    - "Failed"
                  type: "string"
                ports:
                  description: "Its public TCP and UDP ports."
                  items:
                    description: "What became of a public port."
                    properties:
                      address:
                        description: "Where clients connect. Absent while it is not open."
                        type: "string"
                      message:
                        description: "Why it is not open, and what to do."
                        type: "string"
                      port:
                        description: "The port, such as `1883` or `53/udp`."
                        type: "string"
                      process:
                        description: "The process type that it leads to."
                        type: "string"
                    required:
                      - "port"
                      - "process"
                    type: "object"
                  type: "array"
                prestart:
                  description: "The next release of a stack, while the services that its release command needs are made of it already."
                  properties:
                    release:
                      description: "Their release."
                      format: "int64"
                      minimum: 0
                      type: "integer"
                    since:
                      description: "When they began to start."
                      format: "date-time"
                      type: "string"
                  required:
                    - "release"
                    - "since"
                  type: "object"
                previews:
                  description: "Its previews, and the pull requests that have none."
                  properties:
                    problem:
                      description: "Why none is made or removed at present."
                      type: "string"
                    repository:
                      description: "The repository that the requests are of."
                      type: "string"
                    requests:
                      description: "The open pull requests, by number. Of very many, those with a preview and those that changed last."
                      items:
                        description: "A pull request. Its author has chosen its title and its branch."
                        properties:
                          announced:
                            description: "Whether it gets a comment."
                            type: "boolean"
                          app:
                            description: "The project of its preview, while there is one."
                            type: "string"
                          author:
                            description: "Who has opened it."
                            type: "string"
                          branch:
                            description: "Its branch."
                            type: "string"
                          fromFork:
                            description: "Whether that is of another repository, and so needs an approval."
                            type: "boolean"
                          head:
                            description: "Its newest commit."
                            type: "string"
                          message:
                            description: "What is in the way."
                            type: "string"
                          number:
                            description: "Its number."
                            format: "int64"
                            minimum: 0
                            type: "integer"
                          since:
                            description: "When that commit was first seen, or was approved. The age of the preview counts from then."
                            format: "date-time"
                            type: "string"
                          state:
                            description: "Whether it has a preview, or why not."
                            enum:
                              - "Active"
                              - "WaitingForApproval"
                              - "WaitingForRoom"
                              - "Expired"
                              - "Unchanged"
                              - "Blocked"
                              - "Closed"
                            type: "string"
                          title:
                            description: "Its title."
                            type: "string"
                          url:
                            description: "Its page."
                            type: "string"
                        required:
                          - "number"
                          - "state"
                        type: "object"
                      type: "array"
                  type: "object"
                processes:
                  additionalProperties:
                    description: "The instances of a process type."
                    properties:
                      desired:
                        description: "How many should run."
                        format: "int32"
                        type: "integer"
                      failing:
                        description: "How many cannot start."
                        format: "int32"
                        type: "integer"
                      keptRelease:
                        description: "The later release whose image it runs instead of that of `targetRelease`, because it writes to a volume."
                        format: "int64"
                        minimum: 0
                        type: "integer"
                      ready:
                        description: "How many are ready."
                        format: "int32"
                        type: "integer"
                      reason:
                        description: "Why."
                        type: "string"
                      schedule:
                        description: "Its runs, if it has a schedule."
                        properties:
                          cron:
                            description: "Its expression."
                            type: "string"
                          last:
                            description: "The last run that has ended."
                            properties:
                              endedAt:
                                description: "When it ended."
                                format: "date-time"
                                type: "string"
                              exitCode:
                                description: "The code with which its command ended, if that is known."
                                format: "int32"
                                type: "integer"
                              manual:
                                default: false
                                description: "Whether somebody started it by name."
                                type: "boolean"
                              message:
                                description: "How it ended, for people, such as `failed with exit code 3`."
                                type: "string"
                              name:
                                description: "The name of its Job."
                                type: "string"
                              notStarted:
                                description: "Why the command of a run never ran."
                                enum:
                                  - "StartError"
                                  - "Unscheduled"
                                type: "string"
                              release:
                                description: "The release that it runs."
                                format: "int64"
                                minimum: 0
                                type: "integer"
                              result:
                                description: "How a run ended."
                                enum:
                                  - "Succeeded"
                                  - "Failed"
                                  - "TimedOut"
                                  - "Stopped"
                                  - "Replaced"
                                type: "string"
                              startedAt:
                                description: "When it began."
                                format: "date-time"
                                type: "string"
                            required:
                              - "name"
                            type: "object"
                          lastSkippedAt:
                            description: "When the last run that was skipped was due."
                            format: "date-time"
                            type: "string"
                          lastSucceededAt:
                            description: "When a run last succeeded."
                            format: "date-time"
                            type: "string"
                          nextAt:
                            description: "When the next run is due."
                            format: "date-time"
                            type: "string"
                          paused:
                            description: "Whether the schedule is paused, so that only `app schedules run` starts a run."
                            type: "boolean"
                          running:
                            description: "The run that is under way."
                            properties:
                              endedAt:
                                description: "When it ended."
                                format: "date-time"
                                type: "string"
                              exitCode:
                                description: "The code with which its command ended, if that is known."
                                format: "int32"
                                type: "integer"
                              manual:
                                default: false
                                description: "Whether somebody started it by name."
                                type: "boolean"
                              message:
                                description: "How it ended, for people, such as `failed with exit code 3`."
                                type: "string"
                              name:
                                description: "The name of its Job."
                                type: "string"
                              notStarted:
                                description: "Why the command of a run never ran."
                                enum:
                                  - "StartError"
                                  - "Unscheduled"
                                type: "string"
                              release:
                                description: "The release that it runs."
                                format: "int64"
                                minimum: 0
                                type: "integer"
                              result:
                                description: "How a run ended."
                                enum:
                                  - "Succeeded"
                                  - "Failed"
                                  - "TimedOut"
                                  - "Stopped"
                                  - "Replaced"
                                type: "string"
                              startedAt:
                                description: "When it began."
                                format: "date-time"
                                type: "string"
                            required:
                              - "name"
                            type: "object"
                          since:
                            description: "From when its runs are recorded."
                            format: "date-time"
                            type: "string"
                          skipped:
                            default: 0
                            description: "How many runs were skipped since one last began on time, or began later and succeeded."
                            format: "int64"
                            minimum: 0
                            type: "integer"
                          timeZone:
                            description: "The zone of that expression."
                            type: "string"
                          timeout:
                            description: "How long a run may take. Absent if there is no limit."
                            type: "string"
                        required:
                          - "cron"
                          - "timeZone"
                        type: "object"
                      updated:
                        description: "How many of `targetRelease` are ready."
                        format: "int32"
                        type: "integer"
                      waitingFor:
                        description: "The process types that must be ready or have finished before it starts."
                        items:
                          type: "string"
                        type: "array"
                    type: "object"
                  description: "By process type."
                  type: "object"
                projectId:
                  description: "Names the project's repository and cache."
                  type: "string"
                rehearsal:
                  description: "The rehearsal of the last release that had one."
                  properties:
                    acceptedBy:
                      description: "Who has accepted it, if it is held."
                      type: "string"
                    number:
                      description: "The rehearsal's number."
                      format: "int64"
                      minimum: 0
                      type: "integer"
                    phase:
                      description: "The rehearsal in one word."
                      enum:
                        - "Pending"
                        - "Running"
                        - "Passed"
                        - "Held"
                        - "Failed"
                      type: "string"
                    release:
                      description: "The release's."
                      format: "int64"
                      minimum: 0
                      type: "integer"
                    reviewUrl:
                      description: "The dashboard's page on which a person accepts or rejects the release, while it is held."
                      type: "string"
                  required:
                    - "number"
                    - "phase"
                    - "release"
                  type: "object"
                requests:
                  description: "The results of the last 20 requests that have ended, the newest first."
                  items:
                    description: "How a request has ended."
                    properties:
                      instances:
                        additionalProperties:
                          format: "int32"
                          type: "integer"
                        description: "How many instances each process type was to have, without the types whose instances could not start."
                        type: "object"
                      latestBuild:
                        description: "The App's latest build at that time."
                        format: "int64"
                        minimum: 0
                        type: "integer"
                      latestRelease:
                        description: "Its latest release."
                        format: "int64"
                        minimum: 0
                        type: "integer"
                      message:
                        description: "Why it has failed, as a message for people."
                        type: "string"
                      reason:
                        description: "Why it has failed, in one word. Absent if it has succeeded."
                        type: "string"
                      request:
                        description: "The annotation `shpyrd.io/request`."
                        type: "string"
                    required:
                      - "request"
                    type: "object"
                  type: "array"
                restored:
                  description: "Present from a restore until the app may run again."
                  properties:
                    build:
                      description: "The build that makes that image again."
                      format: "int64"
                      minimum: 0
                      type: "integer"
                    request:
                      description: "A hash of the App's request for an image, from when the image of the live release was found to be gone."
                      type: "string"
                  type: "object"
                returnedTo:
                  description: "The release whose settings the App has got since its latest release, after a failed change or a rollback."
                  format: "int64"
                  minimum: 0
                  type: "integer"
                rollback:
                  description: "The answer to the annotation `shpyrd.io/rollback-to`."
                  properties:
                    refusal:
                      description: "Why it made no release."
                      type: "string"
                    request:
                      description: "The annotation's value."
                      type: "string"
                  required:
                    - "request"
                  type: "object"
                rollingSince:
                  description: "When `targetRelease` began to roll. Absent when it is live, or held."
                  format: "date-time"
                  type: "string"
                sites:
                  additionalProperties:
                    description: "What became of a site."
                    properties:
                      access:
                        description: "Who may open it."
                        enum:
                          - "public"
                          - "authenticated"
                          - "identified"
                        type: "string"
                      message:
                        description: "Why it has no route, or lacks one of its hosts."
                        type: "string"
                      url:
                        description: "Where it is reached. Absent while it has no route."
                        type: "string"
                    required:
                      - "access"
                    type: "object"
                  description: "Its sites, by name."
                  type: "object"
                startedJob:
                  description: "The UID of the one Job that may run that command."
                  type: "string"
                startedRelease:
                  description: "The last release whose release command was started."
                  format: "int64"
                  minimum: 0
                  type: "integer"
                subject:
                  description: "What `Ready` is about. Programs read this, and never the condition's message."
                  properties:
                    addon:
                      description: "The kind and name of the add-on that a release waits for."
                      type: "string"
                    build:
                      description: "The build that is in progress or has failed."
                      format: "int64"
                      minimum: 0
                      type: "integer"
                    detail:
                      description: "What delays the step, for people."
                      type: "string"
                    host:
                      description: "The host that the app cannot have."
                      type: "string"
                    kind:
                      description: "The kind of the object that the API server refuses."
                      type: "string"
                    probe:
                      description: "A result of a health check that gets a hint or a warning."
                      enum:
                        - "ClosedPort"
                        - "Redirect"
                      type: "string"
                    process:
                      description: "The process type that `detail` describes."
                      type: "string"
                    rehearsal:
                      description: "The rehearsal that is in progress."
                      format: "int64"
                      minimum: 0
                      type: "integer"
                    release:
                      description: "The release that is rehearsed, runs its release command, or has failed."
                      format: "int64"
                      minimum: 0
                      type: "integer"
                  type: "object"
                targetRelease:
                  description: "The release that the workloads are made of."
                  format: "int64"
                  minimum: 0
                  type: "integer"
                update:
                  description: "The last update of its images, by `app update` or by the schedule."
                  properties:
                    message:
                      description: "Its result, for people. In the stage `Rolling`, why a failure would not return the data."
                      type: "string"
                    release:
                      description: "The release with the new images. Absent if the update was skipped."
                      format: "int64"
                      minimum: 0
                      type: "integer"
                    scheduled:
                      description: "Whether the schedule has started it."
                      type: "boolean"
                    since:
                      description: "When it reached that stage."
                      format: "date-time"
                      type: "string"
                    stage:
                      description: "How far it is."
                      enum:
                        - "Preparing"
                        - "Stopped"
                        - "Starting"
                        - "Rolling"
                        - "Returning"
                        - "Live"
                        - "Returned"
                        - "Failed"
                        - "Skipped"
                      type: "string"
                  required:
                    - "since"
                    - "stage"
                  type: "object"
                url:
                  description: "Where `web` is reached."
                  type: "string"
              type: "object"
              default:
                observedGeneration: -1
          required:
            - "spec"
          title: "App"
          type: "object"
      served: true
      storage: true
      subresources:
        status: {}
---
apiVersion: "apiextensions.k8s.io/v1"
kind: "CustomResourceDefinition"
metadata:
  name: "volumes.shpyrd.io"
spec:
  group: "shpyrd.io"
  names:
    kind: "Volume"
    plural: "volumes"
    singular: "volume"
  scope: "Namespaced"
  versions:
    - additionalPrinterColumns:
        - jsonPath: ".status.phase"
          name: "Phase"
          type: "string"
        - jsonPath: ".spec.size"
          name: "Size"
          type: "string"
        - jsonPath: ".metadata.creationTimestamp"
          name: "Age"
          type: "date"
      name: "v1alpha1"
      schema:
        openAPIV3Schema:
          description: "A disk of a project."
          properties:
            spec:
              description: "A disk of a project."
              properties:
                accessMode:
                  description: "With `ReadWriteOnce`, the default, a process that mounts it has one instance."
                  enum:
                    - "ReadWriteOnce"
                    - "ReadWriteMany"
                  type: "string"
                backups:
                  description: "Its backups."
                  properties:
                    enabled:
                      description: "With `false`, one is taken only on request, and nothing warns of that. Default: `true`."
                      type: "boolean"
                    retention:
                      description: "How long they are kept, from the newest back, in `h`, `d` or `w`. Three verified ones stay. Default: `14d`."
                      type: "string"
                    schedule:
                      description: "A cron expression in UTC. Default: daily, at a fixed minute between 02:00 and 03:00."
                      type: "string"
                  type: "object"
                deletionPolicy:
                  description: "What happens to its data when it is deleted. Default: `Retain`."
                  enum:
                    - "Retain"
                    - "Delete"
                  type: "string"
                fromSnapshot:
                  description: "A VolumeSnapshot to begin from."
                  type: "string"
                recovery:
                  description: "What it begins from."
                  properties:
                    backup:
                      description: "One of its backups. Default: the newest."
                      type: "string"
                    from:
                      description: "An object of the same kind in this project. It may have been deleted."
                      type: "string"
                      maxLength: 63
                    targetTime:
                      description: "No backup that is later than this is taken."
                      type: "string"
                  required:
                    - "from"
                  type: "object"
                size:
                  description: "Its size, such as `5Gi`. It can grow, and never shrinks."
                  type: "string"
                  maxLength: 32
                  x-kubernetes-validations:
                    - message: "expected a size of at least 1Mi, such as 5Gi"
                      rule: "isQuantity(self) && quantity(self).isGreaterThan(quantity('1000000'))"
                storageClass:
                  description: "Its StorageClass. Default: the cluster's."
                  type: "string"
              required:
                - "size"
              type: "object"
              x-kubernetes-validations:
                - message: "storageClass cannot be changed: create a new volume"
                  rule: "has(self.storageClass) ? has(oldSelf.storageClass) && self.storageClass == oldSelf.storageClass : !has(oldSelf.storageClass)"
                - message: "accessMode cannot be changed: create a new volume"
                  rule: "has(self.accessMode) ? has(oldSelf.accessMode) && self.accessMode == oldSelf.accessMode : !has(oldSelf.accessMode)"
                - message: "fromSnapshot cannot be changed: create a new volume"
                  rule: "has(self.fromSnapshot) ? has(oldSelf.fromSnapshot) && self.fromSnapshot == oldSelf.fromSnapshot : !has(oldSelf.fromSnapshot)"
            status:
              description: "The state of a volume."
              properties:
                backups:
                  description: "Its newest backups, the newest first."
                  items:
                    description: "One backup."
                    properties:
                      bytes:
                        description: "Its size in the backup location."
                        format: "int64"
                        type: "integer"
                      endedAt:
                        description: "When it ended."
                        format: "date-time"
                        type: "string"
                      message:
                        description: "What was verified, or why it failed."
                        type: "string"
                      name:
                        description: "What `recovery.backup` takes."
                        type: "string"
                      ofDeleted:
                        description: "Whether it belongs to a deleted volume or add-on that had the same name. Only the API sets it."
                        type: "boolean"
                      phase:
                        description: "`Running`, `Proved`, `Unproved` or `Failed`."
                        type: "string"
                      request:
                        description: "The value of the annotation `shpyrd.io/backup-at` that asked for it."
                        type: "string"
                      startedAt:
                        description: "When it was begun."
                        format: "date-time"
                        type: "string"
                    required:
                      - "name"
                      - "phase"
                    type: "object"
                  type: "array"
                conditions:
                  description: "`Ready`, and those of its backups."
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
                lastGoodBackup:
                  description: "When the newest verified backup was begun."
                  format: "date-time"
                  type: "string"
                mountedBy:
                  description: "Process types that mount it."
                  items:
                    type: "string"
                  type: "array"
                observedBackupRequest:
                  description: "The last value of the annotation `shpyrd.io/backup-at` for which a backup was begun."
                  type: "string"
                observedGeneration:
                  description: "The generation that this status describes."
                  format: "int64"
                  type: "integer"
                phase:
                  description: "A volume in one word."
                  enum:
                    - "Pending"
                    - "Bound"
                    - "Restoring"
                    - "Failed"
                  type: "string"
              type: "object"
              default:
                observedGeneration: -1
          required:
            - "spec"
          title: "Volume"
          type: "object"
          x-kubernetes-validations:
            - message: "the name must have at most 59 characters"
              rule: "size(self.metadata.name) <= 59"
            - message: "a volume cannot shrink"
              rule: "!isQuantity(self.spec.size) || !quantity(self.spec.size).isLessThan(quantity(oldSelf.spec.size)) || has(oldSelf.status) && has(oldSelf.status.phase) && oldSelf.status.phase == 'Failed'"
            - message: "recovery cannot be added or changed, or removed during a restore: restore under a new name"
              rule: "has(self.spec.recovery) ? self.spec.recovery.from == self.metadata.name || has(oldSelf.spec.recovery) && self.spec.recovery == oldSelf.spec.recovery : !has(oldSelf.spec.recovery) || has(oldSelf.status) && has(oldSelf.status.phase) && oldSelf.status.phase != 'Restoring'"
      served: true
      storage: true
      subresources:
        status: {}
---
apiVersion: "apiextensions.k8s.io/v1"
kind: "CustomResourceDefinition"
metadata:
  name: "builds.shpyrd.io"
spec:
  group: "shpyrd.io"
  names:
    kind: "Build"
    plural: "builds"
    singular: "build"
  scope: "Namespaced"
  versions:
    - additionalPrinterColumns:
        - jsonPath: ".status.phase"
          name: "Phase"
          type: "string"
        - jsonPath: ".spec.revision"
          name: "Revision"
          type: "string"
        - jsonPath: ".status.cachedSteps"
          name: "Cached"
          type: "integer"
        - jsonPath: ".metadata.creationTimestamp"
          name: "Age"
          type: "date"
      name: "v1alpha1"
      schema:
        openAPIV3Schema:
          description: "One source, built once. The controller makes it, and it cannot change."
          properties:
            spec:
              description: "One source, built once. The controller makes it, and it cannot change."
              properties:
                app:
                  description: "Its App."
                  type: "string"
                automatic:
                  description: "Whether a new commit started it, and no person."
                  type: "boolean"
                basis:
                  description: "A hash of the request that it answers."
                  type: "string"
                number:
                  description: "Its number in that App."
                  format: "int64"
                  minimum: 0
                  type: "integer"
                processes:
                  description: "The images of the process types that have their own build."
                  properties:
                    images:
                      description: "One entry for each image."
                      items:
                        description: "One image to build."
                        properties:
                          build:
                            description: "How it is built."
                            properties:
                              arch:
                                description: "The architectures to build for, as one image. Default: those of the nodes."
                                items:
                                  type: "string"
                                type: "array"
                              builder:
                                description: "The builder image of buildpacks or of `strategy: static`, or the frontend's image by digest."
                                type: "string"
                              buildpacks:
                                description: "The builder's buildpacks that run, in this order. Default: those of `project.toml`, else those that it detects."
                                items:
                                  type: "string"
                                type: "array"
                              context:
                                description: "The folder to build, from the app's folder, such as `frontend` or `..`. Default: the app's folder."
                                type: "string"
                              dockerfile:
                                description: "The Dockerfile, or the frontend's plan file. Default: `Dockerfile`."
                                type: "string"
                              dockerfileInline:
                                description: "The text of a Dockerfile, up to 32 KiB, which is built instead of a file."
                                type: "string"
                              env:
                                description: "Build arguments, or the environment of buildpacks and of a static site's build."
                                items:
                                  description: "An environment variable."
                                  properties:
                                    name:
                                      description: "Its name."
                                      type: "string"
                                    value:
                                      description: "Its value."
                                      type: "string"
                                  required:
                                    - "name"
                                  type: "object"
                                type: "array"
                              root:
                                description: "Whether the image runs as root. Default: only if it names root, or names no user and exposes a port below 1024."
                                type: "boolean"
                              secrets:
                                description: "Config vars that the build may mount as secrets."
                                items:
                                  type: "string"
                                type: "array"
                              static:
                                description: "How a static site is built and served. With `strategy: auto`, this key says that the source is one."
                                properties:
                                  command:
                                    description: "The shell command that builds the site, or `none`. Default: the script `build` of `package.json`, if any."
                                    type: "string"
                                  fallback:
                                    description: "The page in that folder for paths without a file, or `none`. Default: `index.html` in a single-page app."
                                    type: "string"
                                  folder:
                                    description: "The folder to serve. Default: the framework's, such as `dist`, or the one with `index.html`."
                                    type: "string"
                                type: "object"
                              strategy:
                                description: "What turns a source into an image."
                                enum:
                                  - "auto"
                                  - "dockerfile"
                                  - "frontend"
                                  - "buildpacks"
                                  - "static"
                                type: "string"
                              target:
                                description: "The stage to build."
                                type: "string"
                              timeout:
                                description: "How long a build may take. Default: `30m`."
                                pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                type: "string"
                            type: "object"
                          processes:
                            description: "The process types that run it. The first names it."
                            items:
                              type: "string"
                            type: "array"
                        required:
                          - "build"
                          - "processes"
                        type: "object"
                      type: "array"
                    skipsAppImage:
                      description: "Whether the app's own image is not built, because no process type runs it."
                      type: "boolean"
                  type: "object"
                pullSecret:
                  description: "The Secret for base images."
                  type: "string"
                reusable:
                  additionalProperties:
                    type: "string"
                  description: "The digests of such images of earlier builds, by the hash of their inputs."
                  type: "object"
                revision:
                  description: "The commit of a Git source, or the `ref` of an archive."
                  type: "string"
                settings:
                  description: "How. `arch` is resolved."
                  properties:
                    arch:
                      description: "The architectures to build for, as one image. Default: those of the nodes."
                      items:
                        type: "string"
                      type: "array"
                    builder:
                      description: "The builder image of buildpacks or of `strategy: static`, or the frontend's image by digest."
                      type: "string"
                    buildpacks:
                      description: "The builder's buildpacks that run, in this order. Default: those of `project.toml`, else those that it detects."
                      items:
                        type: "string"
                      type: "array"
                    dockerfile:
                      description: "The Dockerfile, or the frontend's plan file. Default: `Dockerfile`."
                      type: "string"
                    dockerfileInline:
                      description: "The text of a Dockerfile, up to 32 KiB, which is built instead of a file."
                      type: "string"
                    env:
                      description: "Build arguments, or the environment of buildpacks and of a static site's build."
                      items:
                        description: "An environment variable."
                        properties:
                          name:
                            description: "Its name."
                            type: "string"
                          value:
                            description: "Its value."
                            type: "string"
                        required:
                          - "name"
                        type: "object"
                      type: "array"
                    root:
                      description: "Whether the image runs as root. Default: only if it names root, or names no user and exposes a port below 1024."
                      type: "boolean"
                    secrets:
                      description: "Config vars that the build may mount as secrets."
                      items:
                        type: "string"
                      type: "array"
                    static:
                      description: "How a static site is built and served. With `strategy: auto`, this key says that the source is one."
                      properties:
                        command:
                          description: "The shell command that builds the site, or `none`. Default: the script `build` of `package.json`, if any."
                          type: "string"
                        fallback:
                          description: "The page in that folder for paths without a file, or `none`. Default: `index.html` in a single-page app."
                          type: "string"
                        folder:
                          description: "The folder to serve. Default: the framework's, such as `dist`, or the one with `index.html`."
                          type: "string"
                      type: "object"
                    strategy:
                      description: "What turns a source into an image."
                      enum:
                        - "auto"
                        - "dockerfile"
                        - "frontend"
                        - "buildpacks"
                        - "static"
                      type: "string"
                    target:
                      description: "The stage to build."
                      type: "string"
                    timeout:
                      description: "How long a build may take. Default: `30m`."
                      pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                      type: "string"
                  type: "object"
                source:
                  description: "What is built."
                  properties:
                    appPath:
                      description: "The app's own folder inside of that one, with its Procfile and Dockerfile. Default: the same folder."
                      type: "string"
                    blob:
                      description: "An archive, as `app deploy` uploads it."
                      properties:
                        ref:
                          description: "The revision that it was made of."
                          type: "string"
                        sha256:
                          description: "Its SHA-256 in hex."
                          pattern: "^[0-9a-f]{64}$"
                          type: "string"
                        url:
                          description: "Where it is fetched. Default: the installation's source store."
                          type: "string"
                      required:
                        - "sha256"
                      type: "object"
                    git:
                      description: "A Git repository."
                      properties:
                        credentialsSecret:
                          description: "A Secret whose key `token` opens it."
                          type: "string"
                        revision:
                          description: "A branch, a tag or a whole commit hash. Default: `HEAD`."
                          type: "string"
                        url:
                          description: "Its `https` or `http` URL, without credentials."
                          type: "string"
                      required:
                        - "url"
                      type: "object"
                    subPath:
                      description: "The folder to build."
                      type: "string"
                  type: "object"
              required:
                - "app"
                - "basis"
                - "number"
                - "source"
              type: "object"
              x-kubernetes-validations:
                - message: "the spec cannot be changed: deploy again"
                  rule: "self == oldSelf"
            status:
              description: "The state of a build."
              properties:
                cachedSteps:
                  description: "How many came from the cache."
                  format: "int64"
                  minimum: 0
                  type: "integer"
                commit:
                  description: "The commit that was built, if the source is a Git repository or was pushed."
                  properties:
                    author:
                      description: "The author's name as the commit states it, up to 100 characters. It is not verified."
                      type: "string"
                    id:
                      description: "The commit's hash."
                      type: "string"
                    subject:
                      description: "The first line of the commit's message, up to 200 characters."
                      type: "string"
                  required:
                    - "author"
                    - "id"
                    - "subject"
                  type: "object"
                conditions:
                  description: "`Ready`."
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
                digest:
                  description: "The digest of `image`."
                  type: "string"
                endedAt:
                  description: "When it ended."
                  format: "date-time"
                  type: "string"
                failure:
                  description: "Why it failed."
                  properties:
                    cause:
                      description: "For people, with the fix where there is one."
                      type: "string"
                    line:
                      description: "Its line in the Dockerfile."
                      format: "int64"
                      minimum: 0
                      type: "integer"
                    reason:
                      description: "In one word."
                      type: "string"
                    step:
                      description: "The step that failed."
                      type: "string"
                  required:
                    - "cause"
                    - "reason"
                  type: "object"
                image:
                  description: "The app's image, with the Procfile's process types. If that is not built, the first of `images` stands for it."
                  properties:
                    architectures:
                      description: "What it runs on."
                      items:
                        type: "string"
                      type: "array"
                    config:
                      description: "What else it says about running it. Without this, its commands run as they stand."
                      properties:
                        buildpacks:
                          description: "Whether buildpacks made it."
                          type: "boolean"
                        cmd:
                          description: "Its `CMD`."
                          items:
                            type: "string"
                          type: "array"
                        defaultProcess:
                          description: "The one that they mark as the default."
                          type: "string"
                        entrypoint:
                          description: "Its `ENTRYPOINT`."
                          items:
                            type: "string"
                          type: "array"
                        exposed:
                          description: "The TCP ports of `EXPOSE`, the lowest first."
                          items:
                            format: "int32"
                            type: "integer"
                          type: "array"
                        gid:
                          description: "That of its group."
                          format: "int64"
                          minimum: 0
                          type: "integer"
                        healthCheck:
                          description: "Its `HEALTHCHECK`."
                          properties:
                            command:
                              description: "A command that exits with 0."
                              items:
                                type: "string"
                              type: "array"
                            disabled:
                              description: "Whether there is no check."
                              type: "boolean"
                            gracePeriod:
                              description: "How long it may take to start. Default: `rollout.deadline`, or what the image's `HEALTHCHECK` allows."
                              pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                              type: "string"
                            host:
                              description: "The host that `path` is asked for, with the headers that the edge sends. Default: for `web` the app's own."
                              type: "string"
                            interval:
                              description: "The time between two checks. Default: `10s`."
                              pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                              type: "string"
                            path:
                              description: "A path that is requested with `GET` on its port."
                              type: "string"
                            shutdownDelay:
                              description: "How long an instance with a port serves on before SIGTERM. Default: `5s`."
                              pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                              type: "string"
                            tcp:
                              description: "Whether the check is a TCP connection to its port."
                              type: "boolean"
                            timeout:
                              description: "How long a check may take. Default: `5s`."
                              pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                              type: "string"
                          type: "object"
                        home:
                          description: "The home of a named user, unless the image sets `HOME`. For root, the `HOME` that it sets."
                          type: "string"
                        offered:
                          description: "The process types that buildpacks offer, and that no Procfile names."
                          items:
                            type: "string"
                          type: "array"
                        port:
                          description: "Its `ENV PORT`."
                          format: "int32"
                          type: "integer"
                        setsForwardedAllowIps:
                          description: "Whether its `ENV` sets `FORWARDED_ALLOW_IPS`."
                          type: "boolean"
                        uid:
                          description: "The number of its `USER`, if it has one that is known."
                          format: "int64"
                          minimum: 0
                          type: "integer"
                        volumes:
                          description: "The folders of `VOLUME`, without the system's own, such as `/run`."
                          items:
                            type: "string"
                          type: "array"
                      type: "object"
                    declared:
                      description: "How its source closes the app, if it does."
                      properties:
                        access:
                          description: "Who may open an app."
                          enum:
                            - "public"
                            - "authenticated"
                            - "identified"
                          type: "string"
                        exposure:
                          description: "From where an app is reached."
                          enum:
                            - "external"
                            - "internal"
                          type: "string"
                        file:
                          description: "Its path in the source."
                          type: "string"
                      required:
                        - "file"
                      type: "object"
                    processes:
                      additionalProperties:
                        items:
                          type: "string"
                        type: "array"
                      description: "Process types and their commands. An empty command is the image's own."
                      type: "object"
                    reference:
                      description: "Its name and digest."
                      type: "string"
                    user:
                      description: "Its `USER`."
                      type: "string"
                  required:
                    - "reference"
                  type: "object"
                images:
                  description: "The images of the process types that have their own build."
                  items:
                    description: "One image that was built."
                    properties:
                      image:
                        description: "The image, by digest."
                        properties:
                          architectures:
                            description: "What it runs on."
                            items:
                              type: "string"
                            type: "array"
                          config:
                            description: "What else it says about running it. Without this, its commands run as they stand."
                            properties:
                              buildpacks:
                                description: "Whether buildpacks made it."
                                type: "boolean"
                              cmd:
                                description: "Its `CMD`."
                                items:
                                  type: "string"
                                type: "array"
                              defaultProcess:
                                description: "The one that they mark as the default."
                                type: "string"
                              entrypoint:
                                description: "Its `ENTRYPOINT`."
                                items:
                                  type: "string"
                                type: "array"
                              exposed:
                                description: "The TCP ports of `EXPOSE`, the lowest first."
                                items:
                                  format: "int32"
                                  type: "integer"
                                type: "array"
                              gid:
                                description: "That of its group."
                                format: "int64"
                                minimum: 0
                                type: "integer"
                              healthCheck:
                                description: "Its `HEALTHCHECK`."
                                properties:
                                  command:
                                    description: "A command that exits with 0."
                                    items:
                                      type: "string"
                                    type: "array"
                                  disabled:
                                    description: "Whether there is no check."
                                    type: "boolean"
                                  gracePeriod:
                                    description: "How long it may take to start. Default: `rollout.deadline`, or what the image's `HEALTHCHECK` allows."
                                    pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                    type: "string"
                                  host:
                                    description: "The host that `path` is asked for, with the headers that the edge sends. Default: for `web` the app's own."
                                    type: "string"
                                  interval:
                                    description: "The time between two checks. Default: `10s`."
                                    pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                    type: "string"
                                  path:
                                    description: "A path that is requested with `GET` on its port."
                                    type: "string"
                                  shutdownDelay:
                                    description: "How long an instance with a port serves on before SIGTERM. Default: `5s`."
                                    pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                    type: "string"
                                  tcp:
                                    description: "Whether the check is a TCP connection to its port."
                                    type: "boolean"
                                  timeout:
                                    description: "How long a check may take. Default: `5s`."
                                    pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                    type: "string"
                                type: "object"
                              home:
                                description: "The home of a named user, unless the image sets `HOME`. For root, the `HOME` that it sets."
                                type: "string"
                              offered:
                                description: "The process types that buildpacks offer, and that no Procfile names."
                                items:
                                  type: "string"
                                type: "array"
                              port:
                                description: "Its `ENV PORT`."
                                format: "int32"
                                type: "integer"
                              setsForwardedAllowIps:
                                description: "Whether its `ENV` sets `FORWARDED_ALLOW_IPS`."
                                type: "boolean"
                              uid:
                                description: "The number of its `USER`, if it has one that is known."
                                format: "int64"
                                minimum: 0
                                type: "integer"
                              volumes:
                                description: "The folders of `VOLUME`, without the system's own, such as `/run`."
                                items:
                                  type: "string"
                                type: "array"
                            type: "object"
                          declared:
                            description: "How its source closes the app, if it does."
                            properties:
                              access:
                                description: "Who may open an app."
                                enum:
                                  - "public"
                                  - "authenticated"
                                  - "identified"
                                type: "string"
                              exposure:
                                description: "From where an app is reached."
                                enum:
                                  - "external"
                                  - "internal"
                                type: "string"
                              file:
                                description: "Its path in the source."
                                type: "string"
                            required:
                              - "file"
                            type: "object"
                          processes:
                            additionalProperties:
                              items:
                                type: "string"
                              type: "array"
                            description: "Process types and their commands. An empty command is the image's own."
                            type: "object"
                          reference:
                            description: "Its name and digest."
                            type: "string"
                          user:
                            description: "Its `USER`."
                            type: "string"
                        required:
                          - "reference"
                        type: "object"
                      inputs:
                        description: "A keyed hash of the files and settings that it was built from."
                        type: "string"
                      processes:
                        description: "The process types that run it."
                        items:
                          type: "string"
                        type: "array"
                      reused:
                        description: "Whether it is the image of an earlier build, which had the same inputs."
                        type: "boolean"
                      strategy:
                        description: "What turns a source into an image."
                        enum:
                          - "auto"
                          - "dockerfile"
                          - "frontend"
                          - "buildpacks"
                          - "static"
                        type: "string"
                    required:
                      - "image"
                      - "inputs"
                      - "processes"
                    type: "object"
                  type: "array"
                observedGeneration:
                  description: "The generation that this status describes."
                  format: "int64"
                  type: "integer"
                order:
                  description: "What that pod is to build, as JSON, until the build ends."
                  type: "string"
                phase:
                  description: "A build in one word."
                  enum:
                    - "Queued"
                    - "Fetching"
                    - "Building"
                    - "Pushing"
                    - "Succeeded"
                    - "Failed"
                    - "Superseded"
                  type: "string"
                sourceFile:
                  description: "What the `shpyrd.yaml` of its source asks of the App, as JSON, if the App takes its settings from there."
                  type: "string"
                standby:
                  description: "Whether its pod stood by before it began."
                  type: "boolean"
                standbyUntil:
                  description: "Until when a pod may stand by for the next build."
                  format: "date-time"
                  type: "string"
                startedAt:
                  description: "When it left the queue."
                  format: "date-time"
                  type: "string"
                steps:
                  description: "Its steps, in order. Of very many, the slowest."
                  items:
                    description: "A step of a build."
                    properties:
                      cached:
                        description: "Whether it came from the cache."
                        type: "boolean"
                      millis:
                        description: "How long it took."
                        format: "int64"
                        minimum: 0
                        type: "integer"
                      name:
                        description: "As BuildKit names it."
                        type: "string"
                      start:
                        description: "When it began, in milliseconds after the first step."
                        format: "int64"
                        minimum: 0
                        type: "integer"
                    required:
                      - "name"
                    type: "object"
                  type: "array"
                strategy:
                  description: "What turns a source into an image."
                  enum:
                    - "auto"
                    - "dockerfile"
                    - "frontend"
                    - "buildpacks"
                    - "static"
                  type: "string"
                totalSteps:
                  description: "How many steps it had."
                  format: "int64"
                  minimum: 0
                  type: "integer"
              type: "object"
              default:
                observedGeneration: -1
          required:
            - "spec"
          title: "Build"
          type: "object"
      served: true
      storage: true
      subresources:
        status: {}
---
apiVersion: "apiextensions.k8s.io/v1"
kind: "CustomResourceDefinition"
metadata:
  name: "releases.shpyrd.io"
spec:
  group: "shpyrd.io"
  names:
    kind: "Release"
    plural: "releases"
    singular: "release"
  scope: "Namespaced"
  versions:
    - additionalPrinterColumns:
        - jsonPath: ".status.phase"
          name: "Phase"
          type: "string"
        - jsonPath: ".spec.reason"
          name: "Reason"
          type: "string"
        - jsonPath: ".spec.actor"
          name: "Actor"
          type: "string"
        - jsonPath: ".spec.note"
          name: "Note"
          type: "string"
        - jsonPath: ".metadata.creationTimestamp"
          name: "Age"
          type: "date"
      name: "v1alpha1"
      schema:
        openAPIV3Schema:
          description: "What runs. The controller makes it, and it cannot change."
          properties:
            spec:
              description: "What runs. The controller makes it, and it cannot change."
              properties:
                actor:
                  description: "Who asked for it."
                  type: "string"
                app:
                  description: "Its App."
                  type: "string"
                basis:
                  description: "What the App said when it was made."
                  properties:
                    bindings:
                      description: "The bindings, and the values of their variables."
                      type: "string"
                    config:
                      description: "The config vars alone."
                      type: "string"
                    env:
                      description: "The installation's variables, and `env`."
                      type: "string"
                    image:
                      description: "The request for an image, and its answer."
                      type: "string"
                    pins:
                      description: "The annotation `shpyrd.io/pinned-images`."
                      type: "string"
                    processes:
                      description: "The process types."
                      type: "string"
                    restart:
                      description: "The annotation `shpyrd.io/restarted-at`."
                      type: "string"
                    rollback:
                      description: "The annotation `shpyrd.io/rollback-to`."
                      type: "string"
                  required:
                    - "config"
                    - "env"
                    - "image"
                    - "processes"
                  type: "object"
                bindings:
                  description: "The add-ons whose variables that environment has."
                  items:
                    description: "An add-on that an app uses."
                    properties:
                      kind:
                        description: "`Postgres`, `MariaDB`, `Redis` or `ObjectBucket`."
                        type: "string"
                      name:
                        description: "Its name."
                        type: "string"
                      prefix:
                        description: "The first word of its variables. Default: `DATABASE`, `REDIS` or `BUCKET`."
                        type: "string"
                      version:
                        description: "The version with which a deploy creates it, such as `\"18\"`. It does not change an add-on that exists."
                        type: "string"
                    required:
                      - "kind"
                      - "name"
                    type: "object"
                  type: "array"
                build:
                  description: "The build that made its images."
                  format: "int64"
                  minimum: 0
                  type: "integer"
                defaultEnv:
                  description: "The variables that its processes get beside that environment."
                  properties:
                    compatibility:
                      description: "A platform that an app was written for."
                      enum:
                        - "heroku"
                      type: "string"
                    from:
                      additionalProperties:
                        type: "string"
                      description: "Each `from` of the App's `config`."
                      type: "object"
                    processes:
                      additionalProperties:
                        additionalProperties:
                          type: "string"
                        type: "object"
                      description: "What differs by process type. `run` stands for one-off commands."
                      type: "object"
                    shared:
                      additionalProperties:
                        type: "string"
                      description: "What every process gets. Kubernetes replaces `$(NAME)`, so nothing secret is here."
                      type: "object"
                  type: "object"
                envHash:
                  description: "A keyed hash of that environment."
                  type: "string"
                envSecret:
                  description: "The Secret with its environment."
                  type: "string"
                image:
                  description: "The image, by digest."
                  properties:
                    architectures:
                      description: "What it runs on."
                      items:
                        type: "string"
                      type: "array"
                    config:
                      description: "What else it says about running it. Without this, its commands run as they stand."
                      properties:
                        buildpacks:
                          description: "Whether buildpacks made it."
                          type: "boolean"
                        cmd:
                          description: "Its `CMD`."
                          items:
                            type: "string"
                          type: "array"
                        defaultProcess:
                          description: "The one that they mark as the default."
                          type: "string"
                        entrypoint:
                          description: "Its `ENTRYPOINT`."
                          items:
                            type: "string"
                          type: "array"
                        exposed:
                          description: "The TCP ports of `EXPOSE`, the lowest first."
                          items:
                            format: "int32"
                            type: "integer"
                          type: "array"
                        gid:
                          description: "That of its group."
                          format: "int64"
                          minimum: 0
                          type: "integer"
                        healthCheck:
                          description: "Its `HEALTHCHECK`."
                          properties:
                            command:
                              description: "A command that exits with 0."
                              items:
                                type: "string"
                              type: "array"
                            disabled:
                              description: "Whether there is no check."
                              type: "boolean"
                            gracePeriod:
                              description: "How long it may take to start. Default: `rollout.deadline`, or what the image's `HEALTHCHECK` allows."
                              pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                              type: "string"
                            host:
                              description: "The host that `path` is asked for, with the headers that the edge sends. Default: for `web` the app's own."
                              type: "string"
                            interval:
                              description: "The time between two checks. Default: `10s`."
                              pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                              type: "string"
                            path:
                              description: "A path that is requested with `GET` on its port."
                              type: "string"
                            shutdownDelay:
                              description: "How long an instance with a port serves on before SIGTERM. Default: `5s`."
                              pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                              type: "string"
                            tcp:
                              description: "Whether the check is a TCP connection to its port."
                              type: "boolean"
                            timeout:
                              description: "How long a check may take. Default: `5s`."
                              pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                              type: "string"
                          type: "object"
                        home:
                          description: "The home of a named user, unless the image sets `HOME`. For root, the `HOME` that it sets."
                          type: "string"
                        offered:
                          description: "The process types that buildpacks offer, and that no Procfile names."
                          items:
                            type: "string"
                          type: "array"
                        port:
                          description: "Its `ENV PORT`."
                          format: "int32"
                          type: "integer"
                        setsForwardedAllowIps:
                          description: "Whether its `ENV` sets `FORWARDED_ALLOW_IPS`."
                          type: "boolean"
                        uid:
                          description: "The number of its `USER`, if it has one that is known."
                          format: "int64"
                          minimum: 0
                          type: "integer"
                        volumes:
                          description: "The folders of `VOLUME`, without the system's own, such as `/run`."
                          items:
                            type: "string"
                          type: "array"
                      type: "object"
                    declared:
                      description: "How its source closes the app, if it does."
                      properties:
                        access:
                          description: "Who may open an app."
                          enum:
                            - "public"
                            - "authenticated"
                            - "identified"
                          type: "string"
                        exposure:
                          description: "From where an app is reached."
                          enum:
                            - "external"
                            - "internal"
                          type: "string"
                        file:
                          description: "Its path in the source."
                          type: "string"
                      required:
                        - "file"
                      type: "object"
                    processes:
                      additionalProperties:
                        items:
                          type: "string"
                        type: "array"
                      description: "Process types and their commands. An empty command is the image's own."
                      type: "object"
                    reference:
                      description: "Its name and digest."
                      type: "string"
                    user:
                      description: "Its `USER`."
                      type: "string"
                  required:
                    - "reference"
                  type: "object"
                imageDefaults:
                  description: "Whether the image decides what the App leaves open, such as the port. A live release without it hands that on."
                  type: "boolean"
                note:
                  description: "Why."
                  type: "string"
                number:
                  description: "Its number in that App."
                  format: "int64"
                  minimum: 0
                  type: "integer"
                podDefaults:
                  additionalProperties:
                    description: "What a release gives the pods of a process type where its settings say nothing."
                    properties:
                      hostname:
                        description: "The host name. Without one, it is the pod's name."
                        type: "string"
                      temporarySize:
                        description: "The limit for temporary files. Without one, a limit range of the project sets it."
                        type: "string"
                    type: "object"
                  description: "The defaults of each process type. One that has no entry keeps the pods that an earlier version gave it."
                  type: "object"
                processes:
                  additionalProperties:
                    description: "One process type."
                    properties:
                      after:
                        description: "Process types that must be ready, or have finished if they run `once`, before it starts."
                        items:
                          type: "string"
                        type: "array"
                      args:
                        description: "Its arguments."
                        items:
                          type: "string"
                        type: "array"
                      autoscale:
                        description: "Lets the number of instances follow the CPU load, instead of `replicas`."
                        properties:
                          cpuPercent:
                            description: "The load to keep, in percent of the requested CPU. Default: 80."
                            format: "int32"
                            minimum: 1
                            type: "integer"
                          max:
                            description: "The greatest number of instances."
                            format: "int32"
                            maximum: 1000
                            minimum: 1
                            type: "integer"
                          min:
                            description: "The least number of instances."
                            format: "int32"
                            maximum: 1000
                            minimum: 1
                            type: "integer"
                        required:
                          - "max"
                          - "min"
                        type: "object"
                      build:
                        description: "Builds an image of its own from the app's source, instead of `image`. Equal builds share one image."
                        properties:
                          arch:
                            description: "The architectures to build for, as one image. Default: those of the nodes."
                            items:
                              type: "string"
                            type: "array"
                          builder:
                            description: "The builder image of buildpacks or of `strategy: static`, or the frontend's image by digest."
                            type: "string"
                          buildpacks:
                            description: "The builder's buildpacks that run, in this order. Default: those of `project.toml`, else those that it detects."
                            items:
                              type: "string"
                            type: "array"
                          context:
                            description: "The folder to build, from the app's folder, such as `frontend` or `..`. Default: the app's folder."
                            type: "string"
                          dockerfile:
                            description: "The Dockerfile, or the frontend's plan file. Default: `Dockerfile`."
                            type: "string"
                          dockerfileInline:
                            description: "The text of a Dockerfile, up to 32 KiB, which is built instead of a file."
                            type: "string"
                          env:
                            description: "Build arguments, or the environment of buildpacks and of a static site's build."
                            items:
                              description: "An environment variable."
                              properties:
                                name:
                                  description: "Its name."
                                  type: "string"
                                value:
                                  description: "Its value."
                                  type: "string"
                              required:
                                - "name"
                              type: "object"
                            type: "array"
                          root:
                            description: "Whether the image runs as root. Default: only if it names root, or names no user and exposes a port below 1024."
                            type: "boolean"
                          secrets:
                            description: "Config vars that the build may mount as secrets."
                            items:
                              type: "string"
                            type: "array"
                          static:
                            description: "How a static site is built and served. With `strategy: auto`, this key says that the source is one."
                            properties:
                              command:
                                description: "The shell command that builds the site, or `none`. Default: the script `build` of `package.json`, if any."
                                type: "string"
                              fallback:
                                description: "The page in that folder for paths without a file, or `none`. Default: `index.html` in a single-page app."
                                type: "string"
                              folder:
                                description: "The folder to serve. Default: the framework's, such as `dist`, or the one with `index.html`."
                                type: "string"
                            type: "object"
                          strategy:
                            description: "What turns a source into an image."
                            enum:
                              - "auto"
                              - "dockerfile"
                              - "frontend"
                              - "buildpacks"
                              - "static"
                            type: "string"
                          target:
                            description: "The stage to build."
                            type: "string"
                          timeout:
                            description: "How long a build may take. Default: `30m`."
                            pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                            type: "string"
                        type: "object"
                      command:
                        description: "Replaces the image's entrypoint. Default: the Procfile's line, or the image's own."
                        items:
                          type: "string"
                        type: "array"
                      env:
                        additionalProperties:
                          type: "string"
                        description: "Its own variables. `${NAME}` and `${NAME:-default}` are variables of the app, and `$$` is `$`."
                        type: "object"
                      files:
                        description: "Files that it finds in its instances."
                        items:
                          description: "A file that appears in the instances of a process."
                          properties:
                            content:
                              default: ""
                              description: "Its text."
                              type: "string"
                            executable:
                              description: "Whether it can be run as a program."
                              type: "boolean"
                            expand:
                              description: "Whether `${NAME}` in the text is replaced by that variable of the app, as in the process's `env`."
                              type: "boolean"
                            path:
                              description: "Where it appears."
                              type: "string"
                          required:
                            - "path"
                          type: "object"
                        type: "array"
                      healthCheck:
                        description: "The health check. Default: for `web` the image's `HEALTHCHECK`; else TCP, for a process with a port."
                        properties:
                          command:
                            description: "A command that exits with 0."
                            items:
                              type: "string"
                            type: "array"
                          disabled:
                            description: "Whether there is no check."
                            type: "boolean"
                          gracePeriod:
                            description: "How long it may take to start. Default: `rollout.deadline`, or what the image's `HEALTHCHECK` allows."
                            pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                            type: "string"
                          host:
                            description: "The host that `path` is asked for, with the headers that the edge sends. Default: for `web` the app's own."
                            type: "string"
                          interval:
                            description: "The time between two checks. Default: `10s`."
                            pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                            type: "string"
                          path:
                            description: "A path that is requested with `GET` on its port."
                            type: "string"
                          shutdownDelay:
                            description: "How long an instance with a port serves on before SIGTERM. Default: `5s`."
                            pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                            type: "string"
                          tcp:
                            description: "Whether the check is a TCP connection to its port."
                            type: "boolean"
                          timeout:
                            description: "How long a check may take. Default: `5s`."
                            pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                            type: "string"
                        type: "object"
                      hostNames:
                        description: "Further host names by which the project's other processes reach it."
                        items:
                          type: "string"
                        type: "array"
                      hostname:
                        description: "The host name that its instances see. Default: its type for a stock server with a volume, or else the pod's name."
                        type: "string"
                      image:
                        description: "An image of its own. The process then gets only the variables of its `env`, and restarts only when it changes."
                        type: "string"
                      once:
                        description: "Whether it runs to its end once, and again whenever it changes, instead of always."
                        type: "boolean"
                      paths:
                        description: "Paths of the app's hosts that lead to it, such as `/api`. The longest that matches a request wins."
                        items:
                          description: "A path of a host that leads to another process or port than the rest of that host."
                          properties:
                            path:
                              description: "A prefix of whole segments: `/api` matches `/api` and `/api/users`, but not `/apis`."
                              type: "string"
                            port:
                              description: "The port that requests go to. Default: the process's `port`."
                              format: "int32"
                              maximum: 65535
                              minimum: 1
                              type: "integer"
                            protocol:
                              description: "What a process speaks on its port."
                              enum:
                                - "http"
                                - "h2c"
                              type: "string"
                            site:
                              description: "The site whose hosts have the path. Default: the app's own host and its domains."
                              type: "string"
                            strip:
                              description: "Whether the process gets the request without the prefix, which is then in `X-Forwarded-Prefix`. Needs the edge."
                              type: "boolean"
                          required:
                            - "path"
                          type: "object"
                        type: "array"
                      port:
                        description: "The port that it listens on, given as `PORT`; it gets a Service. Default: for `web` the image's, or 8080."
                        format: "int32"
                        maximum: 65535
                        minimum: 1
                        type: "integer"
                      protocol:
                        description: "What a process speaks on its port."
                        enum:
                          - "http"
                          - "h2c"
                        type: "string"
                      publicPorts:
                        description: "Its public TCP and UDP ports. Each needs an administrator's grant."
                        items:
                          description: "A TCP or UDP port that is reachable from outside once an administrator has granted it."
                          properties:
                            port:
                              description: "The number that clients connect to."
                              format: "int32"
                              maximum: 65535
                              minimum: 1
                              type: "integer"
                            target:
                              description: "The number that the process listens on. Default: the same."
                              format: "int32"
                              maximum: 65535
                              minimum: 1
                              type: "integer"
                            transport:
                              description: "Its protocol. Default: `tcp`."
                              enum:
                                - "tcp"
                                - "udp"
                              type: "string"
                          required:
                            - "port"
                          type: "object"
                        type: "array"
                      replicas:
                        description: "Its instances. Default: 1, and 0 for a type such as `console`."
                        format: "int32"
                        maximum: 1000
                        minimum: 0
                        type: "integer"
                      resources:
                        description: "CPU and memory of one instance, instead of `size`."
                        properties:
                          limits:
                            additionalProperties:
                              x-kubernetes-int-or-string: true
                            description: "What it may use. Default: the default size."
                            type: "object"
                          requests:
                            additionalProperties:
                              x-kubernetes-int-or-string: true
                            description: "What it reserves. Default: its limits."
                            type: "object"
                        type: "object"
                      schedule:
                        description: "Runs it as a cron job by this expression instead of always. Not for `web` or `release`."
                        type: "string"
                      sharedMemory:
                        description: "The size of `/dev/shm`, such as `256Mi`. It counts toward the memory of an instance. Default: `64Mi`."
                        type: "string"
                      sites:
                        additionalProperties:
                          description: "A further public host of an app, which leads to one port of a process."
                          properties:
                            access:
                              description: "Who may open an app."
                              enum:
                                - "public"
                                - "authenticated"
                                - "identified"
                              type: "string"
                            domains:
                              description: "Custom domains that lead to it too."
                              items:
                                type: "string"
                              type: "array"
                            port:
                              description: "The port that requests go to. Default: the process's `port`."
                              format: "int32"
                              maximum: 65535
                              minimum: 1
                              type: "integer"
                            protocol:
                              description: "What a process speaks on its port."
                              enum:
                                - "http"
                                - "h2c"
                              type: "string"
                          type: "object"
                        description: "Its public hosts by name, beside the app's own host, which leads to `web`."
                        type: "object"
                      size:
                        description: "A size of the installation's `apps.sizes`. Default: `apps.defaultSize`."
                        type: "string"
                      sleep:
                        description: "Scales `web` to zero without requests, behind the edge."
                        properties:
                          after:
                            description: "Time without requests, from `10s` to `168h`. Default: `30m`."
                            type: "string"
                          resuming:
                            description: "While the app wakes, a browser is held (`wait`), or gets a 503 page that reloads (`page`). Default: `wait`."
                            type: "string"
                        type: "object"
                      stopTimeout:
                        description: "How long it has from SIGTERM to SIGKILL, from `1s` to `24h`. Default: `30s`."
                        pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                        type: "string"
                      temporaryFolders:
                        items:
                          type: "string"
                        type: "array"
                      temporarySize:
                        description: "How much an instance may write outside its volumes before it is replaced, such as `8Gi`. Default: `2Gi`."
                        type: "string"
                      timeZone:
                        description: "The IANA time zone of `schedule`, such as `Europe/Paris`. Default: UTC."
                        type: "string"
                      timeout:
                        description: "How long a run of `schedule` may take with the pull of its image, from `1s` to `168h`. Default: `1h`."
                        pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                        type: "string"
                      user:
                        description: "As whom it runs: `root`, `UID`, `UID:GID` or a name that its image knows. Default: the image's user."
                        type: "string"
                      volumes:
                        description: "Volumes that it mounts. With a `ReadWriteOnce` one it has one instance, which stops before the next starts."
                        items:
                          description: "A Volume in a process."
                          properties:
                            fill:
                              description: "Whether an empty volume first gets the files that the image has at `path`. Default: `true` with an own `image`."
                              type: "boolean"
                            name:
                              description: "The Volume."
                              type: "string"
                            path:
                              description: "Where it appears."
                              type: "string"
                            readOnly:
                              description: "Whether the process cannot write to it."
                              type: "boolean"
                            subPath:
                              description: "A folder of the volume that appears there instead of the whole volume."
                              type: "string"
                          required:
                            - "name"
                            - "path"
                          type: "object"
                        type: "array"
                      workingDir:
                        description: "The folder that it starts in. Default: the image's."
                        type: "string"
                    type: "object"
                  description: "All process types, with commands, ports and resources resolved. `replicas` is only a default."
                  type: "object"
                pullSecret:
                  description: "The Secret for an image of another registry."
                  type: "string"
                reason:
                  description: "What made it."
                  enum:
                    - "deploy"
                    - "config"
                    - "resize"
                    - "bind"
                    - "globals"
                    - "rollback"
                    - "adopt"
                  type: "string"
                resolved:
                  additionalProperties:
                    description: "What a release has resolved for a process that has its own image, variables, user or files."
                    properties:
                      pinned:
                        description: "Its own image. Without one, it runs the app's."
                        properties:
                          image:
                            description: "The image, by digest. The process's `image` or `build` says where it comes from."
                            properties:
                              architectures:
                                description: "What it runs on."
                                items:
                                  type: "string"
                                type: "array"
                              config:
                                description: "What else it says about running it. Without this, its commands run as they stand."
                                properties:
                                  buildpacks:
                                    description: "Whether buildpacks made it."
                                    type: "boolean"
                                  cmd:
                                    description: "Its `CMD`."
                                    items:
                                      type: "string"
                                    type: "array"
                                  defaultProcess:
                                    description: "The one that they mark as the default."
                                    type: "string"
                                  entrypoint:
                                    description: "Its `ENTRYPOINT`."
                                    items:
                                      type: "string"
                                    type: "array"
                                  exposed:
                                    description: "The TCP ports of `EXPOSE`, the lowest first."
                                    items:
                                      format: "int32"
                                      type: "integer"
                                    type: "array"
                                  gid:
                                    description: "That of its group."
                                    format: "int64"
                                    minimum: 0
                                    type: "integer"
                                  healthCheck:
                                    description: "Its `HEALTHCHECK`."
                                    properties:
                                      command:
                                        description: "A command that exits with 0."
                                        items:
                                          type: "string"
                                        type: "array"
                                      disabled:
                                        description: "Whether there is no check."
                                        type: "boolean"
                                      gracePeriod:
                                        description: "How long it may take to start. Default: `rollout.deadline`, or what the image's `HEALTHCHECK` allows."
                                        pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                        type: "string"
                                      host:
                                        description: "The host that `path` is asked for, with the headers that the edge sends. Default: for `web` the app's own."
                                        type: "string"
                                      interval:
                                        description: "The time between two checks. Default: `10s`."
                                        pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                        type: "string"
                                      path:
                                        description: "A path that is requested with `GET` on its port."
                                        type: "string"
                                      shutdownDelay:
                                        description: "How long an instance with a port serves on before SIGTERM. Default: `5s`."
                                        pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                        type: "string"
                                      tcp:
                                        description: "Whether the check is a TCP connection to its port."
                                        type: "boolean"
                                      timeout:
                                        description: "How long a check may take. Default: `5s`."
                                        pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                        type: "string"
                                    type: "object"
                                  home:
                                    description: "The home of a named user, unless the image sets `HOME`. For root, the `HOME` that it sets."
                                    type: "string"
                                  offered:
                                    description: "The process types that buildpacks offer, and that no Procfile names."
                                    items:
                                      type: "string"
                                    type: "array"
                                  port:
                                    description: "Its `ENV PORT`."
                                    format: "int32"
                                    type: "integer"
                                  setsForwardedAllowIps:
                                    description: "Whether its `ENV` sets `FORWARDED_ALLOW_IPS`."
                                    type: "boolean"
                                  uid:
                                    description: "The number of its `USER`, if it has one that is known."
                                    format: "int64"
                                    minimum: 0
                                    type: "integer"
                                  volumes:
                                    description: "The folders of `VOLUME`, without the system's own, such as `/run`."
                                    items:
                                      type: "string"
                                    type: "array"
                                type: "object"
                              declared:
                                description: "How its source closes the app, if it does."
                                properties:
                                  access:
                                    description: "Who may open an app."
                                    enum:
                                      - "public"
                                      - "authenticated"
                                      - "identified"
                                    type: "string"
                                  exposure:
                                    description: "From where an app is reached."
                                    enum:
                                      - "external"
                                      - "internal"
                                    type: "string"
                                  file:
                                    description: "Its path in the source."
                                    type: "string"
                                required:
                                  - "file"
                                type: "object"
                              processes:
                                additionalProperties:
                                  items:
                                    type: "string"
                                  type: "array"
                                description: "Process types and their commands. An empty command is the image's own."
                                type: "object"
                              reference:
                                description: "Its name and digest."
                                type: "string"
                              user:
                                description: "Its `USER`."
                                type: "string"
                            required:
                              - "reference"
                            type: "object"
                          pullSecret:
                            description: "The Secret that pulls it from another registry."
                            type: "string"
                        required:
                          - "image"
                        type: "object"
                      runAs:
                        description: "As whom it runs, if that is not decided by the release's `runAs`."
                        properties:
                          allowed:
                            description: "Whether an administrator has allowed root, which may then own files and become another user."
                            type: "boolean"
                          emptyHome:
                            description: "Whether an empty folder is mounted there."
                            type: "boolean"
                          gid:
                            description: "The group. Default: the user's in the image."
                            format: "int64"
                            minimum: 0
                            type: "integer"
                          home:
                            description: "Given as `HOME`."
                            type: "string"
                          uid:
                            description: "The user. 0 is root."
                            format: "int64"
                            minimum: 0
                            type: "integer"
                          userNamespace:
                            description: "Whether root is that of a user namespace, and not the node's."
                            type: "boolean"
                        required:
                          - "uid"
                        type: "object"
                      secret:
                        description: "The Secret with its variables and files. Its name changes only when its content does."
                        type: "string"
                    type: "object"
                  description: "What is resolved for the process types that have their own image, variables, user or files."
                  type: "object"
                revision:
                  description: "The revision of its source."
                  type: "string"
                rollbackTo:
                  description: "The release whose content it has."
                  format: "int64"
                  minimum: 0
                  type: "integer"
                rollout:
                  description: "The App's limits of a rollout, with `deadline` and `watch` resolved. Without it, instances start one by one."
                  properties:
                    backup:
                      description: "Whether a release command or a new image waits for the backups that are its restore points. Default: `true`."
                      type: "boolean"
                    deadline:
                      description: "How long a rollout may take before it fails. Default: `10m`."
                      pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                      type: "string"
                    onFailure:
                      description: "What a failed rollout does."
                      enum:
                        - "rollback"
                        - "hold"
                      type: "string"
                    watch:
                      pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                      type: "string"
                  type: "object"
                runAs:
                  description: "As whom it runs. Default: the image's numeric user."
                  properties:
                    allowed:
                      description: "Whether an administrator has allowed root, which may then own files and become another user."
                      type: "boolean"
                    emptyHome:
                      description: "Whether an empty folder is mounted there."
                      type: "boolean"
                    gid:
                      description: "The group. Default: the user's in the image."
                      format: "int64"
                      minimum: 0
                      type: "integer"
                    home:
                      description: "Given as `HOME`."
                      type: "string"
                    uid:
                      description: "The user. 0 is root."
                      format: "int64"
                      minimum: 0
                      type: "integer"
                    userNamespace:
                      description: "Whether root is that of a user namespace, and not the node's."
                      type: "boolean"
                  required:
                    - "uid"
                  type: "object"
                subject:
                  description: "What it changes: the subject of a commit, or the names of config vars."
                  type: "string"
              required:
                - "app"
                - "basis"
                - "envHash"
                - "envSecret"
                - "image"
                - "number"
                - "reason"
              type: "object"
              x-kubernetes-validations:
                - message: "the spec cannot be changed: deploy again"
                  rule: "self == oldSelf"
            status:
              description: "The state of a release."
              properties:
                cause:
                  description: "Why it failed, or was cancelled."
                  type: "string"
                conditions:
                  description: "`Ready`."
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
                hint:
                  description: "What to change or to type."
                  type: "string"
                liveAt:
                  description: "When it became live."
                  format: "date-time"
                  type: "string"
                logTail:
                  description: "The last lines of the container that failed."
                  type: "string"
                observedGeneration:
                  description: "The generation that this status describes."
                  format: "int64"
                  type: "integer"
                phase:
                  description: "A release in one word."
                  enum:
                    - "Pending"
                    - "Phase"
                    - "RollingOut"
                    - "Live"
                    - "Superseded"
                    - "Failed"
                    - "RolledBack"
                  type: "string"
                restorePoints:
                  description: "To what databases and volumes can return. They are written just before the release command or a new image\nstarts."
                  items:
                    description: "The state of a database or a volume just before a release command or a new image."
                    properties:
                      backup:
                        description: "The backup that holds it. Without one, the database's log does."
                        type: "string"
                      database:
                        description: "The name of the database or the volume."
                        type: "string"
                      kind:
                        description: "Its kind. Default: `Postgres`."
                        type: "string"
                      missing:
                        description: "Why it has none."
                        type: "string"
                      time:
                        description: "The time of that state. Absent if there is no restore point."
                        format: "date-time"
                        type: "string"
                    required:
                      - "database"
                    type: "object"
                  type: "array"
              type: "object"
              default:
                observedGeneration: -1
          required:
            - "spec"
          title: "Release"
          type: "object"
      served: true
      storage: true
      subresources:
        status: {}
---
apiVersion: "apiextensions.k8s.io/v1"
kind: "CustomResourceDefinition"
metadata:
  name: "rehearsals.shpyrd.io"
spec:
  group: "shpyrd.io"
  names:
    kind: "Rehearsal"
    plural: "rehearsals"
    singular: "rehearsal"
  scope: "Namespaced"
  versions:
    - additionalPrinterColumns:
        - jsonPath: ".status.phase"
          name: "Phase"
          type: "string"
        - jsonPath: ".spec.release"
          name: "Release"
          type: "integer"
        - jsonPath: ".metadata.creationTimestamp"
          name: "Age"
          type: "date"
      name: "v1alpha1"
      schema:
        openAPIV3Schema:
          description: "One trial of a release on copies of its databases. The controller makes it, and it cannot change."
          properties:
            spec:
              description: "One trial of a release on copies of its databases. The controller makes it, and it cannot change."
              properties:
                app:
                  description: "Its App."
                  type: "string"
                candidate:
                  description: "What is tried."
                  properties:
                    actor:
                      description: "Who asked for it."
                      type: "string"
                    app:
                      description: "Its App."
                      type: "string"
                    basis:
                      description: "What the App said when it was made."
                      properties:
                        bindings:
                          description: "The bindings, and the values of their variables."
                          type: "string"
                        config:
                          description: "The config vars alone."
                          type: "string"
                        env:
                          description: "The installation's variables, and `env`."
                          type: "string"
                        image:
                          description: "The request for an image, and its answer."
                          type: "string"
                        pins:
                          description: "The annotation `shpyrd.io/pinned-images`."
                          type: "string"
                        processes:
                          description: "The process types."
                          type: "string"
                        restart:
                          description: "The annotation `shpyrd.io/restarted-at`."
                          type: "string"
                        rollback:
                          description: "The annotation `shpyrd.io/rollback-to`."
                          type: "string"
                      required:
                        - "config"
                        - "env"
                        - "image"
                        - "processes"
                      type: "object"
                    bindings:
                      description: "The add-ons whose variables that environment has."
                      items:
                        description: "An add-on that an app uses."
                        properties:
                          kind:
                            description: "`Postgres`, `MariaDB`, `Redis` or `ObjectBucket`."
                            type: "string"
                          name:
                            description: "Its name."
                            type: "string"
                          prefix:
                            description: "The first word of its variables. Default: `DATABASE`, `REDIS` or `BUCKET`."
                            type: "string"
                          version:
                            description: "The version with which a deploy creates it, such as `\"18\"`. It does not change an add-on that exists."
                            type: "string"
                        required:
                          - "kind"
                          - "name"
                        type: "object"
                      type: "array"
                    build:
                      description: "The build that made its images."
                      format: "int64"
                      minimum: 0
                      type: "integer"
                    defaultEnv:
                      description: "The variables that its processes get beside that environment."
                      properties:
                        compatibility:
                          description: "A platform that an app was written for."
                          enum:
                            - "heroku"
                          type: "string"
                        from:
                          additionalProperties:
                            type: "string"
                          description: "Each `from` of the App's `config`."
                          type: "object"
                        processes:
                          additionalProperties:
                            additionalProperties:
                              type: "string"
                            type: "object"
                          description: "What differs by process type. `run` stands for one-off commands."
                          type: "object"
                        shared:
                          additionalProperties:
                            type: "string"
                          description: "What every process gets. Kubernetes replaces `$(NAME)`, so nothing secret is here."
                          type: "object"
                      type: "object"
                    envHash:
                      description: "A keyed hash of that environment."
                      type: "string"
                    envSecret:
                      description: "The Secret with its environment."
                      type: "string"
                    image:
                      description: "The image, by digest."
                      properties:
                        architectures:
                          description: "What it runs on."
                          items:
                            type: "string"
                          type: "array"
                        config:
                          description: "What else it says about running it. Without this, its commands run as they stand."
                          properties:
                            buildpacks:
                              description: "Whether buildpacks made it."
                              type: "boolean"
                            cmd:
                              description: "Its `CMD`."
                              items:
                                type: "string"
                              type: "array"
                            defaultProcess:
                              description: "The one that they mark as the default."
                              type: "string"
                            entrypoint:
                              description: "Its `ENTRYPOINT`."
                              items:
                                type: "string"
                              type: "array"
                            exposed:
                              description: "The TCP ports of `EXPOSE`, the lowest first."
                              items:
                                format: "int32"
                                type: "integer"
                              type: "array"
                            gid:
                              description: "That of its group."
                              format: "int64"
                              minimum: 0
                              type: "integer"
                            healthCheck:
                              description: "Its `HEALTHCHECK`."
                              properties:
                                command:
                                  description: "A command that exits with 0."
                                  items:
                                    type: "string"
                                  type: "array"
                                disabled:
                                  description: "Whether there is no check."
                                  type: "boolean"
                                gracePeriod:
                                  description: "How long it may take to start. Default: `rollout.deadline`, or what the image's `HEALTHCHECK` allows."
                                  pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                  type: "string"
                                host:
                                  description: "The host that `path` is asked for, with the headers that the edge sends. Default: for `web` the app's own."
                                  type: "string"
                                interval:
                                  description: "The time between two checks. Default: `10s`."
                                  pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                  type: "string"
                                path:
                                  description: "A path that is requested with `GET` on its port."
                                  type: "string"
                                shutdownDelay:
                                  description: "How long an instance with a port serves on before SIGTERM. Default: `5s`."
                                  pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                  type: "string"
                                tcp:
                                  description: "Whether the check is a TCP connection to its port."
                                  type: "boolean"
                                timeout:
                                  description: "How long a check may take. Default: `5s`."
                                  pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                  type: "string"
                              type: "object"
                            home:
                              description: "The home of a named user, unless the image sets `HOME`. For root, the `HOME` that it sets."
                              type: "string"
                            offered:
                              description: "The process types that buildpacks offer, and that no Procfile names."
                              items:
                                type: "string"
                              type: "array"
                            port:
                              description: "Its `ENV PORT`."
                              format: "int32"
                              type: "integer"
                            setsForwardedAllowIps:
                              description: "Whether its `ENV` sets `FORWARDED_ALLOW_IPS`."
                              type: "boolean"
                            uid:
                              description: "The number of its `USER`, if it has one that is known."
                              format: "int64"
                              minimum: 0
                              type: "integer"
                            volumes:
                              description: "The folders of `VOLUME`, without the system's own, such as `/run`."
                              items:
                                type: "string"
                              type: "array"
                          type: "object"
                        declared:
                          description: "How its source closes the app, if it does."
                          properties:
                            access:
                              description: "Who may open an app."
                              enum:
                                - "public"
                                - "authenticated"
                                - "identified"
                              type: "string"
                            exposure:
                              description: "From where an app is reached."
                              enum:
                                - "external"
                                - "internal"
                              type: "string"
                            file:
                              description: "Its path in the source."
                              type: "string"
                          required:
                            - "file"
                          type: "object"
                        processes:
                          additionalProperties:
                            items:
                              type: "string"
                            type: "array"
                          description: "Process types and their commands. An empty command is the image's own."
                          type: "object"
                        reference:
                          description: "Its name and digest."
                          type: "string"
                        user:
                          description: "Its `USER`."
                          type: "string"
                      required:
                        - "reference"
                      type: "object"
                    imageDefaults:
                      description: "Whether the image decides what the App leaves open, such as the port. A live release without it hands that on."
                      type: "boolean"
                    note:
                      description: "Why."
                      type: "string"
                    number:
                      description: "Its number in that App."
                      format: "int64"
                      minimum: 0
                      type: "integer"
                    podDefaults:
                      additionalProperties:
                        description: "What a release gives the pods of a process type where its settings say nothing."
                        properties:
                          hostname:
                            description: "The host name. Without one, it is the pod's name."
                            type: "string"
                          temporarySize:
                            description: "The limit for temporary files. Without one, a limit range of the project sets it."
                            type: "string"
                        type: "object"
                      description: "The defaults of each process type. One that has no entry keeps the pods that an earlier version gave it."
                      type: "object"
                    processes:
                      additionalProperties:
                        description: "One process type."
                        properties:
                          after:
                            description: "Process types that must be ready, or have finished if they run `once`, before it starts."
                            items:
                              type: "string"
                            type: "array"
                          args:
                            description: "Its arguments."
                            items:
                              type: "string"
                            type: "array"
                          autoscale:
                            description: "Lets the number of instances follow the CPU load, instead of `replicas`."
                            properties:
                              cpuPercent:
                                description: "The load to keep, in percent of the requested CPU. Default: 80."
                                format: "int32"
                                minimum: 1
                                type: "integer"
                              max:
                                description: "The greatest number of instances."
                                format: "int32"
                                maximum: 1000
                                minimum: 1
                                type: "integer"
                              min:
                                description: "The least number of instances."
                                format: "int32"
                                maximum: 1000
                                minimum: 1
                                type: "integer"
                            required:
                              - "max"
                              - "min"
                            type: "object"
                          build:
                            description: "Builds an image of its own from the app's source, instead of `image`. Equal builds share one image."
                            properties:
                              arch:
                                description: "The architectures to build for, as one image. Default: those of the nodes."
                                items:
                                  type: "string"
                                type: "array"
                              builder:
                                description: "The builder image of buildpacks or of `strategy: static`, or the frontend's image by digest."
                                type: "string"
                              buildpacks:
                                description: "The builder's buildpacks that run, in this order. Default: those of `project.toml`, else those that it detects."
                                items:
                                  type: "string"
                                type: "array"
                              context:
                                description: "The folder to build, from the app's folder, such as `frontend` or `..`. Default: the app's folder."
                                type: "string"
                              dockerfile:
                                description: "The Dockerfile, or the frontend's plan file. Default: `Dockerfile`."
                                type: "string"
                              dockerfileInline:
                                description: "The text of a Dockerfile, up to 32 KiB, which is built instead of a file."
                                type: "string"
                              env:
                                description: "Build arguments, or the environment of buildpacks and of a static site's build."
                                items:
                                  description: "An environment variable."
                                  properties:
                                    name:
                                      description: "Its name."
                                      type: "string"
                                    value:
                                      description: "Its value."
                                      type: "string"
                                  required:
                                    - "name"
                                  type: "object"
                                type: "array"
                              root:
                                description: "Whether the image runs as root. Default: only if it names root, or names no user and exposes a port below 1024."
                                type: "boolean"
                              secrets:
                                description: "Config vars that the build may mount as secrets."
                                items:
                                  type: "string"
                                type: "array"
                              static:
                                description: "How a static site is built and served. With `strategy: auto`, this key says that the source is one."
                                properties:
                                  command:
                                    description: "The shell command that builds the site, or `none`. Default: the script `build` of `package.json`, if any."
                                    type: "string"
                                  fallback:
                                    description: "The page in that folder for paths without a file, or `none`. Default: `index.html` in a single-page app."
                                    type: "string"
                                  folder:
                                    description: "The folder to serve. Default: the framework's, such as `dist`, or the one with `index.html`."
                                    type: "string"
                                type: "object"
                              strategy:
                                description: "What turns a source into an image."
                                enum:
                                  - "auto"
                                  - "dockerfile"
                                  - "frontend"
                                  - "buildpacks"
                                  - "static"
                                type: "string"
                              target:
                                description: "The stage to build."
                                type: "string"
                              timeout:
                                description: "How long a build may take. Default: `30m`."
                                pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                type: "string"
                            type: "object"
                          command:
                            description: "Replaces the image's entrypoint. Default: the Procfile's line, or the image's own."
                            items:
                              type: "string"
                            type: "array"
                          env:
                            additionalProperties:
                              type: "string"
                            description: "Its own variables. `${NAME}` and `${NAME:-default}` are variables of the app, and `$$` is `$`."
                            type: "object"
                          files:
                            description: "Files that it finds in its instances."
                            items:
                              description: "A file that appears in the instances of a process."
                              properties:
                                content:
                                  default: ""
                                  description: "Its text."
                                  type: "string"
                                executable:
                                  description: "Whether it can be run as a program."
                                  type: "boolean"
                                expand:
                                  description: "Whether `${NAME}` in the text is replaced by that variable of the app, as in the process's `env`."
                                  type: "boolean"
                                path:
                                  description: "Where it appears."
                                  type: "string"
                              required:
                                - "path"
                              type: "object"
                            type: "array"
                          healthCheck:
                            description: "The health check. Default: for `web` the image's `HEALTHCHECK`; else TCP, for a process with a port."
                            properties:
                              command:
                                description: "A command that exits with 0."
                                items:
                                  type: "string"
                                type: "array"
                              disabled:
                                description: "Whether there is no check."
                                type: "boolean"
                              gracePeriod:
                                description: "How long it may take to start. Default: `rollout.deadline`, or what the image's `HEALTHCHECK` allows."
                                pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                type: "string"
                              host:
                                description: "The host that `path` is asked for, with the headers that the edge sends. Default: for `web` the app's own."
                                type: "string"
                              interval:
                                description: "The time between two checks. Default: `10s`."
                                pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                type: "string"
                              path:
                                description: "A path that is requested with `GET` on its port."
                                type: "string"
                              shutdownDelay:
                                description: "How long an instance with a port serves on before SIGTERM. Default: `5s`."
                                pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                type: "string"
                              tcp:
                                description: "Whether the check is a TCP connection to its port."
                                type: "boolean"
                              timeout:
                                description: "How long a check may take. Default: `5s`."
                                pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                type: "string"
                            type: "object"
                          hostNames:
                            description: "Further host names by which the project's other processes reach it."
                            items:
                              type: "string"
                            type: "array"
                          hostname:
                            description: "The host name that its instances see. Default: its type for a stock server with a volume, or else the pod's name."
                            type: "string"
                          image:
                            description: "An image of its own. The process then gets only the variables of its `env`, and restarts only when it changes."
                            type: "string"
                          once:
                            description: "Whether it runs to its end once, and again whenever it changes, instead of always."
                            type: "boolean"
                          paths:
                            description: "Paths of the app's hosts that lead to it, such as `/api`. The longest that matches a request wins."
                            items:
                              description: "A path of a host that leads to another process or port than the rest of that host."
                              properties:
                                path:
                                  description: "A prefix of whole segments: `/api` matches `/api` and `/api/users`, but not `/apis`."
                                  type: "string"
                                port:
                                  description: "The port that requests go to. Default: the process's `port`."
                                  format: "int32"
                                  maximum: 65535
                                  minimum: 1
                                  type: "integer"
                                protocol:
                                  description: "What a process speaks on its port."
                                  enum:
                                    - "http"
                                    - "h2c"
                                  type: "string"
                                site:
                                  description: "The site whose hosts have the path. Default: the app's own host and its domains."
                                  type: "string"
                                strip:
                                  description: "Whether the process gets the request without the prefix, which is then in `X-Forwarded-Prefix`. Needs the edge."
                                  type: "boolean"
                              required:
                                - "path"
                              type: "object"
                            type: "array"
                          port:
                            description: "The port that it listens on, given as `PORT`; it gets a Service. Default: for `web` the image's, or 8080."
                            format: "int32"
                            maximum: 65535
                            minimum: 1
                            type: "integer"
                          protocol:
                            description: "What a process speaks on its port."
                            enum:
                              - "http"
                              - "h2c"
                            type: "string"
                          publicPorts:
                            description: "Its public TCP and UDP ports. Each needs an administrator's grant."
                            items:
                              description: "A TCP or UDP port that is reachable from outside once an administrator has granted it."
                              properties:
                                port:
                                  description: "The number that clients connect to."
                                  format: "int32"
                                  maximum: 65535
                                  minimum: 1
                                  type: "integer"
                                target:
                                  description: "The number that the process listens on. Default: the same."
                                  format: "int32"
                                  maximum: 65535
                                  minimum: 1
                                  type: "integer"
                                transport:
                                  description: "Its protocol. Default: `tcp`."
                                  enum:
                                    - "tcp"
                                    - "udp"
                                  type: "string"
                              required:
                                - "port"
                              type: "object"
                            type: "array"
                          replicas:
                            description: "Its instances. Default: 1, and 0 for a type such as `console`."
                            format: "int32"
                            maximum: 1000
                            minimum: 0
                            type: "integer"
                          resources:
                            description: "CPU and memory of one instance, instead of `size`."
                            properties:
                              limits:
                                additionalProperties:
                                  x-kubernetes-int-or-string: true
                                description: "What it may use. Default: the default size."
                                type: "object"
                              requests:
                                additionalProperties:
                                  x-kubernetes-int-or-string: true
                                description: "What it reserves. Default: its limits."
                                type: "object"
                            type: "object"
                          schedule:
                            description: "Runs it as a cron job by this expression instead of always. Not for `web` or `release`."
                            type: "string"
                          sharedMemory:
                            description: "The size of `/dev/shm`, such as `256Mi`. It counts toward the memory of an instance. Default: `64Mi`."
                            type: "string"
                          sites:
                            additionalProperties:
                              description: "A further public host of an app, which leads to one port of a process."
                              properties:
                                access:
                                  description: "Who may open an app."
                                  enum:
                                    - "public"
                                    - "authenticated"
                                    - "identified"
                                  type: "string"
                                domains:
                                  description: "Custom domains that lead to it too."
                                  items:
                                    type: "string"
                                  type: "array"
                                port:
                                  description: "The port that requests go to. Default: the process's `port`."
                                  format: "int32"
                                  maximum: 65535
                                  minimum: 1
                                  type: "integer"
                                protocol:
                                  description: "What a process speaks on its port."
                                  enum:
                                    - "http"
                                    - "h2c"
                                  type: "string"
                              type: "object"
                            description: "Its public hosts by name, beside the app's own host, which leads to `web`."
                            type: "object"
                          size:
                            description: "A size of the installation's `apps.sizes`. Default: `apps.defaultSize`."
                            type: "string"
                          sleep:
                            description: "Scales `web` to zero without requests, behind the edge."
                            properties:
                              after:
                                description: "Time without requests, from `10s` to `168h`. Default: `30m`."
                                type: "string"
                              resuming:
                                description: "While the app wakes, a browser is held (`wait`), or gets a 503 page that reloads (`page`). Default: `wait`."
                                type: "string"
                            type: "object"
                          stopTimeout:
                            description: "How long it has from SIGTERM to SIGKILL, from `1s` to `24h`. Default: `30s`."
                            pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                            type: "string"
                          temporaryFolders:
                            items:
                              type: "string"
                            type: "array"
                          temporarySize:
                            description: "How much an instance may write outside its volumes before it is replaced, such as `8Gi`. Default: `2Gi`."
                            type: "string"
                          timeZone:
                            description: "The IANA time zone of `schedule`, such as `Europe/Paris`. Default: UTC."
                            type: "string"
                          timeout:
                            description: "How long a run of `schedule` may take with the pull of its image, from `1s` to `168h`. Default: `1h`."
                            pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                            type: "string"
                          user:
                            description: "As whom it runs: `root`, `UID`, `UID:GID` or a name that its image knows. Default: the image's user."
                            type: "string"
                          volumes:
                            description: "Volumes that it mounts. With a `ReadWriteOnce` one it has one instance, which stops before the next starts."
                            items:
                              description: "A Volume in a process."
                              properties:
                                fill:
                                  description: "Whether an empty volume first gets the files that the image has at `path`. Default: `true` with an own `image`."
                                  type: "boolean"
                                name:
                                  description: "The Volume."
                                  type: "string"
                                path:
                                  description: "Where it appears."
                                  type: "string"
                                readOnly:
                                  description: "Whether the process cannot write to it."
                                  type: "boolean"
                                subPath:
                                  description: "A folder of the volume that appears there instead of the whole volume."
                                  type: "string"
                              required:
                                - "name"
                                - "path"
                              type: "object"
                            type: "array"
                          workingDir:
                            description: "The folder that it starts in. Default: the image's."
                            type: "string"
                        type: "object"
                      description: "All process types, with commands, ports and resources resolved. `replicas` is only a default."
                      type: "object"
                    pullSecret:
                      description: "The Secret for an image of another registry."
                      type: "string"
                    reason:
                      description: "What made it."
                      enum:
                        - "deploy"
                        - "config"
                        - "resize"
                        - "bind"
                        - "globals"
                        - "rollback"
                        - "adopt"
                      type: "string"
                    resolved:
                      additionalProperties:
                        description: "What a release has resolved for a process that has its own image, variables, user or files."
                        properties:
                          pinned:
                            description: "Its own image. Without one, it runs the app's."
                            properties:
                              image:
                                description: "The image, by digest. The process's `image` or `build` says where it comes from."
                                properties:
                                  architectures:
                                    description: "What it runs on."
                                    items:
                                      type: "string"
                                    type: "array"
                                  config:
                                    description: "What else it says about running it. Without this, its commands run as they stand."
                                    properties:
                                      buildpacks:
                                        description: "Whether buildpacks made it."
                                        type: "boolean"
                                      cmd:
                                        description: "Its `CMD`."
                                        items:
                                          type: "string"
                                        type: "array"
                                      defaultProcess:
                                        description: "The one that they mark as the default."
                                        type: "string"
                                      entrypoint:
                                        description: "Its `ENTRYPOINT`."
                                        items:
                                          type: "string"
                                        type: "array"
                                      exposed:
                                        description: "The TCP ports of `EXPOSE`, the lowest first."
                                        items:
                                          format: "int32"
                                          type: "integer"
                                        type: "array"
                                      gid:
                                        description: "That of its group."
                                        format: "int64"
                                        minimum: 0
                                        type: "integer"
                                      healthCheck:
                                        description: "Its `HEALTHCHECK`."
                                        properties:
                                          command:
                                            description: "A command that exits with 0."
                                            items:
                                              type: "string"
                                            type: "array"
                                          disabled:
                                            description: "Whether there is no check."
                                            type: "boolean"
                                          gracePeriod:
                                            description: "How long it may take to start. Default: `rollout.deadline`, or what the image's `HEALTHCHECK` allows."
                                            pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                            type: "string"
                                          host:
                                            description: "The host that `path` is asked for, with the headers that the edge sends. Default: for `web` the app's own."
                                            type: "string"
                                          interval:
                                            description: "The time between two checks. Default: `10s`."
                                            pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                            type: "string"
                                          path:
                                            description: "A path that is requested with `GET` on its port."
                                            type: "string"
                                          shutdownDelay:
                                            description: "How long an instance with a port serves on before SIGTERM. Default: `5s`."
                                            pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                            type: "string"
                                          tcp:
                                            description: "Whether the check is a TCP connection to its port."
                                            type: "boolean"
                                          timeout:
                                            description: "How long a check may take. Default: `5s`."
                                            pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                                            type: "string"
                                        type: "object"
                                      home:
                                        description: "The home of a named user, unless the image sets `HOME`. For root, the `HOME` that it sets."
                                        type: "string"
                                      offered:
                                        description: "The process types that buildpacks offer, and that no Procfile names."
                                        items:
                                          type: "string"
                                        type: "array"
                                      port:
                                        description: "Its `ENV PORT`."
                                        format: "int32"
                                        type: "integer"
                                      setsForwardedAllowIps:
                                        description: "Whether its `ENV` sets `FORWARDED_ALLOW_IPS`."
                                        type: "boolean"
                                      uid:
                                        description: "The number of its `USER`, if it has one that is known."
                                        format: "int64"
                                        minimum: 0
                                        type: "integer"
                                      volumes:
                                        description: "The folders of `VOLUME`, without the system's own, such as `/run`."
                                        items:
                                          type: "string"
                                        type: "array"
                                    type: "object"
                                  declared:
                                    description: "How its source closes the app, if it does."
                                    properties:
                                      access:
                                        description: "Who may open an app."
                                        enum:
                                          - "public"
                                          - "authenticated"
                                          - "identified"
                                        type: "string"
                                      exposure:
                                        description: "From where an app is reached."
                                        enum:
                                          - "external"
                                          - "internal"
                                        type: "string"
                                      file:
                                        description: "Its path in the source."
                                        type: "string"
                                    required:
                                      - "file"
                                    type: "object"
                                  processes:
                                    additionalProperties:
                                      items:
                                        type: "string"
                                      type: "array"
                                    description: "Process types and their commands. An empty command is the image's own."
                                    type: "object"
                                  reference:
                                    description: "Its name and digest."
                                    type: "string"
                                  user:
                                    description: "Its `USER`."
                                    type: "string"
                                required:
                                  - "reference"
                                type: "object"
                              pullSecret:
                                description: "The Secret that pulls it from another registry."
                                type: "string"
                            required:
                              - "image"
                            type: "object"
                          runAs:
                            description: "As whom it runs, if that is not decided by the release's `runAs`."
                            properties:
                              allowed:
                                description: "Whether an administrator has allowed root, which may then own files and become another user."
                                type: "boolean"
                              emptyHome:
                                description: "Whether an empty folder is mounted there."
                                type: "boolean"
                              gid:
                                description: "The group. Default: the user's in the image."
                                format: "int64"
                                minimum: 0
                                type: "integer"
                              home:
                                description: "Given as `HOME`."
                                type: "string"
                              uid:
                                description: "The user. 0 is root."
                                format: "int64"
                                minimum: 0
                                type: "integer"
                              userNamespace:
                                description: "Whether root is that of a user namespace, and not the node's."
                                type: "boolean"
                            required:
                              - "uid"
                            type: "object"
                          secret:
                            description: "The Secret with its variables and files. Its name changes only when its content does."
                            type: "string"
                        type: "object"
                      description: "What is resolved for the process types that have their own image, variables, user or files."
                      type: "object"
                    revision:
                      description: "The revision of its source."
                      type: "string"
                    rollbackTo:
                      description: "The release whose content it has."
                      format: "int64"
                      minimum: 0
                      type: "integer"
                    rollout:
                      description: "The App's limits of a rollout, with `deadline` and `watch` resolved. Without it, instances start one by one."
                      properties:
                        backup:
                          description: "Whether a release command or a new image waits for the backups that are its restore points. Default: `true`."
                          type: "boolean"
                        deadline:
                          description: "How long a rollout may take before it fails. Default: `10m`."
                          pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                          type: "string"
                        onFailure:
                          description: "What a failed rollout does."
                          enum:
                            - "rollback"
                            - "hold"
                          type: "string"
                        watch:
                          pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                          type: "string"
                      type: "object"
                    runAs:
                      description: "As whom it runs. Default: the image's numeric user."
                      properties:
                        allowed:
                          description: "Whether an administrator has allowed root, which may then own files and become another user."
                          type: "boolean"
                        emptyHome:
                          description: "Whether an empty folder is mounted there."
                          type: "boolean"
                        gid:
                          description: "The group. Default: the user's in the image."
                          format: "int64"
                          minimum: 0
                          type: "integer"
                        home:
                          description: "Given as `HOME`."
                          type: "string"
                        uid:
                          description: "The user. 0 is root."
                          format: "int64"
                          minimum: 0
                          type: "integer"
                        userNamespace:
                          description: "Whether root is that of a user namespace, and not the node's."
                          type: "boolean"
                      required:
                        - "uid"
                      type: "object"
                    subject:
                      description: "What it changes: the subject of a commit, or the names of config vars."
                      type: "string"
                  required:
                    - "app"
                    - "basis"
                    - "envHash"
                    - "envSecret"
                    - "image"
                    - "number"
                    - "reason"
                  type: "object"
                limited:
                  description: "Whether its release is a deployer's. It then copies new backups, and is held if it cannot be carried out."
                  type: "boolean"
                live:
                  description: "The release that was live when it was made, and is started beside the candidate."
                  format: "int64"
                  minimum: 0
                  type: "integer"
                number:
                  description: "Its number in that App."
                  format: "int64"
                  minimum: 0
                  type: "integer"
                objections:
                  description: "Why a person must accept that release, whatever is found."
                  items:
                    description: "One cause of a verdict."
                    properties:
                      fatal:
                        description: "Whether it fails the rehearsal. Any other can be accepted."
                        type: "boolean"
                      message:
                        description: "For people."
                        type: "string"
                      reason:
                        description: "In one word."
                        type: "string"
                    required:
                      - "message"
                      - "reason"
                    type: "object"
                  type: "array"
                release:
                  description: "The release that waits for it. Absent for `app rehearse`."
                  format: "int64"
                  minimum: 0
                  type: "integer"
                request:
                  description: "The request of `app rehearse` that it answers."
                  type: "string"
                settings:
                  description: "The App's settings at that time."
                  properties:
                    allowDrops:
                      description: "Whether views, and tables and columns that hold data, may be dropped."
                      type: "boolean"
                    command:
                      description: "A check that runs in the live release and in the new one, after the release command."
                      items:
                        type: "string"
                      type: "array"
                    enabled:
                      description: "Whether every release with a release command and a database is rehearsed, except a rollback."
                      type: "boolean"
                    maxChangedValues:
                      description: "How many values of a column may be erased or overwritten. Default: 0."
                      format: "int64"
                      minimum: 0
                      type: "integer"
                    maxDeletedRows:
                      description: "How many rows a table may lose. Default: 0."
                      format: "int64"
                      minimum: 0
                      type: "integer"
                    maxLock:
                      description: "How long an existing table or its rows may be locked, up to `6h`. Default: `2s`."
                      pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                      type: "string"
                    timeout:
                      description: "How long the release command may take, from `1s` to `30m`. Default: `10m`."
                      pattern: "^([0-9]{1,6}(ms|s|m|h)){1,4}$"
                      type: "string"
                  type: "object"
                update:
                  description: "Whether it is run like that of an update of images: all processes start on copies of the volumes and databases."
                  type: "boolean"
              required:
                - "app"
                - "candidate"
                - "number"
              type: "object"
              x-kubernetes-validations:
                - message: "the spec cannot be changed: deploy again"
                  rule: "self == oldSelf"
            status:
              description: "The state of a rehearsal."
              properties:
                accepted:
                  description: "Who has let its release go on although it was held."
                  properties:
                    at:
                      description: "When."
                      format: "date-time"
                      type: "string"
                    by:
                      description: "Who. It is the caller's own word: the audit log has the proof."
                      type: "string"
                  required:
                    - "at"
                    - "by"
                  type: "object"
                conditions:
                  description: "`Ready`, whose reason and message say what goes on, or give the verdict."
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
                endedAt:
                  description: "When it ended."
                  format: "date-time"
                  type: "string"
                hint:
                  description: "What to change or to type."
                  type: "string"
                logTail:
                  description: "The last lines of the container that failed, without config vars and quoted values. No forge gets them."
                  type: "string"
                observedGeneration:
                  description: "The generation that this status describes."
                  format: "int64"
                  type: "integer"
                phase:
                  description: "A rehearsal in one word."
                  enum:
                    - "Pending"
                    - "Running"
                    - "Passed"
                    - "Held"
                    - "Failed"
                  type: "string"
                report:
                  description: "What it has found so far. It holds no row."
                  properties:
                    checks:
                      description: "The processes and the check of both releases, on the migrated copies."
                      items:
                        description: "One process of a release, or its check, on the migrated copies."
                        properties:
                          live:
                            default: false
                            description: "Whether it is of the live release. Otherwise it is of the new one."
                            type: "boolean"
                          message:
                            description: "What it did instead."
                            type: "string"
                          passed:
                            default: false
                            description: "Whether it became healthy, or ended with code 0."
                            type: "boolean"
                          process:
                            description: "The process type. Absent for `rehearsal.command`."
                            type: "string"
                        type: "object"
                      type: "array"
                    databases:
                      description: "Each bound database."
                      items:
                        description: "The copy of one database."
                        properties:
                          backup:
                            description: "The backup that was loaded."
                            type: "string"
                          findings:
                            description: "What the release command did to it."
                            properties:
                              bytes:
                                default: 0
                                description: "The size of the copy before it."
                                format: "int64"
                                type: "integer"
                              errors:
                                description: "The last errors that the server gave it."
                                items:
                                  description: "An error of PostgreSQL, without its message, which may quote values."
                                  properties:
                                    code:
                                      default: ""
                                      description: "Its SQLSTATE."
                                      type: "string"
                                    meaning:
                                      default: ""
                                      description: "What that means."
                                      type: "string"
                                    names:
                                      description: "The tables, columns and indexes that it is about."
                                      items:
                                        type: "string"
                                      type: "array"
                                  type: "object"
                                type: "array"
                              millis:
                                default: 0
                                description: "How long it was watched."
                                format: "int64"
                                type: "integer"
                              omitted:
                                description: "How many more of those there are."
                                format: "int64"
                                minimum: 0
                                type: "integer"
                              tables:
                                description: "The tables that it locked or changed. Of very many, the gravest."
                                items:
                                  description: "What a release command did to a table."
                                  properties:
                                    bookkeeping:
                                      description: "Whether a migration tool keeps its state in this table. Changed values and row locks then hold no release."
                                      type: "boolean"
                                    columns:
                                      description: "The columns that were dropped, renamed or converted, or whose values were lost or overwritten."
                                      items:
                                        description: "What a release command did to a column."
                                        properties:
                                          bookkeeping:
                                            description: "Whether the column is expected to change, like `updated_at`. Its changed values then hold no release."
                                            type: "boolean"
                                          changed:
                                            description: "How many values were replaced by other values. Filling a NULL or an empty string does not count."
                                            format: "int64"
                                            type: "integer"
                                          kept:
                                            description: "Whether the column still exists under its old name. Without this and `renamedTo`, it was dropped."
                                            type: "boolean"
                                          lost:
                                            description: "How many values became NULL or empty."
                                            format: "int64"
                                            type: "integer"
                                          name:
                                            default: ""
                                            description: "Its name before."
                                            type: "string"
                                          narrowed:
                                            description: "Whether the new type cannot hold every value of the previous type."
                                            type: "boolean"
                                          newType:
                                            description: "The new type, if the type was changed."
                                            type: "string"
                                          oldType:
                                            description: "The previous type, if the type was changed."
                                            type: "string"
                                          renamedTo:
                                            description: "The new name, if the column was renamed."
                                            type: "string"
                                          values:
                                            default: 0
                                            description: "In how many rows it was not NULL."
                                            format: "int64"
                                            type: "integer"
                                        type: "object"
                                      type: "array"
                                    name:
                                      default: ""
                                      description: "Its name before, with its schema unless that is `public`."
                                      type: "string"
                                    omittedColumns:
                                      description: "How many more such columns there are."
                                      format: "int64"
                                      minimum: 0
                                      type: "integer"
                                    readsBlockedMillis:
                                      description: "The longest time for which it could not be read."
                                      format: "int64"
                                      type: "integer"
                                    renamedTo:
                                      description: "Its name after, if that is another."
                                      type: "string"
                                    rewritten:
                                      description: "Whether all its rows were written anew."
                                      type: "boolean"
                                    rowsAfter:
                                      description: "Absent if it is gone."
                                      format: "int64"
                                      type: "integer"
                                    rowsBefore:
                                      description: "Absent if it is new."
                                      format: "int64"
                                      type: "integer"
                                    rowsCompared:
                                      description: "How many rows were compared, if not all. The counts of lost and changed values are then estimates."
                                      format: "int64"
                                      type: "integer"
                                    rowsLocked:
                                      description: "How many existing rows were updated, deleted or locked."
                                      format: "int64"
                                      type: "integer"
                                    rowsLockedMillis:
                                      description: "The duration of the longest transaction that wrote or locked rows of the table."
                                      format: "int64"
                                      type: "integer"
                                    rowsMissing:
                                      description: "How many rows no longer exist under their primary key, if that is more than the row counts show."
                                      format: "int64"
                                      type: "integer"
                                    viewDropped:
                                      description: "Whether this is a view that was dropped and not created again."
                                      type: "boolean"
                                    writesBlockedMillis:
                                      description: "The longest time for which it could not be written."
                                      format: "int64"
                                      type: "integer"
                                  type: "object"
                                type: "array"
                              unfinished:
                                description: "What a session still did or waited for when it ended."
                                type: "string"
                              valuesCompared:
                                description: "Whether values, column types, views and row locks were checked. Reports of earlier versions lack these checks."
                                type: "boolean"
                            type: "object"
                          name:
                            description: "The add-on."
                            type: "string"
                          takenAt:
                            description: "When that backup was begun."
                            format: "date-time"
                            type: "string"
                        required:
                          - "name"
                        type: "object"
                      type: "array"
                    migration:
                      description: "The release command, if there is one and it was started."
                      properties:
                        exitCode:
                          description: "Absent if it was stopped."
                          format: "int32"
                          type: "integer"
                        millis:
                          description: "How long it ran."
                          format: "int64"
                          type: "integer"
                      required:
                        - "millis"
                      type: "object"
                    objections:
                      description: "Why it has failed or is held, the gravest first. One that has passed has none."
                      items:
                        description: "One cause of a verdict."
                        properties:
                          fatal:
                            description: "Whether it fails the rehearsal. Any other can be accepted."
                            type: "boolean"
                          message:
                            description: "For people."
                            type: "string"
                          reason:
                            description: "In one word."
                            type: "string"
                        required:
                          - "message"
                          - "reason"
                        type: "object"
                      type: "array"
                    volumes:
                      description: "For an update: each volume that was copied."
                      items:
                        description: "The copy of one volume. Empty files, caches, logs and temporary files are not counted."
                        properties:
                          backup:
                            default: ""
                            description: "The backup that was restored."
                            type: "string"
                          bytesAfter:
                            description: "The size of the files once the new images were healthy."
                            format: "int64"
                            type: "integer"
                          bytesBefore:
                            default: 0
                            description: "The size of the files before the new images started."
                            format: "int64"
                            type: "integer"
                          filesAfter:
                            description: "The number of files once the new images were healthy."
                            format: "int64"
                            type: "integer"
                          filesBefore:
                            default: 0
                            description: "The number of files before the new images started."
                            format: "int64"
                            type: "integer"
                          name:
                            default: ""
                            description: "The original volume."
                            type: "string"
                        type: "object"
                      type: "array"
                  type: "object"
                startedAt:
                  description: "When it left the queue."
                  format: "date-time"
                  type: "string"
                step:
                  description: "The steps of a rehearsal, in their order."
                  enum:
                    - "Backup"
                    - "Restore"
                    - "Migrate"
                    - "Check"
                    - "Clear"
                  type: "string"
                stepSince:
                  description: "When that step began."
                  format: "date-time"
                  type: "string"
              type: "object"
              default:
                observedGeneration: -1
          required:
            - "spec"
          title: "Rehearsal"
          type: "object"
      served: true
      storage: true
      subresources:
        status: {}
---
apiVersion: "apiextensions.k8s.io/v1"
kind: "CustomResourceDefinition"
metadata:
  name: "postgres.shpyrd.io"
spec:
  group: "shpyrd.io"
  names:
    kind: "Postgres"
    plural: "postgres"
    singular: "postgres"
  scope: "Namespaced"
  versions:
    - additionalPrinterColumns:
        - jsonPath: ".status.phase"
          name: "Phase"
          type: "string"
        - jsonPath: ".metadata.creationTimestamp"
          name: "Age"
          type: "date"
      name: "v1alpha1"
      schema:
        openAPIV3Schema:
          description: "A PostgreSQL database."
          properties:
            spec:
              description: "A PostgreSQL database."
              properties:
                backups:
                  description: "Its backups."
                  properties:
                    diskSpace:
                      description: "What a dump may take of a node's disk, and its verification again. Default: twice `storage`, at least `20Gi`."
                      type: "string"
                    retention:
                      description: "How long they are kept, from the newest back, in `h`, `d` or `w`. Three verified ones stay. Default: `14d`."
                      type: "string"
                    schedule:
                      description: "A cron expression in UTC. Default: daily, at a fixed minute between 02:00 and 03:00."
                      type: "string"
                  type: "object"
                deletionPolicy:
                  description: "What its deletion does: `FinalBackup`, `Retain` or `Delete`. Default: `FinalBackup`, if one can be taken."
                  pattern: "^(FinalBackup|Retain|Delete)$"
                  type: "string"
                extensions:
                  description: "Extensions that need a superuser, such as `vector`. A change restarts its server, and drops none."
                  items:
                    type: "string"
                  type: "array"
                instances:
                  description: "Its servers, up to 9. More than one needs the provider `cnpg`. Default: 1."
                  format: "int32"
                  type: "integer"
                  minimum: 1
                  maximum: 9
                provider:
                  pattern: "^(auto|cnpg|builtin|external)$"
                  type: "string"
                  maxLength: 16
                recovery:
                  description: "The backup that it begins from. It cannot be added or changed later."
                  properties:
                    backup:
                      description: "One of its backups. Default: the newest good one that is not later than that point."
                      type: "string"
                    from:
                      description: "The database whose past it begins from."
                      type: "string"
                    skipErrors:
                      description: "Whether what cannot be restored is left out and named. It is meant for an unproved backup."
                      type: "boolean"
                    targetTime:
                      description: "The point in time. Without a backup of the log, the newest dump that is not later is used."
                      type: "string"
                  required:
                    - "from"
                  type: "object"
                size:
                  description: "A size with at least 128Mi of memory. A change restarts the server. Default: `apps.defaultSize`."
                  type: "string"
                storage:
                  description: "Its disk, at least `512Mi`. It can grow if its storage class allows that, and never shrinks. Default: `5Gi`."
                  type: "string"
                urlFrom:
                  description: "For `external`: a Secret whose key `url` names the database. Backups also use `backup-url` and `ca.crt`."
                  properties:
                    name:
                      description: "Its name."
                      type: "string"
                  required:
                    - "name"
                  type: "object"
                version:
                  description: "Its major version, from 15 to 18. Only `app pg upgrade` changes it. Default: `17`."
                  type: "string"
                  maxLength: 16
              type: "object"
              default: {}
            status:
              description: "The state of a database."
              properties:
                backups:
                  description: "Its newest backups, the newest first."
                  items:
                    description: "One backup."
                    properties:
                      bytes:
                        description: "Its size in the backup location."
                        format: "int64"
                        type: "integer"
                      endedAt:
                        description: "When it ended."
                        format: "date-time"
                        type: "string"
                      message:
                        description: "What was verified, or why it failed."
                        type: "string"
                      name:
                        description: "What `recovery.backup` takes."
                        type: "string"
                      ofDeleted:
                        description: "Whether it belongs to a deleted volume or add-on that had the same name. Only the API sets it."
                        type: "boolean"
                      phase:
                        description: "`Running`, `Proved`, `Unproved` or `Failed`."
                        type: "string"
                      request:
                        description: "The value of the annotation `shpyrd.io/backup-at` that asked for it."
                        type: "string"
                      startedAt:
                        description: "When it was begun."
                        format: "date-time"
                        type: "string"
                    required:
                      - "name"
                      - "phase"
                    type: "object"
                  type: "array"
                conditions:
                  description: "`Ready`."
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
                credentialsSecret:
                  description: "The Secret that opens it."
                  type: "string"
                endpoint:
                  description: "Where it listens."
                  type: "string"
                lastGoodBackup:
                  description: "When the newest verified backup was begun."
                  format: "date-time"
                  type: "string"
                log:
                  description: "The backup of its write-ahead log, while that is switched on."
                  properties:
                    bases:
                      description: "The newest of the copies from which the log is replayed, the newest first."
                      items:
                        description: "One backup."
                        properties:
                          bytes:
                            description: "Its size in the backup location."
                            format: "int64"
                            type: "integer"
                          endedAt:
                            description: "When it ended."
                            format: "date-time"
                            type: "string"
                          message:
                            description: "What was verified, or why it failed."
                            type: "string"
                          name:
                            description: "What `recovery.backup` takes."
                            type: "string"
                          ofDeleted:
                            description: "Whether it belongs to a deleted volume or add-on that had the same name. Only the API sets it."
                            type: "boolean"
                          phase:
                            description: "`Running`, `Proved`, `Unproved` or `Failed`."
                            type: "string"
                          request:
                            description: "The value of the annotation `shpyrd.io/backup-at` that asked for it."
                            type: "string"
                          startedAt:
                            description: "When it was begun."
                            format: "date-time"
                            type: "string"
                        required:
                          - "name"
                          - "phase"
                        type: "object"
                      type: "array"
                    lastGoodBase:
                      description: "When the newest verified base was begun."
                      format: "date-time"
                      type: "string"
                    streamingSince:
                      description: "Since when the log is being stored. Absent while it is not."
                      format: "date-time"
                      type: "string"
                  type: "object"
                observedBackupRequest:
                  description: "The last value of the annotation `shpyrd.io/backup-at` for which a backup was begun."
                  type: "string"
                observedGeneration:
                  description: "The generation that this status describes."
                  format: "int64"
                  type: "integer"
                phase:
                  description: "`Pending`, `Restoring`, `Ready`, `Failed` or `Deleting`."
                  type: "string"
                provider:
                  description: "Who runs it. The choice stays once it is made."
                  type: "string"
                  maxLength: 16
                servers:
                  description: "What each of its servers takes of the project's quota."
                  items:
                    description: "`cpu` and `memory` of one instance."
                    properties:
                      limits:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        description: "What it may use. Default: the default size."
                        type: "object"
                      requests:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        description: "What it reserves. Default: its limits."
                        type: "object"
                    type: "object"
                  type: "array"
                sizeTrial:
                  description: "A change to a larger size, until a node has taken the larger server."
                  properties:
                    hasFailed:
                      description: "Whether no node took the new size in time."
                      type: "boolean"
                    last:
                      description: "The size to which the server returns if no node takes the new one."
                      properties:
                        limits:
                          additionalProperties:
                            x-kubernetes-int-or-string: true
                          description: "What it may use. Default: the default size."
                          type: "object"
                        requests:
                          additionalProperties:
                            x-kubernetes-int-or-string: true
                          description: "What it reserves. Default: its limits."
                          type: "object"
                      type: "object"
                    new:
                      description: "The size that is being tried."
                      properties:
                        limits:
                          additionalProperties:
                            x-kubernetes-int-or-string: true
                          description: "What it may use. Default: the default size."
                          type: "object"
                        requests:
                          additionalProperties:
                            x-kubernetes-int-or-string: true
                          description: "What it reserves. Default: its limits."
                          type: "object"
                      type: "object"
                    request:
                      description: "The value of the annotation `shpyrd.io/size-request` that asked for it."
                      type: "string"
                  required:
                    - "hasFailed"
                    - "last"
                    - "new"
                  type: "object"
                version:
                  description: "The major version of its data."
                  type: "string"
                  maxLength: 16
              type: "object"
              default:
                observedGeneration: -1
          required:
            - "spec"
          title: "Postgres"
          type: "object"
          x-kubernetes-validations:
            - message: "the name must start with a letter and have at most 40 lowercase letters, digits and inner hyphens"
              rule: "self.metadata.name.matches('^[a-z]([a-z0-9-]{0,38}[a-z0-9])?$')"
            - message: "the major version cannot be changed here: use the version in status.version, or run `app pg upgrade NAME --version N`"
              rule: "!has(self.spec.version) || self.spec.version == '' || !has(oldSelf.status) || !has(oldSelf.status.version) || self.spec.version == oldSelf.status.version"
            - message: "the provider cannot be changed: run `app pg backup NAME`, then `app pg restore NAME --as NEW`"
              rule: "!has(self.spec.provider) || self.spec.provider == 'auto' || !has(oldSelf.status) || !has(oldSelf.status.provider) || self.spec.provider == oldSelf.status.provider"
            - message: "recovery cannot be added or changed, or removed during a restore: a restore creates a new database"
              rule: "has(self.spec.recovery) ? self.spec.recovery.from == self.metadata.name || has(oldSelf.spec.recovery) && self.spec.recovery == oldSelf.spec.recovery : !has(oldSelf.spec.recovery) || has(oldSelf.status) && has(oldSelf.status.phase) && oldSelf.status.phase in ['Ready', 'Failed']"
      served: true
      storage: true
      subresources:
        status: {}
---
apiVersion: "apiextensions.k8s.io/v1"
kind: "CustomResourceDefinition"
metadata:
  name: "redis.shpyrd.io"
spec:
  group: "shpyrd.io"
  names:
    kind: "Redis"
    plural: "redis"
    singular: "redis"
  scope: "Namespaced"
  versions:
    - additionalPrinterColumns:
        - jsonPath: ".status.phase"
          name: "Phase"
          type: "string"
        - jsonPath: ".metadata.creationTimestamp"
          name: "Age"
          type: "date"
      name: "v1alpha1"
      schema:
        openAPIV3Schema:
          description: "A key-value store."
          properties:
            spec:
              description: "A key-value store."
              properties:
                backups:
                  description: "Its backups, if it is persistent."
                  properties:
                    enabled:
                      description: "With `false`, one is taken only on request, and nothing warns of that. Default: `true`."
                      type: "boolean"
                    retention:
                      description: "How long they are kept, from the newest back, in `h`, `d` or `w`. Three verified ones stay. Default: `14d`."
                      type: "string"
                    schedule:
                      description: "A cron expression in UTC. Default: daily, at a fixed minute between 02:00 and 03:00."
                      type: "string"
                  type: "object"
                deletionPolicy:
                  description: "What happens to that disk. Default: `Retain`."
                  enum:
                    - "Retain"
                    - "Delete"
                  type: "string"
                engine:
                  description: "`valkey` or `redis`. It cannot change. Default: `valkey`."
                  pattern: "^(valkey|redis)$"
                  type: "string"
                  maxLength: 16
                persistent:
                  description: "Whether it has a disk. It cannot change."
                  type: "boolean"
                recovery:
                  description: "What it begins from."
                  properties:
                    backup:
                      description: "One of its backups. Default: the newest."
                      type: "string"
                    from:
                      description: "An object of the same kind in this project. It may have been deleted."
                      type: "string"
                      maxLength: 63
                    targetTime:
                      description: "No backup that is later than this is taken."
                      type: "string"
                  required:
                    - "from"
                  type: "object"
                size:
                  description: "A size with at least 64Mi of memory, of which data may take 75%. Default: `apps.defaultSize`."
                  type: "string"
                storage:
                  description: "That disk. It does not follow `size`, so give it three times what data may take. Default: `1Gi`."
                  type: "string"
                version:
                  description: "Its major version: Valkey 8 or 9, or Redis 7 or 8. It can change. Default: `8`, or `7` of Redis."
                  type: "string"
              type: "object"
              x-kubernetes-validations:
                - message: "engine cannot be changed: create a new Redis"
                  rule: "(has(self.engine) && self.engine == 'redis') == (has(oldSelf.engine) && oldSelf.engine == 'redis')"
                - message: "persistent cannot be changed: create a new Redis"
                  rule: "(has(self.persistent) && self.persistent) == (has(oldSelf.persistent) && oldSelf.persistent)"
              default: {}
            status:
              description: "The state of a key-value store."
              properties:
                backups:
                  description: "Its newest backups, the newest first."
                  items:
                    description: "One backup."
                    properties:
                      bytes:
                        description: "Its size in the backup location."
                        format: "int64"
                        type: "integer"
                      endedAt:
                        description: "When it ended."
                        format: "date-time"
                        type: "string"
                      message:
                        description: "What was verified, or why it failed."
                        type: "string"
                      name:
                        description: "What `recovery.backup` takes."
                        type: "string"
                      ofDeleted:
                        description: "Whether it belongs to a deleted volume or add-on that had the same name. Only the API sets it."
                        type: "boolean"
                      phase:
                        description: "`Running`, `Proved`, `Unproved` or `Failed`."
                        type: "string"
                      request:
                        description: "The value of the annotation `shpyrd.io/backup-at` that asked for it."
                        type: "string"
                      startedAt:
                        description: "When it was begun."
                        format: "date-time"
                        type: "string"
                    required:
                      - "name"
                      - "phase"
                    type: "object"
                  type: "array"
                conditions:
                  description: "`Ready`."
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
                credentialsSecret:
                  description: "The Secret that opens it."
                  type: "string"
                endpoint:
                  description: "Where it listens."
                  type: "string"
                lastGoodBackup:
                  description: "When the newest verified backup was begun."
                  format: "date-time"
                  type: "string"
                observedBackupRequest:
                  description: "The last value of the annotation `shpyrd.io/backup-at` for which a backup was begun."
                  type: "string"
                observedGeneration:
                  description: "The generation that this status describes."
                  format: "int64"
                  type: "integer"
                phase:
                  description: "`Pending`, `Restoring`, `Ready`, `Failed` or `Deleting`."
                  type: "string"
                servers:
                  description: "What each of its servers takes of the project's quota."
                  items:
                    description: "`cpu` and `memory` of one instance."
                    properties:
                      limits:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        description: "What it may use. Default: the default size."
                        type: "object"
                      requests:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        description: "What it reserves. Default: its limits."
                        type: "object"
                    type: "object"
                  type: "array"
                sizeTrial:
                  description: "A change to a larger size, until a node has taken the larger server."
                  properties:
                    hasFailed:
                      description: "Whether no node took the new size in time."
                      type: "boolean"
                    last:
                      description: "The size to which the server returns if no node takes the new one."
                      properties:
                        limits:
                          additionalProperties:
                            x-kubernetes-int-or-string: true
                          description: "What it may use. Default: the default size."
                          type: "object"
                        requests:
                          additionalProperties:
                            x-kubernetes-int-or-string: true
                          description: "What it reserves. Default: its limits."
                          type: "object"
                      type: "object"
                    new:
                      description: "The size that is being tried."
                      properties:
                        limits:
                          additionalProperties:
                            x-kubernetes-int-or-string: true
                          description: "What it may use. Default: the default size."
                          type: "object"
                        requests:
                          additionalProperties:
                            x-kubernetes-int-or-string: true
                          description: "What it reserves. Default: its limits."
                          type: "object"
                      type: "object"
                    request:
                      description: "The value of the annotation `shpyrd.io/size-request` that asked for it."
                      type: "string"
                  required:
                    - "hasFailed"
                    - "last"
                    - "new"
                  type: "object"
              type: "object"
              default:
                observedGeneration: -1
          required:
            - "spec"
          title: "Redis"
          type: "object"
          x-kubernetes-validations:
            - message: "the name must start with a letter and have at most 40 lowercase letters, digits and inner hyphens"
              rule: "self.metadata.name.matches('^[a-z]([a-z0-9-]{0,38}[a-z0-9])?$')"
            - message: "recovery cannot be added or changed, or removed during a restore: restore under a new name"
              rule: "has(self.spec.recovery) ? self.spec.recovery.from == self.metadata.name || has(oldSelf.spec.recovery) && self.spec.recovery == oldSelf.spec.recovery : !has(oldSelf.spec.recovery) || has(oldSelf.status) && has(oldSelf.status.phase) && oldSelf.status.phase != 'Restoring'"
      served: true
      storage: true
      subresources:
        status: {}
---
apiVersion: "apiextensions.k8s.io/v1"
kind: "CustomResourceDefinition"
metadata:
  name: "objectbuckets.shpyrd.io"
spec:
  group: "shpyrd.io"
  names:
    kind: "ObjectBucket"
    plural: "objectbuckets"
    singular: "objectbucket"
  scope: "Namespaced"
  versions:
    - additionalPrinterColumns:
        - jsonPath: ".status.phase"
          name: "Phase"
          type: "string"
        - jsonPath: ".metadata.creationTimestamp"
          name: "Age"
          type: "date"
      name: "v1alpha1"
      schema:
        openAPIV3Schema:
          description: "An S3 bucket."
          properties:
            spec:
              description: "An S3 bucket."
              properties:
                backups:
                  description: "Its backups."
                  properties:
                    enabled:
                      description: "With `false`, one is taken only on request, and nothing warns of that. Default: `true`."
                      type: "boolean"
                    retention:
                      description: "How long they are kept, from the newest back, in `h`, `d` or `w`. Three verified ones stay. Default: `14d`."
                      type: "string"
                    schedule:
                      description: "A cron expression in UTC. Default: daily, at a fixed minute between 02:00 and 03:00."
                      type: "string"
                  type: "object"
                browsers:
                  description: "Whether browsers use it, by presigned URLs. Its app then gets the public endpoint, and it gets rules for CORS."
                  type: "boolean"
                deletionPolicy:
                  description: "What happens to its objects when it is deleted. Default: `Retain`."
                  enum:
                    - "Retain"
                    - "Delete"
                  type: "string"
                maxBytes:
                  description: "The most that its objects may hold together. A write beyond that gets 403. Default: no limit."
                  format: "int64"
                  type: "integer"
                  minimum: 1
                origins:
                  description: "The origins of the pages that may, up to 32. `self`, the default, stands for the app's own, and `*` for any."
                  items:
                    type: "string"
                  type: "array"
                recovery:
                  description: "What it begins from."
                  properties:
                    backup:
                      description: "One of its backups. Default: the newest."
                      type: "string"
                    from:
                      description: "An object of the same kind in this project. It may have been deleted."
                      type: "string"
                      maxLength: 63
                    targetTime:
                      description: "No backup that is later than this is taken."
                      type: "string"
                  required:
                    - "from"
                  type: "object"
                retentionDays:
                  description: "The age in days at which objects are deleted, which Garage checks once a day. Default: never."
                  format: "int32"
                  type: "integer"
                  minimum: 1
                  maximum: 36500
                secretName:
                  description: "The Secret for its credentials. It cannot change. Default: `NAME-object-storage`."
                  type: "string"
                versioning:
                  description: "Whether old versions are kept. Garage cannot do that, so it is refused."
                  type: "boolean"
              type: "object"
              x-kubernetes-validations:
                - message: "buckets do not support versioning: remove versioning"
                  rule: "!has(self.versioning) || !self.versioning"
                - message: "secretName cannot be changed"
                  rule: "has(self.secretName) ? has(oldSelf.secretName) && self.secretName == oldSelf.secretName : !has(oldSelf.secretName)"
              default: {}
            status:
              description: "The state of a bucket."
              properties:
                backups:
                  description: "Its newest backups, the newest first."
                  items:
                    description: "One backup."
                    properties:
                      bytes:
                        description: "Its size in the backup location."
                        format: "int64"
                        type: "integer"
                      endedAt:
                        description: "When it ended."
                        format: "date-time"
                        type: "string"
                      message:
                        description: "What was verified, or why it failed."
                        type: "string"
                      name:
                        description: "What `recovery.backup` takes."
                        type: "string"
                      ofDeleted:
                        description: "Whether it belongs to a deleted volume or add-on that had the same name. Only the API sets it."
                        type: "boolean"
                      phase:
                        description: "`Running`, `Proved`, `Unproved` or `Failed`."
                        type: "string"
                      request:
                        description: "The value of the annotation `shpyrd.io/backup-at` that asked for it."
                        type: "string"
                      startedAt:
                        description: "When it was begun."
                        format: "date-time"
                        type: "string"
                    required:
                      - "name"
                      - "phase"
                    type: "object"
                  type: "array"
                bucket:
                  description: "Its name in S3."
                  type: "string"
                bytes:
                  description: "What its objects hold together."
                  format: "int64"
                  type: "integer"
                conditions:
                  description: "`Ready`."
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
                credentialsSecret:
                  description: "The Secret that opens it."
                  type: "string"
                endpoint:
                  description: "Where it listens."
                  type: "string"
                lastGoodBackup:
                  description: "When the newest verified backup was begun."
                  format: "date-time"
                  type: "string"
                measuredAt:
                  description: "When those two were last found changed."
                  format: "date-time"
                  type: "string"
                objects:
                  description: "How many there are."
                  format: "int64"
                  type: "integer"
                observedBackupRequest:
                  description: "The last value of the annotation `shpyrd.io/backup-at` for which a backup was begun."
                  type: "string"
                observedGeneration:
                  description: "The generation that this status describes."
                  format: "int64"
                  type: "integer"
                origins:
                  description: "The origins that its rules for CORS allow."
                  items:
                    type: "string"
                  type: "array"
                phase:
                  description: "`Pending`, `Restoring`, `Ready`, `Failed` or `Deleting`."
                  type: "string"
                publicEndpoint:
                  description: "Where browsers reach it."
                  type: "string"
                servers:
                  description: "What each of its servers takes of the project's quota."
                  items:
                    description: "`cpu` and `memory` of one instance."
                    properties:
                      limits:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        description: "What it may use. Default: the default size."
                        type: "object"
                      requests:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        description: "What it reserves. Default: its limits."
                        type: "object"
                    type: "object"
                  type: "array"
                sizeTrial:
                  description: "A change to a larger size, until a node has taken the larger server."
                  properties:
                    hasFailed:
                      description: "Whether no node took the new size in time."
                      type: "boolean"
                    last:
                      description: "The size to which the server returns if no node takes the new one."
                      properties:
                        limits:
                          additionalProperties:
                            x-kubernetes-int-or-string: true
                          description: "What it may use. Default: the default size."
                          type: "object"
                        requests:
                          additionalProperties:
                            x-kubernetes-int-or-string: true
                          description: "What it reserves. Default: its limits."
                          type: "object"
                      type: "object"
                    new:
                      description: "The size that is being tried."
                      properties:
                        limits:
                          additionalProperties:
                            x-kubernetes-int-or-string: true
                          description: "What it may use. Default: the default size."
                          type: "object"
                        requests:
                          additionalProperties:
                            x-kubernetes-int-or-string: true
                          description: "What it reserves. Default: its limits."
                          type: "object"
                      type: "object"
                    request:
                      description: "The value of the annotation `shpyrd.io/size-request` that asked for it."
                      type: "string"
                  required:
                    - "hasFailed"
                    - "last"
                    - "new"
                  type: "object"
              type: "object"
              default:
                observedGeneration: -1
          required:
            - "spec"
          title: "ObjectBucket"
          type: "object"
          x-kubernetes-validations:
            - message: "the name must start with a letter and have at most 40 lowercase letters, digits and inner hyphens"
              rule: "self.metadata.name.matches('^[a-z]([a-z0-9-]{0,38}[a-z0-9])?$')"
            - message: "recovery cannot be added or changed, or removed during a restore: restore under a new name"
              rule: "has(self.spec.recovery) ? self.spec.recovery.from == self.metadata.name || has(oldSelf.spec.recovery) && self.spec.recovery == oldSelf.spec.recovery : !has(oldSelf.spec.recovery) || has(oldSelf.status) && has(oldSelf.status.phase) && oldSelf.status.phase != 'Restoring'"
      served: true
      storage: true
      subresources:
        status: {}
---
apiVersion: "apiextensions.k8s.io/v1"
kind: "CustomResourceDefinition"
metadata:
  name: "mariadbs.shpyrd.io"
spec:
  group: "shpyrd.io"
  names:
    kind: "MariaDB"
    plural: "mariadbs"
    singular: "mariadb"
  scope: "Namespaced"
  versions:
    - additionalPrinterColumns:
        - jsonPath: ".status.phase"
          name: "Phase"
          type: "string"
        - jsonPath: ".metadata.creationTimestamp"
          name: "Age"
          type: "date"
      name: "v1alpha1"
      schema:
        openAPIV3Schema:
          description: "A MariaDB database."
          properties:
            spec:
              description: "A MariaDB database."
              properties:
                backups:
                  description: "Its backups."
                  properties:
                    diskSpace:
                      description: "What a dump may take of a node's disk, and its verification again. Default: twice `storage`, at least `20Gi`."
                      type: "string"
                    retention:
                      description: "How long they are kept, from the newest back, in `h`, `d` or `w`. Three verified ones stay. Default: `14d`."
                      type: "string"
                    schedule:
                      description: "A cron expression in UTC. Default: daily, at a fixed minute between 02:00 and 03:00."
                      type: "string"
                  type: "object"
                deletionPolicy:
                  description: "What its deletion does: `FinalBackup`, `Retain` or `Delete`. Default: `FinalBackup`, if one can be taken."
                  pattern: "^(FinalBackup|Retain|Delete)$"
                  type: "string"
                recovery:
                  description: "The backup that it begins from. It cannot be added or changed later."
                  properties:
                    backup:
                      description: "One of its backups. Default: the newest good one that is not later than that point."
                      type: "string"
                    from:
                      description: "The database whose past it begins from."
                      type: "string"
                    skipErrors:
                      description: "Whether what cannot be restored is left out and named. It is meant for an unproved backup."
                      type: "boolean"
                    targetTime:
                      description: "The point in time. Without a backup of the log, the newest dump that is not later is used."
                      type: "string"
                  required:
                    - "from"
                  type: "object"
                size:
                  description: "A size with at least 256Mi of memory. A change restarts the server. Default: `apps.defaultSize`."
                  type: "string"
                storage:
                  description: "Its disk, at least `512Mi`. It can grow if its storage class allows that, and never shrinks. Default: `5Gi`."
                  type: "string"
                version:
                  description: "Its release series. It cannot change. Default: `11.8`."
                  type: "string"
                  maxLength: 16
              type: "object"
              default: {}
            status:
              description: "The state of a MariaDB database."
              properties:
                backups:
                  description: "Its newest backups, the newest first."
                  items:
                    description: "One backup."
                    properties:
                      bytes:
                        description: "Its size in the backup location."
                        format: "int64"
                        type: "integer"
                      endedAt:
                        description: "When it ended."
                        format: "date-time"
                        type: "string"
                      message:
                        description: "What was verified, or why it failed."
                        type: "string"
                      name:
                        description: "What `recovery.backup` takes."
                        type: "string"
                      ofDeleted:
                        description: "Whether it belongs to a deleted volume or add-on that had the same name. Only the API sets it."
                        type: "boolean"
                      phase:
                        description: "`Running`, `Proved`, `Unproved` or `Failed`."
                        type: "string"
                      request:
                        description: "The value of the annotation `shpyrd.io/backup-at` that asked for it."
                        type: "string"
                      startedAt:
                        description: "When it was begun."
                        format: "date-time"
                        type: "string"
                    required:
                      - "name"
                      - "phase"
                    type: "object"
                  type: "array"
                conditions:
                  description: "`Ready`."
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
                credentialsSecret:
                  description: "The Secret that opens it."
                  type: "string"
                endpoint:
                  description: "Where it listens."
                  type: "string"
                lastGoodBackup:
                  description: "When the newest verified backup was begun."
                  format: "date-time"
                  type: "string"
                observedBackupRequest:
                  description: "The last value of the annotation `shpyrd.io/backup-at` for which a backup was begun."
                  type: "string"
                observedGeneration:
                  description: "The generation that this status describes."
                  format: "int64"
                  type: "integer"
                phase:
                  description: "`Pending`, `Restoring`, `Ready`, `Failed` or `Deleting`."
                  type: "string"
                servers:
                  description: "What each of its servers takes of the project's quota."
                  items:
                    description: "`cpu` and `memory` of one instance."
                    properties:
                      limits:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        description: "What it may use. Default: the default size."
                        type: "object"
                      requests:
                        additionalProperties:
                          x-kubernetes-int-or-string: true
                        description: "What it reserves. Default: its limits."
                        type: "object"
                    type: "object"
                  type: "array"
                sizeTrial:
                  description: "A change to a larger size, until a node has taken the larger server."
                  properties:
                    hasFailed:
                      description: "Whether no node took the new size in time."
                      type: "boolean"
                    last:
                      description: "The size to which the server returns if no node takes the new one."
                      properties:
                        limits:
                          additionalProperties:
                            x-kubernetes-int-or-string: true
                          description: "What it may use. Default: the default size."
                          type: "object"
                        requests:
                          additionalProperties:
                            x-kubernetes-int-or-string: true
                          description: "What it reserves. Default: its limits."
                          type: "object"
                      type: "object"
                    new:
                      description: "The size that is being tried."
                      properties:
                        limits:
                          additionalProperties:
                            x-kubernetes-int-or-string: true
                          description: "What it may use. Default: the default size."
                          type: "object"
                        requests:
                          additionalProperties:
                            x-kubernetes-int-or-string: true
                          description: "What it reserves. Default: its limits."
                          type: "object"
                      type: "object"
                    request:
                      description: "The value of the annotation `shpyrd.io/size-request` that asked for it."
                      type: "string"
                  required:
                    - "hasFailed"
                    - "last"
                    - "new"
                  type: "object"
                version:
                  description: "The release series of its data."
                  type: "string"
                  maxLength: 16
              type: "object"
              default:
                observedGeneration: -1
          required:
            - "spec"
          title: "MariaDb"
          type: "object"
          x-kubernetes-validations:
            - message: "the name must start with a letter and have at most 40 lowercase letters, digits and inner hyphens"
              rule: "self.metadata.name.matches('^[a-z]([a-z0-9-]{0,38}[a-z0-9])?$')"
            - message: "the version cannot be changed: run `app mariadb restore NAME --as NEW --version VERSION`"
              rule: "!has(self.spec.version) || self.spec.version == '' || !has(oldSelf.status) || !has(oldSelf.status.version) || self.spec.version == oldSelf.status.version"
            - message: "recovery cannot be added or changed, or removed during a restore: a restore creates a new database"
              rule: "has(self.spec.recovery) ? self.spec.recovery.from == self.metadata.name || has(oldSelf.spec.recovery) && self.spec.recovery == oldSelf.spec.recovery : !has(oldSelf.spec.recovery) || has(oldSelf.status) && has(oldSelf.status.phase) && oldSelf.status.phase in ['Ready', 'Failed']"
      served: true
      storage: true
      subresources:
        status: {}
---
apiVersion: "apiextensions.k8s.io/v1"
kind: "CustomResourceDefinition"
metadata:
  name: "logdrains.shpyrd.io"
spec:
  group: "shpyrd.io"
  names:
    kind: "LogDrain"
    plural: "logdrains"
    singular: "logdrain"
  scope: "Namespaced"
  versions:
    - additionalPrinterColumns:
        - jsonPath: ".status.phase"
          name: "Phase"
          type: "string"
        - jsonPath: ".metadata.creationTimestamp"
          name: "Age"
          type: "date"
      name: "v1alpha1"
      schema:
        openAPIV3Schema:
          description: "A receiver that logs are sent to."
          properties:
            spec:
              description: "A receiver that logs are sent to."
              properties:
                format:
                  description: "`json` (the default), `loki` or `betterstack` for HTTP; `syslog` (the default) or `syslog-lines` for syslog."
                  pattern: "^(json|loki|betterstack|syslog|syslog-lines)$"
                  type: "string"
                  maxLength: 16
                headersFrom:
                  description: "A Secret whose keys are the names of headers: `NAME` or `{name: NAME}`. Syslog has only `Structured-Data`."
                  x-kubernetes-preserve-unknown-fields: true
                processes:
                  description: "Process types whose logs are sent. Default: all."
                  items:
                    type: "string"
                  type: "array"
                  maxItems: 32
                url:
                  description: "The receiver: `https://`, `syslog://`, `syslog+tls://`, or `http://` in an allowed network."
                  pattern: "^(https?|syslog|syslog\\+tls)://"
                  type: "string"
                  maxLength: 2048
              required:
                - "url"
              type: "object"
              x-kubernetes-validations:
                - message: "url must not contain a user or password: put an Authorization header into headersFrom"
                  rule: "!self.url.matches('^[^/]*//[^/?#]*@')"
                - message: "format must be json, loki or betterstack for HTTP, and syslog or syslog-lines for syslog"
                  rule: "!has(self.format) || self.format.startsWith('syslog') == self.url.startsWith('syslog')"
            status:
              description: "The state of a drain."
              properties:
                conditions:
                  description: "`Ready`."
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
                credentialsSecret:
                  description: "The Secret with its headers."
                  type: "string"
                endpoint:
                  description: "The receiver, without what follows its host."
                  type: "string"
                errors:
                  default: 0
                  description: "Deliveries that have failed."
                  format: "int64"
                  type: "integer"
                gaps:
                  default: 0
                  description: "Gaps that were announced to it: lines that the node no longer had, or that it refused."
                  format: "int64"
                  type: "integer"
                lastDeliveryAt:
                  description: "When it last took some."
                  format: "date-time"
                  type: "string"
                lastGap:
                  description: "What the last of them said."
                  type: "string"
                lastGapAt:
                  description: "When it was announced."
                  format: "date-time"
                  type: "string"
                observedGeneration:
                  description: "The generation that this status describes."
                  format: "int64"
                  type: "integer"
                phase:
                  description: "`Pending`, `Active` or `Failing`."
                  type: "string"
                positions:
                  description: "How far the receiver has each pod's log. It is the forwarder's own, and names the version of its format."
                  type: "string"
                sent:
                  default: 0
                  description: "Lines that the receiver has taken."
                  format: "int64"
                  type: "integer"
              type: "object"
              default:
                observedGeneration: -1
          required:
            - "spec"
          title: "LogDrain"
          type: "object"
      served: true
      storage: true
      subresources:
        status: {}
