//go:build recovery

package recovery

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

// The conversation needs two thirds of one backend's budget, which is more than its node holds.
func TestAConversationUsesItsBackendsCapacityAtOtherNodes(t *testing.T) {
	t.Parallel()
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		w.Header().Set("X-Path", r.URL.Path)
		io.WriteString(w, `{"usage":{"total_tokens":20000}}`)
	}))
	defer provider.Close()
	f := fleet.New(t, fmt.Sprintf(`
nodes: [{name: a}, {name: b}, {name: c}]
budgets: [{name: eu, limit: 300k tokens/min}, {name: us, limit: 300k tokens/min}]
listeners:
  - name: gateway
    listen: "$LISTENER"
    backends:
      - {url: "%[1]s/eu", charges: [{budget: eu, measure: llm-tokens}]}
      - {url: "%[1]s/us", charges: [{budget: us, measure: llm-tokens}]}`, provider.URL))
	nodes := f.Start(fleet.Options{Disk: true, Flags: []string{"--bootstrap"}}, "a", "b", "c")
	f.AwaitShared(nodes...)
	body := `{"model":"lark","max_tokens":10,"messages":[{"role":"user","content":"` + strings.Repeat("the ", 20_000) + `"}]}`
	served := map[string]int{}
	for range 10 {
		res, err := http.Post("http://"+nodes[0].Listener+"/v1/chat/completions", "application/json", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		io.Copy(io.Discard, res.Body)
		res.Body.Close()
		served[res.Header.Get("X-Path")]++
	}
	if len(served) != 1 || served[""] > 0 {
		t.Errorf("the calls went to %v", served)
	}
}
