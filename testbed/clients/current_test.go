//go:build clients

package clients

// The tests whose names start with TestCurrent do not run with the clients of the last release.

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

// loadTimeout returns the clients' timeout. FULL=1 selects the default, which needs an idle machine: a
// node that gets no CPU for a second has failed.
func loadTimeout() time.Duration {
	if os.Getenv("FULL") != "" {
		return time.Second
	}
	return 30 * time.Second
}

// loadSettings returns the sizes of bursts, and the clients' timeout in seconds.
func loadSettings() []string {
	timeout := fmt.Sprint("TIMEOUT=", loadTimeout().Seconds())
	if os.Getenv("FULL") != "" {
		return []string{"BURSTS=100,1000,10000", timeout}
	}
	return []string{"BURSTS=100,1000", timeout}
}

func withDescriptors(limit int, command ...string) []string {
	return append([]string{"sh", "-c", fmt.Sprintf(`ulimit -n %d && exec "$@"`, limit), "sh"}, command...)
}

func TestCurrentClientsFailOpenOnlyWhileTheNodesAreDown(t *testing.T) {
	t.Parallel()
	redis := startRedis(t)
	eachSuite(t, "load", func(t *testing.T, command []string) {
		n := startNode(t, `listen: "$LISTENER"`)
		env := append(loadSettings(), "REDIS="+redis, "NODES="+n.Listener, "NODE_PID="+strconv.Itoa(n.Process().PID()))
		check(t, run(t, env, withDescriptors(400, command...)...))
	})
}

func TestCurrentStoresHandleUnusualKeysTokensAndBlocks(t *testing.T) {
	t.Parallel()
	n := startNode(t, `listen: "$LISTENER"`)
	// An operator can block keys only of a name that has been called.
	response, err := http.Post("http://"+n.Listener+"/v1/limit", "application/json", strings.NewReader(`{"name": "ported", "key": "k", "limit": "5/min"}`))
	check(t, err)
	check(t, response.Body.Close())
	for _, form := range []string{"%s", "LIMITS:LIMITER/%s/5/1/hour"} {
		n.MustRun("key", "block", "ported", fmt.Sprintf(form, "for-a-day"), "--for", "24h")
		n.MustRun("key", "block", "ported", fmt.Sprintf(form, "for-ever"))
	}

	r := fleet.Rig(t)
	tokens := "/2+Zq1c/8kT0uV5wXy7AbCdEfGh+jKlMnOpQrStUv/4=\n" + n.MustRun("keygen")
	tokenFile, err := r.Write("tokens", tokens)
	check(t, err)
	socket := filepath.Join(r.Dir, "limit@a.sock")
	guarded := startNode(t, fmt.Sprintf(`listen: "$LISTENER", token_file: %q`, tokenFile))
	startNode(t, fmt.Sprintf(`listen: "unix:%s", token_file: %q`, socket, tokenFile))

	env := []string{"NODES=" + n.Listener, "REDIS=" + startRedis(t), "GUARDED=" + guarded.Listener, "SOCKET=" + socket, "TOKENS=" + tokens}
	eachSuite(t, "edges", func(t *testing.T, command []string) { check(t, run(t, env, command...)) })
}

func TestCurrentStoresCountSeparatelyOrSayThatTheyDoNot(t *testing.T) {
	t.Parallel()
	env := []string{"NODES=" + startNode(t, `listen: "$LISTENER"`).Listener}
	eachSuite(t, "sharing", func(t *testing.T, command []string) { check(t, run(t, env, command...)) })
}

// Both applications fail open, and have too few descriptors to open a connection for each request.
// Flask's own clients take all of its descriptors.
func TestCurrentApplicationsAdmitTheirLimitOfABurst(t *testing.T) {
	t.Parallel()
	n := startNode(t, `listen: "$LISTENER"`)
	for _, app := range []struct {
		name, runtime, file  string
		clients, descriptors int
	}{
		{"Express", "node", "node/open.mjs", 3000, 3100},
		{"Flask", "python3", "python/open.py", 700, 512},
	} {
		t.Run(app.name, func(t *testing.T) {
			env := append(loadSettings(), "NODES="+n.Listener)
			address, p := startProcess(t, env, withDescriptors(app.descriptors, app.runtime, installed(t, app.file))...)
			connections := connect(t, address, app.clients)
			check(t, p.Await(t.Context(), "accepted connections", func() bool {
				open, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.PID()))
				return len(open) >= min(app.clients, app.descriptors)
			}))
			want := map[int]int{http.StatusOK: 10, http.StatusTooManyRequests: app.clients - 10}
			began := time.Now()
			got := sendAtOnce(t, connections)
			// A call that has been queued for three timeouts gives up, and the application responds with 503.
			// Only Flask queues its calls, since the blocking client sends no batches.
			if gaveUp := got[http.StatusServiceUnavailable]; gaveUp > 0 && app.name == "Flask" && time.Since(began) > 3*loadTimeout() {
				t.Logf("%d calls gave up in the queue", gaveUp)
				want[http.StatusServiceUnavailable] = gaveUp
				want[http.StatusTooManyRequests] -= gaveUp
			}
			if !maps.Equal(got, want) {
				t.Errorf("got the statuses %v, want %v", got, want)
			}
		})
	}
}

func connect(t *testing.T, address string, clients int) []net.Conn {
	connections := make([]net.Conn, clients)
	for i := range connections {
		c, err := net.Dial("tcp", address)
		check(t, err)
		t.Cleanup(func() { c.Close() })
		check(t, c.SetDeadline(time.Now().Add(patience)))
		connections[i] = c
	}
	return connections
}

// sendAtOnce sends a request on each connection, and then counts the statuses.
func sendAtOnce(t *testing.T, connections []net.Conn) map[int]int {
	for _, c := range connections {
		_, err := io.WriteString(c, "GET / HTTP/1.1\r\nHost: app\r\n\r\n")
		check(t, err)
	}
	statuses := map[int]int{}
	for _, c := range connections {
		response, err := http.ReadResponse(bufio.NewReader(c), nil)
		check(t, err)
		check(t, response.Body.Close())
		statuses[response.StatusCode]++
	}
	return statuses
}
