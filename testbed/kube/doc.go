// Package kube tests the Helm chart and the plain manifests: make suite NAME=kube.
//
// Its API may change at any time.
//
// helm, etcd, kube-apiserver and kube-controller-manager are the real programs. The tests
// stand in for the scheduler, the kubelet and cluster DNS: they run each pod's Subak
// container as a process with the pod's user, volumes and environment, in its own root
// directory and network namespace. That needs Linux, root and the build tag kube.
//
// The API server enforces RBAC, Pod Security admission and strict field validation. Each process
// gets a new address, and its pod's arguments, token and probes. The tests check under load that
// the limit holds in these scenarios:
//
//   - StatefulSet: a reload, a lost volume, scaling, a rollback, a rolling restart, and three PoPs
//     behind NAT.
//   - Deployment: autoscaling, a crash, a rollout with a new limit, and deleting all pods.
//   - Witness: a crash of most or all pods, losing all volumes, scaling to zero, partitions, an
//     unresponsive API server, each permission of the Role, a deleted ConfigMap, and upgrading the
//     last release.
//
// Other tests cover the Jobs (pods that they cannot reach, mistyped paths, a parent chart, and texts
// that Helm changes), the first call of a sidecar's worker, and the counts of keys through an upgrade
// from the last release's chart and image and through helm rollback.
package kube
