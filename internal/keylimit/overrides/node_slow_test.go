//go:build slow

package overrides

import (
	"errors"
	"testing"
)

func TestNodeIsCaughtUpOnlyWithAllOverridesAndTheirNumberIsBounded(t *testing.T) {
	w := newWorld(t, 1, 1)
	full := w.nodes[0]
	var key uint64
	for range MaxActive {
		key = w.rng.Uint64()
		r := block(key)
		if _, err := full.set.Write(w.now, r); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := full.Write(w.time(full), block(1)); !errors.Is(err, ErrFull) || full.blocks(1) {
		t.Errorf("one more than the most: %v", err)
	}
	w.write(full, block(key))
	w.write(full, Record{Key: key, Removed: true})
	w.write(full, block(1))
	if n := testing.AllocsPerRun(100, func() { full.blocks(1); full.blocks(2) }); n != 0 {
		t.Errorf("Find allocates %v times", n)
	}

	joiner := &machine{name: "new"}
	w.nodes = append(w.nodes, joiner)
	w.loss = 0.01
	w.packets = 0
	w.start(joiner)
	took := w.until(10_000, "the new node has caught up", joiner.CaughtUp)
	t.Logf("%d ms and %d packets", took, w.packets)
	if joiner.set.Len() != MaxActive {
		t.Errorf("it is caught up with %d overrides", joiner.set.Len())
	}
}
