//go:build edge

package edge

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

const (
	rolloutCap = 10 // requests/s for each host
	// With this many hosts, a given node owns none of them in one run of 26.
	rolloutHosts = 8
	// A flood with fewer requests in flight than may queue for a class would only be slowed down.
	rolloutSenders  = 150
	rolloutListed   = "nodes: [{name: ams}, {name: fra}, {name: sin}]\n"
	rolloutGossip   = "gossip: {tick: 100ms, term: 1s}\n"
	rolloutListener = `listeners: [{name: web, listen: "$LISTENER", backends: [{url: "http://%s"}]%s}]` + "\n"
	rolloutClears   = ", clearance: {challenge: true}"
)

// rollout is a cluster of three reverse proxies whose nodes are replaced during a flood. Like a load
// balancer, it sends traffic to the nodes that were ready when serve was last called.
type rollout struct {
	*fleet.Fleet
	t       *testing.T
	origin  string
	serving atomic.Pointer[[]*fleet.Node]
	// inFlight is locked for reading during each request.
	inFlight sync.RWMutex

	visitors []guest // cleared, one for each host
	admitted []*fleet.Admissions
	stop     []func()

	pages, missed atomic.Int64 // of the cleared visitors
}

func newRollout(t *testing.T) *rollout {
	r := &rollout{Fleet: fleet.New(t, ""), t: t, origin: newGuestOrigin(t)}
	r.Patience = 40 * time.Second
	return r
}

func (r *rollout) listener(fields string) string {
	return fmt.Sprintf(rolloutListener, r.origin, fields)
}

func rolloutClasses() string { return fmt.Sprintf(guestLimit, rolloutCap, "{cleared: true}") }

func rolloutHost(i int) string { return fmt.Sprintf("shop%d.example", i) }

// serve directs all traffic to the nodes, and waits for the requests that are in flight.
func (r *rollout) serve(nodes ...*fleet.Node) {
	r.inFlight.Lock()
	defer r.inFlight.Unlock()
	r.serving.Store(&nodes)
}

// at calls send with the URL of one of the serving nodes.
func (r *rollout) at(turn int, send func(url string)) {
	r.inFlight.RLock()
	defer r.inFlight.RUnlock()
	nodes := *r.serving.Load()
	send("http://" + nodes[turn%len(nodes)].Listener + "/")
}

// flood sends each host three times its cap.
func (r *rollout) flood() {
	r.admitted = nil
	for i := range rolloutHosts {
		admitted, client := &fleet.Admissions{}, newGuest(r.t, rolloutHost(i)).client
		r.admitted = append(r.admitted, admitted)
		r.stop = append(r.stop, fleet.Pace(r.t, 3*rolloutCap, rolloutSenders, func(turn int) {
			r.at(turn, func(url string) { admitted.Get(client, url, nil) })
		}))
	}
}

// logIn clears one visitor for each host at the node.
func (r *rollout) logIn(n *fleet.Node) {
	for i := range rolloutHosts {
		r.visitors = append(r.visitors, newGuest(r.t, rolloutHost(i)).loggedIn(r.Fleet, "http://"+n.Listener))
	}
}

// visit lets each cleared visitor load two pages a second. Call it after flood.
func (r *rollout) visit() {
	for i, g := range r.visitors {
		admitted := r.admitted[i]
		r.stop = append(r.stop, fleet.Pace(r.t, 2, 1, func(turn int) {
			r.at(turn, func(url string) {
				r.pages.Add(1)
				if admitted.Get(g.client, url, http.Header{"Cookie": {g.cookie}, "Accept": {"text/html"}}) != http.StatusOK {
					r.missed.Add(1)
				}
			})
		}))
	}
}

func (r *rollout) stopTraffic() {
	for _, stop := range r.stop {
		stop()
	}
}

// end stops all traffic, and checks that the cleared visitors got 98 % of their pages, and each origin
// at most its cap and the given number of bursts.
func (r *rollout) end(bursts float64) {
	r.t.Helper()
	for _, admitted := range r.admitted { // a flood's first requests queue
		r.Await("every host is overloaded", func() bool { return admitted.Refused() > 0 })
	}
	r.stopTraffic()
	pages, missed := r.pages.Swap(0), r.missed.Swap(0)
	r.t.Logf("cleared visitors missed %d of %d pages", missed, pages)
	if pages == 0 || missed*50 > pages {
		r.t.Error("cleared visitors must get 98 % of their pages")
	}
	for _, admitted := range r.admitted {
		admitted.CheckBound(r.t, rolloutCap, bursts*rolloutCap+1)
	}
}

