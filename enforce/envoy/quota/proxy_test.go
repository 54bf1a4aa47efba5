package quota

import (
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	demand "github.com/subak-io/subak/enforce/meter"
)

// simProxy simulates nginx or HAProxy in virtual time.
type simProxy struct {
	name                string
	demand              float64
	rate, burst, tokens float64
	until, due, got     int64
	counts              use
	served, offered     float64

	reply         *pollResponse // the response in transit
	sent, arrives int64
}

// mixed is a fleet with proxies beside its Envoys.
type mixed struct {
	*fleet
	proxies []*simProxy
	lost    float64 // the fraction of responses that are lost
	delay   int64   // the maximum delay of a response
}

func newMixed(t *testing.T, seed uint64, envoys int, demands ...float64) *mixed {
	m := &mixed{fleet: newFleet(t, seed, envoys, 1000*allocator.Unit), delay: 1}
	for i, d := range demands {
		m.proxies = append(m.proxies, &simProxy{name: fmt.Sprint(i), demand: d, due: m.now + m.rng.Int64N(250*ms)})
	}
	return m
}

func (m *mixed) run(d time.Duration) {
	m.t.Helper()
	for end := m.now + int64(d); m.now < end; {
		m.step()
		for _, a := range m.proxies {
			m.serve(a)
			m.converse(a)
		}
		sum := m.enforced()
		for _, a := range m.proxies {
			sum += a.rate
		}
		if delegated := float64(m.limiter.Schedule().Delegated(m.now, nil)) / 1e6; sum > delegated+1e-6 {
			m.t.Fatalf("at %v: proxies and Envoys enforce %.3f, and %.3f is delegated", time.Duration(m.now), sum, delegated)
		}
	}
}

func (m *mixed) serve(a *simProxy) {
	if m.now >= a.until {
		a.rate, a.burst = 0, 0
	}
	a.tokens = min(a.burst, a.tokens+a.rate/100)
	n := float64(m.poisson(a.demand / 100))
	ok := min(n, math.Floor(a.tokens))
	a.tokens = a.tokens - ok
	a.served = a.served + ok
	a.offered = a.offered + n
	m.admitted = m.admitted + ok
	a.counts.Admitted += uint64(ok)
	a.counts.Refused += uint64(n - ok)
}

func (m *mixed) converse(a *simProxy) {
	if r := a.reply; r != nil && m.now >= a.arrives {
		b := r.Buckets[0]
		a.rate = b.Rate
		a.burst = b.Burst
		a.until = a.sent + int64(b.TTL*1e9)
		a.reply = nil
		a.got = r.Number
		a.due = m.now + int64(r.Again*1e9)
		if m.now >= a.until {
			a.rate = 0
		}
	}
	if a.reply != nil || m.now < a.due {
		return
	}
	r := m.ask(a, false)
	a.sent, a.due = m.now, m.now+250*ms
	if m.rng.Float64() >= m.lost {
		a.reply, a.arrives = &r, m.now+m.rng.Int64N(m.delay)
	}
}

func (m *mixed) ask(a *simProxy, last bool) pollResponse {
	subs, _ := m.planner.receivePoll(m.now, &pollRequest{Holder: a.name, Got: a.got, Last: last, Buckets: []bucketUse{{Budget: "origin", Class: "high", Cost: 1, use: a.counts}}})
	a.counts = use{}
	if m.lost == 0 || m.rng.IntN(2) == 0 { // a busy service does not plan for every poll
		m.turn()
	}
	return m.planner.respondToPoll(m.now, subs)
}

func TestProxiesAndEnvoysNeverExceedTheShareUnderFaults(t *testing.T) {
	for _, seed := range seeds(12) {
		m := newMixed(t, seed, int(seed%3), 0, 0, 0)
		m.lost, m.delay = 0.3, []int64{20 * ms, 3 * sec}[seed/3%2]
		if seed%2 == 1 {
			m.lease, m.base = 2500*ms, 300*allocator.Unit
		}
		for round := range 20 {
			a := m.proxies[m.rng.IntN(3)]
			a.demand = float64(m.rng.IntN(3) * 700)
			if m.rng.IntN(5) == 0 {
				*a = simProxy{name: fmt.Sprint("restarted", round), demand: a.demand}
			}
			for _, e := range m.envoys {
				e.rate = m.rng.Float64() * 400
			}
			m.local, m.share = float64(m.rng.IntN(2)*400), allocator.Rate(m.rng.IntN(5)*250)*allocator.Unit
			m.run(time.Duration(200+m.rng.IntN(2000)) * time.Millisecond)
		}
		if m.worst > 1000+5 || m.limiter.Schedule().Short() > 0 || m.admitted < m.integral/8 {
			t.Errorf("seed %d: %.0f above the share in a window, %d short schedules, %.0f of %.0f used", seed, m.worst, m.limiter.Schedule().Short(), m.admitted, m.integral)
		}
	}
}

