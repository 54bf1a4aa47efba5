//go:build linux && frontends

package frontends

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

// refuseWithoutAsking lists the releases whose Lua modules do not ask the node when they have no token.
const refuseWithoutAsking = "9c4feb8 24db86e 2fa0ad5 fb2bc64 bdeecd9"

// An upgrade of the node leaves a proxy's snippet and Lua module as an earlier release wrote them. Each
// machine of a cluster has the files of another release.
func TestReleasedSnippetsWorkWithThisNode(t *testing.T) {
	var releases []string
	for _, commit := range fleet.ReleasedCommits(t)[1:] { // the first had no snippets
		releases = append(releases, fleet.Released(t, commit))
	}
	shared := newComputer(t)
	for _, f := range frontends() {
		if !slices.Contains([]string{"nginx-4", "haproxy-4", "caddy", "traefik", "envoy"}, f.name) {
			continue
		}
		f.edit = forEveryRelease
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			for generators := range slices.Chunk(releases, machines) {
				checkReleased(t, deployment{computer: shared, distance: distances()[0], frontend: f, generators: generators})
			}
		})
	}
}

// forEveryRelease removes the settings of subak init that not every release can read.
func forEveryRelease(t *testing.T, file string) string {
	file = replaceOnce(t, file, "access_log: {requests: refused}\n", "")
	return withoutLines(strings.Replace(file, ", admitted_headers: true", "", 1), "match: {except:")
}

func checkReleased(t *testing.T, d deployment) {
	const paidRate = 10
	c := &cluster{deployment: d, policy: policy{limit: halfLimit, classes: paidAndFree}, owner: t}
	defer c.close()
	c.start(t)

	// The runs are separate, because released quotas refuse some steady requests beside a flood.
	calm, flood := &run{cluster: c}, &run{cluster: c}
	var paid [machines]traffic
	for i := range machines {
		paid[i] = calm.steady(caller{machine: i, class: "paid"}, paidRate, warmUp+measured)
		// If only one proxy did not limit its flood, that would break the bound.
		flood.steady(caller{machine: i, class: "free"}, c.policy.limit/2, warmUp+measured)
	}
	calm.play(t)
	flood.play(t)
	t.Log(wantRate(t, "the flood", flood.requests.since(warmUp), c.policy.limit, floodPercent), "of the limit was used")
	for i, m := range c.machines {
		release := filepath.Base(filepath.Dir(m.generator))[:7]
		wantRate(t, "steady traffic with the files of "+release, paid[i].since(warmUp), paidRate, servedPercent)
		outdated := d.frontend.quotaWorkers > 0 && strings.Contains(refuseWithoutAsking, release)
		if outdated && !m.hasSnippetAlarm(t) {
			t.Errorf("subak status does not say that the files of %s should be regenerated", release)
		}
	}
}

// hasSnippetAlarm reports whether subak status shows the alarm about outdated files of a proxy.
func (m *machine) hasSnippetAlarm(t *testing.T) bool {
	out, messages, _ := m.Output(fleet.Binary(), "status", "--json") // an alarm may make it fail
	var status api.Status
	if err := json.Unmarshal([]byte(out), &status); err != nil {
		t.Fatalf("%v; %v", err, messages)
	}
	return slices.ContainsFunc(status.Alarms, func(a api.Alarm) bool { return a.Kind == api.AlarmSnippet })
}
