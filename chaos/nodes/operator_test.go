package nodes

import (
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

func TestNodesMustAgreeOnTheAddressOfEachLiveMember(t *testing.T) {
	const old, moved = "10.0.0.2:7946", "10.2.0.2:7946"
	for name, c := range map[string]struct {
		second api.Member
		agrees bool
	}{
		"the same address":          {api.Member{Name: "b", Live: true, Gossip: "alive", Address: moved}, true},
		"the old address":           {api.Member{Name: "b", Live: true, Gossip: "alive", Address: old}, false},
		"live, but listed as dead":  {api.Member{Name: "b", Live: true, Gossip: "dead", Address: moved}, false},
		"live, but listed as left":  {api.Member{Name: "b", Live: true, Gossip: "left", Address: moved}, false},
		"a member that is not live": {api.Member{Name: "b", Gossip: "dead", Address: old}, true},
	} {
		book := addressBook{}
		book.disagreement([]api.Member{{Name: "b", Live: true, Gossip: "alive", Address: moved}})
		why := book.disagreement([]api.Member{c.second})
		if (why == "") != c.agrees {
			t.Errorf("%s: got %q, want agreement: %t", name, why, c.agrees)
		}
	}
}
