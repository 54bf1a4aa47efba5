package dropin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/base/fault"
)

// This file detects when the replicas of a rate limit service are split and count separately, which
// multiplies every limit. It compares the replicas listed by DNS or Kubernetes with those that are
// connected by gossip.

const (
	discoveryInterval = 5 * time.Second
	// missingGrace is how long a replica may be unreachable before a split is reported. Starts,
	// stops and crashes take less time.
	missingGrace = 20 * time.Second
	// lostGrace is the longer grace period for an unreachable replica that was connected earlier.
	// Its machine may have failed, and Kubernetes takes 50 s to detect that.
	lostGrace      = 90 * time.Second
	logInterval    = time.Minute
	maxLoggedAddrs = 5
	// maxStartupWait limits how long a starting replica fails its health check while it looks for
	// peers. It is long enough for a second discovery attempt, and ends before typical liveness
	// probes would restart the pod.
	maxStartupWait = 10 * time.Second
)

// peerFinder returns the gossip addresses of all replicas, possibly including the caller's own.
type peerFinder func(context.Context) ([]netip.AddrPort, error)

// peersInDNS discovers the replicas by resolving a list of HOST:PORT.
func peersInDNS(seeds []string) peerFinder {
	return func(ctx context.Context) (found []netip.AddrPort, failed error) {
		for _, seed := range seeds {
			host, port, _ := net.SplitHostPort(seed) // already validated with the configuration
			ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
			if err != nil {
				failed = fault.Wrap(err, "set SUBAK_PEERS to a name that resolves to all replicas, such as a headless Service")
			}
			for _, ip := range ips {
				if a, err := netip.ParseAddrPort(net.JoinHostPort(ip.Unmap().String(), port)); err == nil {
					found = append(found, a)
				}
			}
		}
		return found, failed
	}
}

// clusterView describes a replica's connections to its peers.
type clusterView struct {
	Self      netip.AddrPort
	Connected []netip.AddrPort // the peers that gossip reports as alive
	Live      int              // the replicas that respond to key counter messages, including this one
}

// PeerWatch periodically discovers the replicas, and reports if they do not share their counts. It
// is safe for concurrent use.
type PeerWatch struct {
	// outOfService returns those of the given addresses that are known to receive no traffic. Such
	// replicas admit nothing, so they need not be connected. It is optional, and must be set before
	// run.
	outOfService func(context.Context, []netip.Addr) []netip.Addr

	find  peerFinder
	found atomic.Pointer[[]netip.AddrPort]
	split atomic.Pointer[fault.Fault] // the reason for a detected split, or nil
	// unfound is the reason why the replica has not found its peers since its start, or nil.
	unfound atomic.Pointer[fault.Fault]
	began   time.Time
	ready   atomic.Bool // the startup search for peers has ended; see unreadyReason
}

// newPeerWatch returns a watch, which is idle until run is called.
func newPeerWatch(find peerFinder) *PeerWatch { return &PeerWatch{find: find, began: time.Now()} }

// unreadyReason returns why a starting replica should still fail its health check, or "". If the
// replica became ready before joining its peers, a rolling deployment would stop the old replicas
// and lose their counts. Joining often takes several seconds, while a new pod's network policy or
// sidecar starts. members is the number of connected replicas, including this one.
func (w *PeerWatch) unreadyReason(members int) string {
	if members > 1 {
		w.ready.Store(true)
	}
	if w.ready.Load() || time.Since(w.began) >= maxStartupWait {
		return ""
	}
	return "starting: looking for the other replicas"
}

// splitReason returns why the replicas may be counting separately, or zero.
func (w *PeerWatch) splitReason() fault.Fault {
	why := w.split.Load()
	if why == nil && w.hasGivenUp() { // run may be waiting for a lookup
		why = w.unfound.Load()
	}
	if why != nil {
		return why.WithPrefix("the replicas may count apart, and then each allows the whole limit: ")
	}
	return fault.Fault{}
}

