//go:build linux && incidents

package incidents

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

// site is a cluster with the files of subak init, in front of an origin that counts its requests. The limit
// is 50/s, of which ams has 15, sin has 5, and each other node has 10. No Prometheus runs.
type site struct {
	*cluster
	served atomic.Int64
}

func newSite(t *testing.T) *site {
	s := &site{cluster: newHosts(t)}
	address := s.hosts[monitor].V4.String() + ":9000"
	s.files.Serve(t, address, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { s.served.Add(1) }))

	var nodes []string
	for _, h := range s.hosts[:monitor] {
		nodes = append(nodes, h.Name+"="+h.V4.String())
	}
	s.write("token", token) // run names this file, although these nodes need no token
	s.files.Init(t, "--nodes", strings.Join(nodes, ","), "--weights", "3,2,2,2,1",
		"--limit", "50/s", "--each", "100k/month", "--backend", "http://"+address)
	s.bootstrap()
	return s
}

// edit replaces a text in the file that all nodes share.
func (s *site) edit(from, to string) {
	s.t.Helper()
	text := s.files.Read(s.t, "subak.yaml")
	if !strings.Contains(text, from) {
		s.t.Fatalf("the file lacks %q:\n%s", from, text)
	}
	s.write("subak.yaml", strings.Replace(text, from, to, 1))
}

func (s *site) reload(nodes ...int) {
	for _, node := range nodes {
		s.must(s.nodes[node].Signal(syscall.SIGHUP))
	}
}

// restart restarts the nodes one by one, and waits until each is ready.
func (s *site) restart(nodes ...int) {
	s.t.Helper()
	for _, node := range nodes {
		s.nodes[node].Stop(time.Minute)
		s.start(node)
		s.awaitStatus(node, "ready     yes")
	}
}

func (s *site) limit(node int, name, amount string) { s.t.Log(s.run(node, "limit", name, amount)) }

// killAndForget keeps the manual's condition that the node has been stopped for a minute.
func (s *site) killAndForget(node, at int) {
	s.nodes[node].Kill()
	time.Sleep(time.Minute)
	s.t.Log(s.run(at, "forget", s.hosts[node].Name))
}

// expectAtOrigin offers each of the nodes 25 requests/s, and checks the rate at the origin once their
// buckets are empty.
func (s *site) expectAtOrigin(want float64, nodes ...int) {
	s.t.Helper()
	stop := fleet.Pace(s.t, float64(25*len(nodes)), 64, func(turn int) {
		fleet.Get(s.web, fmt.Sprintf("http://%s:8080/", s.hosts[nodes[turn%len(nodes)]].V4), http.Header{"X-Api-Key": {"customer"}})
	})
	defer stop()
	s.expectCounted(want, &s.served)
}

func (s *site) expectNoReloadProblem(node int) {
	s.t.Helper()
	var status api.Status
	err := json.NewDecoder(strings.NewReader(s.run(node, "status", "--json"))).Decode(&status)
	if err != nil || len(status.Reload.Problems)+len(status.Reload.NeedRestart) > 0 {
		s.t.Errorf("the reload is not complete:\n%s", s.run(node, "status"))
	}
}
