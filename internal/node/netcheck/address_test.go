package netcheck

import (
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/config"
)

func TestAConfiguredAddressThatLeavesTheMachineRaisesAnAlarm(t *testing.T) {
	for _, tc := range []struct{ name, listen, advertise, want string }{
		{"advertised", "0.0.0.0:7946", "10.0.0.4:7946", "10.0.0.4, which is set in gossip.advertise;"},
		{"bound", "10.0.0.4:7946", "", "10.0.0.4, which is set in gossip.listen;"},
		{"both", "10.0.0.4:7946", "10.0.0.4:7946", "gossip.listen and gossip.advertise;"},
		{"bound behind NAT", "10.0.0.4:7946", "203.0.113.1:7946", "gossip.listen;"},
		{"behind NAT", "0.0.0.0:7946", "203.0.113.1:7946", ""},
		{"a name", "0.0.0.0:7946", "ams.example:7946", ""},
		{"chosen by the node", "0.0.0.0:7946", "", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var gone atomic.Bool
				w, g := New(), &config.Gossip{Listen: netip.MustParseAddrPort(tc.listen), Advertise: tc.advertise}
				go w.WatchAddress(t.Context(), g, func(a netip.Addr) bool { return a.String() == "10.0.0.4" && !gone.Load() })
				alarmAfter := func(d time.Duration, without bool) (words string) {
					gone.Store(without)
					time.Sleep(d)
					for _, a := range w.Alarms() {
						words += a.Words
					}
					return words
				}
				if got := alarmAfter(4*time.Second, false) + alarmAfter(2*time.Second, true) + alarmAfter(time.Minute, false); got != "" {
					t.Errorf("a short gap raised the alarm %q", got)
				}
				if got := alarmAfter(11*time.Second, true); !strings.Contains(got, tc.want) || tc.want == "" && got != "" {
					t.Errorf("got the alarm %q, want %q", got, tc.want)
				}
				if got := alarmAfter(6*time.Second, false); got != "" {
					t.Errorf("the address is back, but the alarm is %q", got)
				}
			})
		})
	}
}
