package keylimits

import (
	"bytes"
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
			n = w.startEdge(Deps{Name: n.deps.Name}, "a b", "new old")
			w.awaitReady(n)
			if !n.clears(cookie) {
				t.Errorf("%s rejects the cookie after a restart with another first gossip key", n.deps.Name)
			}
		}
	})
}

// useGossipKeys takes keys that are separated by spaces, beginning with the one that encrypts.
func (n *node) useGossipKeys(keys string) {
	n.FollowGossipKeys(func() [][]byte { return bytes.Fields([]byte(keys)) })
}

func (w *world) startEdge(deps Deps, members, gossipKeys string) *node {
	n := w.add(deps)
	n.useGossipKeys(gossipKeys)
	w.formEdge(members, n)
	time.Sleep(5 * time.Second)
	return n
}

// forged returns the cookie of somebody who knows the node's hash secret and a gossip key. With an empty
// key, it is the cookie that v0.5.0 issues.
func (n *node) forged(gossipKey string) string {
	secret, _ := n.Secret()
	keys := clearance.Keys{clearance.NewSaltedKey(secret[:], []byte(gossipKey))}
	c := keys.Grant(someVisitor, clearance.Clearance{ID: 1, Issued: time.Now().Unix()}, time.Hour, false)
	return c.Name + "=" + c.Value
}

func TestRemovingAGossipKeyEndsItsClearances(t *testing.T) {
	for _, how := range []string{"a reload", "a restart with a disk", "a restart without one"} {
		inWorld(t, func(w *world) {
			deps := []Deps{{Name: "a"}, {Name: "b"}}
			for i := 0; how == "a restart with a disk" && i < len(deps); i++ {
				deps[i].DataDir = t.TempDir()
			}
			nodes := []*node{w.startEdge(deps[0], "a b", "k1"), w.startEdge(deps[1], "a b", "k1")}
			change := func(keys string) {
				for i, n := range nodes {
					if how == "a reload" {
						n.useGossipKeys(keys)
					} else {
						n.Close()
						nodes[i] = w.startEdge(deps[i], "a b", keys)
					}
				}
				time.Sleep(2 * time.Second)
			}
			secret, _ := nodes[0].Secret()
			for _, keys := range [][2]string{{"k1", "k2"}, {"k2", "k3"}} {
				old, fresh := keys[0], keys[1]
				before := nodes[0].grant()
				change(fresh + " " + old)
				during := nodes[0].grant()
				if !nodes[1].clears(before) {
					t.Errorf("%s that adds %s has ended a clearance", how, fresh)
				}
				change(fresh)
				for _, n := range nodes {
					if n.clears(n.forged(old)) || n.clears(n.forged("")) || !n.clears(during) {
						t.Errorf("after %s that removes %s, %s accepts its cookies, or rejects those of %s", how, old, n.deps.Name, fresh)
					}
				}
			}
			if after, _ := nodes[0].Secret(); after != secret {
				t.Errorf("%s has changed the secret, and so the counts", how)
			}
		})
	}
}

func TestTheCookiesOfV050LastUntilTheNextRotation(t *testing.T) {
	inWorld(t, func(w *world) {
		// Like v0.5.0, a node without gossip keys saves a secret that names none.
		disks := []Deps{{Name: "a", DataDir: t.TempDir()}, {Name: "b", DataDir: t.TempDir()}}
		a, b := w.startEdge(disks[0], "a b", ""), w.startEdge(disks[1], "a b", "")
		a.Close()
		b.Close()

		a = w.startEdge(disks[0], "a b", "k1")
		if old := a.forged(""); !a.clears(old) || a.grant() != old {
			t.Error("an upgraded node and v0.5.0 do not accept each other's cookies")
		}
		a.Close()
		a = w.startEdge(disks[0], "a b", "k2")
		b = w.startEdge(disks[1], "a b", "k2") // its disk knows nothing of k1
		for _, n := range []*node{a, b} {
			if n.clears(n.forged("")) || !n.clears(b.grant()) {
				t.Errorf("after a rotation, %s accepts the cookies of v0.5.0, or rejects today's", n.deps.Name)
			}
		}
	})
}

func TestANodeThatRestartsWithAFurtherGossipKeyEndsNoClearance(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.startEdge(Deps{Name: "a"}, "a b", "k1"), w.startEdge(Deps{Name: "b"}, "a b", "k1")
		cookie := a.grant()
		a.Close()
		if a = w.startEdge(Deps{Name: "a"}, "a b", "k1 k2"); !a.clears(cookie) || !b.clears(cookie) {
			t.Errorf("a accepts the cookie: %v, and b: %v", a.clears(cookie), b.clears(cookie))
		}
	})
}