// hasGivenUp reports whether the startup search has ended without a peer. The replica then gets traffic, and
// allows the whole limit, so no further grace period applies.
func (w *PeerWatch) hasGivenUp() bool {
	return !w.ready.Load() && w.unfound.Load() != nil && time.Since(w.began) >= maxStartupWait
}

// lookup is the resolver for gossip's seeds. It ignores the name, and returns the most recently
// discovered addresses.
func (w *PeerWatch) lookup(context.Context, string) (ips []netip.Addr, err error) {
	found := w.found.Load()
	if found == nil || len(*found) == 0 {
		return nil, errors.New("no pod is known yet")
	}
	for _, a := range *found {
		ips = append(ips, a.Addr())
	}
	return ips, nil
}

// discover looks up the replicas once. If it finds none, the previous addresses are kept.
func (w *PeerWatch) discover(ctx context.Context) ([]netip.AddrPort, error) {
	ctx, cancel := context.WithTimeout(ctx, discoveryInterval)
	defer cancel()
	found, err := w.find(ctx)
	if len(found) > 0 {
		w.found.Store(&found)
	}
	return found, err
}

// run repeats the discovery until ctx is canceled, and logs an error while the replicas are split.
func (w *PeerWatch) run(ctx context.Context, log *slog.Logger, view func() clusterView) {
	var since, lastLogged time.Time
	var connected []netip.AddrPort // peers that were connected at some time, and are still discovered
	for first := true; ; first = false {
		found, err := w.discover(ctx)
		_, permanent := errors.AsType[permanentError](err)
		s := view()
		// Do not exclude out-of-service replicas here: one that is unready or terminating may still
		// have counts to hand over.
		if diagnoseSplit(found, err, s) == nil || permanent {
			w.ready.Store(true)
		}
		connected = slices.DeleteFunc(slices.Clone(found), func(a netip.AddrPort) bool {
			return !slices.Contains(s.Connected, a) && !slices.Contains(connected, a)
		})
		found, wait := w.inService(ctx, found, s), missingGrace
		trouble := diagnoseSplit(found, err, s)
		if lost := unconnected(found, s); w.outOfService != nil && len(lost) > 0 && len(without(lost, connected)) == 0 {
			wait = lostGrace
		}
		if trouble == nil || len(s.Connected) > 0 {
			w.unfound.Store(nil)
		} else if first || w.unfound.Load() != nil {
			w.unfound.Store(new(fault.Of(trouble)))
		}
		if w.hasGivenUp() {
			wait = 0
		}
		switch now := time.Now(); {
		case ctx.Err() != nil:
			return
		case trouble == nil:
			since, lastLogged = (time.Time{}), (time.Time{})
			if w.split.Swap(nil) != nil {
				log.Warn("the replicas share their counts again")
			}
		case since.IsZero() && !(first && permanent):
			since = now
		case now.Sub(since) >= wait && now.Sub(lastLogged) >= logInterval:
			lastLogged = now
			w.split.Store(new(fault.Of(trouble)))
			log.Error("REPLICAS MAY COUNT APART, and then each allows the whole limit", "why", trouble)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(discoveryInterval):
		}
	}
}

// inService returns the addresses in found, except those of replicas that are not connected and
// that Kubernetes reports as receiving no traffic.
func (w *PeerWatch) inService(ctx context.Context, found []netip.AddrPort, s clusterView) []netip.AddrPort {
	var missing []netip.Addr
	for _, a := range unconnected(found, s) {
		missing = append(missing, a.Addr())
	}
	if w.outOfService == nil || len(missing) == 0 {
		return found
	}
	ctx, cancel := context.WithTimeout(ctx, discoveryInterval)
	defer cancel()
	out := w.outOfService(ctx, missing)
	return slices.DeleteFunc(slices.Clone(found), func(a netip.AddrPort) bool { return slices.Contains(out, a.Addr()) })
}

