//go:build joint

package upstream

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

const (
	perMinute, tokensMin = 500, 200_000
	output               = 50
)

// account is one API key at the simulated provider, with its own budgets and listeners.
type account struct {
	t         *testing.T
	listeners []string

	mu            sync.Mutex
	at            time.Time
	calls, tokens float64 // units consumed from the provider's buckets and not yet refilled
	refused       int
	served        []served
}

type served struct {
	at     time.Time
	tokens int
}

// ServeHTTP implements the simulated provider. Every word of the prompt is a token.
func (a *account) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var chat struct{ Messages []struct{ Content string } }
	if json.NewDecoder(r.Body).Decode(&chat) != nil || len(chat.Messages) == 0 {
		http.Error(w, "bad request", http.StatusBadRequest)
		return
	}
	prompt := strings.Count(chat.Messages[0].Content, " ")
	a.mu.Lock()
	defer a.mu.Unlock()
	minutes := time.Since(a.at).Minutes()
	a.at = time.Now()
	a.calls = max(a.calls-minutes*perMinute, 0)
	a.tokens = max(a.tokens-minutes*tokensMin, 0)
	if a.calls+1 > perMinute || a.tokens+float64(prompt+output) > tokensMin {
		a.refused++
		http.Error(w, "{}", http.StatusTooManyRequests)
		return
	}
	a.calls = a.calls + 1
	a.tokens = a.tokens + float64(prompt+output)
	a.served = append(a.served, served{a.at, prompt + output})
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"choices":[{"message":{"content":"ok"}}],"usage":{"prompt_tokens":%d,"completion_tokens":%d,"total_tokens":%d}}`, prompt, output, prompt+output)
}

type answer struct {
	status int
	body   string
	took   time.Duration
}

// call makes a model call of about the given number of tokens. With the prefix /patient, the node
// may queue the call.
func (a *account) call(ctx context.Context, node int, team, prefix string, tokens int) answer {
	body := fmt.Sprintf(`{"model":"m","max_tokens":%d,"messages":[{"role":"user","content":%q}]}`, output, strings.Repeat("the ", tokens-output))
	req, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+a.listeners[node]+prefix+"/v1/chat/completions", strings.NewReader(body))
	req.Header.Set("X-Team", team)
	req.Header.Set("Content-Type", "application/json")
	began := time.Now()
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return answer{body: err.Error()}
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	return answer{res.StatusCode, string(text), time.Since(began)}
}

// allPass makes n calls, gap apart, and checks that each is served within a second.
func (a *account) allPass(n int, gap time.Duration, tokens int, node func(i int) int) {
	answers := make([]answer, n)
	var wg sync.WaitGroup
	for i := range answers {
		wg.Go(func() {
			time.Sleep(time.Duration(i) * gap)
			answers[i] = a.call(a.t.Context(), node(i), "search", "", tokens)
		})
	}
	wg.Wait()
	slowest := slices.MaxFunc(answers, func(x, y answer) int { return int(x.took - y.took) }).took
	failed := slices.DeleteFunc(answers, func(x answer) bool { return x.status == http.StatusOK })
	a.t.Logf("%d calls of %d tokens: %d failed, the slowest took %v", n, tokens, len(failed), slowest.Round(time.Millisecond))
	if len(failed) > 0 || slowest > time.Second {
		a.t.Errorf("want all within a second; failed: %v", failed[:min(len(failed), 2)])
	}
}

func inTurn(i int) int { return i % nodes }

var bucketScenarios = map[string]func(*account){
	"one-node": func(a *account) { a.allPass(50, 0, 3000, func(int) int { return 0 }) },
	"spread":   func(a *account) { a.allPass(50, 0, 3000, inTurn) },
	"too-large": func(a *account) {
		got := a.call(a.t.Context(), 0, "docs", "/patient", 300_000)
		a.t.Log(got)
		if got.status/100 != 4 || got.took > time.Second || !strings.Contains(got.body, "max_tokens") {
			a.t.Error("want a clear refusal at once")
		}
	},
	"large": func(a *account) {
		var wg sync.WaitGroup
		for i := range 4 {
			wg.Go(func() {
				time.Sleep(5 * time.Second)
				got := a.call(a.t.Context(), inTurn(i), "docs", "/patient", 100_512)
				a.t.Logf("a large call: %d after %v", got.status, got.took.Round(time.Millisecond))
				if got.status != http.StatusOK {
					a.t.Error(got.body)
				}
			})
		}
		a.allPass(450, time.Second/3, 555, inTurn)
		wg.Wait()
	},
	"light": func(a *account) {
		const settled, length = 20 * time.Second, 2 * time.Minute
		ctx, stop := context.WithTimeout(a.t.Context(), settled+length)
		defer stop()
		from := time.Now().Add(settled)
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				for ctx.Err() == nil {
					a.call(ctx, 0, "batch", "/patient", 2000)
				}
			})
		}
		a.allPass(280, time.Second/2, 100, func(i int) int { return 1 + i%2 })
		wg.Wait()
		sum := 0
		for _, s := range a.served {
			if s.at.After(from) && s.at.Before(from.Add(length)) {
				sum += s.tokens
			}
		}
		used := 100 * float64(sum) / tokensMin / length.Minutes()
		a.t.Logf("%.1f %% of the limit was used", used)
		if used < 98 {
			a.t.Error("want 98 %")
		}
	},
}

// TestThreeNodesActAsOneBucket runs all scenarios concurrently, as soon as the nodes are ready.
func TestThreeNodesActAsOneBucket(t *testing.T) {
	budgets, listeners, accounts := "budgets:\n", "listeners:\n", map[string]*account{}
	for name := range bucketScenarios {
		a := &account{}
		accounts[name] = a
		budgets += fmt.Sprintf("  - {name: %s-calls, limit: %d/min, adapt: true, tenants: {fair: true}}\n", name, perMinute)
		budgets += fmt.Sprintf("  - {name: %s, limit: %d tokens/min, adapt: true, tenants: {fair: true}}\n", name, tokensMin)
		listeners += fmt.Sprintf("  - {name: %[1]s, listen: '$LISTENER(%[1]s)', backends: [{url: 'http://%[2]s'}], trusted_peers: [127.0.0.0/8], tenant: {header: X-Team}, budget: %[1]s-calls,\n"+
			"     charges: [{budget: %[1]s, measure: llm-tokens}], rules: [{match: {path: /patient/*}, wait: 5m}]}\n", name, fleet.Origin(t, a.ServeHTTP))
	}
	f := fleet.NewCluster(t, budgets+listeners, fleet.Names(nodes)...)
	f.Bootstrap()
	var wg sync.WaitGroup
	for name, a := range accounts {
		a.listeners = addresses(f, name)
		wg.Go(func() {
			t.Run(name, func(t *testing.T) {
				a.t = t
				bucketScenarios[name](a)
				if a.refused > 0 {
					t.Errorf("the provider refused %d calls", a.refused)
				}
			})
		})
	}
	wg.Wait()
	f.CheckNoCrash()
}
