package gossip

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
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
	// eagerEvery is the shorter mean interval between contacts that applies while no peer
	// is live. It also applies to the first eagerTries contacts in any case, because nodes that all
	// start at once miss some of each other's announcements.
	eagerEvery = 1500 * time.Millisecond
	eagerTries = 5
	// contactWait is how long a contact that gets no response may delay the next one.
	contactWait = time.Second
	// isolatedEvery is how often isolation is logged.
	isolatedEvery = time.Minute
	// reconnectEvery is the minimum interval between contacts to a peer that is marked dead but is
	// still sending gossip.
	reconnectEvery = 2 * time.Second
	// reconnectRetry is the shorter interval that applies instead of reconnectEvery after an
	// attempt to reconnect has failed.
	reconnectRetry = 200 * time.Millisecond
	maxReconnects  = 32
	// maxReconnecting bounds the attempts in flight to reconnect to one peer. The second is for a request
	// that arrives during the first, which may have sent an outdated fingerprint.
	maxReconnecting = 2
	// maxContacted bounds the addresses of one seed that are contacted together.
	maxContacted = 8
)

// joiner contacts the nodes that memberlist does not contact by itself: seeds, members marked dead,
// and nodes with conflicting names.
type joiner struct {
	*sharedState
	seeds        seedTable
	reconnects   chan string
	reconnecting peerSlots
	conflicts    chan nameConflict
}

// rejoinLoop keeps contacting one random seed (but see exchangeState) and one member marked dead. It does so even when no
// peer seems to be missing, because a disconnected group may have no record of the other nodes.
func (k *joiner) rejoinLoop() {
	wait := k.random(firstDelayMax)
	for try := 1; k.pause(wait); try++ {
		if !k.leaving.Load() {
			k.exchangeState(try)
			k.rejoinLost()
		}
		wait = k.jitter(k.cfg.RejoinInterval)
		if try < eagerTries || k.Joined().State != Joined {
			wait = min(wait, k.jitter(eagerEvery))
		}
	}
}

// exchangeState makes the given contact of rejoinLoop. The early ones of a node that has joined only complete its
// list of members, so they go to any peer. A few seeds could not serve them all when many nodes start together.
// But a seed whose address is no member's, such as a load balancer, may lead to another group each time.
func (k *joiner) exchangeState(try int) {
	peers := *k.peers.targets.Load()
	hasStrangers := func(seed string) bool { return len(k.seeds.strangers(seed)) > 0 }
	if try == 1 || try > eagerTries || len(peers) == 0 || slices.ContainsFunc(k.currentSeeds(), hasStrangers) {
		k.rejoinSeed()
		return
	}
	peer := sample(k.sharedState, peers, 1)[0]
	k.contactMember(peer.name, peer.node.Address())
}

// rejoinSeed contacts one random seed. A node without peers tries the next seed at once
// if that fails, so that a dead seed does not delay its start.
func (k *joiner) rejoinSeed() {
	seeds := k.currentSeeds()
	k.seeds.keepOnly(seeds)
	for _, i := range k.shuffled(len(seeds)) {
		seed := seeds[i]
		addrs, err := k.resolveSeed(seed)
		if err != nil {
			k.metrics.rejoins.WithLabelValues(resultUnresolved).Inc()
			k.logRejoin(seed, err)
			continue
		}
		if len(addrs) == 0 {
			continue // the seed is this node
		}
		if k.contactSeed(seed, addrs) || k.Joined().State == Joined {
			return
		}
	}
}

// contactSeed does a push/pull with a seed, like contact. A node that has peers contacts one of the
// seed's addresses, so that a name with many costs no more than a single address; callLoop contacts those
// that are missing. A node without peers contacts several. It waits only contactWait, because a connection
// to a machine that is gone would otherwise block for the full TCP timeout.
func (k *joiner) contactSeed(seed string, addrs []string) bool {
	if len(*k.peers.reach.Load()) > 0 {
		// An address that responds but is no member's may lead to another group of nodes.
		strangers := sample(k.sharedState, k.seeds.strangers(seed), 1)
		return k.contact(seed, slices.Compact(append(strangers, sample(k.sharedState, addrs, 1)...)))
	}
	done := make(chan bool, len(addrs))
	for _, addr := range addrs {
		k.wg.Go(func() { done <- k.contact(seed, []string{addr}) })
	}
	timeout := time.After(contactWait)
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

// resolveSeed records all of the seed's addresses, and returns those to contact, as host:port
// strings. They exclude this node's own.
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
		all = append(all, a)
		if a.String() != self {
			out = append(out, a.String())
		}
	}
	k.seeds.resolved(seed, all)
	return sample(k.sharedState, out, maxContacted), nil
}

// sample returns all items if there are at most n, and otherwise n random ones.
func sample[T any](s *sharedState, items []T, n int) (chosen []T) {
	if len(items) <= n {
		return items
	}
	for _, i := range s.shuffled(len(items))[:n] {
		chosen = append(chosen, items[i])
	}
	return chosen
}