// unconnected returns the discovered peers that are not connected. It considers only addresses of
// this replica's IP version.
func unconnected(found []netip.AddrPort, s clusterView) []netip.AddrPort {
	return slices.DeleteFunc(without(found, s.Connected), func(a netip.AddrPort) bool {
		return a == s.Self || a.Addr().Is4() != s.Self.Addr().Is4()
	})
}

func without(all, some []netip.AddrPort) []netip.AddrPort {
	return slices.DeleteFunc(slices.Clone(all), func(a netip.AddrPort) bool { return slices.Contains(some, a) })
}

// lookalikeError is returned by a [peerFinder] that has found a pod which looks like a replica, but
// belongs to another workload. Only the operator can decide whether the two workloads should share
// their counts.
type lookalikeError struct {
	Workload string
	At       netip.AddrPort
}

func (l lookalikeError) Error() string {
	return fmt.Sprintf("the pod at %v belongs to %q, which has the same name label and images as this replica's workload, and is not joined; "+
		"fix: for one count, set SUBAK_PEERS in both to a headless Service that selects both; for two services, give each its own SUBAK_CLUSTER_NAME", l.At.Addr(), l.Workload)
}

// permanentError is an error of a [peerFinder] that retrying cannot fix.
type permanentError struct{ Err error }

func (l permanentError) Error() string { return l.Err.Error() }

// diagnoseSplit returns why the replicas may be counting separately, or nil.
func diagnoseSplit(found []netip.AddrPort, err error, s clusterView) error {
	all, missing := map[netip.AddrPort]bool{s.Self: true}, []netip.AddrPort(nil)
	v4 := s.Self.Addr().Is4()
	if len(found) > 0 && !slices.ContainsFunc(found, func(a netip.AddrPort) bool { return a.Addr().Is4() == v4 }) {
		v4 = !v4 // found has only addresses of the other IP version, so it includes this replica under its address of that version
		clear(all)
	}
	for _, a := range found {
		if a.Addr().Is4() != v4 || all[a] { // a dual-stack pod has two addresses
			continue
		}
		all[a] = true
		if !slices.Contains(s.Connected, a) {
			missing = append(missing, a)
		}
	}
	other, alike := errors.AsType[lookalikeError](err)
	switch {
	case alike && !slices.Contains(s.Connected, other.At):
		return other
	case err != nil && len(s.Connected) == 0:
		return fmt.Errorf("this replica cannot look for others: %w", err)
	// Compare the numbers of discovered and connected replicas, not their addresses, because a
	// discovered address may be that of a load balancer.
	case len(all) > 1+len(s.Connected):
		return fault.New("%d of %d replicas are connected; missing: %v", 1+len(s.Connected), len(all), missing[:min(len(missing), maxLoggedAddrs)]).
			WithFix("if those have stopped or their machine is lost, remove them; otherwise allow TCP and UDP between them on that port, past any sidecar; " +
				"give all the same SUBAK_GOSSIP_KEYS; if that is the address of a Service, use a headless one").WithID("missing").Err()
	case s.Live < 1+len(s.Connected):
		return fault.New("only %d of %d replicas answer by UDP", s.Live, 1+len(s.Connected)).WithFix("allow UDP between them on port %d", s.Self.Port()).WithID("udp").Err()
	}
	return nil
}

// Collector returns the metric that shows whether the replicas are split.
func (w *PeerWatch) Collector() prometheus.Collector {
	return &status.Collector[PeerWatch]{Read: func() *PeerWatch { return w }, Families: []status.Family[PeerWatch]{
		status.NewFamily("replicas_apart", "1 while this replica cannot look for the others, or does not reach them all. Each may then allow the whole limit.", func(w *PeerWatch, add status.Add) {
			if !w.splitReason().IsZero() {
				add(1)
			} else {
				add(0)
			}
		}),
	}}
}
