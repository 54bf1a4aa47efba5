package cli

import (
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

func TestMembersShowHowFarARotationHasCome(t *testing.T) {
	members := []api.Member{
		{Name: "a", Gossip: "alive", Keys: []string{"01", "02"}, Tokens: "aa"},
		{Name: "b", Gossip: "alive", Keys: []string{"01"}, Tokens: "aa"},
		{Name: "gone", Gossip: "left", Keys: []string{"00"}},
	}
	want := "gossip keys: NOT the same at all nodes\n  b: 01\n  a: 01 encrypts, 02 also accepted\nadmin tokens: the same at all nodes (aa)"
	if got := strings.Join(secretRotationLines(members), "\n"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestMembersDoNotCallUnknownSecretsDifferent(t *testing.T) {
	for _, tc := range []struct {
		name string
		c    api.Member
		want string
	}{
		{"down", api.Member{Gossip: "dead", Keys: []string{"00"}}, "gossip keys: the same at the reachable nodes (01)\n  c: unknown, unreachable"},
		{"stopped", api.Member{Gossip: "left", Keys: []string{"01"}}, "gossip keys: the same at the reachable nodes (01)\n  c: unknown, stopped"},
		{"refused", api.Member{Gossip: "alive", Refused: "other cluster", Keys: []string{"02"}}, "gossip keys: the same at the reachable nodes (01)\n  c: unknown, unreachable"},
		{"just gone", api.Member{Gossip: "suspect", Keys: []string{"01"}}, "gossip keys: the same at the reachable nodes (01)\n  c: unknown, unreachable"},
		{"behind a broken link", api.Member{Gossip: "suspect", Live: true, Keys: []string{"01"}}, "gossip keys: the same at all nodes (01)"},
		{"behind a broken link, with another key", api.Member{Gossip: "suspect", Live: true, Keys: []string{"02"}}, "gossip keys: NOT the same at all nodes\n  a: 01\n  c: 02"},
	} {
		tc.c.Name, tc.c.Listed = "c", true
		members := []api.Member{{Name: "a", Gossip: "alive", Keys: []string{"01"}}, tc.c}
		if got := strings.Join(secretRotationLines(members), "\n"); got != tc.want {
			t.Errorf("%s: got\n%s\nwant\n%s", tc.name, got, tc.want)
		}
	}
}
