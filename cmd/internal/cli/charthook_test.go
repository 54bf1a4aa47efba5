package cli

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/base/memnet"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/api"
)

func TestChartHookCheckReportsAMissingReadToken(t *testing.T) {
	config := file(t, "cluster: {name: c, single: true}\nnodes: [{name: a}]\nbudgets: [{name: b, limit: 1/s}]\n"+
		"admin: {token_file: "+file(t, "0123456789abcdef")+"}")
	check := func(readToken string) result {
		return subak(t, append(emptyJob(), "SUBAK_ADMIN_READ_TOKEN_FILE="+readToken), "chart-hook", "check", config)
	}
	if got := check(filepath.Join(t.TempDir(), "missing")); got.code == 0 || !strings.Contains(got.err, "read-token") {
		t.Errorf("without the entry: got %+v", got)
	}
	if got := check(file(t, "a-token-that-only-reads")); got.code != 0 {
		t.Errorf("with the entry: got %+v", got)
	}
}

func TestTheShrinkHookChangesNothingInAScaleUpAndRejectsOneThatDoubles(t *testing.T) {
	joining := healthy()
	joining.Members = nil
	for _, c := range []struct {
		status api.Status
		nodes  string
		want   int
	}{
		{healthy(), "a b c", exitOK}, {healthy(), "a b c d e", exitOK}, {healthy(), "a b c d e f", exitRefused}, {joining, "a b c", exitOK},
	} {
		c.status.Members = append(c.status.Members, api.Member{Name: "unlisted"})
		address, asked := serve(t, func() api.Status { return c.status })
		values := file(t, "cluster: {name: c, data_dir: /data}\ngossip: {seeds: ['a:7946'], keys: [MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=]}\nbudgets: [{name: b, limit: 100/s}]\nnodes: [{name: "+strings.ReplaceAll(c.nodes, " ", "}, {name: ")+"}]")
		if got := subak(t, emptyJob(), "chart-hook", "shrink", values, "--admin", address, "--wait-max", "1ms"); got.code != c.want || len(*asked) != 1 {
			t.Errorf("to %s: got %+v after the requests %q", c.nodes, got, *asked)
		}
	}
}

const podFile = `cluster: {name: pods, state: %[1]s, data_dir: %[2]q}
gossip: {listen: "127.0.0.1:700%[3]d", seeds: ["127.0.0.1:7000", "127.0.0.1:7001", "127.0.0.1:7002"], profile: lan}
node: {name: n%[3]d}
admin: {listen: "127.0.0.1:900%[3]d"}
nodes: [{name: n0}, {name: n1}, {name: n2, weight: 2}]
budgets: [{name: api, limit: 400/s}]
listeners: [{name: edge, listen: "127.0.0.1:800%[3]d", check: {enabled: true, path: /v1/check}, default: {budget: api}}]
`

func TestAFailedShrinkHookLeavesAllPodsInTheCluster(t *testing.T) {
	for name, c := range map[string]shrinkCase{
		"the surplus pod is down":      {down: 2, since: 10 * time.Second},
		"the surplus pod dies":         {down: 2},
		"a remaining pod dies":         {down: 1},
		"the Job is terminated":        {down: 2, terminated: true},
		"the pod returns in good time": {down: 2, since: 10 * time.Second, returns: true},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, c.run) })
	}
}

type shrinkCase struct {
	down                int           // the pod that crashes
	since               time.Duration // before the hook
	terminated, returns bool          // during the hook
}

func (c shrinkCase) run(t *testing.T) {
	t.Cleanup(func() { time.Sleep(2 * time.Minute) }) // memberlist's last goroutines end only with their timeouts
	network, booted := memnet.New(1), time.Now().Add(-time.Hour)
	network.SetLinks(func(string, string) memnet.Link { return memnet.Link{Delay: time.Millisecond} })
	var pods []*virtualNode
	for i := range 3 {
		pods = append(pods, startVirtualNode(t, network, booted, fmt.Sprintf(podFile, "new", t.TempDir(), i)))
	}
	time.Sleep(5 * time.Second)
	dir := pods[c.down].kill()
	restart := func() {
		pods[c.down] = startVirtualNode(t, network, booted, fmt.Sprintf(podFile, "existing", dir, c.down))
	}
	time.Sleep(c.since)

	var out bytes.Buffer
	hook := (&program{out: &out, err: &out, dial: network.Dial}).newChangeRunner()
	hook.address, hook.timeout, hook.wait, hook.waitMax = "127.0.0.1:9000", 5*time.Second, true, 15*time.Second
	ctx, terminate := context.WithCancel(t.Context())
	defer terminate()
	result := make(chan error)
	go func() {
		result <- hook.shrinkRoster(ctx, nil, []config.Node{{Name: "n0", Weight: 1}, {Name: "n1", Weight: 1}})
	}()
	time.Sleep(time.Second)
	if c.terminated {
		terminate()
	}
	if c.returns {
		restart()
	}
	err := <-result
	if (err == nil) != c.returns {
		t.Fatalf("the hook returns %v, and prints:\n%s", err, &out)
	}
	t.Log(err)
	if c.since > 0 && !c.returns && strings.Contains(pods[0].pipe("", "change"), "subak apply") {
		t.Errorf("the hook has made a change, which would stay if it were killed:\n%s", pods[0].pipe("", "change"))
	}
	if !c.returns {
		restart()
	}
	time.Sleep(10 * time.Second)
	for i, pod := range pods {
		if serves, want := pod.call(""), i < 2 || !c.returns; serves != want {
			t.Errorf("n%d serves: %v, want %v\n%s", i, serves, want, pod.pipe("", "status"))
		}
	}
	if got := pods[0].pipe("", "apply", "--dry-run", "-f", file(t, "nodes: [{name: n0}, {name: n1}, {name: n2, weight: 2}]")); !c.returns && !strings.Contains(got, "nothing to change") {
		t.Errorf("the roster differs from the former one:\n%s", got)
	}
}

// emptyJob returns the environment of a Job whose pods have no optional volumes or variables.
func emptyJob() []string { return []string{"SUBAK_NODE=a", envChartJob + "={}"} }
