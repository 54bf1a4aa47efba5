// Package incidents tests what an engineer on call is told. It cuts, kills and pauses five real nodes
// on an emulated network and fills their disks, and reads subak status and the alerts of a real
// Prometheus. It also counts what reaches an origin during maintenance and deploys.
// It contains only tests; run them as root with make suite NAME=incidents.
//
// Its API may change at any time.
package incidents