// rejoinLost contacts one member that is marked dead, if a node of that name responds at its address.
// The address may have passed to a node of another cluster with the same label and key, and a
// push/pull with an outdated member cannot name its receiver (see named.go).
func (k *joiner) rejoinLost() {
	names, addrs := k.peers.lostAddresses()
	if len(addrs) == 0 {
		return
	}
	i := k.shuffled(len(addrs))[0]
	if n, ok := k.peers.nodeOf(names[i]); ok && k.anyResponds(holderWait, holderPings, n) {
		k.contactMember(names[i], addrs[i])
	}
}

// contactMember is contact for an address at which only the named node may respond.
func (k *joiner) contactMember(name, addr string) bool {
	if !strings.Contains(name, "/") { // memberlist splits at the first slash
		addr = name + "/" + addr
	}
	return k.contact(name, []string{addr})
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
	if keysDiffer(err.Error()) {
		k.mismatch.note(who)
	}
	if k.ctx.Err() == nil {
		k.logRejoin(who, err)
	}
	return false
}

func (k *joiner) logRejoin(who string, err error) {
	if k.isStarting() && !isRefusal(err.Error()) {
		k.logEvery("await "+who, isolatedEvery, slog.LevelInfo, "waiting for a node to start", "node", who, "error", joinFailure(err))
		return
	}
	k.logEvery("rejoin "+who, isolatedEvery, slog.LevelWarn, "cannot join", "node", who, "error", joinFailure(err), "hint", joinHint(err.Error()))
}

// isStarting reports whether this node is still within its first, frequent contacts to the seeds. Nodes that
// start together do not all listen at once, so a missing one is no reason for a warning until then.
func (s *sharedState) isStarting() bool { return time.Since(s.startedAt) < eagerTries*eagerEvery }

// isRefusal reports whether a contact failed at a node that is running, but has another cluster name or key.
func isRefusal(text string) bool { return closedByPeer(text) || keysDiffer(text) }

func closedByPeer(text string) bool { return containsAny(text, "EOF", "connection reset") }

func keysDiffer(text string) bool {
	return containsAny(text, "o installed keys could decrypt", "ncryption", "encrypted")
}

func containsAny(text string, parts ...string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(text, part) })
}

// joinFailure puts the error of memberlist's Join on one line.
func joinFailure(err error) string {
	return strings.TrimPrefix(strings.Join(strings.Fields(err.Error()), " "), "1 error occurred: * ")
}

// joinHint returns advice for a failed contact.
func joinHint(text string) string {
	has := func(s string) bool { return strings.Contains(text, s) }
	switch {
	case closedByPeer(text):
		return "it closed the connection: check that it has the same cluster.name and gossip.keys"
	case keysDiffer(text):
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
	offer(k.reconnects, name) // if the queue is full, the peer's next packet triggers another request
}

// reconnectLoop contacts peers that are marked dead but still send rows. From the push/pull, such a
// peer sees that it was declared dead, and refutes that with a higher memberlist incarnation.
//
// Contacts run one after another, because each carries the whole state, and many are due when a
// partition ends. One that takes longer than contactWait continues in the background.
func (k *joiner) reconnectLoop() {
	consume(k.ctx, k.reconnects, func(name string) {
		if !k.reconnecting.tryTake(name, maxReconnecting) {
			return
		}
		wait, done := context.WithTimeout(k.ctx, contactWait)
		k.wg.Go(func() {
			defer done()
			defer k.reconnecting.release(name)
			k.reconnect(name)
		})
		<-wait.Done()
	})
}

func (k *joiner) reconnect(name string) {
	if addr, ok := k.peers.address(name); ok && !k.leaving.Load() && !k.contactMember(name, addr) {
		k.peers.reconnectFailed(name, time.Now())
	}
}

// A seed that has just restarted may have no record of any other node, and may be about to
// bootstrap a new cluster. To prevent that, several nodes contact a seed every 1 to 2 s while that
// seed is not a live member.

const (
	// maxCalls bounds the concurrent contacts to missing seeds.
	maxCalls = 8
	// callersPerSeed is how many nodes contact a missing address of a name in each round. A founder waits for at
	// least three rounds, and is then missed once in a billion starts.
	callersPerSeed = 7
	// silentRoundsMax is for how many rounds a packet from a peer shows that it still runs.
	silentRoundsMax = 3
)

// seedTable holds the addresses that each seed had when it last resolved.
type seedTable struct {
	mu    sync.Mutex
	addrs map[string][]netip.AddrPort
	// skipped holds the seed addresses that need no extra contact: those with a contact in
	// progress, and those that responded but belong to no member, such as a load balancer's. For
	// the latter, the regular contacts of rejoinLoop are enough.
	skipped map[netip.AddrPort]bool
	calls   int
}

func (t *seedTable) resolved(seed string, addrs []netip.AddrPort) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.addrs == nil {
		t.addrs, t.skipped = map[string][]netip.AddrPort{}, map[netip.AddrPort]bool{}
	}
	t.addrs[seed] = addrs
	maps.DeleteFunc(t.skipped, func(a netip.AddrPort, _ bool) bool {
		for _, known := range t.addrs {
			if slices.Contains(known, a) {
				return false
			}
		}
		return true
	})
}

