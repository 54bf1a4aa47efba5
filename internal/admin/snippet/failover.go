package snippet

import (
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/authority"
	"github.com/subak-io/subak/internal/base/failover"
)

// While its node does not respond, a proxy asks other nodes at their gossip ports, over mutual TLS. Only
// Envoy can mix such connections with a plain one. The other proxies therefore send those requests to a
// relay: a listener of their own on loopback, which has the certificate.

const (
	// relayPort is that of a relay. One that has a port for each node continues with the next ones. They lie
	// below the ports of gossip and admin, from which subak init counts upwards for the nodes of one machine.
	relayPort = 7930
	// nodesMax bounds how long a proxy tries one silent node after another.
	nodesMax = 4
)

// Cluster is what a proxy needs to ask other nodes. Its zero value stands for a single node.
type Cluster struct {
	// Nodes are gossip addresses, as HOST:PORT, in the order in which to try them.
	Nodes []string
	Key   []byte // the newest gossip key
	Dir   string // for the proxy's credential
}

// others is the template data for asking other nodes.
type others struct {
	Nodes []otherNode // empty if there are none
	// Relay is the address of the proxy's relay, which also exists without Nodes if it repeats checks.
	Relay                  netip.AddrPort
	Credential, ServerName string // the file with the certificate, its key and the authority; the nodes' name
	// KeyQuery ends the query of each check or poll, so that the proxy's node notices old files.
	KeyQuery string
}

type otherNode struct {
	Number int // from 1
	Host   string
	Port   string
	Relay  netip.AddrPort // leads only to this node
}

// Address returns HOST:PORT.
func (n otherNode) Address() string { return net.JoinHostPort(n.Host, n.Port) }

// ReadyPath is where a proxy checks the health of another node.
func (others) ReadyPath() string { return failover.ReadyPath }

// HasNames reports whether an address needs DNS.
func (o others) HasNames() bool {
	return slices.ContainsFunc(o.Nodes, func(n otherNode) bool { return net.ParseIP(n.Host) == nil })
}

// others issues the credential of a frontend. port is where the proxy reaches its own node.
func (w *writer) others(name string, port uint16) (o others, err error) {
	o.Relay = netip.AddrPortFrom(relayAddress(w.proxy, port), relayPort)
	if len(w.Cluster.Nodes) == 0 {
		return o, nil
	}
	for i, address := range w.Cluster.Nodes[:min(len(w.Cluster.Nodes), nodesMax)] {
		n := otherNode{Number: i + 1, Relay: netip.AddrPortFrom(o.Relay.Addr(), relayPort+uint16(i)+1)}
		if n.Host, n.Port, err = net.SplitHostPort(address); err != nil {
			return o, fmt.Errorf("gossip.seeds: %w", err)
		}
		o.Nodes = append(o.Nodes, n)
	}
	a := authority.Of(w.Cluster.Key)
	// With the key's ID in the name, a proxy never has the snippet of one key and the credential of another.
	o.Credential = filepath.Join(w.Cluster.Dir, "subak-proxy-"+name+"-"+a.ID()+".pem")
	if strings.ContainsAny(o.Credential, "\"'\\${}\n") {
		return o, fmt.Errorf("the path %q would change the meaning of %s's file; name another directory with --credentials", o.Credential, w.proxy)
	}
	o.ServerName, o.KeyQuery = a.ServerName(), failover.KeyParameter+a.ID()
	c := a.Proxy(name)
	w.credential = File{o.Credential, string(slices.Concat(authority.CertificatePEM(c.Leaf), authority.CertificatePEM(a.Root()), authority.KeyPEM(c)))}
	return o, nil
}

// relayAddress differs between proxies and between their nodes' ports, so that several relays can run on one
// machine. Only Linux has more loopback addresses than one by default.
func relayAddress(proxy string, nodePort uint16) netip.Addr {
	if runtime.GOOS != "linux" {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	return netip.AddrFrom4([4]byte{127, byte(80 + slices.Index(Proxies(), proxy)), byte(nodePort >> 8), byte(nodePort)})
}
