package netcheck

import (
	"strings"
	"testing"

	"github.com/subak-io/subak/gossip"
)

func TestUsualSurroundingsAreNoFault(t *testing.T) {
	const silent = "no answer"
	at := []string{"10.0.0.1:7946"}
	well, down := gossip.SeedReach{Addrs: at}, gossip.SeedReach{Addrs: at, UDP: silent, TCP: silent}
	both := gossip.PeerReach{UDP: true, TCP: true}
	for name, r := range map[string]gossip.Reach{
		"the only seed is this node":           {Seeds: []gossip.SeedReach{{Self: true}}, Peers: []gossip.PeerReach{both}},
		"the seed has too many connections":    {Seeds: []gossip.SeedReach{{Addrs: at, TCP: "failed to join 10.0.0.1:7946: EOF"}}},
		"a name does not resolve":              {Seeds: []gossip.SeedReach{{Resolve: "no such host"}}},
		"all other nodes are down":             {Seeds: []gossip.SeedReach{down, down}, Peers: []gossip.PeerReach{{}, {}}},
		"the peers are too busy to call back":  {Seeds: []gossip.SeedReach{well}, Peers: []gossip.PeerReach{{}, {}}},
		"the seed is a load balancer for TCP":  {Seeds: []gossip.SeedReach{{Addrs: at, UDP: silent}}, Peers: []gossip.PeerReach{both}},
		"another node's firewall blocks TCP":   {Seeds: []gossip.SeedReach{{Addrs: at, TCP: silent}, well}, Peers: []gossip.PeerReach{{UDP: true}, both}},
		"the peers call back only by TCP":      {Seeds: []gossip.SeedReach{well}, Peers: []gossip.PeerReach{{TCP: true}}},
		"a load balancer has no node but this": {Seeds: []gossip.SeedReach{{Addrs: at, UDP: silent}}},
	} {
		if fault := faultOf(&r, []gossip.Member{{State: gossip.Alive}}).String(); fault != "" {
			t.Errorf("%s: got %q, want no fault", name, fault)
		}
	}
}

func TestTheLastNodeBehindALoadBalancerForTCPHasNoFault(t *testing.T) {
	r := gossip.Reach{Seeds: []gossip.SeedReach{{Addrs: []string{"10.0.0.1:7946"}, UDP: "no answer"}}, Peers: []gossip.PeerReach{{}}}
	if fault := faultOf(&r, []gossip.Member{{State: gossip.Dead}, {State: gossip.Alive, Refused: "another cluster"}}).String(); fault != "" {
		t.Errorf("got %q, want no fault", fault)
	}
}

func TestAFaultNamesWhatToOpen(t *testing.T) {
	const silent = "no answer"
	at := []string{"10.0.0.1:7946"}
	onlyTCP := []gossip.SeedReach{{Addrs: at, UDP: silent}}
	for _, c := range []struct {
		reach gossip.Reach
		want  string
	}{
		{gossip.Reach{Seeds: []gossip.SeedReach{{Addrs: at, TCP: silent}, {Self: true}}}, "for TCP between all nodes"},
		{gossip.Reach{Seeds: []gossip.SeedReach{{Addrs: at, TCP: "dial tcp 10.0.0.1:7946: connection refused"}}}, "for TCP between all nodes"},
		{gossip.Reach{Seeds: []gossip.SeedReach{{Addrs: at, TCP: silent}, {Addrs: at, UDP: silent, TCP: "EOF"}}}, "for TCP between all nodes"},
		{gossip.Reach{Seeds: onlyTCP, Peers: []gossip.PeerReach{{TCP: true}}}, "for incoming UDP, and behind NAT"},
		{gossip.Reach{Seeds: onlyTCP, Peers: []gossip.PeerReach{{}}}, "or set gossip.advertise"},
		{gossip.Reach{Seeds: []gossip.SeedReach{{Addrs: at}}, Peers: []gossip.PeerReach{{UDP: true}}}, "for incoming TCP"},
	} {
		for _, state := range []gossip.State{gossip.Alive, gossip.Suspect} {
			if got := faultOf(&c.reach, []gossip.Member{{State: state}}); !strings.Contains(got.Fix, c.want) {
				t.Errorf("%+v: got %q, want %q", c.reach, got, c.want)
			}
		}
	}
}

func TestTheSilenceOfTheSeedsIsExplainedOnlyIfNoOtherOneAnswers(t *testing.T) {
	at := []string{"10.0.0.1:7946"}
	self, down := gossip.SeedReach{Seed: "a", Self: true}, gossip.SeedReach{Seed: "b", Addrs: at, UDP: "no answer", TCP: "no answer", Hint: "is it running?"}
	for _, c := range []struct {
		seeds []gossip.SeedReach
		want  string
	}{
		{[]gossip.SeedReach{self}, ""},
		{[]gossip.SeedReach{self, down}, "No seed answers; at b, is it running?"},
		{[]gossip.SeedReach{down, {Addrs: at, UDP: "no answer"}}, ""},
		{[]gossip.SeedReach{down, {Addrs: at, TCP: "no answer"}}, ""},
	} {
		if got := silenceOf(&gossip.Reach{Seeds: c.seeds}); got != c.want {
			t.Errorf("%+v: got %q, want %q", c.seeds, got, c.want)
		}
	}
}
