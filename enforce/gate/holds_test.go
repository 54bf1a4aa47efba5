package gate_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/accesslog"
	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// scriptedBackend responds as the request's query says. It needs no socket, so it runs in virtual
// time.
type scriptedBackend struct{}

func (scriptedBackend) RoundTrip(r *http.Request) (*http.Response, error) {
	q := r.URL.Query()
	takes, _ := time.ParseDuration(q.Get("takes"))
	select {
	case <-time.After(takes):
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	res := &http.Response{StatusCode: 200, ProtoMajor: 1, Header: http.Header{}, ContentLength: 2, Body: io.NopCloser(strings.NewReader("ok"))}
	switch {
	case q.Has("status"):
		res.StatusCode, _ = strconv.Atoi(q.Get("status"))
	case q.Has("down"):
		return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	case q.Has("silent"):
		return nil, os.ErrDeadlineExceeded
	case q.Has("broken"):
		res.Body = io.NopCloser(iotest.ErrReader(io.ErrUnexpectedEOF))
	case q.Has("grpc-head"), q.Has("grpc-trailer"):
		res.Header = http.Header{"Content-Type": {"application/grpc"}, "Grpc-Status": q["grpc-head"]}
		res.Trailer = http.Header{"Grpc-Status": q["grpc-trailer"]}
	}
	return res, nil
}

// holdCluster is three gates whose counters are a millisecond apart.
type holdCluster struct {
	t       *testing.T
	members []*keylimittest.Member
	gates   []*gate.Gate
}

func withHoldCluster(t *testing.T, cfg gate.Config, l policy.Limit, test func(*holdCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &holdCluster{t: t, members: keylimittest.Three(t, time.Millisecond)}
		cfg.Name = "edge"
		cfg.OnUnknown = gate.UnknownAllow
		cfg.Backends = to(mustURL("http://backend"))
		for _, m := range c.members {
			deps := newFixture(t, 1, 1).deps()
			deps.Keys, deps.Transport = &m.Service, scriptedBackend{}
			g, err := gate.New(cfg, deps)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(g.Close)
			c.gates = append(c.gates, g)
		}
		c.change(l, l)
		test(c)
	})
}

// change makes the nodes enforce both versions of a limit, as during a canary.
func (c *holdCluster) change(inForce, adopted policy.Limit) {
	limits, outgoing := policy.WhilePending([]policy.Limit{inForce}, []policy.Limit{adopted})
	for _, m := range c.members {
		m.Set(keylimit.NewLimits(limits, keylimit.Environment{Counter: m.Counter}).AddOutgoing(outgoing))
	}
}

// serve runs a request whose client hangs up after 40 s.
func (c *holdCluster) serve(node int, w http.ResponseWriter, query string) {
	ctx, cancel := context.WithCancel(context.Background())
	defer time.AfterFunc(40*time.Second, cancel).Stop()
	defer func() {
		if p := recover(); p != nil && p != any(http.ErrAbortHandler) {
			panic(p)
		}
	}()
	c.gates[node%len(c.gates)].ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", "/?"+query, nil))
}

// outcome returns the cause of a refusal, and otherwise the status.
func (c *holdCluster) outcome(node int, query string) string {
	w := httptest.NewRecorder()
	c.serve(node, w, query)
	if _, rest, refused := strings.Cut(w.Body.String(), `"cause":"`); refused {
		return rest[:strings.IndexByte(rest, '"')]
	}
	return strconv.Itoa(w.Code)
}

type outcomes map[string]int

// expect sends as many parallel requests as it wants outcomes, to the nodes in turn.
func (c *holdCluster) expect(query string, want outcomes) {
	c.t.Helper()
	got, requests, results := outcomes{}, 0, make(chan string)
	for _, n := range want {
		requests += n
	}
	for i := range requests {
		go func() { results <- c.outcome(i, query) }()
	}
	for range requests {
		got[<-results]++
	}
	if !maps.Equal(got, want) {
		c.t.Errorf("?%s: got %v, want %v", query, got, want)
	}
}

