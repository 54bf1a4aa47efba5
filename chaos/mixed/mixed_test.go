package mixed

import "testing"

func TestTheSameSeedGivesTheSameRun(t *testing.T) {
	for seed := range uint64(30) {
		a, b := Runner{}.Run(seed, 0, Faults), Runner{}.Run(seed, 0, Faults)
		if a.Hash != b.Hash {
			t.Errorf("seed %d: traces %x and %x", seed, a.Hash, b.Hash)
		}
	}
}

func TestPairsCountOnlyWhileBothAreInEffect(t *testing.T) {
	var m meetings
	m.note(1<<canary | 1<<quota)
	m.note(1<<quota | 1<<pause)
	if !m[canary].has(quota) || !m[pause].has(quota) || m[canary].has(pause) {
		t.Errorf("got %b", m)
	}
}
