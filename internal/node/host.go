package node

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/cluster/witness"
)

// Host replaces the machine's clock and network, so that complete nodes can run in virtual time.
// For each unset field, the real implementation is used.
type Host struct {
	// Clock is the lease clock.
	Clock *clock.Boot
	// BootID identifies the boot from which Clock counts. It is used only with Clock.
	BootID string
	// Wall is the wall clock by which key limits tell days and months, and which peers compare.
	Wall func() time.Time
	// Awake blocks while the process is meant to be paused. The key counter calls it before it sends.
	Awake func()
	// Disk blocks while the data directory is meant to hang. It is called before each write.
	Disk func()
	// Gossip carries all traffic between nodes, and Lookup resolves the names of the seeds.
	Gossip memberlist.Transport
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)
	// Listen opens the addresses of the frontends and of the admin interface.
	Listen func(address string) (net.Listener, error)
	// Backends carries the requests that the listeners forward.
	Backends http.RoundTripper
	// Witness is used with membership.without_majority: witness.
	Witness *witness.Client
}

func (h *Host) wall() time.Time {
	if h.Wall != nil {
		return h.Wall()
	}
	return time.Now()
}

func (h *Host) bootID() string {
	if h.Clock != nil {
		return h.BootID
	}
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // other systems have none
	return strings.TrimSpace(string(id))
}

func (h *Host) leaseClock() *clock.Boot {
	if h.Clock != nil {
		return h.Clock
	}
	return clock.NewBoot()
}
