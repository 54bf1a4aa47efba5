//go:build linux

package wan

import (
	"errors"
	"net/netip"
	"sync"
)

const (
	mtu = 1400 // of every link, in bytes; IPv6 needs 1280
	// maxInFlight is how many packets the switch holds, about 130 MB. More are dropped and counted
	// as Overflow.
	maxInFlight = 65536
)

// Net is a running network.
type Net struct {
	hosts  []*Host
	proc   *switchProcess
	mu     sync.Mutex // guards rules and last
	rules  []Rule     // as last sent to the switch
	last   Stats      // as last received from the switch
	closed sync.Once
	err    error // the result of Close
}

// New builds the network and starts the switch, with all rules zero. Call Isolate first.
func New(cfg Config) (*Net, error) {
	n := &Net{rules: make([]Rule, len(cfg.Hosts)*len(cfg.Hosts))}
	var routes []netip.Addr
	for _, nat := range cfg.NAT {
		routes = append(routes, nat.Public)
	}
	for i, name := range cfg.Hosts {
		h, err := newHost(i, name, func(h *Host) error { return h.connectToSwitch(routes) })
		if err != nil {
			return nil, errors.Join(err, closeAll(n.hosts))
		}
		n.hosts = append(n.hosts, h)
	}
	for _, nat := range cfg.NAT {
		n.hosts[nat.Host].Public = nat.Public
	}
	var err error
	n.proc, err = startSwitch(cfg, n.hosts)
	if err != nil {
		return nil, errors.Join(err, closeAll(n.hosts))
	}
	return n, nil
}

// Hosts returns the hosts in the order of Config.Hosts.
func (n *Net) Hosts() []*Host { return n.hosts }

// Set calls edit for the rule of each ordered pair of distinct hosts, and atomically installs all
// the edited rules before it returns. A link that becomes blocked drops its packets in flight. If
// the switch has failed, Close reports the error.
func (n *Net) Set(edit func(src, dst int, r *Rule)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for src := range n.hosts {
		for dst := range n.hosts {
			if src != dst {
				edit(src, dst, &n.rules[src*len(n.hosts)+dst])
			}
		}
	}
	_ = n.proc.call("Set", n.rules, new(int)) // fails only if the switch has exited
}

// Stats returns the counts since New. After Close it repeats its last result.
func (n *Net) Stats() Stats {
	n.mu.Lock()
	defer n.mu.Unlock()
	var s Stats
	if n.proc.call("Stats", 0, &s) != nil {
		return n.last
	}
	for _, h := range n.hosts {
		s.HostDrop += h.dropped()
	}
	n.last = s
	return s
}

// Close stops the switch and frees the hosts. Their processes continue without a network,
// unless they were started with a Pdeathsig.
func (n *Net) Close() error {
	n.closed.Do(func() { n.err = errors.Join(n.proc.close(), closeAll(n.hosts)) })
	return n.err
}

func closeAll(hosts []*Host) error {
	var errs []error
	for _, h := range hosts {
		errs = append(errs, h.close())
	}
	return errors.Join(errs...)
}

// dropped returns how many packets the host's kernel dropped because the switch did not read them
// in time.
func (h *Host) dropped() int64 {
	h.inside.mu.RLock()
	defer h.inside.mu.RUnlock()
	if !h.inside.space.IsOpen() {
		return 0
	}
	link, err := h.inside.netlink.LinkByName(device)
	if err != nil || link.Attrs().Statistics == nil {
		return 0
	}
	return int64(link.Attrs().Statistics.TxDropped)
}
