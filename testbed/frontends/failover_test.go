//go:build linux && frontends

package frontends

import (
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/procfs"
)

const loginAmount, searchAmount = 5, 24

func realProxies() []string {
	return []string{"nginx-4", "auth-request", "haproxy-4", "caddy", "traefik"}
}

// eachRecipe runs a test on a cluster that shares 15/s, for each proxy that asks a node.
func eachRecipe(t *testing.T, size int, names []string, test func(*testing.T, *cluster)) {
	shared := newComputer(t)
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := frontendNamed(name)
			edit := f.edit
			f.edit = func(t *testing.T, file string) string {
				if edit != nil {
					file = edit(t, file)
				}
				return file + `key_limits:
- {name: login, match: {path: /login}, per: {client: true}, limit: 5/hour}
- {name: search, match: {path: /search}, per: {client: true}, limit: 24/hour}
`
			}
			c := startCluster(t, shared, f, size, policy{limit: 15, classes: paidAndFree})
			defer func() {
				if t.Failed() {
					c.report(t)
				}
			}()
			test(t, c)
		})
	}
}

func killNode(m *machine, _ *testing.T) { m.killNode() }
func stopNode(m *machine, _ *testing.T) { m.node.Stop(patience) }
func hangNode(m *machine, t *testing.T) { must(t, m.node.Pause()) }
func wakeNode(m *machine, t *testing.T) { must(t, m.node.Resume()) }

func TestFailoverKeepsTheLimitsAndServesVisitors(t *testing.T) {
	eachRecipe(t, 3, append(realProxies(), "envoy"), func(t *testing.T, c *cluster) {
		const length = 64 * time.Second
		r := &run{cluster: c, faults: []fault{
			{8 * time.Second, amsterdam, killNode}, {19 * time.Second, amsterdam, (*machine).startNode},
			{27 * time.Second, amsterdam, stopNode}, {38 * time.Second, amsterdam, (*machine).startNode},
			{46 * time.Second, amsterdam, hangNode}, {57 * time.Second, amsterdam, wakeNode},
		}}
		flood := r.steady(caller{machine: amsterdam, class: "free"}, 44, length)
		visitors := r.steady(caller{machine: amsterdam, class: "paid"}, 2, length)
		logins := r.steady(caller{machine: amsterdam, class: "free", url: "/login"}, 2, length)
		// Such a request must not make the proxy take a node for dead.
		r.steady(caller{machine: amsterdam, headers: http.Header{"Connection": {"Upgrade"}, "Upgrade": {"other"}}}, 1, length)
		r.play(t) // checks the bound

		most, _ := excess(r.requests, c.policy.limit)
		t.Logf("%s: the origin got %d %% of the limit, and at most %.0f beyond the rate; %d logins; %d of %d visitors", t.Name(),
			100*r.requests.served()/(c.policy.limit*int(length.Seconds())), most, logins.served(), visitors.served(), len(visitors))
		if logins.served() > loginAmount || logins.served() == 0 {
			t.Errorf("want up to %d logins: %s", loginAmount, logins)
		}
		if 100*visitors.served() < 97*len(visitors) {
			t.Errorf("want 97 %% of the visitors: %s", visitors)
		}
		undecided := slices.Concat(flood, logins).where(func(req *request) bool {
			return req.status != http.StatusOK && req.status != http.StatusTooManyRequests
		})
		if len(undecided) > 0 {
			t.Errorf("want a node's decision on every request: %s", undecided)
		}
	})
}

func TestFailoverOfASingleNodeWaitsForARestartAndThenRefuses(t *testing.T) {
	eachRecipe(t, 1, append(realProxies(), "envoy"), func(t *testing.T, c *cluster) {
		r := &run{cluster: c, faults: []fault{
			{time.Second, amsterdam, stopNode}, {4 * time.Second, amsterdam, (*machine).startNode}, {8 * time.Second, amsterdam, killNode},
		}}
		visitors := r.steady(caller{machine: amsterdam, class: "paid"}, 2, 12*time.Second)
		r.play(t)
		if held := visitors.where(func(req *request) bool { return req.due < 8*time.Second }); held.refused() > 0 {
			t.Errorf("want no refusal in a restart: %s", held)
		}
		late := visitors.since(11 * time.Second) // the quotas have expired
		if late.served() > 0 || slices.ContainsFunc(late, func(req *request) bool { return req.status == noResponse || req.took > 8*time.Second }) {
			t.Errorf("want a refusal after about 5 s without a node: %s", late)
		}
	})
}