func slotLimit(slots int64) policy.Limit {
	l := keylimittest.Limit(1)
	l.Default, l.Concurrent = policy.Allowed{}, slots
	return l
}

func loginLimit(failures int64) policy.Limit {
	l := keylimittest.Limit(failures)
	l.CountStatus = []int{401}
	return l
}

func TestASlotLastsAsLongAsItsRequestAcrossAChange(t *testing.T) {
	withHoldCluster(t, gate.Config{}, slotLimit(4), func(c *holdCluster) {
		var running sync.WaitGroup
		running.Go(func() { c.expect("takes=30s", outcomes{"200": 4, "concurrent": 26}) })
		time.Sleep(25 * time.Second) // longer than a hold lasts without renewals
		c.change(slotLimit(4), slotLimit(6))
		c.expect("", outcomes{"concurrent": 3})
		c.change(slotLimit(6), slotLimit(6))
		c.expect("takes=1s", outcomes{"200": 2, "concurrent": 4})
		running.Wait()
		c.change(slotLimit(6), slotLimit(5))
		c.expect("takes=1s", outcomes{"200": 5, "concurrent": 4})
	})
}

func TestEveryEndingFreesTheSlotAndOnlyAKnownStatusFreesTheGuess(t *testing.T) {
	l := loginLimit(1)
	l.Concurrent = 1
	for query, next := range map[string]string{
		"status=200": "200", "status=500": "200", "status=401": "key-limit", "broken": "200",
		"down": "200", "silent": "key-limit", "takes=1h": "key-limit",
		"grpc-head=5": "200", "grpc-head=16": "key-limit", "grpc-head=4": "key-limit",
		"grpc-trailer=0": "200", "grpc-trailer=16": "key-limit", "grpc-trailer=": "key-limit",
	} {
		t.Run(query, func(t *testing.T) {
			withHoldCluster(t, gate.Config{}, l, func(c *holdCluster) {
				c.outcome(1, query)
				c.expect("", outcomes{next: 1})
				c.change(slotLimit(1), slotLimit(1))
				c.expect("", outcomes{"200": 1})
			})
		})
	}
}

// eagerClient reacts to a response while the gate is still writing it.
type eagerClient struct {
	*httptest.ResponseRecorder
	onHead, onBody func()
}

func (w eagerClient) WriteHeader(int) { w.onHead() }

func (w eagerClient) Write(p []byte) (int, error) {
	w.onBody()
	return len(p), nil
}

func TestAHoldIsSettledBeforeTheClientSeesWhatEndsIt(t *testing.T) {
	for want, l := range map[string]policy.Limit{"[200 200]": loginLimit(1), "[concurrent 200]": slotLimit(1)} {
		withHoldCluster(t, gate.Config{}, l, func(c *holdCluster) {
			for pair := range 9 {
				var got []string
				next := func() { got = append(got, c.outcome(pair/3, "")) }
				c.serve(pair, eagerClient{httptest.NewRecorder(), next, next}, "")
				if fmt.Sprint(got) != want {
					c.t.Errorf("requests after the head and the body got %v, want %s", got, want)
				}
			}
		})
	}
}

func TestOnlyFailedLoginsLeadToABan(t *testing.T) {
	l := loginLimit(5)
	l.Ban = 2 * time.Minute
	withHoldCluster(t, gate.Config{Wait: -1}, l, func(c *holdCluster) {
		c.expect("takes=1s", outcomes{"200": 5, "held": 35})
		c.expect("takes=1s&status=401", outcomes{"401": 5, "held": 35})
		c.expect("", outcomes{"banned": 3})
		time.Sleep(110 * time.Second)
		c.expect("", outcomes{"banned": 3})
		time.Sleep(15 * time.Second)
		c.expect("", outcomes{"200": 3})
	})
}

// banningLimit allows five failed logins a minute.
func banningLimit() policy.Limit {
	l := loginLimit(5)
	l.Ban = time.Hour
	return l
}