func TestCapacityMovesBetweenProxiesWithinASecond(t *testing.T) {
	m := newMixed(t, 1, 0, 10_000, 0)
	from, to := m.proxies[0], m.proxies[1]
	for range 20 {
		m.run(time.Second + time.Duration(m.rng.Int64N(250*ms)))
		from.demand, to.demand = 0, 10_000
		m.run(900 * time.Millisecond)
		if to.rate < 990 {
			t.Fatalf("the busy proxy has %.0f of 1000", to.rate)
		}
		from, to = to, from
	}
}

func TestFloodedProxiesEnvoysAndLocalFrontendsGetEqualParts(t *testing.T) {
	m := newMixed(t, 2, 1, 2000, 9000)
	m.envoys[0].rate, m.local = 1000, 1000
	m.run(15 * time.Second)
	for i, got := range []float64{m.proxies[0].rate, m.proxies[1].rate, m.enforced()} {
		if got < 240 || got > 260 {
			t.Errorf("party %d has %.0f, want a quarter of 1000", i, got)
		}
	}
}

func TestAQuietProxyIsServedBesideAFlood(t *testing.T) {
	for _, demand := range []float64{1, 5, 20, 200} {
		m := newMixed(t, 3, 0, demand, 3000)
		m.run(60 * time.Second)
		if a := m.proxies[0]; a.served < 0.95*a.offered || m.admitted < 0.92*m.integral {
			t.Errorf("%.0f/s: %.0f of %.0f served; %.0f of the share's %.0f used", demand, a.served, a.offered, m.admitted, m.integral)
		}
	}
}

func TestAProxyThatLeavesFreesItsRateAtOnceAndOneThatDiesAfterItsTTL(t *testing.T) {
	for last, wait := range map[bool]time.Duration{true: 100 * time.Millisecond, false: 2500 * time.Millisecond} {
		m := newMixed(t, 4, 0, 5000)
		m.run(2 * time.Second)
		if last {
			m.ask(m.proxies[0], true)
		}
		m.proxies[0] = &simProxy{name: "next", demand: 5000}
		m.run(wait)
		if m.proxies[0].rate < 700 {
			t.Errorf("last %v: the successor has %.0f of 1000", last, m.proxies[0].rate)
		}
		m.proxies = nil
		m.run(3 * time.Second)
		if !m.planner.idle(m.now) || m.planner.buckets != 0 {
			t.Errorf("last %v: the planner remembers proxies that are gone", last)
		}
	}
}

func TestAResponseCountsUntilALaterOneIsConfirmed(t *testing.T) {
	m := newMixed(t, 5, 0, 5000)
	m.run(2 * time.Second)
	a := m.proxies[0]
	m.share, a.got = 0, 1<<50 // a response number from another incarnation of the node
	m.schedule()
	for range 3 * maxIssued {
		m.ask(a, false)
	}
	if got := m.limiter.Schedule().Delegated(m.now, nil); got != 1000*allocator.Unit {
		t.Errorf("%v is delegated before the cut is confirmed", got)
	}
	a.got = m.ask(a, false).Number
	m.ask(a, false)
	if m.limiter.Schedule().Delegated(m.now, nil) != 0 {
		t.Error("a confirmed cut has freed nothing")
	}
}

