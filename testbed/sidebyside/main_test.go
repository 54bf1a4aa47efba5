//go:build sidebyside

package sidebyside

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

var (
	realBinary = flag.String("real", "", "the binary of envoyproxy/ratelimit")
	fileDirs   = flag.String("files", "", "directories with its files, at any depth, separated by commas")
	callCount  = flag.Int("calls", 100_000, "how many calls are compared")
	lanes      = flag.Int("lanes", 1, "how many domains are called at once; more for a busy machine")
	within     = flag.Duration("within", 10*time.Minute, "the time for the compared calls")
	seed       = flag.Uint64("seed", 1, "of the calls")
	phase      = flag.Duration("phase", 8*time.Second, "the length of each load")
	keyWait    = flag.Duration("key-wait", 0, "node.key_wait, if not the default. On a busy machine 1s keeps nodes from estimating")
)

func TestMain(m *testing.M) { fleet.Main(m) }

func TestSideBySide(t *testing.T) {
	if *realBinary == "" {
		t.Fatal("name the binary of envoyproxy/ratelimit: make suite NAME=sidebyside REAL=PATH FILES=DIR")
	}
	root := t.TempDir()
	files := gather(t, root+"/config", append(strings.FieldsFunc(*fileDirs, func(r rune) bool { return r == ',' }), "testdata"))
	theirs := startReal(t, root)
	config := fmt.Sprintf("envoy: [{name: e, listen: \"$LISTENER\", ratelimit: {dir: %q}}]", root+"/config")
	if *keyWait > 0 {
		config += fmt.Sprintf("\nnode: {key_wait: %v}", *keyWait)
	}
	ours, nodes := startOurs(t, 3, config)
	calls := files.calls(*seed, *callCount, refunds(t, theirs))
	t.Run("answers", func(t *testing.T) {
		compare(t, files.tree, calls, theirs, ours)
		for _, n := range nodes {
			t.Log(n.Name, decidedBy(n))
		}
	})
	t.Run("speed", func(t *testing.T) { race(t, calls, theirs, ours) })
	t.Run("kill", func(t *testing.T) { kill(t, calls, ours) })
}

// side is one of the two services under comparison.
type side struct {
	name      string
	clients   []rls.RateLimitServiceClient
	processes []*rig.Process
}

// patience is the call timeout. It is far above a gateway's timeout, so that slow calls are
// measured instead of canceled.
const patience = 5 * time.Second

// ask sends call number i to one of the service's instances, chosen round-robin.
func (s *side) ask(ctx context.Context, i int, r *rls.RateLimitRequest) (*rls.RateLimitResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return s.clients[i%len(s.clients)].ShouldRateLimit(ctx, r)
}

func (s *side) dial(t *testing.T, address string) {
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(t, err)
	t.Cleanup(func() { conn.Close() })
	s.clients = append(s.clients, rls.NewRateLimitServiceClient(conn))
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startReal starts Redis and envoyproxy/ratelimit, configured with the files in root/config.
func startReal(t *testing.T, root string) *side {
	m, s := fleet.NewMachine(t, "theirs", nil), &side{name: "ratelimit and Redis"}
	free := []string{fleet.FreeAddress(t), fleet.FreeAddress(t), fleet.FreeAddress(t), fleet.FreeAddress(t)}
	port := func(i int) string { return strings.TrimPrefix(free[i], "127.0.0.1:") }
	redis := m.StartServer(t, free[0], "redis-server", "--bind", "127.0.0.1", "--port", port(0), "--save", "")
	service := m.StartServer(t, free[1],
		"REDIS_SOCKET_TYPE=tcp", "REDIS_URL="+free[0], "USE_STATSD=false", "DISABLE_STATS=true",
		"GRPC_HOST=127.0.0.1", "GRPC_PORT="+port(1), "HOST=127.0.0.1", "PORT="+port(2), "DEBUG_HOST=127.0.0.1", "DEBUG_PORT="+port(3),
		"RUNTIME_ROOT="+root, "RUNTIME_WATCH_ROOT=false", *realBinary)
	s.processes = []*rig.Process{redis, service}
	s.dial(t, free[1])
	_, err := s.ask(t.Context(), 0, single("features", "staff", "x", 1))
	check(t, err)
	return s
}

// startOurs starts Subak nodes and waits until they share their counts.
func startOurs(t *testing.T, count int, config string) (*side, []*fleet.Node) {
	names := []string{"a", "b", "c"}[:count]
	f := fleet.New(t, fmt.Sprintf("cluster: {single: %v}\nnodes: [{name: %s}]\n%s\n", count == 1, strings.Join(names, "}, {name: "), config))
	s, nodes := &side{name: "Subak"}, f.Start(fleet.Options{Flags: []string{"--bootstrap"}}, names...)
	f.AwaitCounting(nodes...)
	for _, n := range nodes {
		s.dial(t, n.Listener)
		s.processes = append(s.processes, n.Process())
	}
	return s, nodes
}

// decidedBy returns the node's metrics on how it made its decisions. Decisions made without the
// key's owner may be inexact.
func decidedBy(n *fleet.Node) (ways []string) {
	for line := range strings.Lines(string(n.Metrics())) {
		if strings.HasPrefix(line, "budget_key_decisions_total") || strings.HasPrefix(line, "budget_key_unanswered_total") {
			ways = append(ways, strings.TrimSpace(strings.TrimPrefix(line, "budget_key_")))
		}
	}
	return ways
}

// refunds reports whether a service supports is_negative_hits. Older builds count such refunds as
// hits.
func refunds(t *testing.T, s *side) bool {
	r := single("features", "campaign", "probe", 5)
	_, err := s.ask(t.Context(), 0, r)
	check(t, err)
	r.Descriptors[0].IsNegativeHits = true
	res, err := s.ask(t.Context(), 0, r)
	check(t, err)
	st := res.GetStatuses()[0]
	knows := st.GetLimitRemaining() == st.GetCurrentLimit().GetRequestsPerUnit()
	if !knows {
		t.Log("REFUNDS ARE NOT COMPARED: this build of ratelimit counts is_negative_hits as hits")
	}
	return knows
}
