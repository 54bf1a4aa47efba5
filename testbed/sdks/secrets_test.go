//go:build sdks

package sdks

import (
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/subak-io/subak/internal/admin/scaffold"
)

// outputs holds all text that a test has collected, keyed by its source.
type outputs struct {
	mu  sync.Mutex
	all map[string]string
}

func (o *outputs) add(from, text string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.all[from] += text
}

func (o *outputs) has(from, text string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return strings.Contains(o.all[from], text)
}

// echoBackend starts a backend that records each request and echoes it, credentials included, in
// the response. The last path segment selects the response status.
func (o *outputs) echoBackend(t *testing.T, name string) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request, _ := httputil.DumpRequest(r, true)
		o.add(name, string(request))
		switch status, _ := strconv.Atoi(filepath.Base(r.URL.Path)); {
		case status == 1: // respond with malformed HTTP
			conn, _, _ := http.NewResponseController(w).Hijack()
			fmt.Fprintf(conn, "%s\r\n\r\n", strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
			conn.Close()
		case status > http.StatusOK || r.Method == http.MethodTrace:
			w.Header().Set("Location", "/login?token="+r.Header.Get("Authorization"))
			w.WriteHeader(max(status, http.StatusOK))
			w.Write(request)
		}
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func TestAKeyGoesToItsOwnBackendAndIntoNoOutput(t *testing.T) {
	const fromFile, rotated, literal, stranger = "sk-file-7d2e9b4a6c1f3e5d", "sk-next-8e3f0c5b7d2a4f6e", "sk-literal-5a6b7c8d9e0f", "sk-stranger-1a2b3c4d5e6f"
	t.Parallel()
	o := &outputs{all: map[string]string{}}
	first, second := o.echoBackend(t, "first backend"), o.echoBackend(t, "second backend")
	g := newGateway(t, "openai", first+"/base", roomy)
	g.write("second.key", fromFile+"\n")
	g.edit(scaffold.SharedFile, func(file string) string {
		file = strings.NewReplacer("{requests: refused}", "{requests: all}", "node: {", "node: {watch: true, ").Replace(file)
		head, backends, _ := strings.Cut(file, "backends:")
		return head + "backends:" + strings.Replace(backends, `}}]`, fmt.Sprintf(`}}, {url: %q, set_headers: {api-key: "${file:second.key}", X-Token: %s}}]`, second, literal), 1)
	})
	g.add("    rules: [{match: {path: /v1/echo/*}}]\n    debug: true\n    probe: {path: /health, interval: 1s}\nlog: {level: debug}\nusage: {names: true}\n")
	g.start()

	key := g.keys["search"]
	for _, status := range []int{200, 1, 307, 400, 401, 429, 500} {
		url := fmt.Sprintf("%s/v1/echo/%d", g.listeners[0], status)
		for range 2 { // one for each backend
			o.add("answers", do(http.MethodPost, url+"?key="+key, "", `{"model":"m","messages":[]}`).text)
			o.add("answers", do(http.MethodGet, url, key, "").text+do(http.MethodTrace, url, key, "").text+do(http.MethodGet, url+"?key="+stranger, stranger, "").text)
		}
	}
	g.await("the first backend's turn", func() bool { // a POST to an unknown path does not fail over
		o.add("answers", do(http.MethodPost, g.listeners[0]+"/v1/echo/500", key, `{"model":"m","messages":[]}`).text)
		return o.has("first backend", "POST /base/v1/echo/500")
	})
	g.write("second.key", rotated+"\n")
	g.await("probes with the rotated key", func() bool { return o.has("second backend", rotated) && o.has("first backend", "GET /health") })
	g.edit(scaffold.TeamFile, func(file string) string { return file + stranger + " team\n" })
	// The log shows the error immediately, but the status shows it only after the node's next alarm
	// evaluation.
	g.await("an alarm for the broken key file", func() bool { return strings.Contains(get(g.admins[0]+"/v1/status", "").text, "key first") })

	g.collect(o)
	owners := map[string]string{providerKey: "first backend", fromFile: "second backend", rotated: "second backend", literal: "second backend", key: "", stranger: ""}
	for secret, owner := range owners {
		if owner != "" && !o.has(owner, secret) {
			t.Errorf("the %s never got %s", owner, secret)
		}
		for from := range o.all {
			if from != owner && o.has(from, secret) {
				t.Errorf("%s is in: %s", secret, from)
			}
		}
	}
	// The search for leaked secrets proves nothing unless these outputs were produced.
	for from, text := range map[string]string{
		"answers": "(redacted)", "first backend": "POST /base/v1/echo/500", "n1.log": "malformed HTTP", "n1-refused.log": `"status":307`, "subak config print": "${file:second.key}", "subak status": "key first",
	} {
		if !o.has(from, text) {
			t.Errorf("%s lacks %q", from, text)
		}
	}
}

// collect adds the output of subak commands, the responses of the admin interface, and all files
// that the nodes have written, including their persisted configurations.
func (g *gateway) collect(o *outputs) {
	const files = " -c subak.yaml -c n1.yaml"
	run := func(command, rest string) {
		out, _ := g.subak(strings.Fields(command + rest)...)
		o.add("subak "+command, out)
	}
	for _, command := range []string{"config print", "config check", "doctor"} {
		run(command, " subak.yaml n1.yaml")
		run(command, " subak.yaml n1.yaml --json")
	}
	for _, command := range []string{"status", "members", "top", "explain tokens", "usage", "apply --dry-run -f subak.yaml"} {
		run(command, files)
		run(command, files+" --json")
	}
	for i, broken := range []string{"    add_headers: {Authorization: \"Bearer " + providerKey + "\"}\n", "    set_headers: {Authorization: " + providerKey + "}\n", "    add_headers: {X-Api-Key: \"" + providerKey + "}\n"} {
		name := fmt.Sprintf("broken%d.yaml", i)
		g.write(name, strings.Replace(g.read(scaffold.SharedFile), "    debug: true\n", broken, 1))
		if out, err := g.subak("config", "check", name); err == nil {
			g.t.Errorf("config check accepts %s", broken)
		} else {
			o.add("errors of subak config check", out)
		}
	}
	for _, admin := range g.admins {
		for _, path := range strings.Fields("/ /metrics /readyz /v1/status /v1/shares /v1/steering /v1/tenants?budget=tokens /v1/change /v1/usage /v1/explain?budget=calls /debug/pprof/cmdline /debug/pprof/goroutine?debug=2") {
			o.add("admin "+path, get(admin+path, "").text)
		}
	}
	filepath.WalkDir(g.machine.Dir, func(path string, d fs.DirEntry, _ error) error {
		if name, _ := filepath.Rel(g.machine.Dir, path); d != nil && d.Type().IsRegular() && (strings.HasPrefix(name, scaffold.DataDir) || strings.HasSuffix(name, ".log")) {
			text, _ := os.ReadFile(path)
			o.add(name, string(text))
		}
		return nil
	})
}
