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
)

// This part tells when the replicas of a rate limit service count apart, which multiplies every
// limit. It compares the replicas that DNS or Kubernetes knows with those that share the counts.
//
// A [PeerWatch] is safe for concurrent use.

const (
	discoveryInterval = 5 * time.Second
	// missingGrace is how long a replica may be missing. Starts, stops and crashes take less.
	missingGrace = 20 * time.Second
	// lostGrace is for replicas that were met before. Kubernetes takes 50 s to notice a lost machine.
	lostGrace      = 90 * time.Second
	logInterval    = time.Minute
	maxLoggedAddrs = 5
	// maxStartupHold covers a second look, and ends before the usual liveness probes give up.
	maxStartupHold = 10 * time.Second
)

// peerFinder returns the gossip addresses of all replicas. The caller's own may be among them.
type peerFinder func(context.Context) ([]netip.AddrPort, error)

// peersInDNS finds the replicas by a list of HOST:PORT.
func peersInDNS(seeds []string) peerFinder {
	return func(ctx context.Context) (found []netip.AddrPort, failed error) {
		for _, seed := range seeds {
			host, port, _ := net.SplitHostPort(seed) // checked with the configuration
			ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
			if err != nil {
				failed = fmt.Errorf("%w; fix: set SUBAK_PEERS to a name that resolves to all replicas, such as a headless Service", err)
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

// clusterView is what a replica knows of those that it has met.
type clusterView struct {
	Self      netip.AddrPort
	Connected []netip.AddrPort // alive in gossip
	Live      int              // that answer the counter, this one included
}

// PeerWatch looks for the replicas again and again.
type PeerWatch struct {
	// outOfService, if set before Run, returns those of some addresses that are known to get no
	// calls. They allow nothing, so they need not be met.
	outOfService func(context.Context, []netip.Addr) []netip.Addr

	find  peerFinder
	found atomic.Pointer[[]netip.AddrPort]
	split atomic.Pointer[string] // why, or nil
	began time.Time
	ready atomic.Bool // Unready has nothing more to wait for
}

// newPeerWatch returns a watch that does nothing until Run.
func newPeerWatch(find peerFinder) *PeerWatch { return &PeerWatch{find: find, began: time.Now()} }

// unreadyReason says why a replica that starts should not pass its health check yet, or is empty. A deploy
// would stop the old replicas, and their counts would be lost. A new pod's network policy or sidecar
// often needs some seconds. members includes this replica.
func (w *PeerWatch) unreadyReason(members int) string {
	if members > 1 {
		w.ready.Store(true)
	}
	if w.ready.Load() || time.Since(w.began) >= maxStartupHold {
		return ""
	}
	return "starting: looking for the other replicas"
}

// splitReason says why the replicas may count apart, with the fix, or is empty.
func (w *PeerWatch) splitReason() string {
	if why := w.split.Load(); why != nil {
		return "the replicas may count apart, and then each allows the whole limit: " + *why
	}
	return ""
}

// lookup gives gossip the addresses that Run found last, whatever the name.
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

// discover finds the replicas once. After a failure, the former ones stay known.
func (w *PeerWatch) discover(ctx context.Context) ([]netip.AddrPort, error) {
	ctx, cancel := context.WithTimeout(ctx, discoveryInterval)
	defer cancel()
	found, err := w.find(ctx)
	if len(found) > 0 {
		w.found.Store(&found)
	}
	return found, err
}

// run logs while the replicas count apart, until ctx ends.
func (w *PeerWatch) run(ctx context.Context, log *slog.Logger, view func() clusterView) {
	var since, lastLogged time.Time
	var connected []netip.AddrPort // at some time, and still found
	for first := true; ; first = false {
		found, err := w.discover(ctx)
		_, permanent := errors.AsType[permanentError](err)
		s := view()
		// A replica that is not ready or terminates may still have counts to hand over.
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
		switch now := time.Now(); {
		case ctx.Err() != nil:
			return
		case trouble == nil:
			if since, lastLogged = (time.Time{}), (time.Time{}); w.split.Swap(nil) != nil {
				log.Warn("the replicas share their counts again")
			}
		case since.IsZero() && !(first && permanent):
			since = now
		case now.Sub(since) >= wait && now.Sub(lastLogged) >= logInterval:
			lastLogged = now
			w.split.Store(new(trouble.Error()))
			log.Error("REPLICAS MAY COUNT APART, and then each allows the whole limit", "why", trouble)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(discoveryInterval):
		}
	}
}

// inService leaves out the replicas that are not met for a known reason.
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

// unconnected returns the other replicas that are not met at an address of this one's IP version.
func unconnected(found []netip.AddrPort, s clusterView) []netip.AddrPort {
	return slices.DeleteFunc(without(found, s.Connected), func(a netip.AddrPort) bool {
		return a == s.Self || a.Addr().Is4() != s.Self.Addr().Is4()
	})
}

func without(all, some []netip.AddrPort) []netip.AddrPort {
	return slices.DeleteFunc(slices.Clone(all), func(a netip.AddrPort) bool { return slices.Contains(some, a) })
}

// lookalikeError is the error of a [peerFinder] that has also seen a pod which seems to be a replica, but belongs
// to another workload. Only the operator knows whether the two should have one count.
type lookalikeError struct {
	Workload string
	At       netip.AddrPort
}

func (l lookalikeError) Error() string {
	return fmt.Sprintf("the pod at %v belongs to %q, which has the same name label and images as this replica's workload, and is not joined; "+
		"fix: for one count, set SUBAK_PEERS in both to a headless Service that selects both; for two services, give each its own SUBAK_CLUSTER_NAME", l.At.Addr(), l.Workload)
}

// permanentError is a failure of a [peerFinder] that waiting will not end.
type permanentError struct{ Err error }

func (l permanentError) Error() string { return l.Err.Error() }

// diagnoseSplit returns why replicas may count apart, or nil.
func diagnoseSplit(found []netip.AddrPort, err error, s clusterView) error {
	all, missing := map[netip.AddrPort]bool{s.Self: true}, []netip.AddrPort(nil)
	v4 := s.Self.Addr().Is4()
	if len(found) > 0 && !slices.ContainsFunc(found, func(a netip.AddrPort) bool { return a.Addr().Is4() == v4 }) {
		v4 = !v4 // this replica is among them under its other address
		clear(all)
	}
	for _, a := range found {
		if a.Addr().Is4() != v4 || all[a] { // a dual-stack pod has two addresses
			continue
		}
		if all[a] = true; !slices.Contains(s.Connected, a) {
			missing = append(missing, a)
		}
	}
	other, alike := errors.AsType[lookalikeError](err)
	switch {
	case alike && !slices.Contains(s.Connected, other.At):
		return other
	case err != nil && len(s.Connected) == 0:
		return fmt.Errorf("this replica cannot look for others: %w", err)
	case len(all) > 1+len(s.Connected): // numbers, because a load balancer's address is no replica's
		return fmt.Errorf("%d of %d replicas are met, and not %v; fix: if those have stopped or their machine is lost, remove them; "+
			"otherwise allow TCP and UDP between them on that port, past any sidecar; "+
			"give all the same SUBAK_GOSSIP_KEYS; if that is the address of a Service, use a headless one", 1+len(s.Connected), len(all), missing[:min(len(missing), maxLoggedAddrs)])
	case s.Live < 1+len(s.Connected):
		return fmt.Errorf("only %d of %d replicas answer by UDP; fix: allow UDP between them on port %d", s.Live, 1+len(s.Connected), s.Self.Port())
	}
	return nil
}

// Collector exports the verdict.
func (w *PeerWatch) Collector() prometheus.Collector {
	return &status.Collector[PeerWatch]{Read: func() *PeerWatch { return w }, Families: []status.Family[PeerWatch]{
		status.NewFamily("replicas_apart", "1 while this replica cannot look for the others, or does not reach them all. Each may then allow the whole limit.", func(w *PeerWatch, add status.Add) {
			if w.splitReason() != "" {
				add(1)
			} else {
				add(0)
			}
		}),
	}}
}
