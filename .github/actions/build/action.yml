# docs/farm/ci.md shows how to use this. The inputs that docker/build-push-action has too keep its names.
name: Build on the farm
description: Builds an image on the repository's own BuildKit daemon, whose cache stays between jobs.

inputs:
  # What to build.
  context:
    description: Folder to build, or the URL of a repository or an archive.
    default: '.'
  file:
    description: Path of the Dockerfile, from the workspace. The default is the one in the context.
  target:
    description: Stage of the Dockerfile to build, on a daemon and a cache of its own.
  stage:
    description: Stage of the Dockerfile to build, on the project's own daemon.
  platforms:
    description: Platforms such as linux/amd64, between commas or one on each line.
  build-args:
    description: Build arguments as NAME=VALUE, one on each line. Put one of several lines in double quotes.
  build-contexts:
    description: Further contexts as NAME=CONTEXT, one on each line.
  secrets:
    description: Build secrets as NAME=VALUE, one on each line. Put one of several lines in double quotes.
  secret-envs:
    description: Build secrets as NAME=VARIABLE, one on each line.
  secret-files:
    description: Build secrets as NAME=FILE, one on each line.
  ssh:
    description: SSH agents or keys as `default` or NAME=FILE, one on each line.
  pull:
    description: Whether to look for a newer version of every base image.
    default: 'false'
  no-cache:
    description: Whether to repeat every step.
    default: 'false'
  no-cache-filters:
    description: Stages whose steps are repeated, between commas or one on each line.
  cache-from:
    description: Caches to read besides the daemon's own, one on each line.
  cache-to:
    description: Caches to write besides the daemon's own, one on each line.
  add-hosts:
    description: Entries of /etc/hosts in the steps as HOST:ADDRESS, between commas or one on each line.
  allow:
    description: Entitlements, which the daemon must grant too, between commas or one on each line.
  network:
    description: Network of the steps, which is default, none or host.
  shm-size:
    description: Size of /dev/shm in the steps.
  ulimit:
    description: Limits of the steps as NAME=SOFT:HARD, one on each line.

  # What to do with the image.
  tags:
    description: Names of the image, between commas or one on each line. All but the tag is put in lower case.
  push:
    description: Whether to push the image, with the job's Docker logins.
    default: 'false'
  load:
    description: Whether to hand the image to the runner's Docker.
    default: 'false'
  outputs:
    description: Other exports such as type=local,dest=out, one on each line.
  labels:
    description: Labels as NAME=VALUE, one on each line.
  annotations:
    description: Annotations as NAME=VALUE, one on each line.
  provenance:
    description: Provenance attestation, such as false or mode=max.
  sbom:
    description: SBOM attestation, such as true.
  attests:
    description: Other attestations, one on each line.

  # The farm. An empty input leaves the job's own BUILDKIT_OPERATOR_* variable as it is.
  url:
    description: Address of the routing API.
  ca:
    description: Certificate authority of the daemons, as PEM, base64 or a path.
  cert:
    description: Shared client certificate, in the same forms. Leave it out if the farm issues one for each daemon.
  key:
    description: Key of the shared client certificate, in the same forms.
  token:
    description: 'Shared token, which opens every cache. Prefer the identity of the job: omit this, and grant `id-token: write`.'
  oidc-audience:
    description: Audience of that identity. The default is buildkit-operator.
  gateway-host:
    description: Domain of the gateway, instead of the one that the routing API names.
  gateway-port:
    description: Port of the gateway, instead of the one that the routing API names.
  gateway-ip:
    description: Address of the gateway, where DNS has no wildcard record.
  repo:
    description: Repository whose cache the build uses. The default is the workflow's.
  name:
    description: Component of a monorepo, which gets a daemon and a cache of its own.
  untrusted:
    description: Whether nobody has reviewed the code, so that it gets a disposable daemon.
  executable:
    description: Path of bko-install. The default is the one on the PATH, and else curl and docker buildx alone.

outputs:
  digest:
    description: Digest of the image, by which to pull or sign it. Empty if no image was exported.
    value: ${{ steps.build.outputs.digest }}
  imageid:
    description: Digest of the image's configuration if the builder names one, and else that of the image.
    value: ${{ steps.build.outputs.imageid }}
  metadata:
    description: What the builder reports of the build, as JSON.
    value: ${{ steps.build.outputs.metadata }}

runs:
  using: composite
  steps:
    - id: build
      shell: bash
      # The runner signals only the process that it has started.
      run: exec bash "$GITHUB_ACTION_PATH/build.sh"
      # No input becomes part of a script's text.
      env:
        INPUT_CONTEXT: ${{ inputs.context }}
        INPUT_FILE: ${{ inputs.file }}
        INPUT_TARGET: ${{ inputs.target }}
        INPUT_STAGE: ${{ inputs.stage }}
        INPUT_PLATFORMS: ${{ inputs.platforms }}
        INPUT_BUILD_ARGS: ${{ inputs.build-args }}
        INPUT_BUILD_CONTEXTS: ${{ inputs.build-contexts }}
        INPUT_SECRETS: ${{ inputs.secrets }}
        INPUT_SECRET_ENVS: ${{ inputs.secret-envs }}
        INPUT_SECRET_FILES: ${{ inputs.secret-files }}
        INPUT_SSH: ${{ inputs.ssh }}
        INPUT_PULL: ${{ inputs.pull }}
        INPUT_NO_CACHE: ${{ inputs.no-cache }}
        INPUT_NO_CACHE_FILTERS: ${{ inputs.no-cache-filters }}
        INPUT_CACHE_FROM: ${{ inputs.cache-from }}
        INPUT_CACHE_TO: ${{ inputs.cache-to }}
        INPUT_ADD_HOSTS: ${{ inputs.add-hosts }}
        INPUT_ALLOW: ${{ inputs.allow }}
        INPUT_NETWORK: ${{ inputs.network }}
        INPUT_SHM_SIZE: ${{ inputs.shm-size }}
        INPUT_ULIMIT: ${{ inputs.ulimit }}
        INPUT_TAGS: ${{ inputs.tags }}
        INPUT_PUSH: ${{ inputs.push }}
        INPUT_LOAD: ${{ inputs.load }}
        INPUT_OUTPUTS: ${{ inputs.outputs }}
        INPUT_LABELS: ${{ inputs.labels }}
        INPUT_ANNOTATIONS: ${{ inputs.annotations }}
        INPUT_PROVENANCE: ${{ inputs.provenance }}
        INPUT_SBOM: ${{ inputs.sbom }}
        INPUT_ATTESTS: ${{ inputs.attests }}
        INPUT_URL: ${{ inputs.url }}
        INPUT_CA: ${{ inputs.ca }}
        INPUT_CERT: ${{ inputs.cert }}
        INPUT_KEY: ${{ inputs.key }}
        INPUT_TOKEN: ${{ inputs.token }}
        INPUT_OIDC_AUDIENCE: ${{ inputs.oidc-audience }}
        INPUT_GATEWAY_HOST: ${{ inputs.gateway-host }}
        INPUT_GATEWAY_PORT: ${{ inputs.gateway-port }}
        INPUT_GATEWAY_IP: ${{ inputs.gateway-ip }}
        INPUT_REPO: ${{ inputs.repo }}
        INPUT_NAME: ${{ inputs.name }}
        INPUT_UNTRUSTED: ${{ inputs.untrusted }}
        INPUT_EXECUTABLE: ${{ inputs.executable }}