func TestRequestsWithoutAStatusUseUpTheLimitButStartNoBan(t *testing.T) {
	for query, status := range map[string]string{"takes=1h": "499", "silent": "504", "grpc-head=4": "200"} {
		t.Run(query, func(t *testing.T) {
			withHoldCluster(t, gate.Config{}, banningLimit(), func(c *holdCluster) {
				c.expect("status=401", outcomes{"401": 1})
				c.expect(query, outcomes{status: 4})
				c.expect(query, outcomes{"key-limit": 9})
				time.Sleep(time.Minute)
				c.expect("", outcomes{"200": 3})
				c.expect("status=401", outcomes{"401": 5})
				c.expect("", outcomes{"banned": 3})
			})
		})
	}
}

func TestAbandonedRequestsAreSettledByTheStatusThatFollows(t *testing.T) {
	withHoldCluster(t, gate.Config{}, banningLimit(), func(c *holdCluster) {
		for _, tt := range []struct{ status, next string }{{"200", "200"}, {"504", "200"}, {"401", "banned"}} {
			var clients sync.WaitGroup
			for node := range 5 {
				clients.Go(func() { c.outcome(node, "takes=42s&status="+tt.status) }) // each hangs up two seconds earlier
			}
			clients.Wait()
			c.expect("", outcomes{tt.next: 1})
			time.Sleep(20 * time.Second) // until the next window
		}
	})
}

func TestAPageBehindALoginArrivesWhole(t *testing.T) {
	withHoldCluster(t, gate.Config{}, banningLimit(), func(c *holdCluster) {
		c.expect("takes=1s", outcomes{"200": 20})
		var browsers sync.WaitGroup
		for range 8 { // new requests must not overtake those that wait
			browsers.Go(func() {
				for range 60 {
					c.expect("takes=107ms", outcomes{"200": 1})
				}
			})
		}
		browsers.Wait()
		c.expect("takes=6s", outcomes{"200": 5, "held": 2})
		var refused int64
		for _, m := range c.members {
			refused += m.Limits().Entries[0].Counts[keylimit.Refused].Load()
		}
		if refused != 2 {
			c.t.Errorf("the metrics have %d refusals, want 2", refused)
		}
	})
}

func TestWaitingGivesNoFurtherGuesses(t *testing.T) {
	withHoldCluster(t, gate.Config{}, banningLimit(), func(c *holdCluster) {
		results, guesses := make(chan string), 0
		for node := range 40 {
			go func() { results <- c.outcome(node, "takes=1s&status=401") }()
		}
		for range 40 {
			if <-results == "401" {
				guesses++
			}
		}
		c.expect("", outcomes{"banned": 3})
		if guesses != 5 {
			c.t.Errorf("%d guesses reached the backend, want 5", guesses)
		}
	})
}

func TestAPendingChangeCountsWhatEitherVersionCounts(t *testing.T) {
	other := loginLimit(2)
	other.CountStatus = []int{403}
	for _, tt := range []struct {
		inForce policy.Limit
		want    int
	}{{other, 2}, {keylimittest.Limit(4), 4}, {keylimittest.Limit(2), 2}} {
		withHoldCluster(t, gate.Config{}, tt.inForce, func(c *holdCluster) {
			c.change(tt.inForce, loginLimit(2))
			for range tt.want {
				c.expect("status=403", outcomes{"403": 1})
			}
			c.expect("", outcomes{"key-limit": 1})
		})
	}
}

func TestQueuedRequestsTakeTurnsAndOnlyTheFirstPolls(t *testing.T) {
	for _, l := range []policy.Limit{slotLimit(2), loginLimit(2)} {
		withHoldCluster(t, gate.Config{Wait: 5 * time.Second}, l, func(c *holdCluster) {
			began, attempts := time.Now(), 0
			c.expect("takes=100ms", outcomes{"200": 60})
			for _, m := range c.members {
				attempts += int(m.Stats().AtOwner + m.Stats().Waited)
			}
			// One request at each of three nodes polls 50 times a second.
			if took := time.Since(began); took < 3*time.Second || took > 4*time.Second || attempts > 3*50*4 {
				c.t.Errorf("30 rounds of 100 ms took %v and %d attempts", took, attempts)
			}
		})
	}
}

