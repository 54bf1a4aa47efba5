package keylimits

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

const month = 30 * 24 * time.Hour

// save returns a function that restores the present state of the nodes into any nodes.
func (w *world) save(nodes ...fullNode) (restore func(into ...fullNode)) {
	time.Sleep(2 * time.Second) // the nodes know that their secret is in use
	kinds := func(n fullNode) []durable.Kind {
		return []durable.Kind{n.SecretsKind(), n.manager.Kind(), n.CountsKind()}
	}
	chunks := make([][][]byte, 3)
	for _, n := range nodes {
		for i, kind := range kinds(n) {
			for chunk, err := range kind.Export(w.t.Context(), durable.Scope{Owned: true}) {
				w.must(err)
				chunks[i] = append(chunks[i], chunk)
			}
		}
	}
	return func(into ...fullNode) {
		time.Sleep(time.Second)
		for i := range chunks {
			for _, chunk := range chunks[i] {
				for _, n := range into {
					w.must(kinds(n)[i].Merge(w.t.Context(), chunk))
				}
			}
		}
		time.Sleep(time.Second)
	}
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (n fullNode) chargesOf(key string, cost int64) []keylimit.Charge {
	e := n.Service().Limits().Entries[0]
	charges, _ := e.AppendCharges(nil, e.Hash([]byte(key)), "", cost)
	return charges
}

func (n fullNode) block(key string, ttl time.Duration) {
	n.w.must(n.Service().Limits().Block(n.w.t.Context(), n.chargesOf(key, 0), ttl))
}

func (n fullNode) reset(key string) {
	n.w.must(n.Service().Limits().Reset(n.w.t.Context(), n.chargesOf(key, 0)))
}

func (n fullNode) refund(key string, units int64) {
	n.w.must(n.Service().Limits().RefundOnce(n.w.t.Context(), n.chargesOf(key, units), ""))
}

// expectBan checks at each node for how long a key is banned, to within ten minutes.
func (w *world) expectBan(nodes []fullNode, key string, want time.Duration) {
	w.t.Helper()
	for _, n := range nodes {
		charges, got := n.chargesOf(key, 1), time.Duration(0)
		if !n.Service().Limits().Decide(w.t.Context(), charges) && charges[0].Cause == wire.Banned {
			got = charges[0].Retry
		}
		n.Service().Limits().Refund(charges)
		if got.Round(10*time.Minute) != want {
			w.t.Errorf("%s bans %q for %v, want %v", n.deps.Name, key, got, want)
		}
	}
}

func asSlowBucket(l *policy.Limit) { l.Burst, l.Default.Amounts[0].Period = perHour, 1000*time.Hour }

func TestANewClusterTakesTheBucketsOfASnapshotDespiteRefunds(t *testing.T) {
	inWorld(t, func(w *world) {
		asSlowBucket(&w.limits[0])
		w.limits[0].Ban = time.Second
		start := func(name string) fullNode {
			w.members = []string{name}
			n := w.startFull(Deps{Name: name, GossipKey: []byte("the same in both clusters")})
			time.Sleep(5 * time.Second)
			return n
		}
		lost := start("old")
		for _, key := range []string{"refunded before the save", "refunded before the restore", "reset between two restores"} {
			lost.send(key, 10)
		}
		lost.refund("refunded before the save", 4)
		restore, fresh := w.save(lost), start("new")
		fresh.send("refunded before the restore", 1)
		fresh.refund("refunded before the restore", 1)
		restore(fresh)
		fresh.reset("reset between two restores")
		restore(fresh)
		for key, want := range map[string]int{"refunded before the save": perHour - 6, "refunded before the restore": perHour - 10, "reset between two restores": perHour} {
			w.spend("after two restores", []fullNode{fresh}, key, want)
		}
	})
}
