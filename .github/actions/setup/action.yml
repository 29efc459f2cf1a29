# docs/farm/exec.md shows how to use this. It is a JavaScript action because only those have a step at the end of a job.
name: Use the farm for this job
description: Sends the Docker builds of all later steps to the repository's own BuildKit daemon.

# An empty input leaves the job's own BUILDKIT_OPERATOR_* variable as it is.
inputs:
  url:
    description: Address of the routing API.
  ca:
    description: Certificate authority of the daemons, as PEM, base64 or a path.
  cert:
    description: Client certificate, in the same forms. Not needed where the farm issues one for each project.
  key:
    description: Key of the client certificate, in the same forms.
  token:
    description: 'Token of the routing API. Without one, the job presents its identity, which needs `id-token: write`.'
  oidc-audience:
    description: Audience of that identity. The default is buildkit-operator.
  gateway-host:
    description: Domain of the gateway, instead of the one that the routing API names.
  gateway-port:
    description: Port of the gateway, instead of the one that the routing API names.
  gateway-ip:
    description: Address of the gateway, where DNS has no wildcard record.
  repo:
    description: Repository whose cache the builds use. The default is the workflow's.
  name:
    description: Component of a monorepo, which gets a daemon and a cache of its own.
  arch:
    description: Architectures that each get a daemon, such as amd64,arm64. The default is the runner's.
  untrusted:
    description: Whether nobody has reviewed the code, so that it gets a disposable daemon.
  executable:
    description: Path of bko-install. The default is the one on the PATH.

runs:
  using: node24
  main: main.mjs
  post: post.mjs
