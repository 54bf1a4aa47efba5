package sharedbucket_test

import (
	"fmt"
	"maps"
	"math"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// scripted is the node "m", whose peers "a", "b" and "x" are played by the test. "a" is the nearest. The
// node earns nothing unless the test sets its rate. Its methods take and return whole units.
type scripted struct {
	t       *testing.T
	now     int64
	wall    uint64 // milliseconds
	limiter *enforce.Limiter
	buckets *scriptedBuckets
	account sharedbucket.Account
	config  sharedbucket.Config

	needs []sharedbucket.Need // the input of a step in a bucket of one burst
	used  bool                // the input of a step in a bucket that holds a period

	busy    bool                            // the result of the last step
	sent    map[string]sharedbucket.Message // by peer, in the last step
	pending map[string]sharedbucket.Message // by peer: the requests to which the test has not responded
}

// scriptedBuckets are real buckets. The test supplies what they would report about requests, and reads
// what the account passes to them.
type scriptedBuckets struct {
	sharedbucket.Buckets
	wants        [2]sharedbucket.TokenDemand
	spilled      [2]int64
	shortestWait time.Duration

	capacity   *sharedbucket.Capacity
	advice     [2]sharedbucket.Advice
	obtainable [2]int64
}

func (b *scriptedBuckets) Want(_ int64, k int) sharedbucket.TokenDemand { return b.wants[k] }
func (b *scriptedBuckets) ShortestWait(int) time.Duration               { return b.shortestWait }
func (b *scriptedBuckets) Advise(k int, a sharedbucket.Advice)          { b.advice[k] = a }
func (b *scriptedBuckets) SetObtainable(k int, size int64)              { b.obtainable[k] = size }

func (b *scriptedBuckets) Spilled(k int) int64 {
	spilled := b.spilled[k]
	b.spilled[k] = 0
	return spilled
}

func (b *scriptedBuckets) SetRoom(now int64, c *sharedbucket.Capacity) {
	b.capacity = c
	b.Buckets.SetRoom(now, c)
}

// newBurstNode returns a node with an empty bucket of one second. Its own capacity is 750 units, and it
// expects up to 500 from each peer.
func newBurstNode(t *testing.T, classes int) *scripted { return newScripted(t, classes, time.Second) }

// newPeriodNode returns a node with an empty bucket that holds a period. Its own capacity is 19,000 units.
// It keeps 2,375 tokens for itself, and calls up to that size are small.
func newPeriodNode(t *testing.T, classes int) *scripted { return newScripted(t, classes, 0) }

func newScripted(t *testing.T, classes int, burst time.Duration) *scripted {
	s := &scripted{t: t, now: 1, wall: 1000, needs: make([]sharedbucket.Need, classes), pending: map[string]sharedbucket.Message{}}
	s.config = sharedbucket.Config{
		Self: "m", Incarnation: 1, Budget: "tokens", Classes: []string{"gold", "bronze"}[:classes], Burst: burst, Period: period,
		New: true, Entitled: base, ClusterRate: 4 * base, PeriodLimit: sharedbucket.Amount(4*base, period), MinSize: unit,
	}
	for range classes {
		s.config.Rates = append(s.config.Rates, base/int64(classes))
	}
	for i, name := range []string{"a", "b", "x"} {
		roundTrip := time.Duration(1+i) * 20 * time.Millisecond
		s.config.Peers = append(s.config.Peers, sharedbucket.Peer{Name: name, Rate: base, RoundTrip: &roundTrip})
	}
	s.newLimiter()
	s.config.New = false
	return s
}

func (s *scripted) newLimiter() {
	s.limiter = enforce.NewLimiter(enforce.LimiterConfig{Classes: len(s.config.Classes), LargestCost: 1, Cores: 1, Clients: -1}, s.now)
	s.buckets = &scriptedBuckets{Buckets: s.limiter.Savings()}
	s.config.Buckets = s.buckets
	s.setRate(0)
	s.configure()
}

func (s *scripted) configure() { s.account.Configure(s.now, s.config) }

// setRate divides a rate equally among the classes. Each gets one more micro-unit per second, because a
// bucket that holds a period stores nothing without a rate.
func (s *scripted) setRate(units int64) {
	step := bucket.Step{Until: math.MaxInt64}
	for range s.config.Classes {
		rate := allocator.Rate(units*unit/int64(len(s.config.Classes)) + 1)
		step.Total += rate
		step.Classes = append(step.Classes, rate)
	}
	s.limiter.Schedule().Set(s.now, []bucket.Step{step})
}

// setPeers replaces the peers by n others that are equally near.
func (s *scripted) setPeers(n int, rate int64) {
	s.config.Peers = nil
	for i := range n {
		s.config.Peers = append(s.config.Peers, sharedbucket.Peer{Name: fmt.Sprint("p", i), Rate: rate * unit, Overflows: true})
	}
	s.configure()
}

// keepPeers removes all but the nearest n peers.
func (s *scripted) keepPeers(n int) {
	s.config.Peers = s.config.Peers[:n]
	s.configure()
}

// setTokens sets the tokens of the first class.
func (s *scripted) setTokens(units int64) {
	s.buckets.Withdraw(s.now, 0, sharedbucket.AmountMax, 0)
	s.buckets.Deposit(s.now, 0, units*unit)
}

func toUnits(micro int64) int64 { return int64(math.Round(float64(micro) / float64(unit))) }

func (s *scripted) tokens(class int) int64 {
	tokens, _ := s.buckets.Level(s.now, class)
	return toUnits(tokens)
}

func (s *scripted) size(class int) int64 {
	_, size := s.buckets.Level(s.now, class)
	return toUnits(size)
}

// sleep advances both clocks, without a step.
func (s *scripted) sleep(d time.Duration) {
	s.now += int64(d)
	s.wall += uint64(d.Milliseconds())
}

func (s *scripted) step() {
	s.sent = map[string]sharedbucket.Message{}
	send := func(to string, n sharedbucket.Message) {
		s.sent[to] = n
		if n.Kind == sharedbucket.Request {
			s.pending[to] = n
		}
	}
	if s.config.Burst == 0 {
		s.busy = s.account.Step(s.now, s.wall, s.used, send)
	} else {
		s.busy = s.account.StepBurst(s.now, s.wall, s.needs, send)
	}
}

// run makes a step every 50 ms. The peers renew what they have lent, and give nothing more.
func (s *scripted) run(d time.Duration) {
	for range int64(d) / step {
		s.renewAll()
		s.sleep(time.Duration(step))
		s.step()
	}
}

func (s *scripted) renewAll() {
	for peer, request := range s.pending {
		s.grant(peer, 0, toUnits(request.InUse))
	}
}

// grant responds to the pending request to a peer.
func (s *scripted) grant(peer string, tokens, capacity int64) {
	s.t.Helper()
	request, ok := s.pending[peer]
	if !ok {
		s.t.Fatalf("%s has received no request", peer)
	}
	delete(s.pending, peer)
	s.receive(peer, sharedbucket.Message{Kind: sharedbucket.Grant, Class: request.Class, ID: request.ID, Tokens: tokens * unit, Capacity: capacity * unit})
}

func (s *scripted) receive(from string, n sharedbucket.Message) (responses []sharedbucket.Message) {
	s.account.Receive(s.now, from, &n, func(_ string, n sharedbucket.Message) { responses = append(responses, n) })
	return responses
}

// request is a peer's request for the first class, in units.
type request struct {
	tokens, capacity, inUse, goal int64
	since                         uint64
	urgency                       sharedbucket.Urgency
}

const (
	brief      = sharedbucket.Brief
	sustained  = sharedbucket.Sustained
	noShortage = sharedbucket.NoShortage
)

func (r request) message(at int64) sharedbucket.Message {
	return sharedbucket.Message{
		Kind: sharedbucket.Request, Class: "gold", ID: sharedbucket.ID{Incarnation: 1, At: at}, Urgency: r.urgency, Since: r.since,
		Tokens: r.tokens * unit, Capacity: r.capacity * unit, InUse: r.inUse * unit, Goal: r.goal * unit,
	}
}

// amounts are those of a request or a grant, in units.
type amounts struct{ tokens, capacity, inUse int64 }

func amountsOf(n sharedbucket.Message) amounts {
	return amounts{toUnits(n.Tokens), toUnits(n.Capacity), toUnits(n.InUse)}
}

// ask sends the node a new request, and returns its grant.
func (s *scripted) ask(from string, r request) amounts {
	s.t.Helper()
	s.now++
	responses := s.receive(from, r.message(s.now))
	if len(responses) != 1 {
		s.t.Fatalf("%s got the responses %+v, want one grant", from, responses)
	}
	return amountsOf(responses[0])
}

type byPeer = map[string]amounts

// wantRequests makes a step, and compares the requests that it sends.
func (s *scripted) wantRequests(what string, want byPeer) {
	s.t.Helper()
	s.step()
	got := byPeer{}
	for peer, n := range s.sent {
		if n.Kind == sharedbucket.Request {
			got[peer] = amountsOf(n)
		}
	}
	if !maps.Equal(got, want) {
		s.t.Errorf("%s: got the requests %+v, want %+v", what, got, want)
	}
}

// untilAsked makes a step every 10 ms, and returns the time until a peer is asked for tokens.
func (s *scripted) untilAsked(peer string) time.Duration {
	s.t.Helper()
	const interval = 10 * time.Millisecond
	for waited := time.Duration(0); waited < time.Minute; waited += interval {
		s.step()
		if s.sent[peer].Tokens > 0 {
			return waited
		}
		s.sleep(interval)
	}
	s.t.Fatalf("%s is never asked", peer)
	return 0
}

func wantEqual[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}
