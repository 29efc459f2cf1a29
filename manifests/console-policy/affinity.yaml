# Limits the ClusterRole bko-apps-affinity.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: bko-apps-affinity
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: ["*"]
        operations: [UPDATE]
        resources: [pods]
  matchConditions:
    - name: controller
      expression: request.userInfo.username == 'system:serviceaccount:bko-apps:bko-apps'
  validations:
    - expression: >-
        namespaceObject.metadata.name == 'app-' + namespaceObject.metadata.?labels[?'shpyrd.io/app'].orValue('/')
      message: the controller changes pods only in a namespace app-NAME that has the label shpyrd.io/app=NAME
      reason: Forbidden
    - expression: >-
        object.spec == oldObject.spec &&
        [object, oldObject].all(pod, pod.metadata.?labels.orValue({}).all(key, key == 'shpyrd.io/pod-uid' ||
        object.metadata.?labels[?key] == oldObject.metadata.?labels[?key]))
      message: the controller changes neither the spec of a pod, nor another label than shpyrd.io/pod-uid
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: bko-apps-affinity
spec:
  policyName: bko-apps-affinity
  validationActions: [Deny]
