package replication

import "testing"

func TestTwoBalancesWithOneCacheIndexAreFoundUntilRemoved(t *testing.T) {
	at := newBalanceCache(1)
	a, b, c := &balance{id: 1}, &balance{id: 3}, &balance{id: 5}
	for _, h := range []*balance{a, a, b, b} {
		at.put(h)
	}
	if at.find(a.id) != a || at.find(b.id) != b || at.find(c.id) != nil {
		t.Error("the first two are not found, or the third is")
	}
	at.put(c)
	at.remove(b)
	if at.find(b.id) != nil || at.find(c.id) != c {
		t.Error("a removed balance is found, or the latest is not")
	}
}
