//go:build kube

package kube

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

// The chart and the image change together, with the Jobs of both charts, as the manual prescribes.
func TestHelmUpgradeFromTheLastReleaseAndRollbackKeepTheCounts(t *testing.T) {
	t.Parallel()
	const pods, keys, limit, used = 3, 10, 10, 3
	binary := fleet.Released(t)
	machine.images.Store("released", binary)
	for name, nodes := range map[string][]string{"listed": nil, "auto": {deployment}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRelease(t, "rollback-"+name, "restricted")
			values := append([]string{"--values=testdata/counted.yaml", "--disable-openapi-validation", "--wait", "--timeout=3m", fmt.Sprint("--set=replicas=", pods)}, nodes...)
			awaitVersion := func(released bool) {
				r.awaitNodes(pods, fmt.Sprint("all pods count together; released: ", released), func(_ *pod, s api.Status) bool {
					counts := s.Ready && s.Keys != nil && s.Keys.State == "serving" && s.Keys.Live == pods
					return counts && strings.Contains(binary, "/released/"+s.Version) == released
				})
				r.awaitShared(pods, pods, 3000)
			}
			expect := func(group string, calls, want int) {
				t.Helper()
				for key := range keys {
					if got := r.callModel(fmt.Sprint(group, key), calls); got != want {
						t.Fatalf("%d of %d calls of the key %s%d were admitted, want %d", got, calls, group, key, want)
					}
				}
			}

			r.helm("install", append([]string{releasedChart(t), "--set=image.tag=released"}, values...)...)
			awaitVersion(true)
			expect("once", used, used)
			expect("twice", used, used)

			r.helm("upgrade", append([]string{chart}, values...)...)
			awaitVersion(false)
			expect("once", limit, limit-used)
			expect("twice", used, used)

			r.helm("rollback", "1", "--wait", "--timeout=3m")
			awaitVersion(true)
			expect("once", pods, 0)
			expect("twice", limit, limit-2*used)
			for _, p := range r.nodes() {
				if s, _ := p.nodeStatus(); slices.ContainsFunc(s.Alarms, func(a api.Alarm) bool { return a.Kind == api.AlarmLoss }) {
					t.Errorf("%s reports a loss: %v", p.name, s.Alarms)
				}
			}
		})
	}
}
