//go:build recovery

package recovery

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

// threeCounters starts three nodes with a static roster and disks, in front of a backend that
// accepts every request.
func threeCounters(t *testing.T, limits string) *keyFleet {
	f := &keyFleet{Fleet: fleet.New(t, ""), t: t, client: &http.Client{Timeout: 20 * time.Second}}
	t.Cleanup(f.client.CloseIdleConnections)
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"choices":[],"usage":{"prompt_tokens":0,"completion_tokens":1000,"total_tokens":1000}}`)
	}))
	t.Cleanup(backend.Close)
	f.Config = "nodes: [{name: a}, {name: b}, {name: c}]\nnode: {key_wait: 1s}\n" + strings.ReplaceAll(limits, "$BACKEND", backend.URL)
	f.Patience = 2 * time.Minute
	f.members = f.Start(firstWithDisk(), "a", "b", "c")
	f.awaitCounting(f.members...)
	return f
}

const proxyToBackend = `listeners: [{name: door, listen: "$LISTENER", backends: [{url: "$BACKEND"}]}]` + "\n"

// send sends requests for a key one at a time, round-robin over the nodes. It returns how many were
// admitted, and the header of the last response.
func (f *keyFleet) send(path, key string, requests int, nodes ...*fleet.Node) (admitted int, last http.Header) {
	f.t.Helper()
	for i := range requests {
		body := strings.NewReader(`{"model":"m","max_tokens":1,"messages":[]}`)
		req, _ := http.NewRequestWithContext(f.t.Context(), http.MethodPost, "http://"+nodes[i%len(nodes)].Listener+path, body)
		req.Header = http.Header{"X-Key": {key}, "Content-Type": {"application/json"}}
		answer, err := f.client.Do(req)
		if err != nil {
			f.t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, answer.Body)
		_ = answer.Body.Close()
		last = answer.Header
		if answer.StatusCode == http.StatusOK {
			admitted++
		}
	}
	return admitted, last
}

// remaining returns the remaining quota from the RateLimit header of a response.
func remaining(h http.Header) (left int) {
	_, after, _ := strings.Cut(h.Get("RateLimit"), ";r=")
	_, _ = fmt.Sscanf(after, "%d", &left)
	return left
}

func TestAMinorityAdmitsItsFractionOfWhatKeysHadLeftOnce(t *testing.T) {
	t.Parallel()
	f := threeCounters(t, proxyToBackend+`key_limits:
  - {name: month, match: {path: /month}, per: {header: X-Key}, limit: 100/month}
  - {name: sliding, match: {path: /sliding}, per: {header: X-Key}, limit: 100/720h, window: sliding}
  - {name: bucket, match: {path: /bucket}, per: {header: X-Key}, limit: 100/720h, burst: 100}
`)
	a, paths := f.members[0], []string{"/month", "/sliding", "/bucket"}
	awaitAlone := func() {
		f.Await("a serves alone", func() bool {
			k := a.Status().Keys
			return k != nil && k.Minority && k.Live == 1 && k.State == "serving"
		})
	}
	// With one of three members down, each of the other two holds a copy of every count. So
	// whichever of those two survives has the counts of all keys.
	f.members[2].Kill()
	f.Await("a has given c up", func() bool { return a.Status().Keys.Live == 2 })
	for _, path := range paths {
		f.send(path, "k", 40, a, f.members[1])
	}
	f.Stop(time.Minute, f.members[1])
	f.Stop(time.Minute, a) // a's next process will not know that b has left
	a.Start(fleet.Options{Disk: true})
	awaitAlone()
	for _, want := range []int{20, 0} {
		for _, path := range paths {
			got, last := f.send(path, "k", 30, a)
			if wait, _ := strconv.Atoi(last.Get("Retry-After")); got != want || wait < 1 || wait > 5 {
				t.Errorf("%s: %d were admitted, want %d; then Retry-After is %d", path, got, want, wait)
			}
		}
		f.Stop(time.Minute, a)
		a.Start(fleet.Options{Disk: true})
		awaitAlone()
	}
	f.Start(fleet.Options{Disk: true}, "b", "c")
	f.awaitCounting(f.members...)
	for _, path := range paths {
		if _, last := f.send(path, "k", 1, a); remaining(last) != 39 {
			t.Errorf("%s: with all nodes back, the key is told %s, want 39 left", path, last.Get("RateLimit"))
		}
	}
}

func TestAnOldDiskCountsNothingTwiceAfterManyRestarts(t *testing.T) {
	beginNow(t, func(t *testing.T) {
		const keys, limit = 12, 400
		f := threeCounters(t, proxyToBackend+fmt.Sprintf("key_limits: [{name: month, per: {header: X-Key}, limit: %d/month}]\n", limit))
		sent, counts, old := 0, filepath.Join(f.members[2].DataDir, "keys", "counts"), []byte(nil)
		sendAll := func(requests int) {
			for key := range keys {
				f.send("/", fmt.Sprint(key), requests, f.Running()...)
			}
			sent += requests
		}
		for i := range 9 {
			n := f.members[i%3]
			n.Stop(time.Minute)
			sendAll(6)
			old, _ = os.ReadFile(counts)
			n.Start(fleet.Options{Disk: true})
			f.awaitCounting(f.members...)
			sendAll(6)
		}
		_ = rig.Sleep(t.Context(), 62*time.Second) // after a minute without membership changes, owners may take over shards
		sendAll(1)
		f.members[2].Stop(time.Minute)
		if err := os.WriteFile(counts, old, 0o600); err != nil || len(old) == 0 {
			t.Fatalf("cannot put %d bytes of old counts back: %v", len(old), err)
		}
		f.members[2].Start(fleet.Options{Disk: true})
		f.awaitCounting(f.members...)
		for key := range keys {
			if _, last := f.send("/", fmt.Sprint(key), 1, f.members[0]); limit-remaining(last) != sent+1 {
				t.Errorf("key %d has sent %d requests, and shows %d", key, sent+1, limit-remaining(last))
			}
		}
	})
}

func TestCallsFarAboveTheirEstimatesStopAtALimitInDollars(t *testing.T) {
	t.Parallel()
	// A call is estimated at a tenth of a cent, and costs $1.
	f := threeCounters(t, `budgets: [{name: calls, limit: 30000/s}, {name: tokens, limit: 1000M tokens/min}]
