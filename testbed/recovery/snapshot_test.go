//go:build recovery

package recovery

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

const (
	backedUpKeys, backedUpLimit, backedUpAllowance = 12, 10, 40
	backedUpTeamKey                                = "sk-search-0123456789abcdef"
)

// backedUp is a cluster of three nodes with disks and every kind of persisted state. Each such
// cluster has its own gossip key.
type backedUp struct {
	*fleet.Fleet
	t       *testing.T
	nodes   []*fleet.Node
	gateway string // address of node a's second listener
	client  *http.Client
}

// foundBackedUp bootstraps a cluster whose billing month begins on a day far from today. A model
// call costs one cent.
func foundBackedUp(t *testing.T, auto bool, firstDay int) *backedUp {
	model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"choices": [], "usage": {"prompt_tokens": 5, "completion_tokens": 1000, "total_tokens": 1005}}`)
	}))
	t.Cleanup(model.Close)
	b := &backedUp{Fleet: fleet.New(t, ""), t: t, client: &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{}}}
	t.Cleanup(b.client.CloseIdleConnections)
	roster, flags := "[{name: a}, {name: b}, {name: c}]", []string{"--bootstrap"}
	if auto {
		roster, flags = "auto", append(flags, "--founder", "a")
	}
	b.nodes = []*fleet.Node{b.Node("a"), b.Node("b"), b.Node("c")}
	teams := b.File("search " + backedUpTeamKey + "\n")
	for _, n := range b.nodes {
		gateway := b.FreeAddress()
		if n.Name == "a" {
			b.gateway = gateway
		}
		b.Config = fmt.Sprintf(`
cluster: {first_day: %d}
node: {key_wait: 1s}
nodes: %s
budgets:
  - {name: origin, limit: 30000/s, tenants: {named: [{name: trial, allowances: [%d/month]}]}}
  - {name: tokens, limit: 1G tokens/s}
prices: {models: {lark: {input: 0, output: 10}}}
key_limits:
  - {name: plain, match: {path: /plain}, per: {header: X-Key}, limit: %[4]d/month}
  - {name: strict, match: {path: /strict}, per: {header: X-Key}, limit: %[4]d/month, strict: true}
  - {name: spend, match: {path: /v1/chat/completions}, per: {tenant: true}, limit: $5/month}
listeners:
  - {name: door, listen: "$LISTENER", backends: [{url: %[5]q}], trusted_peers: [127.0.0.0/8], tenant: {header: X-Tenant}, budget: origin}
  - {name: gateway, listen: %[6]q, auth: {key_file: %[7]q}, backends: [{url: %[5]q}], budget: origin, charges: [{budget: tokens, measure: llm-tokens}]}