// A node that resumes finds the checks that other nodes have decided meanwhile.
func TestFailoverFromAHungNodeCountsARequestOnce(t *testing.T) {
	eachRecipe(t, 3, append(realProxies(), "envoy"), func(t *testing.T, c *cluster) {
		r := &run{cluster: c, faults: []fault{{0, amsterdam, hangNode}, {4 * time.Second, amsterdam, wakeNode}}}
		guest := caller{machine: amsterdam, class: "paid", url: "/login"}
		logins := r.atOnce(guest, 2, 100*time.Millisecond)
		for i := range 4 {
			logins = append(logins, r.atOnce(guest, 1, 9*time.Second+time.Duration(i)*300*time.Millisecond)...)
		}
		r.play(t)
		if logins.served() != loginAmount {
			t.Errorf("want %d logins: %s", loginAmount, logins)
		}
	})
}

// The same holds for another node, to which the proxy has a connection before it hangs.
func TestFailoverFromAHungPeerCountsARequestOnce(t *testing.T) {
	eachRecipe(t, machines, realProxies(), func(t *testing.T, c *cluster) {
		r := &run{cluster: c, faults: []fault{
			{0, amsterdam, stopNode},
			{6 * time.Second, frankfurt, hangNode}, {9 * time.Second, frankfurt, wakeNode},
			{11 * time.Second, amsterdam, (*machine).startNode},
		}}
		guest := caller{machine: amsterdam, class: "paid", url: "/search"}
		searches := slices.Concat(r.atOnce(guest, 8, 5*time.Second), r.atOnce(guest, 6, 6100*time.Millisecond))
		for i := range searchAmount {
			searches = append(searches, r.atOnce(guest, 1, 17*time.Second+time.Duration(i)*200*time.Millisecond)...)
		}
		r.play(t)
		if searches.served() != searchAmount {
			t.Errorf("want %d searches: %s", searchAmount, searches)
		}
	})
}

// A busy HAProxy that made a TLS handshake for each question never caught up with a flood again.
func TestFailoverOfHAProxyNeedsFewConnections(t *testing.T) {
	eachRecipe(t, 3, []string{"haproxy-4"}, func(t *testing.T, c *cluster) {
		const questions = 200
		others := c.machines[1:]
		r := &run{cluster: c, faults: []fault{{0, amsterdam, killNode}}}
		logins := r.atOnce(caller{machine: amsterdam, class: "paid", url: "/login"}, questions, 4*time.Second)
		before := acceptedConnections(t, others)
		r.play(t)
		opened := acceptedConnections(t, others) - before
		t.Logf("%s: %d connections", t.Name(), opened)
		if opened > questions/5 {
			t.Errorf("%d questions took %d connections", questions, opened)
		}
		if logins.served() > loginAmount || logins.served() == 0 {
			t.Errorf("want up to %d logins: %s", loginAmount, logins)
		}
	})
}

// acceptedConnections returns the number of TCP connections that machines have accepted so far.
func acceptedConnections(t *testing.T, at []*machine) (total int) {
	for _, m := range at {
		node, err := procfs.NewProc(m.node.PID())
		must(t, err)
		counters, err := node.Snmp()
		must(t, err)
		total += int(*counters.PassiveOpens)
	}
	return total
}

// The steps are those of docs/operate/security.md. The node dies at the end, when only the new files can help.
func TestFailoverOutlastsAKeyRotation(t *testing.T) {
	eachRecipe(t, 3, realProxies(), func(t *testing.T, c *cluster) {
		newKey := strings.TrimSpace(c.machines[0].MustRun(t, "subak", "keygen")) + "\n"
		setKeys := func(change func(string) string) func(*machine, *testing.T) {
			return func(_ *machine, t *testing.T) {
				for _, m := range c.machines {
					m.Edit(t, "gossip.keys", change)
					must(t, m.node.Signal(syscall.SIGHUP))
				}
			}
		}
		regenerate := func(m *machine, t *testing.T) {
			if status, _ := m.Run("subak", "status"); !strings.Contains(strings.Join(strings.Fields(status), " "), "the proxy of web at 127.0.0.1 has files from another gossip key") {
				t.Errorf("no alarm names the proxy:\n%s", status)
			}
			c.frontend.proxy.install(t, m)
			m.reloadFrontend(t)
		}
		r := &run{cluster: c, faults: []fault{
			{0, amsterdam, setKeys(func(old string) string { return newKey + old })}, {4 * time.Second, amsterdam, regenerate},
			{8 * time.Second, amsterdam, setKeys(func(string) string { return newKey })}, {10 * time.Second, amsterdam, killNode},
		}}
		visitors := r.steady(caller{machine: amsterdam, class: "paid"}, 3, 14*time.Second)
		r.play(t)
		// A proxy's own reload may close a client's idle connection.
		if refused := visitors.where(func(req *request) bool { return req.status != http.StatusOK && req.status != noResponse }); len(refused) > 0 || visitors.since(8*time.Second).refused() > 0 {
			t.Errorf("want no refusal: %s", visitors)
		}
	})
}
