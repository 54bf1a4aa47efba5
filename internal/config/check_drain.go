package config

import (
	"fmt"
	"slices"
	"time"
)

// DefaultDrain is the default of node.drain. It leaves time to hand over and save counts before
// Docker kills the process after 10 s.
const DefaultDrain = 8 * time.Second

func (k *checker) drain() {
	drain := k.c.Node.Drain
	between(k.Report, "node.drain", drain, time.Second, 24*time.Hour, "write how long your slowest answers take, such as 60s")
	quotas := slices.ContainsFunc(k.c.Listeners, func(l Listener) bool { return l.Quota.Enabled }) ||
		slices.ContainsFunc(k.c.Envoy, func(e Envoy) bool { return e.Quota.Enabled })
	if quotas && drain >= time.Second && drain < DefaultDrain {
		k.Fault("node.drain", fmt.Sprintf("%v may end before the quotas that this node has assigned", drain), fmt.Sprintf("write at least %v", DefaultDrain))
	}
}

func (k *checker) accessLog() {
	between(k.Report, "access_log.refusals_per_second", k.c.AccessLog.RefusalsPerSecond, 0, maxCount, "write 10, or 0 for no limit")
}

// warnEdge warns about ineffective or unsafe access log and PROXY protocol settings.
func (c *Config) warnEdge(warnf func(string, ...any)) {
	if c.AccessLog.File != "" && c.AccessLog.Requests == "none" {
		warnf("access_log.file stays empty: set access_log.requests to refused or all")
	}
	for i := range c.Listeners {
		l := &c.Listeners[i]
		for _, network := range l.ProxyProtocolFrom {
			if network.Bits() == 0 {
				warnf("listener %s: anyone who reaches it can name any address as the client's: replace %v in proxy_protocol_from by the network of your load balancer", l.Name, network)
			}
		}
	}
}
