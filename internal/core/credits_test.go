package core

import (
	"slices"
	"testing"
	"time"
)

func FuzzCreditsAreDecodedAtomically(f *testing.F) {
	first := []time.Duration{24 * time.Hour, -24 * time.Hour, -creditGrain}
	newCredits := func() *classCredits {
		return &classCredits{initialized: true, accounts: []creditAccount{{balances: slices.Clone(first)}}}
	}
	f.Add(newCredits().appendPart(0, nil))
	f.Add([]byte{1, 2, 3})
	f.Add([]byte{1, 2})
	f.Add([]byte("\x01\x02\xff\xff\xff\xff\xff\x7f"))
	f.Fuzz(func(t *testing.T, part []byte) {
		b, peer := newCredits(), newCredits()
		if !b.read(part) && !slices.Equal(b.accounts[0].balances, first) {
			t.Fatalf("a damaged part left %v", b.accounts)
		}
		if !peer.read(b.appendPart(0, nil)) || !slices.Equal(peer.accounts[0].balances, b.accounts[0].balances) {
			t.Fatalf("%v arrived as %v", b.accounts, peer.accounts)
		}
	})
}
