package doctor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/api"
)

func TestRostersThatStrandCapacity(t *testing.T) {
	for want, weights := range map[string][]int64{
		"warn of two nodes only n0 can take over":            {1, 1},
		"warn 4 nodes can split evenly: if the half with n1": {1, 2, 2, 1},
		"if it fails, 30% of the limit stays idle":           {1, 1, 3},
		"ok a majority remains if up to 2 of the 5":          {1, 1, 1, 1, 4},
	} {
		x := examination{cfg: &config.Config{Budgets: []config.Budget{{Takeover: config.Whole / 2}}}}
		for i, w := range weights {
			x.cfg.Nodes = append(x.cfg.Nodes, config.Node{Name: fmt.Sprint("n", i), Weight: w})
		}
		x.checkRoster()
		if len(x.checks) != 1 || !strings.Contains(fmt.Sprint(x.checks), want) {
			t.Errorf("weights %v: want %q, got %v", weights, want, x.checks)
		}
	}
}

func TestADeadPeerIsNotBlamedOnThisNodesAddress(t *testing.T) {
	var x examination
	x.reportPeer(&api.PeerReach{Peer: "b"}, "192.0.2.1:7946", true)
	says(t, x.checks, "from b", "check that b is running")
}

func TestAutomaticRostersThatCannotChange(t *testing.T) {
	for want, m := range map[string]api.Membership{
		"FAIL half of the 4":      {Nodes: 4, MaxNodes: 9},
		"warn a roster of 2":      {Nodes: 2, MaxNodes: 9, Majority: true},
		"warn the roster is full": {Nodes: 9, MaxNodes: 9, Majority: true, RemoveAfter: 10},
		"is never removed":        {Nodes: 3, MaxNodes: 9, Majority: true},
	} {
		var x examination
		x.checkMembership(&api.Status{Membership: &m})
		if !strings.Contains(fmt.Sprint(x.checks), want) {
			t.Errorf("want %q, got %v", want, x.checks)
		}
	}
}
