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
	members[2].Listed = true
	if got := strings.Join(secretRotationLines(members), "\n"); strings.Count(got, "gone: unknown") != 2 {
		t.Errorf("a member that is down may lack the secrets; got\n%s", got)
	}
}
