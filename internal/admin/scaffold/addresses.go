package scaffold

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/subak-io/subak/internal/admin/snippet"
	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/config"
)

// maxLocalNodes is the maximum number of nodes on one machine. It is small because the user types
// one command per node.
const maxLocalNodes = 9

// node holds the name and the addresses of one node.
type node struct {
	name   string
	weight int // 0 for the default
	// host is the host name or IP address of the node's machine, or "" for the local machine.
	host                    string
	frontend, gossip, admin netip.AddrPort
}

// seed is the address at which peers reach the node.
func (n node) seed() string {
	if n.host == "" {
		return dial(n.gossip)
	}
	return net.JoinHostPort(n.host, strconv.Itoa(int(n.gossip.Port())))
}

// entry is the node's entry in the list of nodes.
func (n node) entry() string {
	if n.weight == 0 {
		return "{name: " + scalar(n.name) + "}"
	}
	return fmt.Sprintf("{name: %s, weight: %d}", scalar(n.name), n.weight)
}

// dial returns the address at which a local client reaches the listen address a.
func dial(a netip.AddrPort) string {
	return config.Endpoint{Network: "tcp", Address: a.String()}.Dial().Address
}

var hostName = regexp.MustCompile(`^[A-Za-z][\w.-]*$|^\d[\w.-]*[A-Za-z][\w.-]*$`)

// readNodes parses --nodes: a number of local nodes, or a list of HOST and NAME=HOST entries.
func readNodes(text string) (nodes []node, err error) {
	const fix = "write a number of nodes for this machine, such as 3, or list machines, such as ams=10.0.0.1,fra=10.0.0.2,sin=10.0.0.3"
	if count, err := strconv.Atoi(text); err == nil || text == "" {
		if count < 1 || count > maxLocalNodes {
			return nil, &AnswerError{Nodes, fmt.Sprintf("%q is not between 1 and %d", text, maxLocalNodes), fix}
		}
		for i := range count {
			nodes = append(nodes, node{name: fmt.Sprintf("n%d", i+1)})
		}
		return nodes, nil
	}
	if strings.EqualFold(text, "auto") {
		return nil, &AnswerError{Nodes, "auto says nothing about the first nodes", "give their number or their machines, and add --auto"}
	}
	for i, entry := range splitList(text) {
		name, host, named := strings.Cut(entry, "=")
		if !named {
			host = entry
		}
		ip, err := netip.ParseAddr(strings.Trim(host, "[]"))
		if err == nil {
			host = ip.String()
		}
		switch {
		case err != nil && !hostName.MatchString(host), ip.Zone() != "":
			return nil, &AnswerError{Nodes, quote(host) + " is not a host name or an IP address without a port", fix}
		case host == "localhost" || ip.IsLoopback() || ip.IsUnspecified():
			return nil, &AnswerError{Nodes, "other machines cannot reach " + host, fix}
		case slices.ContainsFunc(nodes, func(n node) bool { return n.host == host }):
			return nil, &AnswerError{Nodes, host + " is there twice", "list each machine once"}
		case !named && err == nil:
			name = fmt.Sprintf("n%d", i+1)
		}
		nodes = append(nodes, node{name: name, host: host})
	}
	if len(nodes) == 0 {
		return nil, &AnswerError{Nodes, quote(text) + " names no machine", fix}
	}
	return nodes, nil
}

func splitList(text string) []string {
	return strings.Fields(strings.NewReplacer(",", " ", ";", " ").Replace(text))
}

// readWeights parses --weights into nodes: a weight for each node in order, or NAME=WEIGHT for some.
func readWeights(text string, nodes []node) error {
	fix := fmt.Sprintf("write a whole number from 1 for each of the %d nodes, in their order, or name some, as in %s=3", len(nodes), nodes[0].name)
	entries, named := splitList(text), strings.Contains(text, "=")
	if !named && len(entries) > 0 && len(entries) != len(nodes) {
		return &AnswerError{Weights, quote(text) + " does not have one weight for each node", fix}
	}
	for i, entry := range entries {
		number := entry
		if named {
			var name string
			name, number, _ = strings.Cut(entry, "=")
			if i = slices.IndexFunc(nodes, func(n node) bool { return n.name == name }); i < 0 {
				return &AnswerError{Weights, "there is no node " + quote(name), fix}
			}
		}
		weight, err := strconv.Atoi(strings.TrimSuffix(number, "%"))
		if err != nil || weight < 1 {
			return &AnswerError{Weights, quote(entry) + " is not a weight", fix}
		}
		nodes[i].weight = weight
	}
	return nil
}

// ports allocates free ports on the local machine, each at most once.
type ports struct {
	free  func(netip.AddrPort) bool
	taken []uint16
}

// maxPortsTried bounds the search for a free port. If all attempts fail, the IP address is probably
// unusable, and the node reports that when it starts.
const maxPortsTried = 200

