package frontends

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/peers/bare"
)

// defence is a server with its settings against a flood. Each reserves 60 % of the domain's cap for
// visitors who have logged in. nginx and HAProxy only test whether a cookie is present, and do not
// lend one class's rate to the other. docs/internals/benchmarks.md gives the reasons for their
// settings.
type defence struct {
	contender
	holds  bool // it leaves the flood's excess requests unanswered, instead of refusing them
	pauses bool // it slows a connection down only after a burst of refusals
}

// tarpitTime is longer than a batch, which is the best case for HAProxy.
const tarpitTime = 30 * time.Second

func (f *floodTrial) node() defence {
	return defence{contender: contender{"subak run", f.startEdgeNode}, pauses: true}
}

// startEdgeNode runs the file that subak init --job edge writes, and adds only TLS.
func (f *floodTrial) startEdgeNode(ctx context.Context, r *harness) (server, error) {
	pemFile, err1 := f.prepare(ctx, r)
	ports, err2 := rig.FreePorts(host, 3)
	_, err3 := r.rig.Write("domains.csv", fmt.Sprintf("%s,%d/s\n", domain, f.perSecond))
	if err := cmp.Or(err1, err2, err3); err != nil {
		return server{}, err
	}
	scaffold := exec.CommandContext(ctx, r.bench.Node, "init", "--job", "edge", "--yes", "--backend", r.backend,
		"--listen", ports[0], "--admin-listen", ports[1], "--gossip-listen", ports[2])
	scaffold.Dir, scaffold.Env = r.rig.Dir, rig.CleanEnv()
	if out, err := scaffold.CombinedOutput(); err != nil {
		return server{}, fmt.Errorf("subak init: %w\n%s", err, out)
	}
	n, err := r.rig.Node("subak", ports[1], timeout) // its file is subak.yaml
	if err != nil {
		return server{}, err
	}
	text, err := os.ReadFile(n.File)
	before, after, found := strings.Cut(string(text), "\n    backends:")
	if !found {
		return server{}, cmp.Or(err, errors.New("subak init wrote no listener with backends"))
	}
	if err := n.Configure(before + "\n" + nodeTLS(pemFile) + "    backends:" + after); err != nil {
		return server{}, err
	}
	return r.launchNode(ctx, n, ports[0])
}

func (f *floodTrial) reserves() (cleared, uncleared int) {
	return f.perSecond * 60 / 100, f.perSecond * 40 / 100
}

func (f *floodTrial) nginxRefusing() defence {
	_, uncleared := f.reserves()
	return defence{contender: f.nginx("nginx, refusing", fmt.Sprintf("burst=%d nodelay", uncleared))}
}

// nginxQueueing has room for all requests that the flood has in flight. The flood then waits, and
// sends only as fast as it is served.
func (f *floodTrial) nginxQueueing() defence {
	_, uncleared := f.reserves()
	return defence{contender: f.nginx("nginx, queueing", fmt.Sprintf("burst=100000 delay=%d", uncleared)), holds: true}
}

// nginx takes the parameters of limit_req for uncleared requests. A zone skips requests whose key
// is empty.
func (f *floodTrial) nginx(name, excess string) contender {
	p := nginx
	p.main = strings.Replace(p.main, "events {}", "events { worker_connections 8192; multi_accept on; }", 1)
	cleared, uncleared := f.reserves()
	return contender{name, f.other(p, func(pemFile string) string {
		return fmt.Sprintf(`map $cookie_%[1]s $cleared { "" ""; default $host; }
map $cookie_%[1]s $uncleared { "" $host; default ""; }
limit_req_zone $cleared zone=cleared:1m rate=%[2]dr/s;
limit_req_zone $uncleared zone=uncleared:1m rate=%[3]dr/s;
limit_req_status 429;
limit_req_log_level info;
server {
    listen SITE backlog=4096%[4]s;
    location / { limit_req zone=cleared burst=%[2]d nodelay; limit_req zone=uncleared %[5]s; %[6]s }
}`, bare.VisitorCookie, cleared, uncleared, nginxTLS(pemFile), excess, nginxForward)
	}).start}
}

func (f *floodTrial) haproxyRefusing() defence {
	return defence{contender: f.haproxy("haproxy, refusing", "deny")}
}

func (f *floodTrial) haproxyTarpit() defence {
	return defence{contender: f.haproxy("haproxy, tarpit", "tarpit"), holds: true}
}

// haproxy takes the action for uncleared requests beyond their rate. It counts only admitted
// requests, because with http_req_rate a flood would keep its whole class refused.
func (f *floodTrial) haproxy(name, excess string) contender {
	p := haproxy
	p.main = strings.Replace(p.main, "maxconn 500", "maxconn 4000", 1)
	cleared, uncleared := f.reserves()
	return contender{name, f.other(p, func(pemFile string) string {
		return fmt.Sprintf(`defaults
    mode http
    timeout connect 3s
    timeout client 50s
    timeout server 50s
    timeout tarpit %d
listen web
    bind SITE%s
    stick-table type string size 10 expire 1m store gpc0,gpc0_rate(1s)
    acl cleared req.cook(%s) -m found
    http-request track-sc0 str(cleared) if cleared
    http-request track-sc0 str(uncleared) if !cleared
    http-request deny deny_status 429 if cleared { sc0_gpc0_rate ge %d }
    http-request %s deny_status 429 if !cleared { sc0_gpc0_rate ge %d }
    http-request sc-inc-gpc0(0)
    http-reuse always
    server origin BACKEND
`, tarpitTime.Milliseconds(), haproxyTLS(pemFile), bare.VisitorCookie, cleared, excess, uncleared)
	}).start}
}
