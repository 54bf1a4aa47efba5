//go:build recovery

package recovery

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

// dockerGrace is how long Docker waits between SIGTERM and SIGKILL.
const dockerGrace = 10 * time.Second

// slowOrigin holds requests for /slow until the test releases them.
type slowOrigin struct {
	*httptest.Server
	arrived, release chan struct{}
}

func newSlowOrigin(t *testing.T) *slowOrigin {
	o := &slowOrigin{arrived: make(chan struct{}), release: make(chan struct{})}
	o.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/slow" {
			return
		}
		o.arrived <- struct{}{}
		select {
		case <-o.release:
			w.Header().Set("X-Cost", "7")
		case <-r.Context().Done():
		}
	}))
	t.Cleanup(o.Close)
	return o
}

func (o *slowOrigin) config(budgetFields, listenerFields string) string {
	return fmt.Sprintf(`
nodes: auto
budgets: [{name: origin, limit: 30/s, %s}]
listeners: [{name: door, listen: "$LISTENER", backends: [{url: %q}], default: {budget: origin}, %s}]`, budgetFields, o.URL, listenerFields)
}

// hold starts a slow request through n. The returned channel delivers its status code, or 0 if the
// request is aborted.
func (o *slowOrigin) hold(f *fleet.Fleet, n *fleet.Node) <-chan int {
	var code chan int
	f.Await("a slow request is admitted", func() bool {
		code = make(chan int, 1)
		go func() {
			req, _ := http.NewRequest(http.MethodGet, "http://"+n.Listener+"/slow", nil)
			req.Header.Set("X-Tenant", "acme")
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				code <- 0
				return
			}
			_, _ = io.Copy(io.Discard, resp.Body)
			_ = resp.Body.Close()
			code <- resp.StatusCode
		}()
		select {
		case <-o.arrived:
			return true
		case <-code:
			return false
		}
	})
	return code
}

// foundCluster bootstraps a cluster with automatic membership. The first name is the founder.
func foundCluster(f *fleet.Fleet, disk bool, names ...string) []*fleet.Node {
	nodes := f.Start(fleet.Options{Disk: disk, Flags: []string{"--bootstrap", "--founder", names[0]}}, names...)
	f.AwaitShared(nodes...)
	return nodes
}

func TestAStopFirstDeployDoesNotWaitForSlowRequests(t *testing.T) {
	t.Parallel()
	origin := newSlowOrigin(t)
	f := fleet.New(t, origin.config("", ""))
	old := foundCluster(f, false, "a", "b", "c")
	origin.hold(f, old[0])
	origin.hold(f, old[1])
	load := f.Offer(fleet.Traffic{Rate: 60})
	if codes := f.Stop(dockerGrace, old[:2]...); codes[0] != 0 || codes[1] != 0 {
		t.Errorf("the nodes exit with %v", codes)
	}
	f.AwaitShared(append(f.Start(fleet.Options{}, "d", "e"), old[2])...)
	load.AwaitRate(27)
	load.CheckBound(30, 30+5)
}

func TestARequestOutlastsItsNodesMembership(t *testing.T) {
	t.Parallel()
	origin := newSlowOrigin(t)
	f := fleet.New(t, origin.config("", ""))
	nodes := foundCluster(f, false, "a", "b")
	answer := origin.hold(f, nodes[1])
	exit := make(chan int)
	go func() { exit <- nodes[1].Stop(dockerGrace) }()
	t.Logf("the other node has the whole limit after %v", f.AwaitShared(nodes[0]))
	if code := nodes[1].Check(nil); code != 0 {
		t.Errorf("a node without a share answers a new request with %d, so no client tries another", code)
	}
	close(origin.release)
	if answer, exit := <-answer, <-exit; answer != http.StatusOK || exit != 0 {
		t.Errorf("the request ends with %d, and the node with %d", answer, exit)
	}
}

func TestAStopFirstDeployOfAllNodesWithDisksFitsIntoTheGrace(t *testing.T) {
	t.Parallel()
	t.Run("auto", func(t *testing.T) { deployAllAtOnce(t, "nodes: auto", "--founder", "a") })
	t.Run("list", func(t *testing.T) { deployAllAtOnce(t, "nodes: [{name: a}, {name: b}, {name: c}]") })
}

func deployAllAtOnce(t *testing.T, roster string, flags ...string) {
	t.Parallel()
	origin := newSlowOrigin(t)
	config := origin.config("tenants: {fair: true}, allowances: [100000/month]", "trusted_peers: [127.0.0.0/8], tenant: {header: X-Tenant}")
	f := fleet.New(t, strings.Replace(config, "nodes: auto", roster, 1))
	nodes := f.Start(fleet.Options{Disk: true, Flags: append(flags, "--bootstrap")}, "a", "b", "c")
	f.AwaitShared(nodes...)
	for _, slow := range []*fleet.Node{nodes[0], nodes[2]} { // with nodes: auto, one stays a member and the others leave
		for _, n := range nodes {
			admitExactly(f, n, 5)
		}
		origin.hold(f, slow)
		start := time.Now()
		if codes := f.Stop(dockerGrace, nodes...); !slices.Equal(codes, []int{0, 0, 0}) {
			t.Errorf("with a slow request at %s, the nodes exit with %v", slow.Name, codes)
		}
		stopped := time.Since(start)
		f.Start(fleet.Options{Disk: true}, "a", "b", "c")
		t.Logf("stopped in %v, and served again %v after the start", stopped, f.AwaitShared(nodes...))
	}
	const admitted = 2 * (3*5 + 1)
	if bill := billOf(nodes[0]) + billOf(nodes[1]) + billOf(nodes[2]); bill != admitted {
		t.Errorf("the bill has %d of %d", bill, admitted)
	}
	for _, n := range nodes {
		awaitMetricOf(f, n, "budget_allowance_used", admitted)
	}
	load := f.Offer(fleet.Traffic{Rate: 60})
	load.AwaitRate(27)
	load.CheckBound(30, 30+5)
}