// wantValidCookies checks that each of the nodes has accepted the visitors' cookies, and has rejected
// none since it started.
func (r *rollout) wantValidCookies(nodes ...*fleet.Node) {
	r.t.Helper()
	for _, n := range nodes {
		r.Await(n.Name+" has checked the cookies", func() bool {
			m := n.Metrics()
			valid, _ := m.Sum(`budget_gate_clearances_checked_total{result="valid"`)
			if invalid, _ := m.Sum(`budget_gate_clearances_checked_total{result="invalid"`); invalid > 0 {
				r.t.Fatalf("%s has rejected %.0f cookies", n.Name, invalid)
			}
			return valid >= rolloutHosts
		})
	}
}

// restart replaces the process of one node. It gets traffic again as soon as it is ready.
func (r *rollout) restart(n *fleet.Node, o fleet.Options, whileDown func()) {
	r.t.Helper()
	before := *r.serving.Load()
	r.serve(slices.DeleteFunc(slices.Clone(before), func(other *fleet.Node) bool { return other == n })...)
	if code := n.Stop(r.Patience); code != 0 {
		r.t.Fatalf("%s exits with %d", n.Name, code)
	}
	whileDown()
	r.AwaitReady(n.Start(o))
	r.serve(before...)
	r.AwaitCounting(r.Running()...)
}

// startFlooded starts the nodes, and floods them while cleared visitors load pages. Half of those have
// logged in, and the others have solved the challenge.
func (r *rollout) startFlooded(o fleet.Options) []*fleet.Node {
	nodes := r.Start(o, "ams", "fra", "sin")
	r.AwaitCounting(r.Running()...)
	r.serve(nodes...)
	r.logIn(nodes[0])
	r.flood()
	for i := range rolloutHosts / 2 {
		r.visitors[i] = newGuest(r.t, rolloutHost(i)).solved(r.Fleet, "http://"+nodes[1].Listener)
	}
	r.visit()
	r.wantValidCookies(nodes...)
	return nodes
}

// rolloutBursts allows one more burst for the handover of a key to another owner.
const rolloutBursts = 2

func TestClearancesAndClassesOutlastARollingRestart(t *testing.T) {
	for name, roster := range map[string]string{"listed": rolloutListed, "auto": "nodes: auto\nmembership: {remove_after: 30s}\n"} {
		t.Run(name, func(t *testing.T) {
			r := newRollout(t)
			r.Config = roster + rolloutGossip + r.listener(rolloutClears) + rolloutClasses()
			first := fleet.Options{Disk: true, Flags: []string{"--bootstrap"}}
			if name == "auto" {
				first.Flags = append(first.Flags, "--founder", "ams")
			}
			nodes := r.startFlooded(first)
			for _, n := range nodes {
				r.restart(n, fleet.Options{Disk: true}, func() {
					if n.Name == "fra" {
						n.LoseDisk()
					}
				})
				r.wantValidCookies(nodes...)
			}
			r.end(rolloutBursts)
		})
	}
}

// The nodes have no disks, so after the second round none of them can derive or read the secret that
// signed the cookies. They must get it from their peers before they are ready. The cookies of the old
// gossip key end with it, so the visitors are cleared again before the last round, as after a ttl.
func TestClearancesAndClassesOutlastAKeyRotation(t *testing.T) {
	r := newRollout(t)
	file := rolloutListed + rolloutGossip + r.listener(rolloutClears) + rolloutClasses()
	r.Config = file
	nodes, fresh := r.startFlooded(fleet.Options{Flags: []string{"--bootstrap"}}), rig.NewKey()
	for _, keys := range [][]string{{r.Key, fresh}, {fresh, r.Key}, {fresh}} {
		if len(keys) == 1 {
			r.end(rolloutBursts)
			r.visitors = nil
			r.logIn(nodes[0])
			r.flood()
			r.visit()
		}
		r.Config = strings.Replace(file, "gossip: {", fmt.Sprintf(`gossip: {keys: ["%s"], `, strings.Join(keys, `", "`)), 1)
		for _, n := range nodes {
			r.restart(n, fleet.Options{}, func() {})
			r.wantValidCookies(nodes...)
		}
	}
	r.end(rolloutBursts)
}