func TestHoldsInShadowModeRefuseNothingAndAreFreed(t *testing.T) {
	l := slotLimit(2)
	l.Shadow = true
	withHoldCluster(t, gate.Config{}, l, func(c *holdCluster) {
		c.expect("takes=1s", outcomes{"200": 9})
		var shadowed int64
		for _, m := range c.members {
			shadowed += m.Limits().Entries[0].Counts[keylimit.Shadowed].Load()
		}
		if shadowed != 7 {
			c.t.Errorf("%d requests would have been refused, want 7", shadowed)
		}
		c.change(l, slotLimit(2))
		c.expect("takes=1s", outcomes{"200": 2, "concurrent": 7})
	})
}

func TestAnUpgradedConnectionKeepsItsSlotUntilItCloses(t *testing.T) {
	backend := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "" {
			conn, _, _ := http.NewResponseController(w).Hijack()
			defer conn.Close()
			io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: chat\r\n\r\n")
			io.Copy(io.Discard, conn)
		}
	}))
	l := keylimittest.Limit(100)
	l.Concurrent = 1
	k, path := newKeyed(t, gate.Config{Rules: []gate.Rule{{Match: matchspec.Match{Path: "/high"}, Target: gate.Target{Budget: "origin", Class: "high"}}}, Backends: to(backend)}, l), filepath.Join(t.TempDir(), "access.log")
	commit, _, err := k.log.Prepare(accesslog.All, path)
	if err != nil {
		t.Fatal(err)
	}
	commit()
	for _, want := range []int{200, 200, 429} { // a request that its budget refuses returns its slot
		wantStatus(t, k.do("/high"), want)
	}
	ended := make(chan struct{})
	front := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer close(ended)
		k.ServeHTTP(w, r)
	}))
	conn, from := raw(t, front, "GET / HTTP/1.1\nHost: a\nConnection: Upgrade\nUpgrade: chat\n\n")
	if line, _ := from.ReadString('\n'); !strings.Contains(line, "101") {
		t.Fatal(line)
	}
	refusal := k.do("/")
	wantHeader(t, refusal, "Retry-After", "1")
	wantHeader(t, refusal, "RateLimit-Policy", `"per-key/concurrent";q=1;qu="concurrent-requests"`)
	conn.Close()
	<-ended
	wantHeader(t, k.do("/"), "RateLimit", `"per-key";r=96;t=60`)
	k.log.Close()
	if text, _ := os.ReadFile(path); !regexp.MustCompile(`"refused","cause":"concurrent".*"key_amount":"1 concurrent"`).Match(text) {
		t.Errorf("the log lacks the refusal:\n%s", text)
	}
}

func TestACheckTakesNoSlotAndAlwaysCounts(t *testing.T) {
	l := loginLimit(2)
	l.Concurrent = 1
	k := newKeyed(t, gate.Config{}, l)
	for _, want := range []int{200, 200, 429} {
		wantStatus(t, k.do("/v1/check"), want)
	}
}

func TestMatchesShareOneCount(t *testing.T) {
	l := keylimittest.Limit(3)
	l.SetMatches([]policy.Match{{Path: "/login"}, {WithoutHeaders: []string{"Cookie"}}, {Descriptor: map[string]string{"a": "b"}}})
	k := newKeyed(t, gate.Config{}, l, policy.Limit{Name: "only-callers", Default: policy.Allowed{Blocked: true}})
	wantStatus(t, k.do("/login"), 200) // meets two matches, and counts once
	wantStatus(t, k.do("/login", "Cookie: a"), 200)
	wantStatus(t, k.do("/"), 200)
	wantStatus(t, k.do("/", "Cookie: a"), 200)
	for _, header := range [][]string{nil, {"Cookie:  "}, {"Cookie: ", "Cookie: a"}, {"Cookie: a", "Connection: cookie"}} {
		wantStatus(t, k.do("/", header...), 429)
	}
}
