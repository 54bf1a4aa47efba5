package keylimits

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/state"
	"github.com/subak-io/subak/internal/node/keyadmin"
	"github.com/subak-io/subak/internal/ratelimit"
)

// objection is the message prefix by which the mutation tests in chaos/mutants recognize that a
// test has detected an injected bug.
const objection = `checker "limit" objects at a peak of 0 ppm: `

// fullNode is a test node with a real override manager.
type fullNode struct {
	*node
	manager *keyadmin.Manager
}

// bootstrap starts a cluster with its own hash secret. Its nodes ignore other clusters.
func (w *world) bootstrap(names ...string) (nodes []fullNode) {
	w.members, w.limits[0].Per = names, []policy.Source{{From: policy.Header, Name: "X-Key"}}
	for _, name := range names {
		nodes = append(nodes, w.startFull(Deps{Name: name, DataDir: w.t.TempDir()}))
	}
	time.Sleep(5 * time.Second)
	return nodes
}

// noLosses fails the test when a node reports a possible data loss.
type noLosses struct {
	durable.Gaps
	t *testing.T
}

func (n noLosses) Report(g durable.Gap) { n.t.Errorf(objection+"a node reports: %s", g.Cause) }

func (w *world) startFull(deps Deps) fullNode {
	n := w.add(deps)
	manager := keyadmin.New(keyadmin.Deps{
		Cluster: "c", Name: deps.Name, DataDir: deps.DataDir, Log: n.deps.Log, Gaps: noLosses{n.deps.Gaps, w.t},
		Limits: n.Service().Limits, Sums: n.Service().Sums, Members: n.Members, InUse: n.InUse, Served: n.Served,
		RateLimits: func() []*ratelimit.Service { return nil }, Tenants: func() config.KnownTenants { return config.KnownTenants{} },
		Settled: func() bool { return n.currentSecret().settled() },
		Peers: func() []string {
			return slices.DeleteFunc(slices.Clone(n.Members()), func(name string) bool { return name == deps.Name })
		},
		Send: func(to string, packet []byte) { n.deps.Mux.Send(to, peer.Overrides, packet) },
		RPC:  &n.rpc,
	})
	if _, err := manager.Kind().Load(); err != nil {
		w.t.Fatal(err)
	}
	n.Attach(manager)
	s := w.setting()
	s.Sums = true
	n.Apply(s)
	return fullNode{n, manager}
}

// join makes one cluster of the nodes.
func (w *world) join(nodes ...fullNode) {
	w.members = nil
	for _, n := range nodes {
		w.members = append(w.members, n.deps.Name)
	}
	s := w.setting()
	s.Sums = true
	for _, n := range nodes {
		n.Apply(s)
	}
	time.Sleep(5 * time.Second)
}

// restoreInto copies this node's secrets, overrides and counts into other nodes, and pauses after
// the secrets.
func (n fullNode) restoreInto(nodes []fullNode, pause time.Duration) {
	kinds := func(n fullNode) []durable.Kind {
		return []durable.Kind{n.SecretsKind(), n.manager.Kind(), n.CountsKind()}
	}
	for i, kind := range kinds(n) {
		for chunk, err := range kind.Export(n.w.t.Context(), durable.Scope{}) {
			for _, to := range nodes {
				if err == nil {
					err = kinds(to)[i].Merge(n.w.t.Context(), chunk)
				}
			}
			if err != nil {
				n.w.t.Fatal(err)
			}
		}
		if i == 0 {
			time.Sleep(pause)
		}
	}
}

func (n fullNode) change(action api.KeyAction, r api.KeyRequest) api.KeyChange {
	n.w.t.Helper()
	r.Name = "api"
	done, err := n.manager.Change(n.w.t.Context(), action, r)
	if err != nil {
		n.w.t.Fatal(err)
	}
	time.Sleep(10 * time.Millisecond)
	return done
}

func (n fullNode) blocks(key string) bool {
	e := n.Service().Limits().Entries[0]
	_, blocked := e.AppendCharges(nil, e.Hash([]byte(key)), "", 1)
	return blocked
}

func (n fullNode) secretCount() int { return n.report().secrets }

// spend sends a key's requests to all nodes in turn, and checks how many pass.
func (w *world) spend(what string, nodes []fullNode, key string, want int) {
	w.t.Helper()
	got := 0
	for i := range 3 * perHour {
		got += nodes[i%len(nodes)].send(key, 1)
	}
	if got != want {
		w.t.Errorf(objection+"%s: %d requests of %s pass, want %d", what, got, key, want)
	}
}

func TestSumsAddUpOverSecretsAndAreRefundedOverThem(t *testing.T) {
	inWorld(t, func(w *world) {
		add := func(n fullNode, hits int64) int64 {
			sums := n.Service().Sums()
			charges := []keylimit.Charge{sums.NewCharge([]byte("ada"), 10, 24*time.Hour, time.Hour)}
			charges[0].Cost = max(hits, 0)
			if hits < 0 {
				sums.Subtract(w.t.Context(), &charges[0], -hits)
			}
			sums.Add(w.t.Context(), time.Now().Add(sums.Wait), charges)
			return charges[0].Total()
		}
		lost, live := w.bootstrap("old")[0], w.bootstrap("a", "b", "c")
		add(lost, 5)
		add(live[0], 3)
		time.Sleep(2 * time.Second) // all nodes know that their secret is in use
		lost.restoreInto(live, 0)
		if got := fmt.Sprint(add(live[1], 1), add(live[2], -7), add(live[0], -7), add(live[1], 1)); got != "9 2 0 1" {
			t.Errorf("the totals are %s", got)
		}
	})
}

