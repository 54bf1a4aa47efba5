package fleet

import (
	"io"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/internal/sim/child"
)

var web = &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: clients}}

// get returns the status code and the body, or 0 and the error.
func get(url string, header http.Header) (int, string) {
	req, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return 0, err.Error()
	}
	req.Header = header
	resp, err := web.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer func() { _ = resp.Body.Close() }()
	body, _ := io.ReadAll(resp.Body) // the code is the answer
	return resp.StatusCode, strings.TrimSpace(string(body))
}

// Get asks the admin address. The code is 0 if there is no answer.
func (n *Node) Get(path string) (code int, body string) {
	return get("http://"+n.AdminAddress+path, nil)
}

// Check sends one request to the [Door], and returns the status code, or 0 without an answer.
// The header may be nil.
func (n *Node) Check(header http.Header) int {
	code, _ := get("http://"+n.Door+"/check", header)
	return code
}

// Readyz returns the answer of /readyz.
func (n *Node) Readyz() (ready bool, why string) {
	code, why := n.Get("/readyz")
	return code == http.StatusOK, why
}

// Ready reports whether /readyz succeeds now.
func (n *Node) Ready() bool {
	ready, _ := n.Readyz()
	return ready
}

// Status returns the node's status. The node must answer.
func (n *Node) Status() api.Status {
	n.fleet.t.Helper()
	s, err := n.Admin.Status(n.fleet.t.Context())
	n.fleet.check(err)
	return s
}

// Metric returns the sum of the samples whose line starts with prefix, such as `subak_x` or
// `subak_x{kind="y"`, and whether there are any.
func (n *Node) Metric(prefix string) (sum float64, found bool) {
	_, page := n.Get("/metrics")
	for line := range strings.Lines(page) {
		rest, ok := strings.CutPrefix(line, prefix)
		if !ok || !strings.Contains(prefix, "{") && strings.IndexAny(rest, "{ ") != 0 {
			continue
		}
		value, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndex(line, " "):]), 64)
		n.fleet.check(err)
		sum, found = sum+value, true
	}
	return sum, found
}

// Log returns all that the node has logged, over all its starts.
func (n *Node) Log() string {
	text, err := os.ReadFile(n.logFile)
	n.fleet.check(err)
	return string(text)
}

// Run runs a subak command against the node, with the node's binary. It returns both outputs
// and the exit code.
func (n *Node) Run(args ...string) (output string, code int) {
	cmd := exec.CommandContext(n.fleet.t.Context(), n.life.Load().binary, args...)
	cmd.Env = append(child.CleanEnv("SUBAK_"), "SUBAK_ADMIN="+n.AdminAddress)
	out, err := cmd.CombinedOutput()
	return string(out), exitCode(err)
}

// MustRun is [Node.Run] for a command that must succeed.
func (n *Node) MustRun(args ...string) string {
	n.fleet.t.Helper()
	out, code := n.Run(args...)
	if code != 0 {
		n.fleet.t.Fatalf("subak %s at %s exits with %d:\n%s", strings.Join(args, " "), n.Name, code, out)
	}
	return out
}
