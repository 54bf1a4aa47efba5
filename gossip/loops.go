package gossip

import (
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"time"
)

const (
	resultOK         = "ok"
	resultFailed     = "failed"
	resultUnresolved = "unresolved"

	// firstDelayMax is the maximum random delay before a node first contacts a seed. It spreads the
	// contacts when all nodes restart at once.
	firstDelayMax = 250 * time.Millisecond
	// eagerEvery is the shorter mean interval between contacts to seeds that applies while no peer
	// is live. It also applies to the first eagerTries contacts in any case, because nodes that all
	// start at once form disconnected groups around different seeds.
	eagerEvery  = 1500 * time.Millisecond
	eagerTries  = 5
	seedTimeout = time.Second
	// isolatedEvery is how often isolation is logged.
	isolatedEvery = time.Minute
	watchEvery    = time.Second
	pingTick      = 500 * time.Millisecond
	maxPings      = 16
	moveEvery     = 30 * time.Second
)

// jitter draws from 2/3 to 4/3 of mean.
func (s *sharedState) jitter(mean time.Duration) time.Duration {
	return mean*2/3 + s.random(mean*2/3)
}

func (s *sharedState) random(below time.Duration) time.Duration {
	s.rngMu.Lock()
	defer s.rngMu.Unlock()
	return time.Duration(s.rng.Int64N(int64(below) + 1))
}

func (s *sharedState) shuffled(n int) []int {
	s.rngMu.Lock()
	defer s.rngMu.Unlock()
	return s.rng.Perm(n)
}

// pause waits for d, and returns false if Gossip is closed first.
func (s *sharedState) pause(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-s.ctx.Done():
		return false
	}
}

// rejoinLoop keeps contacting one random seed and one member marked dead. It does so even when no
// peer seems to be missing, because a disconnected group may have no record of the other nodes.
func (k *joiner) rejoinLoop() {
	wait := k.random(firstDelayMax)
	for try := 1; k.pause(wait); try++ {
		if !k.leaving.Load() {
			k.rejoinSeed()
			k.rejoinLost()
		}
		wait = k.jitter(k.cfg.RejoinInterval)
		if try < eagerTries || k.joined().State != Joined {
			wait = min(wait, k.jitter(eagerEvery))
		}
	}
}

// rejoinSeed contacts one random seed. A node without peers tries the next seed at once
// if that fails, so that a dead seed does not delay its start.
func (k *joiner) rejoinSeed() {
	for _, i := range k.shuffled(len(k.cfg.Seeds)) {
		seed := k.cfg.Seeds[i]
		addrs, err := k.resolveSeed(seed)
		if err != nil {
			k.metrics.rejoins.WithLabelValues(resultUnresolved).Inc()
			k.logRejoin(seed, err)
			continue
		}
		if len(addrs) == 0 {
			continue // the seed is this node
		}
		if k.contactSeed(seed, addrs) || k.joined().State == Joined {
			return
		}
	}
}

// contactSeed does a push/pull with a seed, like contact. If this node has no peers yet, it waits
// only seedTimeout, because a connection to a machine that is gone would otherwise block for the
// full TCP timeout.
func (k *joiner) contactSeed(seed string, addrs []string) bool {
	if len(*k.peers.reach.Load()) > 0 {
		return k.contact(seed, addrs)
	}
	done := make(chan bool, len(addrs))
	for _, addr := range addrs {
		k.wg.Go(func() { done <- k.contact(seed, []string{addr}) })
	}
	timeout := time.After(seedTimeout)
	for range addrs {
		select {
		case ok := <-done:
			if ok {
				return true
			}
		case <-timeout:
			return false
		}
	}
	return false
}

