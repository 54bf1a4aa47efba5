package nodes

import (
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// withFullBuckets runs three idle nodes that have stored 30 tokens each. fields are added to their
// listener.
func withFullBuckets(t *testing.T, fields string, test func(apiCluster)) {
	t.Parallel()
	withAPICluster(t, listedRoster, func(c apiCluster) {
		backend := c.ServeBackend(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		for machine := range 3 {
			c.Start(machine, c.file(apiSection(machine)+fmt.Sprintf(`budgets: [{name: origin, limit: 90/s}]
listeners:
  - {name: web, listen: "$LISTENER", budget: origin, backends: [{url: %q}], check: {enabled: true}, trusted_peers: [127.0.0.0/8], trusted_hops: 0, retry_by: off, %s}
key_limits: [{name: user, per: {header: User}, limit: 100000/hour}]
`, backend, fields)))
		}
		time.Sleep(15 * time.Second)
		test(c)
	})
}

func (c apiCluster) proxied() bool {
	return c.post("http://"+c.Listener(0), "").status == http.StatusOK
}

func (c apiCluster) checked() bool { return c.checkedWith("", "/") }

func (c apiCluster) checkedWith(query, clientURI string) bool {
	r, _ := http.NewRequest(http.MethodGet, "http://"+c.Listener(0)+"/v1/check"+query, nil)
	r.Header = http.Header{"X-Forwarded-Method": {"GET"}, "X-Forwarded-Uri": {clientURI}, "User": {"alice"}}
	res, err := c.transport.RoundTrip(r)
	c.check(err)
	defer res.Body.Close()
	return res.StatusCode < 300
}

// burst sends n requests at once, and returns how many were served and how long the last one took.
func burst(n int, served func() bool) (int, time.Duration) {
	var callers sync.WaitGroup
	var count atomic.Int64
	began := time.Now()
	for range n {
		callers.Go(func() {
			if served() {
				count.Add(1)
			}
		})
	}
	callers.Wait()
	return int(count.Load()), time.Since(began)
}

func TestABurstAtOneNodeGetsTheTokensOfAllNodes(t *testing.T) {
	called := func(body string) func(apiCluster) bool {
		return func(c apiCluster) bool { return c.call(0, "limit", body).Allowed }
	}
	for name, tc := range map[string]struct {
		fields string
		send   func(apiCluster) bool
		waits  bool
	}{
		"proxy":                    {"", apiCluster.proxied, true},
		"proxy without waiting":    {"wait: 0s", apiCluster.proxied, false},
		"rule without waiting":     {"rules: [{match: {path: /}, budget: origin, wait: 0s}]", apiCluster.proxied, false},
		"check":                    {"", apiCluster.checked, true},
		"check without waiting":    {"wait: 0s", apiCluster.checked, false},
		"API call":                 {"", called(`{"budget":"origin"}`), true},
		"API call without waiting": {"", called(`{"budget":"origin","wait":"0s"}`), false},
	} {
		t.Run(name, func(t *testing.T) {
			withFullBuckets(t, tc.fields, func(c apiCluster) {
				served, took := burst(70, func() bool { return tc.send(c) })
				if tc.waits && served != 70 || !tc.waits && served > 35 || took > 100*time.Millisecond {
					t.Errorf("%d of 70 were served in %s", served, took)
				}
			})
		})
	}
}

// Waiting would only slow such clients down to the limit. One node would refuse them.
func TestClientsThatSendOneRequestAtATimeAreRefusedAboveTheLimit(t *testing.T) {
	for clients, within := range map[int]time.Duration{1: 3 * time.Second, 4: 3 * time.Second, 40: 3 * time.Second} {
		t.Run(fmt.Sprint(clients), func(t *testing.T) {
			withFullBuckets(t, "", func(c apiCluster) {
				end := time.Now().Add(within)
				refused, took := burst(clients, func() bool {
					for time.Now().Before(end) {
						if !c.proxied() {
							return true
						}
						time.Sleep(time.Millisecond)
					}
					return false
				})
				t.Log("took", took)
				if refused == 0 {
					t.Errorf("no request was refused within %s", within)
				}
			})
		})
	}
}