func TestPollsOverHTTP(t *testing.T) {
	_, l := single(t, Config{}, 1000)
	l.Schedule().Delegable(sec, 0, "", sec) // as a node does when it starts
	now, saved := sec, true
	s, err := New(Config{Name: "test", Matcher: matcher(t, 1), Streams: 1}, Deps{
		Limits: onlyLimits{l}, Now: func() int64 { return now }, AnswerFrom: sec + 150*ms, Note: func([]Assignment) bool { return saved },
	})
	if err != nil {
		t.Fatal(err)
	}
	want := func(method, kind, body string, status int, text string) {
		t.Helper()
		now += 100 * ms
		w, r := httptest.NewRecorder(), httptest.NewRequest(method, Path, strings.NewReader(body))
		r.Header.Set("Content-Type", kind)
		s.ServeHTTP(w, r)
		if w.Code != status || !strings.Contains(w.Body.String(), text) {
			t.Errorf("%s %s: %d %s; want %d with %q", method, body, w.Code, w.Body, status, text)
		}
		s.turn()
	}
	const kind, good = "application/json", `{"holder":"a","buckets":[{"budget":"origin","class":"high","admitted":7,"refused":900},{"budget":"no"}]}`
	want("POST", kind, good, http.StatusServiceUnavailable, "just started")
	want("POST", kind, good, http.StatusOK, `"buckets":[{"budget":"origin","class":"high","cost":1,"rate":1000,"burst":1000,"ttl":2}]`)
	want("POST", kind, `{"holder":"b"}`, http.StatusServiceUnavailable, "already serves 1")
	want("GET", kind, "", http.StatusMethodNotAllowed, "POST")
	want("POST", "text/plain", good, http.StatusUnsupportedMediaType, kind)
	for body, text := range map[string]string{
		``: "not a question", `{}`: "holder", `{"holder":"a","buckets":[{"cost":-1}]}`: "cost",
		`{"holder":"a","buckets":[{"admitted":-1}]}`: "admitted", `{"holder":"a","buckets":[{},{"cost":1}]}`: "once",
	} {
		want("POST", kind, body, http.StatusBadRequest, text)
	}
	var counts [1]enforce.Counts
	l.Counts(counts[:])
	if counts[0].Admitted != 14 || counts[0].Refused != 1800 {
		t.Errorf("counted %+v", counts[0])
	}
	saved = false
	want("POST", kind, good, http.StatusServiceUnavailable, "cannot save")
	s.Suspend()
	want("POST", kind, good, http.StatusServiceUnavailable, "shutting down")
}

func TestASingleRequestAtAProxyIsCounted(t *testing.T) {
	m := newMixed(t, 6, 0, 0)
	m.run(time.Second)
	m.proxies[0].counts.Admitted = 1
	for range 8 {
		m.now += 130 * ms
		m.ask(m.proxies[0], false)
	}
	var counts [1]enforce.Counts
	m.limiter.Counts(counts[:])
	if counts[0].Admitted != 1 {
		t.Errorf("counted %+v", counts[0])
	}
}

func TestTheNodesEstimateFollowsAProxysDemandWithinASecond(t *testing.T) {
	var m meter
	var now, fed int64
	var got allocator.Rate
	estimator := demand.New(demand.Config{})
	for _, rate := range []int64{300, 300, 300, 0, 20_000, 20_000, 20_000, 0} {
		for end := now + sec; now < end; now += 2 * ms {
			if now%(250*ms) == 0 {
				m.poll(now, 0, rate/4, 1)
			}
			_, refused := m.feed(now)
			fed += refused
			if now%(20*ms) == 0 {
				got, _ = estimator.Update(now, fed)
				fed = 0
			}
		}
		if off := int64(got)/unit - rate; max(off, -off) > rate/8+40 {
			t.Errorf("the estimate is %d/s after a second of %d/s", int64(got)/unit, rate)
		}
	}
}

// everyBudget has a budget of every name.
type everyBudget struct{ l *enforce.Limiter }

func (e everyBudget) Limiter(string, string) (*enforce.Limiter, int, bool) { return e.l, 0, true }

func TestTheBoundsOnBucketsFollowTheClassesAndSayWhenTheyAreReached(t *testing.T) {
	_, l := single(t, Config{}, 1000)
	var problems []string
	s, err := New(Config{Name: "test", Matcher: matcher(t, 1)}, Deps{
		Limits: everyBudget{l}, Now: func() int64 { return sec }, OnFull: func(problem string) { problems = append(problems, problem) },
	})
	if err != nil {
		t.Fatal(err)
	}
	classes, costs := make([]bucketUse, 1100), make([]bucketUse, 6000)
	for i := range classes {
		classes[i] = bucketUse{Budget: fmt.Sprint(i), Cost: 1}
	}
	for proxy := range 16 {
		if subs, _ := s.planner.receivePoll(sec, &pollRequest{Holder: fmt.Sprint(proxy), Buckets: classes}); len(subs) != len(classes) || problems != nil {
			t.Fatalf("proxy %d has %d of %d buckets: %q", proxy, len(subs), len(classes), problems)
		}
	}
	for i := range costs {
		costs[i] = bucketUse{Budget: "0", Cost: int64(i + 1)}
	}
	s.plannedAt = sec
	a, err := s.handlePoll(&pollRequest{Holder: "greedy", Buckets: costs})
	if want := "5424 buckets for one proxy"; err != nil || len(a.Buckets) != 5424 || !strings.Contains(a.Full, want) || len(problems) != 1 || problems[0] != a.Full {
		t.Errorf("%d buckets, %q, %q, %v; want %q once", len(a.Buckets), a.Full, problems, err, want)
	}
}
