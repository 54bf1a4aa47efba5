package limitapi

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/base/bearer"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/queue"
)

// testNode is a handler on a real counter. Its budget "origin" has no share, and refuses everything.
type testNode struct {
	*Handler
	t        testing.TB
	unready  string
	tokens   bearer.Tokens
	required bool
	limiter  *enforce.Limiter
}

func (n *testNode) Ready() (bool, string) { return n.unready == "", n.unready }

func (n *testNode) Authentication() (bearer.Tokens, bool, bool) { return n.tokens, n.required, false }

func (n *testNode) Budget(name string) (*enforce.Limiter, []string) {
	if name != "origin" {
		return nil, nil
	}
	return n.limiter, []string{"high", "low"}
}

// ParseAmounts reads amounts such as 5/60s. Package config is above this one.
func (*testNode) ParseAmounts(texts []string) (allowed policy.Allowed, _ error) {
	for _, text := range texts {
		number, per, _ := strings.Cut(text, "/")
		units, err1 := strconv.ParseInt(number, 10, 64)
		period, err2 := time.ParseDuration(per)
		if err := errors.Join(err1, err2); err != nil {
			return allowed, err
		}
		allowed.Amounts = append(allowed.Amounts, policy.Amount{Units: units, Period: period})
	}
	return allowed, allowed.Validate()
}

func newTestNode(t testing.TB, counter *keylimit.Counter) *testNode {
	keys, env := &keylimit.Service{}, keylimit.Environment{Counter: counter, Wall: time.Now}
	keys.SetStated(keylimit.NewStated(env, nil))
	keys.Set(keylimit.NewLimits([]policy.Limit{
		{Name: "export", Concurrent: 1},
		{Name: "pair", Per: []policy.Source{{From: policy.Client}, {From: policy.Header, Name: "User"}}, Default: keylimittest.PerMinute(3)},
		{Name: "sms", Default: keylimittest.PerMinute(3), Plans: map[string]policy.Allowed{"pro": keylimittest.PerMinute(9), "staff": {}, "unpaid": {Blocked: true}}},
	}, env))
	n := &testNode{t: t, limiter: enforce.NewLimiter(enforce.LimiterConfig{Classes: 2}, 1)}
	n.Handler = New(Deps{Node: n, Now: func() int64 { return 1 }, Keys: keys, Queue: &queue.Queue{}})
	return n
}

// single returns a node whose clock stands still.
func single(t testing.TB) *testNode {
	return newTestNode(t, keylimittest.New(t, true).Limits().Counter)
}

// three returns a cluster. Call it in a synctest bubble.
func three(t testing.TB) (nodes []*testNode) {
	for _, m := range keylimittest.Three(t, 100*time.Microsecond) {
		nodes = append(nodes, newTestNode(t, m.Counter))
	}
	return nodes
}

type reply struct {
	status                 int
	text                   string
	Allowed, Open          bool
	Limit, Used, Remaining int64
	ResetMs                int64 `json:"reset_ms"`
	RetryMs                int64 `json:"retry_after_ms"`
	Cause, Hold, Error     string
	Results                []reply
}

func newRequest(route, body string) *http.Request {
	r, _ := http.NewRequest(http.MethodPost, "http://localhost/v1/"+route, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json; charset=utf-8")
	return r
}

func (n *testNode) send(r *http.Request) reply {
	w := httptest.NewRecorder()
	n.ServeHTTP(w, r)
	got := reply{status: w.Code, text: w.Body.String()}
	if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil {
		n.t.Errorf("the response %s: %v", got.text, err)
	}
	return got
}

func (n *testNode) post(route, body string) reply { return n.send(newRequest(route, body)) }

// expect posts a call whose response must contain all the given texts.
func (n *testNode) expect(route, body string, want ...string) reply {
	n.t.Helper()
	got := n.post(route, body)
	for _, text := range want {
		if !strings.Contains(got.text, text) {
			n.t.Errorf("%s %s: got %swant %s", route, body, got.text, text)
		}
	}
	return got
}
