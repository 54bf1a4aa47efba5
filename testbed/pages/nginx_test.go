//go:build pages

package pages

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

// guideFile is the forward-auth configuration that the nginx guide shows.
const guideFile = "../proxies/nginx.conf"

// Checks wait so briefly that about one page in twenty breaks at either site, often by one request. The run
// needs enough pages that the comparison does not depend on a single one of them.
func TestPagesArriveWholeBehindNginxWithForwardAuth(t *testing.T) {
	s := setup{nodes: 5, limit: 200, budget: twoClasses, listener: byPath, nginx: true, measured: 2 * time.Minute}
	cluster, single := s.start(t)
	got, one := offer(t, cluster, single, s.visitorsAndFlood(t))
	wantPagesAsAtOneNode(t, got, one)
	// The guide's file lets a request pass if the node does not respond in time. Pages must not owe
	// their requests to that.
	undecided, all := cluster.timeouts(t, "/first/"), got.Pages(nil).Requests
	t.Logf("nginx stopped waiting for the node for %d of the visitors' %d requests", undecided, all)
	if 100*undecided > (100-wholePercent)*all {
		t.Errorf("want at most %d %% of the requests to pass without a decision", 100-wholePercent)
	}
}

// startNginx starts nginx with the guide's file, of which only the addresses change. It returns the
// address on which nginx listens.
func (s *site) startNginx(t *testing.T, node, originURL string) string {
	t.Helper()
	path := program(t, "nginx", "/usr/sbin/nginx")
	ports, err := rig.FreePorts("127.0.0.1", 1)
	must(t, err)
	guide, err := os.ReadFile(guideFile)
	must(t, err)
	text := string(guide)
	for old, with := range map[string]string{"listen 80;": "listen " + ports[0] + ";", "127.0.0.1:8081 ": node + " ", "http://127.0.0.1:9000;": originURL + ";"} {
		if n := strings.Count(text, old); n != 1 {
			t.Fatalf("%s has %q %d times, want once", guideFile, old, n)
		}
		text = strings.Replace(text, old, with, 1)
	}
	name := fmt.Sprint("nginx", len(s.logs))
	prefix := filepath.Join(s.rig.Dir, name)
	file, err := s.rig.Write(name+".conf", fmt.Sprintf(nginxMain, prefix, text))
	must(t, err)
	p, err := s.rig.Start(rig.Launch{Name: name, Path: path, Args: []string{"-e", "stderr", "-p", s.rig.Dir, "-c", file}, LogFile: prefix + ".log"})
	must(t, err)
	must(t, p.Await(t.Context(), "its listener", func() bool {
		c, err := net.Dial("tcp", ports[0])
		return err == nil && c.Close() == nil
	}))
	s.logs = append(s.logs, prefix+".log")
	return ports[0]
}

// nginxMain runs nginx as one process. It takes the client's address from the load generator's header,
// because otherwise the visitors and the flood would all be one client.
const nginxMain = `
daemon off;
master_process off;
pid %[1]s.pid;
error_log stderr warn;
worker_rlimit_nofile 8192;
events { worker_connections 4096; }
http {
    access_log off;
    client_body_temp_path %[1]s-body;
    proxy_temp_path       %[1]s-proxy;
    fastcgi_temp_path     %[1]s-fastcgi;
    uwsgi_temp_path       %[1]s-uwsgi;
    scgi_temp_path        %[1]s-scgi;
    set_real_ip_from      127.0.0.1;
    real_ip_header        X-Forwarded-For;
%[2]s
}
`

// timeouts counts the requests for a path for which nginx stopped waiting for the node.
func (s *site) timeouts(t *testing.T, path string) (n int) {
	t.Helper()
	for _, file := range s.logs {
		log, err := os.ReadFile(file)
		must(t, err)
		for line := range strings.Lines(string(log)) {
			if strings.Contains(line, "upstream timed out") && strings.Contains(line, path) {
				n++
			}
		}
	}
	return n
}
