package replication

import "testing"

func TestTwoHoldersOfOnePlaceAreAtHandUntilRemoved(t *testing.T) {
	at := newAtHand(1)
	a, b, c := &purse{id: 1}, &purse{id: 3}, &purse{id: 5}
	for _, h := range []*purse{a, a, b, b} {
		at.put(h)
	}
	if at.find(a.id) != a || at.find(b.id) != b || at.find(c.id) != nil {
		t.Error("the first two are not found, or the third is")
	}
	at.put(c)
	if at.remove(b); at.find(b.id) != nil || at.find(c.id) != c {
		t.Error("a removed holder is found, or the latest is not")
	}
}
