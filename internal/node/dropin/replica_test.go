package dropin

import (
	"fmt"
	"testing"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/model/api"
)

func TestAReplicaBehindARelayCountsAsConnected(t *testing.T) {
	s := newClusterView("192.0.2.1:7946", []gossip.Member{
		{Addr: "192.0.2.2:7946", State: gossip.Alive},
		{Addr: "192.0.2.3:7946", State: gossip.Suspect, Relay: "second"},
		{Addr: "192.0.2.4:7946", State: gossip.Suspect},
		{Addr: "192.0.2.5:7946", State: gossip.Alive, Refused: "another cluster"},
	}, &api.KeyCounter{Live: 3})
	if got := fmt.Sprint(s.Connected, s.Live); got != "[192.0.2.2:7946 192.0.2.3:7946] 3" {
		t.Errorf("the connected and live replicas are %s", got)
	}
}
