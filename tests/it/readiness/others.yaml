- name: a kind without a rule is ready when it exists
  ready: true
  object: {apiVersion: v1, kind: ConfigMap, metadata: {uid: a}}
- name: and not before
  pending: does not exist yet
- name: a kind of that name in another group has no rule
  ready: true
  object: {apiVersion: example.com/v1, kind: Deployment, metadata: {generation: 1}}
- name: namespace without status
  pending: no status yet
  object: {apiVersion: v1, kind: Namespace, metadata: {}}
- name: namespace
  ready: true
  object: {apiVersion: v1, kind: Namespace, metadata: {}, status: {phase: Active}}
- name: namespace that goes
  failed: is being deleted
  object: {apiVersion: v1, kind: Namespace, metadata: {}, status: {phase: Terminating}}
- name: claim without status
  pending: no status yet
  object: {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {}}
- name: claim that waits
  pending: waiting for a volume
  object: {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {}, status: {phase: Pending}}
- name: claim that is bound
  ready: true
  object: {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {}, status: {phase: Bound}}
- name: claim that lost its volume
  failed: "its volume \"pv\" is lost"
  object: {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {}, spec: {volumeName: pv}, status: {phase: Lost}}
- name: API service without status
  pending: no status yet
  object: {apiVersion: apiregistration.k8s.io/v1, kind: APIService, metadata: {}}
- name: API service that is down
  pending: "MissingEndpoints: no endpoints"
  object: {apiVersion: apiregistration.k8s.io/v1, kind: APIService, metadata: {}, status: {conditions: [{type: Available, status: "False", reason: MissingEndpoints, message: no endpoints}]}}
- name: API service
  ready: true
  object: {apiVersion: apiregistration.k8s.io/v1, kind: APIService, metadata: {}, status: {conditions: [{type: Available, status: "True"}]}}
- name: certificate of cert-manager without status
  pending: no status yet
  object: {apiVersion: cert-manager.io/v1, kind: Certificate, metadata: {generation: 1}}
- name: certificate that is being issued
  pending: "DoesNotExist: Issuing certificate as Secret does not exist"
  object: {apiVersion: cert-manager.io/v1, kind: Certificate, metadata: {generation: 1}, status: {conditions: [{type: Ready, status: "False", observedGeneration: 1, reason: DoesNotExist, message: Issuing certificate as Secret does not exist}, {type: Issuing, status: "True"}]}}
- name: certificate that could not be issued
  pending: "DoesNotExist: no Secret; Failed: the issuer refuses"
  object: {apiVersion: cert-manager.io/v1, kind: Certificate, metadata: {generation: 1}, status: {conditions: [{type: Ready, status: "False", observedGeneration: 1, reason: DoesNotExist, message: no Secret}, {type: Issuing, status: "False", reason: Failed, message: the issuer refuses}]}}
- name: certificate whose condition speaks of an older generation
  pending: cert-manager has not seen the change yet
  object: {apiVersion: cert-manager.io/v1, kind: Certificate, metadata: {generation: 2}, status: {conditions: [{type: Ready, status: "True", observedGeneration: 1}]}}
- name: certificate that is ready
  ready: true
  object: {apiVersion: cert-manager.io/v1, kind: Certificate, metadata: {generation: 2}, status: {conditions: [{type: Ready, status: "True", observedGeneration: 2}]}}
- name: issuer that is not
  pending: "ErrInitIssuer: no secret"
  object: {apiVersion: cert-manager.io/v1, kind: ClusterIssuer, metadata: {generation: 1}, status: {conditions: [{type: Ready, status: "False", observedGeneration: 1, reason: ErrInitIssuer, message: no secret}]}}
