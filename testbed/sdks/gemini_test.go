//go:build sdks

package sdks

import (
	"bytes"
	"net/http"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/provider"
)

func TestTeamsWithGooglesSDK(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "gemini")
	t.Run("a sandbox serves only its team", func(t *testing.T) { useSandbox(c.newTeam(t)) })
	t.Run("a background interaction and its searches are billed once", func(t *testing.T) { researchInBackground(c.newTeam(t)) })
	t.Run("a live session works", func(t *testing.T) { talkLive(c.newTeam(t)) })
	t.Run("Gemini CLI finishes a tool loop", func(t *testing.T) { runGeminiCLI(c.newTeam(t)) })
	t.Run("the agents of a spent team end and show the reason", func(t *testing.T) { stopSpentAgents(c.newTeam(t)) })
}

func interaction(more object) invocation {
	return invoke("interactions.create", with(object{"model": geminiModel, "input": "Hello"}, more))
}

func useSandbox(owner *team) {
	in := func(id string) []invocation {
		return []invocation{interaction(object{"environment": id}), interaction(object{"environment": object{"type": "remote", "environment_id": id}})}
	}
	other, id := owner.newTeam(owner.t), at[string](owner.must(interaction(object{"environment": "remote"})), "environment_id")
	for _, attempt := range append(in(id), in(owner.mock.newestID("env_"))...) {
		other.refused(attempt)
	}
	for _, call := range in(id) {
		owner.must(call)
	}
	owner.must(interaction(object{"input": list{object{"type": "function_result", "call_id": "1", "result": object{"container": "web"}}}}))
	owner.paysTheInvoice()
}

func researchInBackground(m *team) {
	search := object{"tools": list{object{"type": "google_search"}}}
	m.must(interaction(search))
	id := idOf(m.must(interaction(with(search, object{"background": true}))))
	m.do("interactions.get", id)
	m.mock.finishWork()
	for range allNodes {
		m.do("interactions.get", id)
	}
	m.paysTheInvoice()
}

func talkLive(m *team) {
	for range allNodes {
		if got := at[string](m.do("talk", geminiModel, "Hello"), "serverContent.modelTurn.parts.0.text"); got != "Hello" {
			m.t.Errorf("the model says %q", got)
		}
	}
	m.paysTheInvoice()
}

func TestGeminiCLIWaitsInAQueueOfMoreThanAMinute(t *testing.T) {
	t.Parallel()
	const perMinute = 6
	m := newClusterWith(t, "gemini", provider.Limits{Requests: perMinute, Tokens: 1_000_000_000}).newTeam(t)
	var ahead sync.WaitGroup
	defer ahead.Wait()
	for i := range 3 * perMinute {
		ahead.Go(func() {
			url := m.listeners[i%len(m.listeners)] + "/v1beta/models/" + geminiModel + ":generateContent"
			do(http.MethodPost, url, m.keys[m.name], `{"contents": [{"parts": [{"text": "Hello"}]}]}`)
		})
	}
	url, posted := m.balance(http.StatusOK)
	dir := t.TempDir()
	for _, name := range notes {
		writeFile(t, filepath.Join(dir, name), "a note")
	}
	out, log, err := m.geminiCLI(url).run(t, dir)
	calls := posted()
	if err != nil || len(calls) < 2 || bytes.Equal(calls[0].body, calls[1].body) {
		t.Fatalf("after %d calls, the agent ends with %v, or has given up its place: %s\n%s", len(calls), err, out, log)
	}
	if waited := calls[1].at.Sub(calls[0].at); waited < 65*time.Second {
		t.Errorf("the first call has waited only %s", waited)
	}
}