`, firstDay, roster, backedUpAllowance, backedUpLimit, model.URL, gateway, teams)
		n.Start(fleet.Options{Disk: true, Flags: flags})
	}
	b.awaitCounting()
	return b
}

func (b *backedUp) awaitCounting() {
	(&keyFleet{Fleet: b.Fleet, t: b.t}).awaitCounting(b.nodes...)
}

// ask sends a request to the node selected by turn, and reports whether it was admitted.
func (b *backedUp) ask(turn int, path, header, value string) bool {
	return fleet.Get(b.client, "http://"+b.nodes[turn%len(b.nodes)].Listener+path, http.Header{header: {value}}) == http.StatusOK
}

func (b *backedUp) admit(times int, path, header, value string) {
	b.t.Helper()
	for turn := range times {
		b.Await(value+" is admitted at "+path, func() bool { return b.ask(turn, path, header, value) })
	}
}

func (b *backedUp) callModel() bool {
	r, _ := http.NewRequest(http.MethodPost, "http://"+b.gateway+"/v1/chat/completions", strings.NewReader(`{"model": "lark", "max_tokens": 1000, "messages": []}`))
	r.Header = http.Header{"Authorization": {"Bearer " + backedUpTeamKey}, "Content-Type": {"application/json"}}
	answer, err := b.client.Do(r)
	if err != nil {
		return false
	}
	defer answer.Body.Close()
	_, err = io.Copy(io.Discard, answer.Body)
	return err == nil && answer.StatusCode == http.StatusOK
}

// left returns the state of each key as operators see it: the remaining units, or "blocked".
func (b *backedUp) left() map[string]string {
	left := map[string]string{}
	show := func(turn int, limit, key string) {
		k, err := b.nodes[turn%len(b.nodes)].Admin.ShowKey(b.t.Context(), api.KeyRequest{Name: limit, Key: key})
		left[limit+" "+key] = k.Limit
		if err != nil {
			left[limit+" "+key] = err.Error()
		} else if len(k.Amounts) > 0 && k.Limit != "blocked" {
			left[limit+" "+key] = fmt.Sprint(k.Amounts[0].Left)
		}
	}
	for i := range backedUpKeys {
		show(i, "plain", fmt.Sprint("k", i))
		show(i, "strict", fmt.Sprint("k", i))
	}
	show(1, "plain", "abuser")
	show(2, "spend", "search")
	return left
}

func (b *backedUp) awaitLeft(when string, want map[string]string) {
	b.t.Helper()
	var got map[string]string
	defer func() {
		if !maps.Equal(got, want) {
			b.t.Logf("got  %v\nwant %v", got, want)
		}
	}()
	b.Await("the keys are as expected "+when, func() bool { got = b.left(); return maps.Equal(got, want) })
}

// runJSON runs a command that must succeed, and decodes the JSON that follows any progress output.
func runJSON[T any](t *testing.T, n *fleet.Node, args ...string) (value T) {
	t.Helper()
	out := n.MustRun(append(args, "--json")...)
	if err := json.Unmarshal([]byte(out[max(0, strings.Index(out, "{")):]), &value); err != nil {
		t.Fatalf("%v in %s", err, out)
	}
	return value
}

// useEveryKind creates every kind of persisted state, and returns the key states that
// [backedUp.left] should then report.
func (b *backedUp) useEveryKind() map[string]string {
	want := map[string]string{"plain abuser": "blocked", "spend search": "4930000"}
	for i := range backedUpKeys {
		for _, limit := range []string{"plain", "strict"} {
			b.admit(1+i%3, "/"+limit, "X-Key", fmt.Sprint("k", i))
			want[fmt.Sprint(limit, " k", i)] = fmt.Sprint(backedUpLimit - 1 - i%3)
		}
	}
	for range 7 {
		b.Await("the model answers", b.callModel)
	}
	b.admit(backedUpAllowance/2, "/", "X-Tenant", "trial")
	b.nodes[1].MustRun("key", "block", "plain", "abuser")
	b.awaitLeft("before the save", want)
	return want
}

func (b *backedUp) saveUnderLoad(path string) {
	var load sync.WaitGroup
	var saved atomic.Bool
	defer load.Wait()
	defer saved.Store(true)
	load.Go(func() {
		for i := 0; !saved.Load(); i++ {
			b.ask(i, []string{"/plain", "/strict"}[i%2], "X-Key", fmt.Sprint("load", i))
		}
	})
	s := runJSON[api.Snapshot](b.t, b.nodes[2], "snapshot", "save", path)
	if stat, err := os.Stat(path); err != nil || stat.Mode() != 0o600 || !s.Complete || len(s.Nodes) != 3 {
		b.t.Fatalf("saved %+v as %v, %v", s, stat, err)
	}
}

func (b *backedUp) openLosses() (kinds string) {
	for _, loss := range runJSON[api.Losses](b.t, b.nodes[0], "loss", "list").Losses {
		if loss.State == api.LossOpen {
			kinds += loss.Kind + " "
		}
	}
	return kinds
}

func TestASnapshotBringsEverythingBackOnceAfterATotalLoss(t *testing.T) {
	t.Parallel()
	for name, auto := range map[string]bool{"listed": false, "auto": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			firstDay, path := (time.Now().UTC().Day()+13)%28+1, filepath.Join(t.TempDir(), "backup.snap")
			lost := foundBackedUp(t, auto, firstDay)
			want := lost.useEveryKind()
			lost.saveUnderLoad(path)
			if r := runJSON[api.Restored](t, lost.nodes[0], "snapshot", "restore", path); r.Losses != nil || lost.openLosses() != "" {
				t.Errorf("a restore into the living cluster reports %v and %s", r.Losses, lost.openLosses())
			}
			lost.awaitLeft("after a restore into the living cluster", want)
			for _, n := range lost.nodes {
				n.Kill()
				n.LoseDisk()
			}

			b := foundBackedUp(t, auto, firstDay)
			b.refusesBadFiles(path)
			for turn, n := range b.nodes[:2] {
				if r := runJSON[api.Restored](t, n, "snapshot", "restore", path); len(r.Nodes) != 3 || len(r.Losses) == 0 {
					t.Errorf("restored %+v", r)
				}
				b.awaitLeft("after a restore at "+n.Name, want)
				if open := b.openLosses(); turn == 0 && !(strings.Contains(open, "key-counts") && strings.Contains(open, "overrides")) || turn == 1 && open != "" {
					t.Errorf("after restore %d, the open losses are %q", turn+1, open)
				}
				if turn == 0 {
					b.nodes[0].MustRun("loss", "accept", "--all")
				}
			}
			b.enforcesWhatWasRestored()
		})
	}
}

func (b *backedUp) refusesBadFiles(path string) {
	file, err := os.ReadFile(path)
	if err != nil {
		b.t.Fatal(err)
	}
	a, before := b.nodes[0], b.left()
	for cause, bad := range map[string]string{"truncated": string(file[:len(file)-1]), "damaged": string(file[:len(file)-1]) + string([]byte{^file[len(file)-1]}), "not a snapshot": b.Config} {
		if out, code := a.Run("snapshot", "restore", b.File(bad)); code != 1 || !strings.Contains(out, cause) {
			b.t.Errorf("exit code %d, want 1 and %q: %s", code, cause, out)
		}
		if _, err := a.Admin.RestoreSnapshot(b.t.Context(), strings.NewReader(bad), int64(len(bad)), ""); !strings.Contains(fmt.Sprint(err), cause) {
			b.t.Errorf("the route says %v, want %q", err, cause)
		}
	}
	if after := b.left(); !maps.Equal(before, after) || b.openLosses() != "" {
		b.t.Errorf("refused files have changed the cluster: %v, %s", after, b.openLosses())
	}
}

func (b *backedUp) enforcesWhatWasRestored() {
	for _, path := range []string{"/plain", "/strict"} {
		b.admit(backedUpLimit-3, path, "X-Key", "k2")
	}
	for turn := range b.nodes {
		if b.ask(turn, "/plain", "X-Key", "abuser") || b.ask(turn, "/plain", "X-Key", "k2") || b.ask(turn, "/strict", "X-Key", "k2") {
			b.t.Errorf("%s admits a blocked or a spent key", b.nodes[turn].Name)
		}
	}
	if bill := runJSON[api.Usage](b.t, b.nodes[1], "usage", "--month"); bill.USD != "0.07" || bill.Complete {
		b.t.Errorf("the bill is %+v, want 7 cents and a gap", bill)
	}
	admitted := backedUpAllowance / 2
	for turn := range 100 {
		if b.ask(turn, "/", "X-Tenant", "trial") {
			admitted++
		}
		_ = rig.Sleep(b.t.Context(), 20*time.Millisecond) // nodes acquire an allowance in increments
	}
	if admitted > backedUpAllowance {
		b.t.Errorf("the tenant got %d of its allowance of %d", admitted, backedUpAllowance)
	}
}

func TestASaveNamesAbsentNodesAndKeepsTheLastCompleteFile(t *testing.T) {
	t.Parallel()
	b, path := foundBackedUp(t, false, (time.Now().UTC().Day()+13)%28+1), filepath.Join(t.TempDir(), "backup.snap")
	b.useEveryKind()
	a := b.nodes[0]
	complete := runJSON[api.Snapshot](t, a, "snapshot", "save", path)
	b.nodes[1].Kill()
	b.nodes[2].Kill()
	if out, code := a.Run("snapshot", "save", path); code != 1 || !strings.Contains(out, "only at b, c") || !strings.Contains(out, path+".incomplete") {
		t.Errorf("exit code %d: %s", code, out)
	}
	if out, code := a.Run("snapshot", "restore", path); code != 1 || !strings.Contains(out, "b: it does not answer") || !strings.Contains(out, "c: it does not answer") {
		t.Errorf("exit code %d: %s", code, out)
	}
	a.Kill()
	if _, code := a.Run("snapshot", "save", path); code != 3 {
		t.Errorf("exit code %d without a node", code)
	}
	if out, code := a.Run("snapshot", "inspect", path+".incomplete"); code != 1 || !strings.Contains(out, "only at b, c") {
		t.Errorf("exit code %d: %s", code, out)
	}
	files, _ := os.ReadDir(filepath.Dir(path))
	if kept := runJSON[api.Snapshot](t, a, "snapshot", "inspect", path); kept.Checksum != complete.Checksum || len(files) != 2 {
		t.Errorf("the file is %+v, among %v", kept, files)
	}
}
