//go:build linux && frontends

package frontends

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/admin/scaffold"
	"github.com/subak-io/subak/testbed/fleet"
)

// A joining node knows all that is not secret. Its ports are not those of subak init, so it can run beside a node.
const (
	joinerAdmin = "127.0.0.1:17947"
	joinerFile  = `cluster: {name: subak, data_dir: %[1]s}
node: {name: %[1]s}
nodes: [{name: n1}, {name: %[1]s}]
gossip: {listen: "%[2]s:17946", seeds: [%[3]s], key_file: %[1]s.keys}
admin: {listen: "` + joinerAdmin + `"}
budgets: [{name: api, limit: 1000/s}]
`
)

// joiner is a node that tries to join the cluster at every open port.
type joiner struct {
	name, key string
	at        *machine
	variables []string
	seeds     []string
}

func onlyTheKeyJoins(t *testing.T, p *premises) {
	// The gossip port of a single node is on loopback, where only a local user can try it.
	from := p.outside
	if p.layout.machines < 2 {
		from = p.machine
	}
	var seeds []string
	for _, at := range p.portsFor(t, from == p.outside) {
		seeds = append(seeds, at.String())
	}
	otherKey := p.outside.MustRun(t, "subak", "keygen")
	plaintext := []string{"SUBAK_INSECURE_GOSSIP=send"}
	strangers := []joiner{{"with-another-key", otherKey, from, nil, seeds}, {"in-plaintext", otherKey, from, plaintext, seeds}}
	if credential := p.proxyCredential(t); credential != nil {
		var tunnels []string
		for _, seed := range seeds {
			tunnels = append(tunnels, p.tunnel(t, seed, credential))
		}
		strangers = append(strangers, joiner{"with-a-proxys-certificate", otherKey, from, plaintext, tunnels})
	}
	for _, j := range strangers {
		if p.admits(t, j) {
			t.Errorf("a node joined %s", j.name)
		}
	}
	if !p.admits(t, joiner{"with-the-key", p.Read(t, scaffold.KeyFile), from, nil, seeds}) {
		t.Error("control: a node with the key did not join")
	}
}

// admits runs a node until the cluster lists it, or it has failed at each of its seeds.
func (p *premises) admits(t *testing.T, j joiner) bool {
	ip := j.at.host.V4.String()
	if j.at == p.machine {
		ip = "127.0.0.1"
	}
	var seeds []string
	for _, seed := range j.seeds {
		seeds = append(seeds, strconv.Quote(seed))
	}
	j.at.Write(t, j.name+".keys", j.key)
	file := j.at.Write(t, j.name+".yaml", fmt.Sprintf(joinerFile, j.name, ip, strings.Join(seeds, ", ")))
	node := j.at.Start(t, append(j.variables, "subak", "run", "-c", file)...)
	defer fleet.KillGroup(node)

	listed := func() bool { return strings.Contains(p.admin(t, "/v1/status"), `"name":"`+j.name+`"`) }
	must(t, node.Await(t.Context(), "an attempt at each seed", paced(func() bool {
		_, metrics := j.at.call(http.MethodGet, joinerAdmin+"/metrics", http.Header{}, "")
		const attempts = "budget_gossip_rejoin_attempts_total"
		if sumOf(metrics, attempts, `result="ok"`) > 0 {
			return listed()
		}
		return sumOf(metrics, attempts, `result="failed"`) >= float64(len(seeds))
	})))
	return listed()
}

// tunnel returns an address of the stranger's machine whose connections go on to a port, inside TLS.
func (p *premises) tunnel(t *testing.T, to string, config *tls.Config) string {
	listener, err := p.outside.host.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	carry := func(near net.Conn) {
		defer near.Close()
		conn, err := p.outside.host.DialContext(t.Context(), "tcp", to)
		if err != nil {
			return
		}
		far := tls.Client(conn, config)
		go func() {
			defer far.Close()
			_, _ = io.Copy(far, near) // the joining node reports a failure
		}()
		_, _ = io.Copy(near, far)
	}
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			go carry(near)
		}
	}()
	return listener.Addr().String()
}
