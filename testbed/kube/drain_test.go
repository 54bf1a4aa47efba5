//go:build kube

package kube

import (
	"strings"
	"testing"
)

func workload(t *testing.T, name string, flags ...string) string {
	return release{t, "default"}.helm("template", append([]string{chart, example(name), "--show-only=templates/workload.yaml"}, flags...)...)
}

func TestTheGracePeriodFollowsTheDrain(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ example, values, want string }{
		{"gateway", "", "30"},
		{"gateway", "config.node.drain=2m30s", "172"},
		{"gateway", "config.node.drain=15m", "922"},
		{"autoscaled", "config.node.drain=60s", "134"},
		{"sidecar", "", "60"},
		{"sidecar", "config.node.drain=60s,extraContainersGraceSeconds=0", "82"},
	} {
		if got := workload(t, tc.example, "--set="+tc.values); !strings.Contains(got, "terminationGracePeriodSeconds: "+tc.want+"\n") {
			t.Errorf("%s with %q: want a grace period of %s s in\n%s", tc.example, tc.values, tc.want, got)
		}
	}
}

func TestBesideOtherContainersSubakIsANativeSidecar(t *testing.T) {
	t.Parallel()
	app, sidecar, _ := strings.Cut(workload(t, "sidecar"), "initContainers:")
	if !strings.Contains(app, "name: worker") || !strings.HasPrefix(strings.Join(strings.Fields(sidecar), " "), "- name: subak restartPolicy: Always") {
		t.Errorf("got\n%s\nwith the sidecars\n%s", app, sidecar)
	}
}

func TestAChangeOfTheAccessLogRestartsNoPod(t *testing.T) {
	t.Parallel()
	if before, after := workload(t, "gateway"), workload(t, "gateway", "--set=config.access_log.requests=all"); before != after {
		t.Errorf("the pods were:\n%s\nand are:\n%s", before, after)
	}
}

func TestKeyLimitsNeedNoBudgetAndRestartNoPod(t *testing.T) {
	t.Parallel()
	const limits = `--set-json=config.key_limits=[{"name":"l","per":{"client":true},"limit":"5/s"}]`
	if before, after := workload(t, "gateway"), workload(t, "gateway", limits, "--set-json=config.budgets=[]"); before != after {
		t.Errorf("the pods were:\n%s\nand are:\n%s", before, after)
	}
}
