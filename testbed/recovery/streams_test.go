//go:build recovery

package recovery

import (
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/admin/scaffold"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/testbed/fleet"
)

var streamFor = flag.Duration("stream-for", config.DefaultDrain+2*time.Second, "the length of the streams in a gateway's rolling deploy, such as 5m")

const (
	streamTeamKey = "sk-search-0123456789abcdef"
	streamsEach   = 4 // at each node that stops
	streamEnd     = "data: [DONE]\n\n"
)

// streamSlowly is a provider whose calls take streamFor, and cost one cent each.
func streamSlowly(w http.ResponseWriter, r *http.Request) {
	io.Copy(io.Discard, r.Body)
	w.Header().Set("Content-Type", "text/event-stream")
	for end := time.Now().Add(*streamFor); time.Now().Before(end); {
		io.WriteString(w, `data: {"choices":[{"delta":{"content":"a"}}]}`+"\n\n")
		http.NewResponseController(w).Flush()
		select {
		case <-r.Context().Done():
			return
		case <-time.After(time.Second):
		}
	}
	io.WriteString(w, `data: {"choices":[],"usage":{"prompt_tokens":100,"completion_tokens":900,"total_tokens":1000}}`+"\n\n"+streamEnd)
}

// streamingGateway is a fleet that runs the file from subak init --job gateway.
type streamingGateway struct {
	*fleet.Fleet
	t       *testing.T
	streams sync.WaitGroup
	calls   int
}

func newStreamingGateway(t *testing.T, auto bool) *streamingGateway {
	provider := httptest.NewServer(http.HandlerFunc(streamSlowly))
	t.Cleanup(provider.Close)
	setup, err := scaffold.New(scaffold.Options{
		Answers: scaffold.Answers{scaffold.JobName: "gateway", scaffold.Nodes: "3", scaffold.Backend: provider.URL},
		Auto:    auto, Free: func(netip.AddrPort) bool { return true },
	})
	if err != nil {
		t.Fatal(err)
	}
	g := &streamingGateway{t: t}
	t.Cleanup(g.streams.Wait)
	g.Fleet = fleet.New(t, "")
	// The fleet supplies the addresses, the gossip key and the data directories.
	file := regexp.MustCompile(`(?m)^(cluster|gossip):.*\n`).ReplaceAllString(setup.Files[0].Text, "")
	file = regexp.MustCompile(`\$\{env:LISTEN[^}]*\}`).ReplaceAllLiteralString(file, "$LISTENER")
	g.Config = strings.NewReplacer(scaffold.TeamFile, g.File("search "+streamTeamKey+"\n"), "${env:OPENAI_API_KEY}", "sk-provider-0123456789").Replace(file) + `
prices: {models: {lark: {input: 10, output: 10}}}
key_limits: [{name: spend, per: {tenant: true}, limit: $100/366d}]`
	return g
}

func (g *streamingGateway) request(n *fleet.Node, method, path, body string) *http.Response {
	r, _ := http.NewRequest(method, "http://"+n.Listener+path, strings.NewReader(body))
	r.Header.Set("Authorization", "Bearer "+streamTeamKey)
	r.Close = true
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		g.t.Fatal(err)
	}
	return res
}

// openStreams returns once the streams have begun at a node. They must all finish.
func (g *streamingGateway) openStreams(n *fleet.Node) {
	for range streamsEach {
		res := g.request(n, http.MethodPost, "/v1/chat/completions", `{"model":"lark","stream":true,"max_tokens":2000,"messages":[]}`)
		g.calls++
		g.streams.Go(func() {
			defer res.Body.Close()
			if text, err := io.ReadAll(res.Body); err != nil || !strings.HasSuffix(string(text), streamEnd) {
				g.t.Errorf("a stream at %s has status %d, and ends with %v after %q", n.Name, res.StatusCode, err, text[max(0, len(text)-200):])
			}
		})
	}
}

func (g *streamingGateway) stopBusy(nodes ...*fleet.Node) {
	for i, code := range g.Stop(*streamFor+g.Patience, nodes...) {
		if code != 0 || !strings.Contains(nodes[i].Log(), "waiting for requests in flight") {
			g.t.Errorf("%s exits with %d, or has logged no progress", nodes[i].Name, code)
		}
	}
	g.streams.Wait()
	if g.t.Failed() {
		g.t.FailNow()
	}
}

func (g *streamingGateway) stopIdle(n *fleet.Node) {
	began := time.Now()
	if code := n.Stop(g.Patience); code != 0 {
		g.t.Errorf("the idle node %s exits with %d", n.Name, code)
	}
	g.t.Logf("an idle node stops in %v", time.Since(began))
}

// awaitBill waits until the bill and the team's limit show the stated usage of all streams.
func (g *streamingGateway) awaitBill(n *fleet.Node) {
	var bill string
	var limits []byte
	defer func() { g.t.Logf("after %d streams of %v:\n%s%s", g.calls, *streamFor, bill, limits) }()
	used := regexp.MustCompile(fmt.Sprintf(`"used": ?"?0\.%02d\b`, g.calls))
	g.Await("all streams are billed", func() bool {
		bill, _ = n.Run("usage", "--month", "--csv")
		res := g.request(n, http.MethodGet, "/subak/limits", "")
		defer res.Body.Close()
		limits, _ = io.ReadAll(res.Body)
		return strings.Contains(bill, fmt.Sprintf(",search,lark,output,%d,", 900*g.calls)) && used.Match(limits)
	})
}

func TestStreamsOutlastARollingRestartOfAGateway(t *testing.T) {
	t.Parallel()
	socket := filepath.Join(fleet.Rig(t).Dir, "notify")
	systemd, err := net.ListenPacket("unixgram", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	notices := make(chan string, 1)
	go func() {
		var all strings.Builder
		io.Copy(&all, systemd.(io.Reader))
		notices <- all.String()
	}()
	g := newStreamingGateway(t, false)
	nodes := g.Start(fleet.Options{Disk: true, Flags: []string{"--bootstrap"}, Env: []string{"NOTIFY_SOCKET=" + socket}}, "n1", "n2", "n3")
	g.AwaitShared(nodes...)
	for _, n := range nodes[:2] {
		g.openStreams(n)
		g.stopBusy(n)
		n.Start(fleet.Options{Disk: true})
		g.AwaitShared(nodes...)
	}
	g.stopIdle(nodes[2])
	g.AwaitReady(nodes[2].Start(fleet.Options{Disk: true}))
	g.awaitBill(nodes[2])

	systemd.Close()
	_, said, _ := strings.Cut(<-notices, "EXTEND_TIMEOUT_USEC=")
	var micros int64
	fmt.Sscanf(said, "%d", &micros)
	if micros < (15*time.Minute).Microseconds() || !strings.Contains(said, "STATUS=stopping; requests in flight") {
		t.Errorf("systemd was told %q", said)
	}
}

// A Kubernetes Deployment does not wait for a stopping pod, so all old pods drain at once, long
// after they have left the cluster, and without a disk.
func TestStreamsOutlastTheReplacementOfAllNodesOfAGateway(t *testing.T) {
	t.Parallel()
	g := newStreamingGateway(t, true)
	old := foundCluster(g.Fleet, false, "a", "b", "c")
	fresh := g.Start(fleet.Options{}, "d", "e", "f")
	g.AwaitShared(g.Running()...)
	for _, n := range old {
		g.openStreams(n)
	}
	g.stopBusy(old...)
	g.stopIdle(fresh[0])
	g.awaitBill(fresh[1])
}
