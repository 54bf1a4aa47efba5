//go:build linux && frontends

package frontends

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

const strictAmount = 5

// fourContinents has Amsterdam, Frankfurt, New York, São Paulo and Singapore.
func fourContinents() distance {
	return distance{millis: [machines][machines]int{
		{0, 8, 80, 190, 165},
		{8, 0, 85, 200, 160},
		{80, 85, 0, 120, 230},
		{190, 200, 120, 0, 330},
		{165, 160, 230, 330, 0},
	}}
}

func frontendNamed(name string) frontend {
	all := frontends()
	return all[slices.IndexFunc(all, func(f frontend) bool { return f.name == name })]
}

// startStrict starts distant nodes with a strict key limit. generator writes the proxies' files.
func startStrict(t *testing.T, shared *computer, f frontend, generator string) *cluster {
	c := &cluster{
		deployment: deployment{computer: shared, distance: fourContinents(), frontend: f, generator: generator},
		policy:     policy{limit: 1000, each: strictAmount, strict: true},
		owner:      t,
	}
	t.Cleanup(c.close)
	c.start(t)
	return c
}

// useStrictKeys sends a request every second for each of so many keys that every node owns some. They
// all arrive at the most distant machine.
func useStrictKeys(t *testing.T, c *cluster, requests int) (keys []traffic) {
	const count = 20
	r := &run{cluster: c}
	for k := range count {
		key := r.steady(caller{machine: singapore, key: fmt.Sprint("customer-", k)}, 1, time.Duration(requests)*time.Second)
		for _, req := range key {
			req.due += time.Duration(k) * time.Second / count
		}
		keys = append(keys, key)
	}
	r.play(t)
	t.Log(r.requests)
	return keys
}

func TestDeadlineCoversAStrictKeyOnFourContinents(t *testing.T) {
	shared := newComputer(t)
	for _, name := range []string{"auth-request", "caddy", "traefik", "envoy"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startStrict(t, shared, frontendNamed(name), cmp.Or(*snippetsFlag, fleet.Binary()))
			for _, key := range useStrictKeys(t, c, strictAmount+3) {
				if key[:strictAmount].refused() > 0 || key.served() != strictAmount {
					t.Errorf("want exactly the first %d requests of a key: %s", strictAmount, key)
				}
			}
			if _, metrics := c.machines[singapore].call(http.MethodGet, adminAddress+"/metrics", nil, ""); !strings.Contains(metrics, `kind="snippet"} 0`) {
				t.Error("the alarm snippet is not off")
			}
		})
	}
}

// A node that took this timeout from the client would refuse the request before any vote.
func TestDeadlineIsNotTheClientsToChoose(t *testing.T) {
	shared := newComputer(t)
	for files, generator := range map[string]string{"current": fleet.Binary(), "released": fleet.Released(t)} {
		for _, name := range []string{"caddy", "traefik"} {
			t.Run(files+"/"+name, func(t *testing.T) {
				t.Parallel()
				m := startStrict(t, shared, frontendNamed(name), generator).machines[singapore]
				for i, query := range []string{"timeout=1ms", "a=b&timeout=1ms", "a=b;timeout=1ms", "%74imeout=1ms", "timeout=1%6ds"} {
					if status, _ := m.call(http.MethodGet, siteAddress+"/?"+query, http.Header{keyHeader: {fmt.Sprint(i)}}, ""); status != http.StatusOK {
						t.Errorf("got %d with the query %s", status, query)
					}
				}
			})
		}
	}
}
