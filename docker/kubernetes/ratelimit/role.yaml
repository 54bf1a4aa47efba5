# In place of peers.yaml and SUBAK_PEERS: the replicas ask the API server for each other.
# Give the pods serviceAccountName: ratelimit, and let them mount its token.
apiVersion: v1
kind: ServiceAccount
metadata: {name: ratelimit}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: ratelimit}
rules: [{apiGroups: [""], resources: [pods], verbs: [list]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: ratelimit}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ratelimit}
subjects: [{kind: ServiceAccount, name: ratelimit}]
