//go:build upgrade

package upgrade

import (
	"net"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/frozen"
)

const quotaFile = `
cluster: {single: true}
gossip: {term: 13s, seeds: []}
nodes: [{name: ams}]
budgets: [{name: origin, limit: 100/s}]
envoy: [{name: envoys, listen: "$LISTENER", default: {budget: origin}, quota: {enabled: true, ttl: 10s}}]
`

func firstQuota(t *testing.T, address string, allowed, denied uint64) float64 {
	t.Helper()
	rate, err := frozen.FirstQuota(t.Context(), (&net.Dialer{}).DialContext, address, allowed, denied)
	must(t, err)
	return rate
}

func TestUpgradeLetsAnEnvoyKeepItsQuota(t *testing.T) {
	old := lastRelease(t)
	for _, way := range [][2]string{{old.binary, present}, {present, old.binary}} {
		keepsQuota(t, way[0], way[1])
	}
}

// The restarted node has only its persisted quota file from which to recover the quota that it had
// assigned to the Envoy.
func keepsQuota(t *testing.T, from, to string) {
	f := fleet.New(t, quotaFile)
	n := f.Node("ams").Start(fleet.Options{Disk: true, Binary: from, Flags: first})
	f.AwaitShared(n)
	had := firstQuota(t, n.Listener, 0, 1000)
	n.Stop(patience)
	n.Start(fleet.Options{Disk: true, Binary: to})
	f.AwaitReady(n)
	got := firstQuota(t, n.Listener, 500, 0)
	if resumed, _ := n.Metric("budget_quota_resumed_total"); resumed != 1 || got < 0.99*had || got > had {
		t.Errorf("%s resumed %v quotas of %s; the Envoy has %v/s and had %v/s", to, resumed, from, got, had)
	}
}
