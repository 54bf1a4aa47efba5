//go:build slow

package web_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/node"
	"github.com/subak-io/subak/internal/sim/rig"
)

const (
	markupKey  = "<img src=x onerror=alert(1)>"
	adminToken = "admin-0123456789abcdef"
	keysToken  = "keys-0123456789abcdef"
	readToken  = "read-0123456789abcdef"

	paidAPI = `
cluster: {name: shop, state: new}
node: {name: n%d, key_wait: 1s}
nodes: [{name: n0}, {name: n1}, {name: n2}]
gossip: {listen: %q, seeds: ["%s"]}
admin: {listen: %q, token_file: %q, read_token_file: %q, keys_token_file: %q}
listeners: [{name: edge, listen: %q, check: {enabled: true}, trusted_peers: [127.0.0.1/32]}]
key_limits:
  - {name: plans, per: {header: X-Org}, limit: [10/s, 5/month], plans: {header: X-Plan, limits: {pro: [1000/s, 20/month]}}}
`
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// call returns the status and body of the response, or the error.
func call(method, url, body string, headers ...string) string {
	r, _ := http.NewRequest(method, url, strings.NewReader(body))
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	r.Close = true
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return fmt.Sprintf("%d %s", response.StatusCode, text)
}

func TestSupportHelpsARefusedCustomerOfRealNodes(t *testing.T) {
	ports, err := rig.FreePorts("127.0.0.1", 9)
	must(t, err)
	gossip, admin, edge, dir := ports[:3], ports[3:6], ports[6:], t.TempDir()
	for _, token := range []string{adminToken, readToken, keysToken} {
		must(t, os.WriteFile(filepath.Join(dir, token), []byte(token), 0o600))
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	must(t, err)
	var running sync.WaitGroup
	t.Cleanup(func() { running.Wait(); log.Close() })
	last, stopLast := context.WithCancel(t.Context())
	defer stopLast()
	stopped := make(chan struct{}, len(admin))
	for i, ctx := range []context.Context{t.Context(), t.Context(), last} {
		cfg, err := config.Parse("subak.yaml", fmt.Appendf(nil, paidAPI, i, gossip[i], strings.Join(gossip, `","`), admin[i], filepath.Join(dir, adminToken), filepath.Join(dir, readToken), filepath.Join(dir, keysToken), edge[i]))
		must(t, err)
		running.Go(func() {
			if err := node.Run(ctx, cfg, node.Options{Log: slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))}); err != nil {
				t.Error(err)
			}
			stopped <- struct{}{}
		})
	}
	patience, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for _, address := range admin {
		must(t, rig.Await(patience, 50*time.Millisecond, func() bool { return strings.HasPrefix(call("GET", "http://"+address+"/readyz", ""), "200") }))
	}
	running.Go(func() {
		for i := 0; rig.Sleep(t.Context(), 50*time.Millisecond) == nil; i++ {
			// The dashboard's own node gets no requests, so its graph shows those of its peers.
			call("GET", "http://"+edge[1+i%2]+"/v1/check", "", "X-Org", markupKey, "X-Plan", "pro")
		}
	})
	export := func(pattern, file string, headers ...string) {
		t.Helper()
		got := call("POST", "http://"+admin[0]+"/v1/keys/usage.csv?name=plans", file, append([]string{"Authorization", "Bearer " + readToken}, headers...)...)
		if !regexp.MustCompile(pattern).MatchString(got) {
			t.Errorf("got %s, want %s", got, pattern)
		}
	}
	web.SupportCase{URL: "http://" + admin[0], KeysToken: keysToken, ReadToken: readToken, Key: markupKey, StopNode: func() string {
		export(`^200 key,month,used.*\n`+regexp.QuoteMeta(markupKey)+`,[\d-]+,\d\d+,requests,.*\n'=1\+1,[\d-]+,0,`, markupKey+"\r\n=1+1\r\n")
		stopLast()
		<-stopped
		return "n2"
	}}.Run(t)
	export(`\nk,[\d-]+,,requests,0,.*no answer from n2`, "k")
	export(`^400 .*the parameter column`, "a;b")
	export(`^401`, "k", "Authorization", "")
	export(`^403`, "k", "Origin", "https://example.com", "Sec-Fetch-Site", "cross-site")
	if text, _ := os.ReadFile(log.Name()); strings.Contains(string(text), "onerror") || !strings.Contains(string(text), "action=block") {
		t.Errorf("the log has the key, or lacks a change:\n%s", text)
	}
}