func TestRuleLaterAcrossSecrets_TheLatestOverrideOrRemovalApplies(t *testing.T) {
	inWorld(t, func(w *world) {
		sides := slices.Concat(w.bootstrap("a"), w.bootstrap("b"))
		for i, n := range sides {
			other := sides[1-i]
			other.change(api.KeySet, api.KeyRequest{Key: fmt.Sprint("blocked", i), Limit: []string{"99/hour"}})
			n.change(api.KeyBlock, api.KeyRequest{Key: fmt.Sprint("blocked", i)})
			other.change(api.KeyBlock, api.KeyRequest{Key: fmt.Sprint("freed", i)})
			n.change(api.KeyBlock, api.KeyRequest{Key: fmt.Sprint("freed", i)})
			n.change(api.KeyUnset, api.KeyRequest{Key: fmt.Sprint("freed", i)})
			n.change(api.KeyBlock, api.KeyRequest{Key: fmt.Sprint("freed afterwards", i)})
		}
		w.join(sides...)
		for i, n := range sides {
			n.change(api.KeyUnset, api.KeyRequest{Key: fmt.Sprint("freed afterwards", 1-i)})
		}
		for range 2 { // before and after the overrides have moved
			for i := range 4 {
				n, side := sides[i/2], i%2
				if !n.blocks(fmt.Sprint("blocked", side)) || n.blocks(fmt.Sprint("freed", side)) || n.blocks(fmt.Sprint("freed afterwards", side)) {
					t.Errorf(objection+"an earlier decision applies at %s", n.deps.Name)
				}
			}
			time.Sleep(time.Second)
		}
		if list, _ := sides[0].manager.List("", ""); len(list.Overrides) != 2 {
			t.Errorf("the list is %+v", list.Overrides)
		}
	})
}

func TestRuleLiveSecretStays_AnOldMachineChangesNeitherTheSecretNorTheFileOfTheLastRelease(t *testing.T) {
	inWorld(t, func(w *world) {
		old, live := w.bootstrap("old"), w.bootstrap("a", "b", "c")
		old[0].send("k", 2)
		live[0].send("k", 3)
		before, older := live[0].currentSecret(), old[0].currentSecret()
		all := slices.Concat(live, old)
		w.join(all...)
		w.spend("with the old machine", all, "k", perHour-5)
		for _, n := range all {
			n.stop()
			var saved secret
			dir, err := state.Open(filepath.Join(n.deps.DataDir, "keys"), "c", n.deps.Name)
			if err != nil {
				t.Fatal(err)
			}
			if _, err = dir.Load(&saved); err != nil || saved.Value != before.Value || !saved.precedes(older) {
				t.Errorf(objection+"v0.3.0 would use another secret at %s (%v)", n.deps.Name, err)
			}
			dir.Close()
		}
	})
}

func TestTheSecretOfAnEmptyNodeGoesAtOnceEvenIfItIsTheOldest(t *testing.T) {
	inWorld(t, func(w *world) {
		all := slices.Concat(w.bootstrap("empty", "idle"), w.bootstrap("a"))
		all[2].send("k", 3)
		used := all[2].currentSecret().Value
		w.join(all...)
		for _, n := range all {
			if n.secretCount() != 1 || n.currentSecret().Value != used {
				t.Errorf("%s has %d secrets, or the empty one", n.deps.Name, n.secretCount())
			}
		}
		w.spend("afterwards", all, "k", perHour-3)
	})
}

func TestASecretBeyondTheBoundIsALoss(t *testing.T) {
	inWorld(t, func(w *world) {
		n := w.bootstrap("a")[0]
		n.send("k", 1)
		for i := range keylimit.MaxSecrets {
			if gaps := n.driver.List(durable.Secrets); len(gaps) > 0 {
				t.Fatalf("with %d secrets: %v", n.secretCount(), gaps)
			}
			chunk := fmt.Sprintf(`{"format": 1, "secrets": [{"value": "%dAAAAAAAAAAAAAAAAAAAAA=="}]}`, i)
			if err := n.SecretsKind().Merge(w.t.Context(), []byte(chunk)); err != nil {
				t.Fatal(err)
			}
		}
		if gaps := n.driver.List(durable.Secrets); len(gaps) != 1 || n.secretCount() != keylimit.MaxSecrets {
			t.Errorf("%d secrets are kept, and the gaps are %v", n.secretCount(), gaps)
		}
		n.expect("with all of them", "k", perHour-1)
	})
}

func TestALostSecretFileIsALoss(t *testing.T) {
	inWorld(t, func(w *world) {
		start, dir := w.alone()
		a := start()
		a.send("k", 1)
		a.stop()
		for _, name := range []string{"state.json", "state.json.spare"} {
			if err := os.Remove(filepath.Join(dir, name)); err != nil {
				t.Fatal(err)
			}
		}
		a = start()
		time.Sleep(time.Second)
		if len(a.driver.List(durable.Secrets)) != 1 {
			t.Errorf("the gaps are %v", a.driver.List(""))
		}
	})
}
