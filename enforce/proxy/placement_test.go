package proxy

import (
	"log/slog"
	"net/url"
	"testing"
)

func accountAt(host, name string, weight int) Backend {
	return Backend{URL: &url.URL{Scheme: "https", Host: host + ".test"}, Name: name, Weight: weight}
}

func proxyOf(t *testing.T, backends ...Backend) *Proxy {
	p := New(Deps{}).Renew(Config{Backends: backends}, slog.New(slog.DiscardHandler))
	t.Cleanup(p.Close)
	return p
}

func TestABackendKeepsItsIdentity(t *testing.T) {
	before := proxyOf(t, accountAt("x", "a", 1), accountAt("x", "b", 1), accountAt("y", "", 1), accountAt("y", "", 1)).pool.backends
	if id := before[0].id; id != 0xfb55ac84a00c1a7b {
		t.Errorf("the ID is %#x, so those that clients have stored no longer work", id)
	}
	if before[2].id == before[3].id {
		t.Error("two backends have one ID")
	}
	after := proxyOf(t, accountAt("y", "renamed", 1), accountAt("x", "new", 1), accountAt("x", "a", 5))
	if i, ok := after.Find(before[0].id, false); !ok || i != 2 {
		t.Errorf("a moved backend is at %d, %t", i, ok)
	}
	if i, ok := after.Find(before[2].id, true); !ok || i != 0 {
		t.Errorf("a renamed backend is at %d, %t", i, ok)
	}
	if i, ok := after.Find(before[1].id, true); ok {
		t.Errorf("a removed backend is at %d", i)
	}
}

func TestConversationsSpreadByWeightAndMoveOnlyToANewBackend(t *testing.T) {
	a, b := accountAt("x", "a", 1), accountAt("x", "b", 3)
	before, after := proxyOf(t, a, b).pool, proxyOf(t, accountAt("x", "new", 4), b, a).pool
	counts := map[string]int{}
	for conversation := range uint64(8000) {
		from, to := before.ranked(conversation)[0].account, after.ranked(conversation)[0].account
		counts[to]++
		if to != from && to != "new" {
			t.Fatalf("a conversation moves from %s to %s", from, to)
		}
	}
	for name, want := range map[string]int{"a": 1000, "b": 3000, "new": 4000} {
		if got := counts[name]; got < want-150 || got > want+150 {
			t.Errorf("%s has %d conversations, want about %d", name, got, want)
		}
	}
}
