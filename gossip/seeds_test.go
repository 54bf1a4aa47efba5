package gossip

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
)

func TestEachAttemptContactsEightAddressesOfALargeSeedAndAllGetATurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var addresses []netip.Addr
		for i := range 12 {
			addresses = append(addresses, netip.MustParseAddrPort(addrOf(1+i)).Addr())
		}
		c := newCluster(t, 6)
		n := c.start(0, func(cfg *Config) {
			cfg.Seeds = nil
			cfg.Lookup = func(context.Context, string) ([]netip.Addr, error) { return addresses, nil }
		})
		contacted := map[string]bool{}
		for range 30 {
			chosen, err := n.resolveSeed("peers.test:7946")
			if err != nil || len(chosen) != 8 {
				t.Fatalf("got %v and %v", chosen, err)
			}
			for _, address := range chosen {
				contacted[address] = true
			}
		}
		if len(contacted) != len(addresses) {
			t.Errorf("only %v are contacted", contacted)
		}
		c.stop()
	})
}
