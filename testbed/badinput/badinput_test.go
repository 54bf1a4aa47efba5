package badinput

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/sim/rig"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.Cleanup(rig.BuildSubak()))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// three starts a cluster of three nodes and waits until it is ready.
func three(t *testing.T, ctx context.Context) *rig.Cluster {
	t.Helper()
	r, err := rig.New("sbk")
	must(t, err)
	t.Cleanup(func() { r.Close(0) })
	origin := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(origin.Close)
	cfg := rig.ClusterConfig{
		Binary: rig.Subak(), Origin: origin.Listener.Addr().String(), Limit: 1000,
		Classes: []rig.Class{{Name: "confirmed", Reserve: 600_000}, {Name: "uncleared", Reserve: 400_000}},
		Tick:    50 * time.Millisecond, Term: 400 * time.Millisecond, Profile: "local",
	}
	for i := range 3 {
		cfg.Nodes = append(cfg.Nodes, rig.ClusterNode{Name: fmt.Sprintf("n%d", i), Weight: 1})
	}
	c, err := rig.NewCluster(r, cfg)
	must(t, err)
	for i := range 3 {
		must(t, c.Start(i))
	}
	must(t, c.AwaitReady(ctx, nil, nil))
	return c
}

func TestBadInputIsRefusedCountedAndHarmless(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	const malformed, panics = "budget_node_dropped_total", `budget_gossip_inbox_dropped_total{reason="panic"}`
	c := three(t, ctx)
	sent, err := Send(ctx, c, nil, []int{0, 1, 2}, 30, 7)
	must(t, err)
	if sent.Datagrams < 80 || sent.Streams < 80 || sent.Packets < 300 || sent.Corrupted < 20 || sent.Requests < 80 || sent.Accepted() != 0 {
		t.Errorf("sent %+v, %d requests accepted", sent, sent.Accepted())
	}
	must(t, c.AwaitReady(ctx, nil, nil)) // also shows that no node crashed
	for _, n := range c.Nodes {
		page := n.Metrics()
		dropped, _ := page.Sum(malformed)
		if panicked, _ := page.Sum(panics); dropped < 50 || panicked != 0 {
			t.Errorf("%s dropped %v packets and panicked at %v", n.Name, dropped, panicked)
		}
	}
	if _, err := Send(ctx, c, nil, nil, 1, 1); err == nil {
		t.Error("nobody was poisoned without an error")
	}
}

func TestInvalidPacketsNeverDecode(t *testing.T) {
	dir := ledger.NewDirectory()
	const root = uint64(0x1234_5678_9abc_def0)
	enc := wire.NewEncoder(root, dir, wire.NewVectors())
	real := [][]byte{enc.EpochWanted(ledger.EpochID{Version: 3, Hash: 9}), enc.VectorWanted(77), enc.RowWanted(5, 6), enc.LineageWanted()}
	dec := wire.NewDecoder(root, dir, wire.NewVectors(), func(ledger.EpochID) *ledger.Epoch { return nil })
	for _, b := range real {
		if _, err := dec.Decode(b); err != nil {
			t.Fatalf("a real packet is refused: %v", err)
		}
	}
	rng := rand.New(rand.NewPCG(1, 2))
	reasons, ours, others := map[wire.Reason]int{}, 0, 0
	for range 20_000 {
		b, corrupted := invalidPacket(rng, real, wire.RootTag(root))
		m, err := dec.Decode(b)
		if err == nil && m.Kind != wire.KindUnknown {
			t.Fatalf("%x (spoilt %v) was taken as %v", b, corrupted, m.Kind)
		}
		reasons[wire.ReasonOf(err)]++
		if corrupted {
			ours++
		} else {
			others++
		}
	}
	if len(reasons) < 5 || ours < 1000 || others < 1000 || reasons[wire.ReasonForeignRoot] > 0 {
		t.Errorf("little variety: %v, %d spoilt of %d", reasons, ours, others)
	}
}

func TestTheSeedDeterminesTheNoise(t *testing.T) {
	o := newOutsider(localHost{}, "testbed")
	text := func(seed uint64) string {
		rng := rand.New(rand.NewPCG(seed, 0))
		var b strings.Builder
		for range 50 {
			b.Write(o.noise(rng, 1400))
			n, _ := invalidPacket(rng, nil, 1)
			b.Write(n)
		}
		return b.String()
	}
	if one, again := text(3), text(3); one != again || one == text(4) {
		t.Error("the bytes do not depend on the seed alone")
	}
}
