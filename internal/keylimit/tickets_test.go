package keylimit

import "testing"

func TestTicketsInUseHaveDifferentTags(t *testing.T) {
	var pool ticketPool
	seen := map[uint32]bool{}
	for range 300_000 { // about 20 pairs of random tags would be equal
		tag := pool.next().Tag
		if seen[tag] || tag == 0 || tag%2 == 1 {
			t.Fatalf("got the tag %d after %d others", tag, len(seen))
		}
		seen[tag] = true
	}
}
