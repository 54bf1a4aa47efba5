//go:build recovery

package recovery

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/provider"
	"github.com/subak-io/subak/testbed/fleet"
)

const aSingleNode = "cluster: {single: true}\nnodes: [{name: a}]\n"

func peakMiB(t *testing.T, n *fleet.Node) int {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Process().PID()))
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	var kiB int
	_, _ = fmt.Sscan(peak, &kiB)
	if kiB == 0 {
		t.Fatalf("no peak of memory: %v", err)
	}
	return kiB >> 10
}

// chat makes a model call and returns its status code, or 0 if the response is incomplete.
func chat(client *http.Client, n *fleet.Node, body io.Reader) int {
	answer, err := client.Post("http://"+n.Listener+"/v1/chat/completions", "application/json", body)
	if err != nil {
		return 0
	}
	defer answer.Body.Close()
	if _, err := io.Copy(io.Discard, answer.Body); err != nil {
		return 0
	}
	return answer.StatusCode
}

// The fake model responds only after it has received all calls. So the test passes only if the node
// frees each call's request buffer before the response arrives.
func TestAHundredPicturesPassWithin200MiBWhileTheModelThinks(t *testing.T) {
	const calls = 100
	picture := []byte(`{"model":"gpt-4o","stream":true,"messages":[{"role":"user","content":[{"type":"image_url","image_url":{"url":"data:image/png;base64,` +
		strings.Repeat("A", 3_000_000) + `"}}]}]}`)
	for _, tc := range []struct {
		name           string
		backends, slow int
		http2, chunked bool
	}{
		{name: "one backend", backends: 1},
		{name: "two backends", backends: 2},
		{name: "two backends, one connection of HTTP 2", backends: 2, http2: true},
		{name: "one backend, chunked", backends: 1, chunked: true},
		{name: "one backend, beside 50 uploads that stall", backends: 1, slow: 50},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var arrived atomic.Int64
			all := make(chan struct{})
			model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				// The forwarded body is longer, because the node adds a field that requests token
				// usage.
				if n, _ := io.Copy(io.Discard, r.Body); n > int64(len(picture)) && arrived.Add(1) == calls {
					close(all)
				}
				select {
				case <-all:
				case <-r.Context().Done():
				}
				w.Header().Set("Content-Type", "text/event-stream")
				_, _ = io.WriteString(w, `data: {"choices":[],"usage":{"prompt_tokens":800,"completion_tokens":1}}`+"\n\ndata: [DONE]\n\n")
			}))
			t.Cleanup(model.Close)
			f := fleet.New(t, aSingleNode+fmt.Sprintf(`budgets: [{name: calls, limit: 500/min}, {name: tokens, limit: 2M tokens/min}]
listeners: [{name: gateway, listen: "$LISTENER", budget: calls, charges: [{budget: tokens, measure: llm-tokens}], limits: {body_stall: 1h}, backends: [%s], rules: [{match: {model: gpt*}}]}]`,
				strings.Repeat(fmt.Sprintf("{url: %q}, ", model.URL), tc.backends)))
			a := f.Start(firstWithDisk(), "a")[0]
			f.AwaitReady(a)
			for range tc.slow {
				c, err := net.Dial("tcp", a.Listener)
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
				fmt.Fprintf(c, "POST /v1/chat/completions HTTP/1.1\r\nHost: a\r\nContent-Length: 30000000\r\n\r\n%s", picture[:50_000])
			}
			transport := &http.Transport{Protocols: new(http.Protocols)}
			transport.Protocols.SetHTTP1(!tc.http2)
			transport.Protocols.SetUnencryptedHTTP2(tc.http2)
			if tc.http2 {
				transport.MaxConnsPerHost = 1
			}
			defer transport.CloseIdleConnections()
			began, client := time.Now(), &http.Client{Transport: transport, Timeout: 5 * time.Minute}
			var calling sync.WaitGroup
			for range calls {
				calling.Go(func() {
					body := io.Reader(bytes.NewReader(picture))
					if tc.chunked {
						body = io.MultiReader(body)
					}
					if got := chat(client, a, body); got != http.StatusOK {
						t.Errorf("a call got %d when the model had %d", got, arrived.Load())
					}
				})
			}
			calling.Wait()
			t.Logf("%d MiB at most, %.1f s", peakMiB(t, a), time.Since(began).Seconds())
			if peakMiB(t, a) > 200 {
				t.Error("want at most 200 MiB")
			}
		})
	}
}

func TestNoCallFailsWhileOneOfTwoDeploymentsIsSpentOrDown(t *testing.T) {
	for _, own := range []string{"", ", budget: calls-%[2]s, charges: [{budget: tokens-%[2]s, measure: llm-tokens}]"} {
		limits := provider.Limits{Requests: 3000, Tokens: 1_000_000}
		one, two := provider.New(limits), provider.New(limits)
		first, second := httptest.NewServer(one), httptest.NewServer(two)
		t.Cleanup(first.Close)
		t.Cleanup(second.Close)
		backend := "{url: %[1]q, name: %[2]s" + own + "}"
		f := fleet.New(t, fmt.Sprintf(`nodes: [{name: a}, {name: b}, {name: c}]
budgets:
- {name: calls, limit: 6000/min}
- {name: tokens, limit: 2M tokens/min}
- {name: calls-one, limit: 3000/min}
- {name: tokens-one, limit: 1M tokens/min}
- {name: calls-two, limit: 3000/min}
- {name: tokens-two, limit: 1M tokens/min}
listeners: [{name: gateway, listen: "$LISTENER", budget: calls, charges: [{budget: tokens, measure: llm-tokens}], backends: [%s, %s]}]`,
			fmt.Sprintf(backend, first.URL, "one"), fmt.Sprintf(backend, second.URL, "two")))
		nodes := f.Start(firstWithDisk(), "a", "b", "c")
		f.AwaitShared(nodes...)
		for _, phase := range []struct {
			name   string
			change func()
		}{
			{"both up", func() {}},
			{"one spent", func() { one.SetState(provider.Spent) }},
			{"one answers 5xx", func() { one.SetState(provider.Down) }},
			{"one is back", func() { one.SetState(provider.Up) }},
			{"the other is gone", func() { second.CloseClientConnections(); second.Close() }},
		} {
			const calls = 150
			phase.change()
			before, failed := [2]provider.Totals{one.Totals(), two.Totals()}, atomic.Int64{}
			var calling sync.WaitGroup
			for i := range calls {
				calling.Go(func() {
					body := fmt.Sprintf(`{"model":"gpt-4o","stream":%t,"max_tokens":50,"messages":[{"role":"user","content":"hello"}]}`, i%2 == 0)
					if chat(http.DefaultClient, nodes[i%3], strings.NewReader(body)) != http.StatusOK {
						failed.Add(1)
					}
				})
				time.Sleep(30 * time.Millisecond)
			}
			calling.Wait()
			t.Logf("own budgets %t, %s: %d of %d failed; the deployments had %+v, and have %+v", own != "", phase.name, failed.Load(), calls, before, [2]provider.Totals{one.Totals(), two.Totals()})
			if failed.Load() > 0 {
				t.Fail()
			}
		}
	}
}
