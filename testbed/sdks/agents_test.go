//go:build sdks

package sdks

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/sim/provider"
)

func runCodexAsInTheGuide(m *team) { m.wantCodexSearchBilled(m.runAgent(m.codexAsInTheGuide)) }

func runCodex(m *team) { m.wantCodexSearchBilled(m.runAgent(m.codex)) }

func (m *team) wantCodexSearchBilled(out string) {
	if !strings.Contains(out, searchResult) {
		m.t.Errorf("the answer lacks the result of the search: %s", out)
	}
	m.awaitBill("the invoice, and an estimate for the search", func(b bill) bool { return b.estimated > 0 && sameAmount(b.usd-b.estimated, m.invoice()) })
}

func runClaudeCode(m *team) {
	m.runAgent(m.claudeCode)
	m.paysTheInvoice()
}

func runGeminiCLI(m *team) {
	m.runAgent(m.geminiCLI)
	m.paysTheInvoice()
}

func runOpencode(m *team) {
	m.runAgent(m.opencode)
	m.paysTheInvoice()
}

// runAgent returns an agent's answer. It checks that the answer has the notes, which only a tool can have
// read, and that every node has served a call.
func (m *team) runAgent(agent program) string {
	t, dir := m.t, m.t.TempDir()
	contents := [len(notes)]string{rand.Text(), rand.Text()}
	for i, name := range notes {
		writeFile(t, filepath.Join(dir, name), contents[i])
	}
	url, posted := m.balance(http.StatusOK)
	out, log, err := agent(url).run(t, dir)
	if err != nil || !strings.Contains(out, contents[0]) || !strings.Contains(out, contents[1]) {
		t.Fatalf("the agent ends with %v, and answers %s\n%s", err, out, log)
	}
	calls := posted()
	if len(calls) < len(m.listeners) {
		t.Errorf("the agent has made only %d calls", len(calls))
	}
	wantContinuedPrompts(t, calls)
	return out
}

// The sessions need twice the account's bucket, and Codex CLI gives up after a few refusals.
func TestFiveBusyCodexSessionsOfOneTeamFinish(t *testing.T) {
	const sessions = 5
	limits := provider.Limits{Requests: 500, Tokens: 75_000}
	m := newClusterWith(t, "openai", limits).newTeam(t)
	var running sync.WaitGroup
	for i := range sessions {
		running.Go(func() {
			t.Run(fmt.Sprint("session ", i+1), func(t *testing.T) {
				own := *m
				own.t = t
				own.runAgent(own.codexAsInTheGuide)
			})
		})
	}
	running.Wait()
	used := m.mock.seen().tokens
	t.Logf("the sessions have used %d tokens", used)
	if used < 3*int(limits.Tokens)/2 {
		t.Error("want them to need clearly more than the account's bucket")
	}
}

// stopSpentAgents runs every agent that can use the provider, for a team that has spent its month.
func stopSpentAgents(m *team) {
	m.name = "spent"
	if m.sdk == "gemini" {
		m.must(interaction(nil))
	} else {
		m.must(m.apis[0].create(m.question(nil)))
	}
	m.awaitUsed(0.01)
	own := map[string]program{"openai": m.codexAsInTheGuide, "anthropic": m.claudeCode, "gemini": m.geminiCLI}
	m.wantStopped("the provider's own agent", own[m.sdk])
	m.wantStopped("opencode", m.opencode)
}

func (m *team) wantStopped(name string, agent program) {
	const soon = 15 * time.Second
	url, posted := m.balance(http.StatusPaymentRequired)
	began := time.Now()
	out, log, err := agent(url).run(m.t, m.t.TempDir())
	calls := posted()
	if err == nil || len(calls) == 0 || !regexp.MustCompile(`\$0\.01/month in key limit .*spend.*; it renews in \d`).MatchString(out+log) {
		m.t.Fatalf("after %d calls, %s ends with %v, and does not show the limit and its renewal: %s\n%s", len(calls), name, err, out, log)
	}
	took, sinceRefusal := time.Since(began), time.Since(calls[0].at)
	m.expect(sinceRefusal < soon, "%s ends %.1f s after the first of %d refusals", name, sinceRefusal.Seconds(), len(calls))
	m.figure(took < soon, took < 2*soon, "%s ends %.1f s after its start", name, took.Seconds())
}

// post is a request that an agent has sent.
type post struct {
	*http.Request
	body []byte
	at   time.Time
}

// wantContinuedPrompts checks that the gateway recognizes each turn's prompt as the start of the next
// one. Otherwise it would expect the provider to have cached nothing of a real agent's conversation.
func wantContinuedPrompts(t *testing.T, calls []post) {
	var cached llm.Prefix // the longest of the last turn
	turns := 0
	for _, p := range calls {
		req, err := llm.Read(p.Request, p.body)
		if err != nil {
			t.Fatal(err)
		}
		prefixes := req.Prefixes(nil, p.body)
		if len(prefixes) == 0 { // a search, or another short call beside the conversation
			continue
		}
		turns++
		t.Logf("turn %d has %d tokens in %d prefixes, and the one before it has cached %d", turns, req.Prompt, len(prefixes), cached.Tokens)
		if turns > 1 && !slices.ContainsFunc(prefixes, func(p llm.Prefix) bool { return p.Hash == cached.Hash }) {
			t.Errorf("turn %d does not continue the one before it", turns)
		}
		cached = prefixes[len(prefixes)-1]
	}
	if turns < 2 {
		t.Errorf("%d of %d calls have a prompt that the provider may cache", turns, len(calls))
	}
}

// balance starts a load balancer that sends each POST to the next node, and records them. The test fails
// if one gets another status than want, even if the client would try again.
func (m *team) balance(want int) (url string, posted func() []post) {
	var mu sync.Mutex
	var calls []post
	server := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			node := 0
			if r.In.Method == http.MethodPost {
				body, _ := io.ReadAll(r.Out.Body) // a partial body is refused
				r.Out.Body = io.NopCloser(bytes.NewReader(body))
				mu.Lock()
				defer mu.Unlock()
				calls = append(calls, post{r.In, body, time.Now()})
				node = len(calls) % len(m.listeners)
			}
			r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(m.listeners[node], "://")
		},
		ModifyResponse: func(res *http.Response) error {
			if r := res.Request; r.Method == http.MethodPost && res.StatusCode != want {
				m.t.Errorf("POST %s gets %s", r.URL.Path, res.Status)
			}
			return nil
		},
	})
	m.t.Cleanup(server.Close)
	return server.URL, func() []post {
		mu.Lock()
		defer mu.Unlock()
		return calls
	}
}