// resolveSeed returns the seed's addresses as host:port strings, excluding this node's own.
func (k *joiner) resolveSeed(seed string) ([]string, error) {
	host, port, err := splitHostPort(seed, -1)
	if err != nil {
		return nil, err
	}
	lookup := k.lookup
	if k.cfg.Lookup != nil {
		lookup = k.cfg.Lookup
	}
	ips, err := resolve(k.ctx, lookup, host)
	if err != nil {
		return nil, err
	}
	self := *k.self.Load()
	var all []netip.AddrPort
	var out []string
	for _, ip := range ips {
		a := netip.AddrPortFrom(ip, port)
		if all = append(all, a); a.String() != self {
			out = append(out, a.String())
		}
	}
	k.seeds.resolved(seed, all)
	return out, nil
}

func (k *joiner) rejoinLost() {
	names, addrs := k.peers.lostAddresses()
	if len(addrs) == 0 {
		return
	}
	i := k.shuffled(len(addrs))[0]
	k.contact(names[i], addrs[i:i+1])
}

// contact does a push/pull with the given addresses and says whether it worked.
func (k *joiner) contact(who string, addrs []string) bool {
	_, err := k.ml.Load().Join(addrs)
	if err != nil && len(*k.peers.reach.Load()) == 0 && strings.Contains(err.Error(), "o installed keys could decrypt") {
		k.keys.tryOthers(func() bool {
			_, err = k.ml.Load().Join(addrs)
			return err == nil
		})
	}
	if err == nil {
		k.metrics.rejoins.WithLabelValues(resultOK).Inc()
		return true
	}
	k.metrics.rejoins.WithLabelValues(resultFailed).Inc()
	if k.ctx.Err() == nil {
		k.logRejoin(who, err)
	}
	return false
}

func (k *joiner) logRejoin(who string, err error) {
	k.logEvery("rejoin "+who, isolatedEvery, slog.LevelWarn, "cannot join", "node", who, "error", joinFailure(err), "hint", joinHint(err.Error()))
}

// joinFailure puts the error of memberlist's Join on one line.
func joinFailure(err error) string {
	return strings.TrimPrefix(strings.Join(strings.Fields(err.Error()), " "), "1 error occurred: * ")
}

// joinHint returns advice for a failed contact.
func joinHint(text string) string {
	has := func(s string) bool { return strings.Contains(text, s) }
	switch {
	case has("EOF"), has("connection reset"):
		return "it closed the connection: check that it has the same cluster.name and gossip.keys"
	case has("o installed keys could decrypt"), has("ncryption"), has("encrypted"):
		return "it has another gossip key, or none: give all nodes the same gossip.keys"
	case has("resolve "):
		return "the name does not resolve: check gossip.seeds and DNS; the node keeps trying"
	case has("connection refused"):
		return "nothing listens there: check that the node is running and that this is its gossip.listen port"
	case has("timeout"), has("no answer"), has("no route"), has("unreachable"):
		return "no answer: check the address and firewalls, for UDP and TCP"
	}
	return "the node keeps trying"
}

// requestReconnect schedules a push/pull with a peer that is marked dead but is still sending
// gossip, or that may not know this node's fingerprint.
func (k *joiner) requestReconnect(name string) {
	select {
	case k.reconnects <- name:
	default: // the queue is full; the peer's next packet triggers another request
	}
}

// reconnectLoop contacts peers that are marked dead but still send rows. From the push/pull, such a
// peer sees that it was declared dead, and refutes that with a higher memberlist incarnation.
func (k *joiner) reconnectLoop() {
	for {
		select {
		case <-k.ctx.Done():
			return
		case name := <-k.reconnects:
			if addr, ok := k.peers.address(name); ok && !k.leaving.Load() && !k.contact(name, []string{addr}) {
				k.peers.reconnectFailed(name, time.Now())
			}
		}
	}
}

// pingLoop pings every peer in turn, with at most maxPings in flight.
func (g *Gossip) pingLoop() {
	var pings sync.WaitGroup
	defer pings.Wait()
	slots := make(chan struct{}, maxPings)
	every := g.cfg.Profile.pingEvery()
	for g.pause(pingTick) && !g.leaving.Load() {
		for _, t := range g.peers.duePings(time.Now(), every, maxPings-len(slots)) {
			slots <- struct{}{}
			pings.Go(func() {
				defer func() { <-slots }()
				g.ping(t)
			})
		}
	}
}

