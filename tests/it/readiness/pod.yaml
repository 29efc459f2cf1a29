- name: no status yet
  pending: no status yet
  object: {apiVersion: v1, kind: Pod, metadata: {}}
- name: not scheduled yet
  pending: Pending
  object: {apiVersion: v1, kind: Pod, metadata: {}, status: {phase: Pending}}
- name: unschedulable may pass
  pending: "Unschedulable: 0/1 nodes are available: 1 Insufficient cpu."
  object: {apiVersion: v1, kind: Pod, metadata: {}, status: {phase: Pending, conditions: [{type: PodScheduled, status: "False", reason: Unschedulable, message: "0/1 nodes are available: 1 Insufficient cpu."}]}}
- name: starting
  pending: "container \"a\": ContainerCreating"
  object: {apiVersion: v1, kind: Pod, metadata: {}, status: {phase: Pending, containerStatuses: [{name: a, ready: false, state: {waiting: {reason: ContainerCreating}}}]}}
- name: running and not ready
  pending: "container \"a\": is running, but is not ready"
  object: {apiVersion: v1, kind: Pod, metadata: {}, status: {phase: Running, conditions: [{type: Ready, status: "False"}], containerStatuses: [{name: a, ready: false, state: {running: {}}}]}}
- name: ready
  ready: true
  object: {apiVersion: v1, kind: Pod, metadata: {}, status: {phase: Running, conditions: [{type: Ready, status: "True"}], containerStatuses: [{name: a, ready: true, state: {running: {}}}]}}
- name: succeeded
  ready: true
  object: {apiVersion: v1, kind: Pod, metadata: {}, status: {phase: Succeeded, conditions: [{type: Ready, status: "False", reason: PodCompleted}], containerStatuses: [{name: a, ready: false, state: {terminated: {exitCode: 0}}}]}}
- name: failed
  failed: "container \"a\" exited with code 3"
  object: {apiVersion: v1, kind: Pod, metadata: {}, status: {phase: Failed, containerStatuses: [{name: a, ready: false, state: {terminated: {exitCode: 3}}}]}}
- name: evicted
  failed: "Evicted: the node was low on memory"
  object: {apiVersion: v1, kind: Pod, metadata: {}, status: {phase: Failed, reason: Evicted, message: the node was low on memory}}
- name: the first failed pull may pass
  pending: "container \"a\": ErrImagePull: connection refused"
  object: {apiVersion: v1, kind: Pod, metadata: {}, status: {phase: Pending, containerStatuses: [{name: a, image: "r/x:1", ready: false, state: {waiting: {reason: ErrImagePull, message: connection refused}}}]}}
- name: back-off of pulls
  failed: "container \"a\": ImagePullBackOff: Back-off pulling image \"r/x:1\""
  object: {apiVersion: v1, kind: Pod, metadata: {}, status: {phase: Pending, containerStatuses: [{name: a, image: "r/x:1", ready: false, state: {waiting: {reason: ImagePullBackOff, message: "Back-off pulling image \"r/x:1\""}}}]}}
- name: the image is never pulled
  failed: "container \"a\": ErrImageNeverPull: not present"
  object: {apiVersion: v1, kind: Pod, metadata: {}, status: {phase: Pending, containerStatuses: [{name: a, image: "r/x:1", ready: false, state: {waiting: {reason: ErrImageNeverPull, message: not present}}}]}}
- name: a name that is none
  failed: "container \"a\": InvalidImageName: bad"
  object: {apiVersion: v1, kind: Pod, metadata: {}, status: {phase: Pending, containerStatuses: [{name: a, image: ":::", ready: false, state: {waiting: {reason: InvalidImageName, message: bad}}}]}}
- name: a Secret is missing
  failed: "container \"a\": CreateContainerConfigError: secret \"s\" not found"
  object: {apiVersion: v1, kind: Pod, metadata: {}, status: {phase: Pending, containerStatuses: [{name: a, ready: false, state: {waiting: {reason: CreateContainerConfigError, message: "secret \"s\" not found"}}}]}}
- name: the kubelet has not read the Secret yet
  pending: "container \"a\": CreateContainerConfigError: failed to sync secret cache: timed out waiting for the condition"
  object: {apiVersion: v1, kind: Pod, metadata: {}, status: {phase: Pending, containerStatuses: [{name: a, ready: false, state: {waiting: {reason: CreateContainerConfigError, message: "failed to sync secret cache: timed out waiting for the condition"}}}]}}
- name: the runtime is late
  pending: "container \"a\": RunContainerError: context deadline exceeded"
  object: {apiVersion: v1, kind: Pod, metadata: {}, status: {phase: Pending, containerStatuses: [{name: a, ready: false, state: {waiting: {reason: RunContainerError, message: "context deadline exceeded"}}}]}}
- name: the runtime still works on the first attempt
  pending: "container \"a\": CreateContainerError: failed to reserve container name \"a_0\": name \"a_0\" is reserved for \"8b21\""
  object: {apiVersion: v1, kind: Pod, metadata: {}, status: {phase: Pending, containerStatuses: [{name: a, ready: false, state: {waiting: {reason: CreateContainerError, message: "failed to reserve container name \"a_0\": name \"a_0\" is reserved for \"8b21\""}}}]}}
- name: crash loop
  failed: "container \"a\": CrashLoopBackOff, exit code 2"
  object: {apiVersion: v1, kind: Pod, metadata: {}, status: {phase: Running, containerStatuses: [{name: a, ready: false, state: {waiting: {reason: CrashLoopBackOff, message: "back-off 10s restarting"}}, lastState: {terminated: {exitCode: 2, reason: Error}}}]}}
- name: out of memory again and again
  failed: "container \"a\": CrashLoopBackOff, exit code 137 (OOMKilled)"
  object: {apiVersion: v1, kind: Pod, metadata: {}, status: {phase: Running, containerStatuses: [{name: a, ready: false, state: {waiting: {reason: CrashLoopBackOff}}, lastState: {terminated: {exitCode: 137, reason: OOMKilled}}}]}}
- name: an init container comes first
  failed: "container \"i\": CrashLoopBackOff, exit code 1"
  object: {apiVersion: v1, kind: Pod, metadata: {}, status: {phase: Pending, initContainerStatuses: [{name: i, ready: false, state: {waiting: {reason: CrashLoopBackOff}}, lastState: {terminated: {exitCode: 1}}}], containerStatuses: [{name: a, ready: false, state: {waiting: {reason: PodInitializing}}}]}}
