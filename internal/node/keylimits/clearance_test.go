package keylimits

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/edge/clearance"
)

var someVisitor = clearance.Visitor{Host: "example.com", Client: netip.MustParseAddr("192.0.2.7")}

// formEdge makes a cluster whose listeners have clearances, and that has no key limits.
func (w *world) formEdge(members string, nodes ...*node) {
	w.members, w.limits = strings.Fields(members), nil
	s := w.setting()
	s.Clearance = true
	for _, n := range nodes {
		n.Apply(s)
	}
}

func (n *node) grant() string {
	c := n.ClearanceKeys().Load().Grant(someVisitor, clearance.Clearance{ID: 1, Issued: time.Now().Unix()}, time.Hour, false)
	return c.Name + "=" + c.Value
}

func (n *node) clears(cookie string) bool {
	c, _ := n.ClearanceKeys().Load().Check([]string{cookie}, someVisitor, time.Now(), time.Hour)
	return c.ID != 0
}

func TestClearancesOutlastARestartAndAMergeUntilTheyExpire(t *testing.T) {
	inWorld(t, func(w *world) {
		found := func(deps Deps) (*node, string) {
			n := w.add(deps)
			w.formEdge(deps.Name, n)
			time.Sleep(5 * time.Second)
			return n, n.grant()
		}
		a, ofA := found(Deps{Name: "a"})
		onDisk := Deps{Name: "b", DataDir: t.TempDir()}
		b, ofB := found(onDisk)
		if a.clears(ofB) {
			t.Fatal("another cluster's cookie is valid")
		}
		b.Close()
		b = w.add(onDisk)
		if w.formEdge("b", b); !b.clears(ofB) {
			t.Error("a restart has invalidated the cookie")
		}
		w.formEdge("a b", a, b)
		time.Sleep(5 * time.Minute) // a secret that nothing needs would be gone
		for _, n := range []*node{a, b} {
			if !n.clears(ofA) || !n.clears(ofB) {
				t.Errorf("after a merge, %s accepts a's cookie: %v, and b's: %v", n.deps.Name, n.clears(ofA), n.clears(ofB))
			}
		}
		time.Sleep(time.Hour)
		if got := len(*a.ClearanceKeys().Load()); got != 1 {
			t.Errorf("got %d keys after all cookies have expired, want 1", got)
		}
	})
}

func TestClearancesNeedNeitherAgreementNorADiskNorTheFirstGossipKey(t *testing.T) {
	inWorld(t, func(w *world) {
		start := func(name, key string) *node {
			n := w.add(Deps{Name: name, GossipKey: []byte(key)})
			w.formEdge("a b", n)
			return n
		}
		a := start("a", "old")
		cookie := a.grant()
		if _, settled := a.Secret(); settled {
			t.Fatal("the secret is settled before the second node has started")
		}
		b := start("b", "old")
		if !b.clears(cookie) {
			t.Error("a new cluster's second node rejects the first one's cookie")
		}
		for _, n := range []*node{a, b} {
			time.Sleep(5 * time.Second)
			n.Close()
			n = start(n.deps.Name, "new")
			if w.awaitReady(n); !n.clears(cookie) {
				t.Errorf("%s rejects the cookie after a restart with another gossip key", n.deps.Name)
			}
		}
	})
}