func (g *Gossip) ping(t target) {
	rtt, err := g.pingAt(g.ctx, t.name, udpAddr(t.node))
	if g.ctx.Err() != nil {
		return // this node is stopping, so the failure is not the peer's
	}
	if err != nil {
		g.metrics.pings.WithLabelValues(resultFailed).Inc()
	} else {
		g.metrics.pings.WithLabelValues(resultOK).Inc()
	}
	g.peers.pinged(t.name, rtt, err == nil)
}

// resendLoop sends the second copy of changed rows to peers with high packet loss. All copies have
// the same delay, so the queue is already ordered by due time.
func (g *Gossip) resendLoop() {
	for {
		select {
		case <-g.ctx.Done():
			return
		case r := <-g.resends:
			if !g.pause(time.Until(r.due)) {
				return
			}
			g.sendAgain(r)
		}
	}
}

// watchLoop logs changes of the join state and expires old peers.
func (g *Gossip) watchLoop() {
	was := NeverJoined
	var logged time.Time
	for g.pause(watchEvery) {
		now := time.Now()
		for _, name := range g.peers.expire(now) {
			g.coords.ForgetNode(name)
		}
		j := g.Joined()
		if j.State != was {
			g.log.Info("membership state", "was", was.String(), "now", j.State.String(), "live", j.Live)
			was, logged = j.State, now
		}
		if j.Isolated && now.Sub(logged) >= isolatedEvery {
			logged = now
			g.log.Warn("isolated: no peer can be reached", "state", j.State.String(), "seeds", strings.Join(g.cfg.Seeds, ","))
		}
	}
}

// moveLoop periodically resolves the advertised host name. When the address changes, the node
// leaves and rejoins under the new one, because memberlist cannot change the address of a live
// node.
func (g *Gossip) moveLoop() {
	if g.cfg.Advertise == "" || g.cfg.Transport != nil || isLiteral(g.cfg.Advertise) {
		return
	}
	for g.pause(g.jitter(moveEvery)) {
		if g.follow() {
			g.joiner.rejoinSeed()
		}
	}
}

// follow resolves the advertised host name, restarts memberlist if the address has changed, and
// reports whether it did.
func (g *Gossip) follow() bool {
	g.moveMu.Lock()
	defer g.moveMu.Unlock()
	adv, err := advertised(g.ctx, g.lookup, g.cfg.Advertise, g.bound)
	if err != nil {
		if ok, suppressed := g.limit.allow("advertise", isolatedEvery); ok && g.ctx.Err() == nil {
			g.log.Warn("advertised address cannot be resolved; keeping the old one", "error", err, "suppressed", suppressed)
		}
		return false
	}
	return (adv != g.adv || g.offline.Load()) && g.move(adv)
}

func isLiteral(hostport string) bool {
	host, _, err := splitHostPort(hostport, 0)
	_, notIP := netip.ParseAddr(host)
	return err == nil && notIP == nil
}

// move restarts memberlist with the address adv. If that fails the node is
// offline until the next try.
func (g *Gossip) move(adv netip.AddrPort) bool {
	g.shutdownMu.RLock() // Close waits until memberlist has restarted
	defer g.shutdownMu.RUnlock()
	if g.closed || g.leaving.Load() {
		return false
	}
	g.log.Warn("advertised address has changed: rejoining under the new one", "was", g.adv.String(), "now", adv.String())
	if !g.offline.Load() {
		old := g.ml.Load()
		_ = old.Leave(time.Second) // if the leave message is lost, peers only wait for a timeout
		g.offline.Store(true)
		_ = old.Shutdown()
		g.peers.allGone(time.Now())
	}
	if err := g.start(); err != nil {
		g.log.Error("cannot start under the new address; trying again", "error", err)
		return false
	}
	g.announce() // the fingerprint may have changed since memberlist read the metadata
	g.metrics.moves.Inc()
	return true
}
