//go:build slow

package nodes

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/subak-io/subak/internal/admin/snippet"
)

// envoyClient calls one node's rate limit service as an Envoy with the generated configuration does.
type envoyClient struct {
	t       *testing.T
	service rlsv3.RateLimitServiceClient
	timeout time.Duration
}

func envoyAddress(machine int) string { return fmt.Sprintf("127.0.0.%d:83", 1+machine) }

// withEnvoys runs three idle nodes with the given round-trip time between them. Paths under /high
// have the class that reserves 60 % of 100/s. field is added to the frontend.
func withEnvoys(t *testing.T, roundTrip time.Duration, field string, test func([]envoyClient)) {
	t.Parallel()
	withAPICluster(t, listedRoster, func(c apiCluster) {
		c.net.Change(func() { c.net.delay = roundTrip / 2 })
		defer c.Stop(c.plan.All()) // a killed node leaves its gRPC workers running
		var envoys []envoyClient
		for machine := range 3 {
			c.Start(machine, "cluster: {name: test, state: new}\ngossip: {profile: wan}\n"+c.roster+fmt.Sprintf(`budgets:
  - {name: origin, limit: 100/s, classes: [{name: high, reserve: 60%%}, {name: low, reserve: 40%%}]}
envoy:
  - name: envoys
    listen: %q
    default: {budget: origin, class: low}
    domains: [{name: edge, budget: origin, class: low, rules: [{match: {path: "/high*"}, class: high}]}]
    %s
`, envoyAddress(machine), field))
			dial := func(ctx context.Context, address string) (net.Conn, error) { return c.net.Dial(ctx, "tcp", address) }
			conn, err := grpc.NewClient("passthrough:"+envoyAddress(machine), grpc.WithContextDialer(dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
			c.check(err)
			defer conn.Close()
			envoys = append(envoys, envoyClient{c.t, rlsv3.NewRateLimitServiceClient(conn), c.generatedTimeout(machine)})
		}
		time.Sleep(20 * time.Second)
		test(envoys)
	})
}

func (c apiCluster) generatedTimeout(machine int) time.Duration {
	generated, err := snippet.Write("envoy", c.processes[machine].file, snippet.Options{})
	c.check(err)
	timeout, err := time.ParseDuration(regexp.MustCompile(` timeout: (\S+)`).FindStringSubmatch(generated.Text)[1])
	c.check(err)
	return timeout
}

// admits fails the test if the call times out, because Envoy would then let the request pass.
func (e envoyClient) admits(path string) bool {
	ctx, cancel := context.WithTimeout(e.t.Context(), e.timeout)
	defer cancel()
	res, err := e.service.ShouldRateLimit(ctx, &rlsv3.RateLimitRequest{
		Domain:      "edge",
		Descriptors: []*commonv3.RateLimitDescriptor{{Entries: []*commonv3.RateLimitDescriptor_Entry{{Key: "path", Value: path}}}},
	})
	if err != nil {
		e.t.Error(err)
	}
	return res.GetOverallCode() == rlsv3.RateLimitResponse_OK
}

// flood sends 200 requests a second in the low class until the returned function is called.
func (e envoyClient) flood() (stop func()) {
	var calls sync.WaitGroup
	var stopped atomic.Bool
	calls.Go(func() {
		for tick := time.Tick(5 * time.Millisecond); !stopped.Load(); <-tick {
			calls.Go(func() { e.admits("/low") })
		}
	})
	return func() {
		stopped.Store(true)
		calls.Wait()
	}
}

func TestAClientThatPausesAfterARefusalGetsItsReserveThroughEnvoy(t *testing.T) {
	for _, roundTrip := range []time.Duration{0, 100 * time.Millisecond, 300 * time.Millisecond} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			withEnvoys(t, roundTrip, "", func(envoys []envoyClient) {
				defer envoys[1].flood()()
				time.Sleep(10 * time.Second)
				const span = 30 * time.Second
				served := 0
				for end, tick := time.Now().Add(span), time.Tick(time.Second/30); time.Now().Before(end); <-tick {
					if envoys[0].admits("/high") {
						served++
					} else {
						time.Sleep(time.Second)
					}
				}
				rate := float64(served) / span.Seconds()
				t.Logf("the client got %.1f/s of 30/s", rate)
				if rate < 29 {
					t.Error("want at least 29/s")
				}
			})
		})
	}
}

func TestABurstThroughEnvoyGetsTheTokensOfDistantNodes(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "edge.yaml"), []byte("domain: edge\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, field := range map[string]string{"budgets": "", "with ratelimit": fmt.Sprintf("ratelimit: {dir: %q}", dir)} {
		t.Run(name, func(t *testing.T) {
			withEnvoys(t, 300*time.Millisecond, field, func(envoys []envoyClient) {
				if served, took := burst(50, func() bool { return envoys[0].admits("/high") }); served != 50 {
					t.Errorf("%d of 50 were served in %s", served, took)
				}
			})
		})
	}
}
