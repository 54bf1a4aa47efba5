package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/base/memnet"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/node"
)

// virtualNode is a node in a synctest bubble. Unlike a real process, it is never paused by a busy
// machine, which would make two nodes count the same key separately.
type virtualNode struct {
	t        *testing.T
	network  *memnet.Network
	endpoint *memnet.Endpoint
	cfg      *config.Config
	logPath  string
	edited   chan *config.Config
	hangUp   chan os.Signal
	stop     func() // shuts the node down cleanly
}

// virtualOrigin is every backend of a virtual node. Its response is empty, unless the query asks for a
// status, a body of some bytes, a cost in X-Cost, a model's tokens, a delay or a clearance.
type virtualOrigin struct{}

func (virtualOrigin) RoundTrip(r *http.Request) (*http.Response, error) {
	query := r.URL.Query()
	number := func(name string) int {
		n, _ := strconv.Atoi(query.Get(name))
		return n
	}
	time.Sleep(time.Duration(number("ms")) * time.Millisecond)
	response := &http.Response{StatusCode: cmp.Or(number("status"), http.StatusOK), ProtoMajor: 1, ProtoMinor: 1, Header: http.Header{}, Body: http.NoBody, Request: r}
	for parameter, header := range map[string]string{"cost": "X-Cost", "clear": "Subak-Clear"} {
		if query.Has(parameter) {
			response.Header.Set(header, query.Get(parameter))
		}
	}
	body := strings.Repeat("x", number("bytes"))
	if query.Has("tokens") {
		response.Header.Set("Content-Type", "application/json")
		body = fmt.Sprintf(`{"usage": {"prompt_tokens": 1, "completion_tokens": %d, "total_tokens": %d}}`, number("tokens")-1, number("tokens"))
	}
	if body != "" {
		response.Body, response.ContentLength = io.NopCloser(strings.NewReader(body)), int64(len(body))
	}
	return response, nil
}

// startVirtualNode returns when the node listens. booted is when its machine was started.
func startVirtualNode(t *testing.T, network *memnet.Network, booted time.Time, text string) *virtualNode {
	n := &virtualNode{t: t, network: network, logPath: filepath.Join(t.TempDir(), "log"), edited: make(chan *config.Config, 1), hangUp: make(chan os.Signal)}
	log, err := os.Create(n.logPath)
	n.must(err)
	n.cfg, err = config.Parse("subak.yaml", []byte(text))
	n.must(err)
	n.endpoint = network.Attach(n.cfg.Gossip.Listen.String())
	started, done := make(chan struct{}), make(chan struct{})
	ctx, cancel := context.WithCancel(context.Background())
	n.stop = func() {
		cancel()
		<-done
		n.endpoint.Kill()
	}
	options := node.Options{
		Log:     slog.New(slog.NewTextHandler(log, nil)),
		Load:    func() (*config.Config, error) { return <-n.edited, nil },
		Reload:  n.hangUp,
		Started: func(*node.Node) { close(started) },
		Host:    node.Host{Clock: clock.NewVirtual(time.Since(booted)), BootID: n.cfg.Node.Name, Gossip: n.endpoint, Listen: n.endpoint.Listen, Backends: virtualOrigin{}},
	}
	go func() {
		defer close(done)
		defer log.Close()
		if err := node.Run(ctx, n.cfg, options); ctx.Err() == nil && !errors.Is(err, memnet.ErrKilled) {
			t.Errorf("%s has ended by itself: %v", n.cfg.Node.Name, err)
		}
	}()
	t.Cleanup(func() {
		n.endpoint.Kill()
		<-done
	})
	select {
	case <-started:
	case <-done:
		t.FailNow()
	}
	return n
}

// reload makes the node read its file again, which now has this text.
func (n *virtualNode) reload(text string) {
	cfg, err := config.Parse("subak.yaml", []byte(text))
	n.must(err)
	n.edited <- cfg
	n.hangUp <- syscall.SIGHUP
	synctest.Wait()
}

// kill simulates a crash. It returns a copy of the data directory, without what the node still
// writes while its goroutines end.
func (n *virtualNode) kill() (dir string) {
	synctest.Wait()
	dir = filepath.Join(n.t.TempDir(), "data")
	n.must(os.CopyFS(dir, os.DirFS(n.cfg.Cluster.DataDir)))
	n.endpoint.Kill()
	return dir
}

// pipe runs a command against the node, and returns its exit code and output.
func (n *virtualNode) pipe(input string, args ...string) string {
	var out bytes.Buffer
	p := &program{piped: strings.NewReader(input), out: &out, err: &out, dial: n.network.Dial}
	code := p.main(n.t.Context(), append(args, "--admin", n.cfg.Admin.Listen.String(), "--timeout", "20s"))
	return fmt.Sprintf("exit %d\n%s", code, &out)
}

// call reports whether the node admits a request with this key.
func (n *virtualNode) call(key string) bool {
	status, _ := n.get(n.cfg.Listeners[0].Listen.String(), "/v1/check", http.Header{"X-Key": {key}})
	return status/100 == 2
}

func (n *virtualNode) metrics() string {
	_, body := n.get(n.cfg.Admin.Listen.String(), "/metrics", http.Header{})
	return body
}

func (n *virtualNode) get(address, path string, header http.Header) (status int, body string) {
	r, err := http.NewRequestWithContext(n.t.Context(), http.MethodGet, "http://"+address+path, nil)
	n.must(err)
	r.Header = header
	response, err := (&http.Transport{DialContext: n.network.Dial, DisableKeepAlives: true}).RoundTrip(r)
	n.must(err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	n.must(err)
	return response.StatusCode, string(text)
}

func (n *virtualNode) await(read func() string, pattern string) []string {
	n.t.Helper()
	return awaitMatch(n.t, read, pattern, n.log)
}

func (n *virtualNode) log() string {
	text, err := os.ReadFile(n.logPath)
	n.must(err)
	return string(text)
}

func (n *virtualNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}