// next allocates the first free port, starting the search at the port of the address from.
func (p *ports) next(from netip.AddrPort) netip.AddrPort {
	var unused []netip.AddrPort
	for port := int(from.Port()); port <= math.MaxUint16 && len(unused) < maxPortsTried; port++ {
		if !slices.Contains(p.taken, uint16(port)) {
			unused = append(unused, netip.AddrPortFrom(from.Addr(), uint16(port)))
		}
	}
	if len(unused) > 0 {
		from = unused[max(0, slices.IndexFunc(unused, p.free))]
	}
	p.taken = append(p.taken, from.Port())
	return from
}

// choose sets address from the user's answer, which is IP:PORT or only a port.
func (p *ports) choose(address *netip.AddrPort, question, text string) error {
	if onlyPort.MatchString(text) {
		text = net.JoinHostPort(address.Addr().String(), strings.TrimPrefix(text, ":"))
	}
	a, err := yamlfile.ParseAddrPort(text)
	if wrong, ok := errors.AsType[*yamlfile.ValueError](err); ok {
		return &AnswerError{question, wrong.What, wrong.Fix}
	}
	switch {
	case a.Port() == 0 || a.Addr().Zone() != "":
		return &AnswerError{question, text + " is no address that a command can name", "write one such as " + address.String()}
	case slices.Contains(p.taken, a.Port()):
		return &AnswerError{question, fmt.Sprintf("port %d is that of your service, of your proxy's snippet, or of another flag", a.Port()), "choose another port"}
	}
	*address, p.taken = a, append(p.taken, a.Port())
	return nil
}

// assignAddresses gives every node its frontend, gossip and admin addresses. Nodes on the local
// machine get distinct free ports; nodes on separate machines all use the same ports.
func (p *plan) assignAddresses(free func(netip.AddrPort) bool) error {
	defaults, loopback := config.Default(), netip.AddrFrom4([4]byte{127, 0, 0, 1})
	frontend, gossip := netip.AddrPortFrom(loopback, p.job.port), defaults.Gossip.Listen
	if !p.local() {
		free = func(netip.AddrPort) bool { return true }
		if p.job.public {
			frontend = netip.AddrPortFrom(netip.IPv4Unspecified(), p.job.port)
		}
		if slices.ContainsFunc(p.nodes, func(n node) bool { return strings.Contains(n.host, ":") }) {
			gossip = netip.AddrPortFrom(netip.IPv6Unspecified(), gossip.Port())
		}
	}
	if p.local() || len(p.nodes) == 1 {
		gossip = netip.AddrPortFrom(loopback, gossip.Port())
	}
	first := &p.nodes[0]
	first.frontend = frontend
	first.gossip = gossip
	first.admin = netip.MustParseAddrPort(defaults.Admin.Listen.Address)
	// Reserve the ports of the backend and of the proxy's snippet, so that they are not assigned to a
	// node. They look free until those run.
	here := &ports{free, []uint16{p.servicePort(), snippet.OwnPort(p.proxy.name)}}
	var open []*netip.AddrPort
	for _, a := range []struct {
		question string
		address  *netip.AddrPort
	}{{Listen, &first.frontend}, {Admin, &first.admin}, {Gossip, &first.gossip}} {
		if p.answers.get(a.question) == "" {
			open = append(open, a.address)
		} else if err := here.choose(a.address, a.question, p.answers.get(a.question)); err != nil {
			return err
		}
	}
	for _, address := range open {
		*address = here.next(*address)
	}
	for i := 1; i < len(p.nodes); i++ {
		n := &p.nodes[i]
		n.frontend = first.frontend
		n.gossip = first.gossip
		n.admin = first.admin
		if p.local() {
			n.frontend = here.next(n.frontend)
			n.gossip = here.next(n.gossip)
			n.admin = here.next(n.admin)
		}
	}
	return nil
}

// callers returns the trusted_peers of an Envoy service or a limit API, or "" if it listens on loopback. Only the
// nodes' own machines are known to be the user's.
func (p *plan) callers() string {
	if p.nodes[0].frontend.Addr().IsLoopback() {
		return ""
	}
	networks := []string{quote("127.0.0.1/32")}
	for _, n := range p.nodes {
		if ip, err := netip.ParseAddr(n.host); err == nil {
			networks = append(networks, quote(netip.PrefixFrom(ip, ip.BitLen()).String()))
		}
	}
	return "[" + strings.Join(networks, ", ") + "]"
}

// servicePort is the port of a backend on the node's own machine, or 0.
func (p *plan) servicePort() uint16 {
	u, err := url.Parse(backendURL(p.answers.get(Backend)))
	if err != nil || !p.answers.Applies(Backend) {
		return 0
	}
	if ip, _ := netip.ParseAddr(u.Hostname()); u.Hostname() != "localhost" && !ip.IsLoopback() && !ip.IsUnspecified() {
		return 0
	}
	port, _ := strconv.ParseUint(u.Port(), 10, 16)
	return uint16(port)
}
