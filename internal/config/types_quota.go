package config

import (
	"fmt"
	"time"

	"github.com/subak-io/subak/enforce/envoy/quota"
)

// ListenerQuota lets nginx and HAProxy make decisions locally.
type ListenerQuota struct {
	// Enabled delegates parts of the node's capacity to proxies at POST /v1/quota. The listener
	// must have no backends, and needs trusted_peers unless it is on loopback. Default false.
	Enabled bool `yaml:"enabled" default:"false"`
}

// ProxyTTL returns the lifetime of the quotas that listeners assign to proxies. A quota must expire
// within gossip.term.
func (c *Config) ProxyTTL() (time.Duration, error) {
	for _, ttl := range []time.Duration{2 * time.Second, time.Second} {
		if (quota.Config{TTL: ttl}).Hold() <= c.Gossip.Term {
			return ttl, nil
		}
	}
	return 0, fmt.Errorf("an assignment lasts longer than gossip.term, %v", c.Gossip.Term)
}

func (k frontendChecker) listenerQuota(path string, l *Listener) {
	if !l.Quota.Enabled {
		return
	}
	if len(l.Backends) > 0 {
		k.Fault(path+".quota", "is enabled on a listener with backends, whose clients could claim quotas", "add a listener without backends for it")
	} else if len(l.TrustedPeers) == 0 && l.Listen.IsValid() && !l.Listen.Addr().IsLoopback() {
		k.Fault(path+".quota", fmt.Sprintf("lets anyone who reaches %v claim quotas", l.Listen), "list your proxies in trusted_peers, or listen on 127.0.0.1")
	}
	k.clearedTenantsWithQuotas(path, l)
	if l.Check.Path == quota.Path {
		k.Fault(path+".check.path", "is the path of quotas", "write /v1/check")
	}
	if _, err := k.c.ProxyTTL(); err != nil && !k.Bad("gossip.term") {
		k.Fault(path+".quota", err.Error(), "raise gossip.term to 3s on all nodes")
	}
}
