//go:build clients

package clients

import (
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

func TestCurrentClientsBatchAndWait(t *testing.T) {
	t.Parallel()
	n := startNode(t, `listen: "$LISTENER"`)
	// A proxy in front of the node may forward only the routes of single calls.
	routes := http.NewServeMux()
	routes.Handle("/v1/batch", http.NotFoundHandler())
	routes.Handle("/", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: n.Listener}))
	env := []string{"NODES=" + n.Listener, "UNBATCHED=" + fleet.Origin(t, routes.ServeHTTP)}
	eachSuite(t, "batch", func(t *testing.T, command []string) { check(t, run(t, env, command...)) })
}

// Each program makes 100 calls for each of 20 keys at once, and signals its node at the first answer.
func TestCurrentInvoicesAreExactAfterAPauseOrRestartInABatch(t *testing.T) {
	t.Parallel()
	for runtime, file := range map[string]string{"node": "node/interrupt.mjs", "python3": "python/interrupt.py"} {
		t.Run(runtime, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t)
			first := c.nodes[0]
			var keys []string
			for _, signal := range []string{"SIGSTOP", "SIGTERM"} {
				env := []string{"NODES=" + c.addresses, fmt.Sprint("NODE_PID=", first.Process().PID()), "SIGNAL=" + signal}
				check(t, run(t, env, runtime, file))
				if signal == "SIGSTOP" {
					check(t, first.Process().Signal(syscall.SIGCONT))
					c.fleet.AwaitReady(first)
				}
				for i := range 20 {
					keys = append(keys, fmt.Sprint(signal, i))
				}
			}
			first.Wait()
			c.fleet.AwaitReady(first.Start(fleet.Options{Disk: true}))

			invoices := first.MustRun("key", "usage", "billed", c.fleet.File(strings.Join(keys, "\n")))
			if strings.Count(invoices, ",100,requests,100,") != len(keys) {
				t.Errorf("want 100 calls for each key, got:\n%s", invoices)
			}
		})
	}
}

// The timings are only logged. With FULL=1, they are those of the manual.
func TestCurrentClientsBurstBesideRedis(t *testing.T) {
	t.Parallel()
	address, redis := startProcess(t, nil, redisCommand()...)
	compare := func(nodes ...*fleet.Node) {
		var pids []string
		for _, n := range nodes {
			pids = append(pids, fmt.Sprint(n.Process().PID()))
		}
		env := []string{"REDIS=redis://" + address, fmt.Sprint("REDIS_PID=", redis.PID()), "NODES=" + nodes[0].Listener, "NODE_PIDS=" + strings.Join(pids, ",")}
		check(t, run(t, append(env, "FULL="+os.Getenv("FULL")), "node", "node/compare.mjs"))
	}
	compare(startNode(t, `listen: "$LISTENER"`))
	if os.Getenv("FULL") != "" {
		compare(startCluster(t).nodes...)
	}
}