prices: {models: {m: {input: 0, output: 1000}}}
key_limits: [{name: spend, per: {header: X-Key}, limit: $5/month}]
listeners: [{name: door, listen: "$LISTENER", backends: [{url: "$BACKEND"}], budget: calls, charges: [{budget: tokens, measure: llm-tokens}]}]
`)
	f.AwaitShared(f.members...)
	for team := range 16 {
		key, spent := fmt.Sprint("team", team), 0
		for call := range 9 {
			n := f.members[call%3]
			admitted, _ := f.send("/v1/chat/completions", key, 1, n)
			spent += admitted
			// The actual cost is charged just after the response ends.
			f.Await("the call is paid", func() bool {
				shown, err := n.Admin.ShowKey(t.Context(), api.KeyRequest{Name: "spend", Key: key})
				return err == nil && shown.Amounts[0].Left <= int64(max(0, 5-spent))*1_000_000
			})
		}
		if spent != 5 {
			t.Errorf("%s has spent $%d of $5", key, spent)
		}
	}
}

func TestACanaryRaisesNoKeyLimitButLowersOneAtOnce(t *testing.T) {
	t.Parallel()
	const limits = "key_limits: [{name: month, per: {header: X-Key}, limit: %d/month, keys: {%s}}]\n"
	f := threeCounters(t, proxyToBackend+fmt.Sprintf(limits, 10, "abuser: blocked"))
	a, canary := f.members[0], f.members[1]
	expect := func(when string, want map[string]int) {
		for key, want := range want {
			if got, _ := f.send("/", key, 30, canary); got != want {
				t.Errorf("%s, %d requests of %s were admitted, want %d", when, got, key, want)
			}
		}
	}
	a.MustRun("apply", "-f", f.File(fmt.Sprintf(limits, 25, "modest: 4/month")), "--canary", canary.Name, "--trial", "20m")
	f.Await("the canary has the change", func() bool { return strings.Contains(canary.MustRun("key", "show", "month", "modest"), "4/month") })
	expect("during the trial", map[string]int{"usual": 10, "abuser": 0, "modest": 4})
	if shown := canary.Status().Keys.Limits[0].Default; shown != "10/month" {
		t.Errorf("during the trial, the status shows %s", shown)
	}
	canary.Stop(time.Minute)
	canary.Start(fleet.Options{Disk: true})
	f.Await("the canary counts again", func() bool { k := canary.Status().Keys; return k != nil && k.State == "serving" && k.Live == 3 })
	expect("after a restart of the canary", map[string]int{"usual": 0, "abuser": 0})

	a.MustRun("change", "promote")
	f.Await("the canary has the higher limit", func() bool { return canary.Status().Keys.Limits[0].Default == "25/month" })
	expect("after the change", map[string]int{"usual": 15, "abuser": 25, "modest": 0})
}