// count returns the number of addresses to which a seed last resolved.
func (t *seedTable) count(seed string) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.addrs[seed])
}

// keepOnly drops the addresses of seeds that a reload has removed.
func (t *seedTable) keepOnly(seeds []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.addrs, func(seed string, _ []netip.AddrPort) bool { return !slices.Contains(seeds, seed) })
}

// missing returns the addresses of a seed at which no live node is known.
func (t *seedTable) missing(seed string, live map[string]bool) (addrs []netip.AddrPort) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range t.addrs[seed] {
		if live[a.String()] {
			delete(t.skipped, a)
		} else if !t.skipped[a] {
			addrs = append(addrs, a)
		}
	}
	return addrs
}

// strangers returns the addresses of a seed that callLoop skips, although no live node is known there.
func (t *seedTable) strangers(seed string) (addrs []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range t.addrs[seed] {
		if t.skipped[a] {
			addrs = append(addrs, a.String())
		}
	}
	return addrs
}

func (t *seedTable) beginCall(a netip.AddrPort) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.calls == maxCalls {
		return false
	}
	t.calls, t.skipped[a] = t.calls+1, true
	return true
}

func (t *seedTable) endCall(a netip.AddrPort, answered bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.calls--
	if !answered {
		delete(t.skipped, a)
	}
}

// SeedAddrs returns, for each seed, the addresses to which it last resolved, including this node's
// own. It omits addresses of the other IP version.
func (k *joiner) SeedAddrs() (all [][]string) {
	self, _ := netip.ParseAddrPort(k.Addr())
	k.seeds.mu.Lock()
	defer k.seeds.mu.Unlock()
	for _, seed := range k.currentSeeds() {
		var addrs []string
		for _, a := range k.seeds.addrs[seed] {
			if a.Addr().Is4() == self.Addr().Is4() {
				addrs = append(addrs, a.String())
			}
		}
		all = append(all, addrs)
	}
	return all
}

func (k *joiner) callLoop() {
	for k.pause(k.jitter(eagerEvery)) && !k.leaving.Load() {
		live := k.liveAddresses()
		for _, seed := range k.currentSeeds() {
			calls := min(len(k.seeds.missing(seed, live)), maxCalls)
			switch addresses := k.seeds.count(seed); {
			case addresses > callersPerSeed: // a name for many nodes, which all have it as their seed
				calls = k.shareOfCalls(len(k.seeds.missing(seed, live)), len(live))
			case addresses == 0 && k.isStarting():
				// Nodes that start at once form disconnected groups around different seeds, so each must learn all seeds.
				calls = maxCalls
			}
			if calls > 0 && !k.isBehind() {
				k.callMissing(seed, live, calls)
			}
		}
	}
}

// liveAddresses returns the addresses that need no call. Call it once in each round.
func (k *joiner) liveAddresses() map[string]bool {
	live := map[string]bool{*k.self.Load(): true}
	// A peer that sends to this node knows it, and misses pings only because one of the two is short of CPU time.
	// An exchange of the whole state would keep it so.
	heard := map[string]bool{}
	for _, t := range *k.peers.targets.Load() {
		heard[t.name] = t.route.silentRounds.Add(1) <= silentRoundsMax
	}
	for _, m := range k.peers.list(k.distance) {
		runs := m.State == Alive || m.State == Suspect && heard[m.Name]
		if runs && (m.Refused == "" || time.Since(m.RefusedAt) < refusedFor) {
			live[m.Addr] = true
		}
	}
	return live
}

// shareOfCalls returns how many missing addresses this node contacts in one round, so that each is contacted by
// about callersPerSeed of the live nodes. If all did, each node that returns would exchange its state with all others.
func (k *joiner) shareOfCalls(missing, live int) int {
	roundUp := int(k.random(time.Duration(live - 1)))
	return min((missing*callersPerSeed+roundUp)/live, missing, maxCalls)
}

func (k *joiner) callMissing(seed string, live map[string]bool, calls int) {
	if _, err := k.resolveSeed(seed); err != nil { // resolve again, since the seed's address may have changed
		return
	}
	for _, a := range sample(k.sharedState, k.seeds.missing(seed, live), calls) {
		if k.seeds.beginCall(a) {
			k.wg.Go(func() {
				_, err := k.ml.Load().Join([]string{a.String()}) // rejoinLoop reports failures
				k.seeds.endCall(a, err == nil)
			})
		}
	}
}
