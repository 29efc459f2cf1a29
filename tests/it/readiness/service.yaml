- name: a cluster address is enough
  ready: true
  object: {apiVersion: v1, kind: Service, metadata: {}, spec: {type: ClusterIP}, status: {loadBalancer: {}}}
- name: no type is a cluster address
  ready: true
  object: {apiVersion: v1, kind: Service, metadata: {}, spec: {}}
- name: no address yet
  pending: waiting for a load balancer address
  object: {apiVersion: v1, kind: Service, metadata: {}, spec: {type: LoadBalancer}, status: {loadBalancer: {}}}
- name: an empty list is no address
  pending: waiting for a load balancer address
  object: {apiVersion: v1, kind: Service, metadata: {}, spec: {type: LoadBalancer}, status: {loadBalancer: {ingress: []}}}
- name: an entry without address is none
  pending: waiting for a load balancer address
  object: {apiVersion: v1, kind: Service, metadata: {}, spec: {type: LoadBalancer}, status: {loadBalancer: {ingress: [{ip: ""}]}}}
- name: an address
  ready: true
  object: {apiVersion: v1, kind: Service, metadata: {}, spec: {type: LoadBalancer}, status: {loadBalancer: {ingress: [{ip: 192.0.2.1}]}}}
- name: a host name
  ready: true
  object: {apiVersion: v1, kind: Service, metadata: {}, spec: {type: LoadBalancer}, status: {loadBalancer: {ingress: [{hostname: lb.example}]}}}
- name: external addresses
  ready: true
  object: {apiVersion: v1, kind: Service, metadata: {}, spec: {type: LoadBalancer, externalIPs: [192.0.2.1]}}
