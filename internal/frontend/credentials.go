package frontend

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/base/authority"
	"github.com/subak-io/subak/internal/base/fault"
)

const (
	// oldCredentialLasts is how long the alarm outlasts a proxy's latest use of its old files.
	oldCredentialLasts = 10 * time.Second
	// oldCredentialsMax bounds the proxies that the alarm names.
	oldCredentialsMax = 8
)

// credentialWatch finds the proxies whose certificate does not come from the newest gossip key. Nothing
// else would show them until their node is down. It is safe for concurrent use.
type credentialWatch struct {
	ring *authority.Ring

	mu    sync.Mutex
	until map[oldProxy]int64 // on the lease clock; guarded by mu
}

type oldProxy struct{ frontend, address string }

// observe takes the ID of the authority behind a proxy's files. from is the proxy's IP:PORT.
func (c *credentialWatch) observe(id, frontend, from string, now int64) {
	if id == c.ring.FirstID() {
		return
	}
	peer, _ := netip.ParseAddrPort(from)
	proxy := oldProxy{frontend, peer.Addr().Unmap().String()}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.until, func(_ oldProxy, until int64) bool { return until < now })
	if _, known := c.until[proxy]; known || len(c.until) < oldCredentialsMax {
		c.until[proxy] = now + int64(oldCredentialLasts)
	}
}

func (c *credentialWatch) problems(now int64) (all []fault.Fault) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var names []string
	for proxy, until := range c.until {
		if now < until {
			names = append(names, fmt.Sprintf("the proxy of %s at %s", proxy.frontend, proxy.address))
		}
	}
	slices.Sort(names)
	for _, name := range names {
		all = append(all, fault.Fault{
			What: name + " has files from another gossip key than the newest, and can ask other nodes only while they have that key",
			Fix:  "run subak snippet again on its machine, and reload the proxy",
		})
	}
	return all
}
