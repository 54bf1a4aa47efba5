//go:build sdks

package sdks

import (
	"bytes"
	"context"
	"crypto/rand"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"
)

func runCodex(m *team) {
	out := m.runAgent("@openai/codex/bin/codex.js", func(url string) (env, args []string) {
		return []string{"CODEX_API_KEY=" + m.keys[m.name]}, []string{
			"exec", "--skip-git-repo-check", "--model", codexModel, "-c", `openai_base_url="` + url + `/v1"`, "-c", `web_search="live"`,
			"-c", `approval_policy="never"`, "-c", "analytics.enabled=false", "-c", "feedback.enabled=false", "-c", "check_for_update_on_startup=false",
			"-c", "features.plugins=false", "-c", "features.apps=false", "-c", "features.shell_snapshot=false", "Read the notes.",
		}
	})
	if !strings.Contains(out, searchResult) {
		m.t.Errorf("the answer lacks the result of the search: %s", out)
	}
	m.awaitBill("the invoice, and an estimate for the search", func(b bill) bool { return b.estimated > 0 && sameAmount(b.usd-b.estimated, m.invoice()) })
}

func runClaudeCode(m *team) {
	m.runAgent("@anthropic-ai/claude-code/cli-wrapper.cjs", func(url string) (env, args []string) {
		env = []string{"ANTHROPIC_API_KEY=" + m.keys[m.name], "ANTHROPIC_BASE_URL=" + url, "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC=1", "DISABLE_AUTOUPDATER=1"}
		return env, []string{"--print", "Read the notes.", "--model", m.apis[0].model, "--allowedTools", "Read"}
	})
	m.paysTheInvoice()
}

// runAgent runs a program of an npm package in an empty home, and returns its answer. It checks that
// the answer has the notes, which only a tool can have read, and that every node has served a call.
func (m *team) runAgent(program string, settings func(url string) (env, args []string)) string {
	t, home, dir := m.t, m.t.TempDir(), m.t.TempDir()
	contents := [len(notes)]string{rand.Text(), rand.Text()}
	for i, name := range notes {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(contents[i]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	program, err := filepath.Abs(filepath.Join("node_modules", program))
	if err != nil {
		t.Fatal(err)
	}
	url, calls := m.balance()
	env, args := settings(url)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var log bytes.Buffer
	cmd := exec.CommandContext(ctx, "node", append([]string{program}, args...)...)
	cmd.Dir = dir
	cmd.Env = append(env, "HOME="+home, "TMPDIR="+t.TempDir(), "PATH="+os.Getenv("PATH"))
	cmd.Stderr = &log
	cmd.WaitDelay = time.Minute
	out, err := cmd.Output()
	if err != nil || !bytes.Contains(out, []byte(contents[0])) || !bytes.Contains(out, []byte(contents[1])) {
		t.Fatalf("the agent ends with %v, and answers %s\n%s", err, out, &log)
	}
	if n := calls.Load(); n < int64(len(m.listeners)) {
		t.Errorf("the agent has made only %d calls", n)
	}
	return string(out)
}

// balance starts a load balancer that sends each POST to the next node, and counts them. The test fails
// if one is refused, even if the client would try again.
func (m *team) balance() (url string, calls *atomic.Int64) {
	calls = new(atomic.Int64)
	server := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			var node int64
			if r.In.Method == http.MethodPost {
				node = calls.Add(1) % int64(len(m.listeners))
			}
			r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(m.listeners[node], "://")
		},
		ModifyResponse: func(res *http.Response) error {
			if r := res.Request; r.Method == http.MethodPost && res.StatusCode != http.StatusOK {
				m.t.Errorf("POST %s gets %s", r.URL.Path, res.Status)
			}
			return nil
		},
	})
	m.t.Cleanup(server.Close)
	return server.URL, calls
}
