package config

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/subak-io/subak/internal/base/yamlfile"
)

// Bounds on the settings.
const (
	maxNodes  = 10_000
	minTick   = 20 * time.Millisecond
	maxTick   = 5 * time.Second
	maxTerm   = 60 * time.Second
	minGuard  = 20 * time.Millisecond // twice the 10 ms resolution of kernel clocks
	maxWeight = 1_000_000_000
	keyBytes  = 32 // AES-256
	nameBytes = 63

	nameLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"
)

// checker validates a decoded configuration, including constraints across fields.
type checker struct {
	*yamlfile.Report
	c    *Config
	self bool // node.name is required
}

// frontendChecker validates listeners and Envoy services. It runs after the budgets are validated.
type frontendChecker struct{ *checker }

// between reports a value outside a range.
func between[T int | int64 | time.Duration | Percent](r *yamlfile.Report, path string, value, least, most T, fix string) {
	if value >= least && value <= most {
		return
	}
	top := fmt.Sprint(most)
	if kind := reflect.TypeFor[T](); kind.PkgPath() == "" && most >= 1_000_000 { // a plain integer, not a duration or percentage
		top = humanize.Comma(int64(most))
	}
	r.Fault(path, fmt.Sprintf("%v is not between %v and %s", value, least, top), fix)
}

func check(r *yamlfile.Report, c *Config, self bool) {
	k := &checker{r, c, self}
	k.cluster()
	k.calendar()
	k.nodes()
	k.membership()
	k.ownMembership()
	k.node()
	k.drain()
	k.accessLog()
	k.gossip()
	k.protocol()
	k.admin()
	k.usage()
	k.budgets()
	k.keyTuning()
	keyChecker{k}.limits()
	frontendChecker{k}.listeners()
	frontendChecker{k}.envoys()
	frontendChecker{k}.limitAPI()
	k.ports()
	k.prices()
	if r.OK() {
		k.specs()
	}
	if k.limitsAreValid() {
		k.dollars()
		k.warnCalendar()
		k.lint((*linter).node, (*linter).budgets, (*linter).adapting, (*linter).listeners, (*linter).envoys, (*linter).tenantWiring,
			(*linter).unmeasuredUnits, (*linter).keyLimits, (*linter).keyLimitsAtFrontends, (*linter).clearances)
	}
	if r.OK() {
		k.warn()
	}
}

// besideLimits matches the fields that do not say which limits a request meets.
var besideLimits = regexp.MustCompile(`^(gossip|admin)\b|\.(trusted_peers|trusted_hops|listen|auth|each)$|\.(tls|ratelimit\.http)\b`)

// limitsAreValid reports whether the limits can be compared with the frontends. Errors in other fields do not
// prevent that, so that one run names all the edits that a file needs.
func (k *checker) limitsAreValid() bool {
	return every(k.Faults(), func(f Fault) bool {
		isValidURL := strings.HasSuffix(f.Field, ".url") && strings.Contains(f.What, "without TLS")
		return isValidURL || besideLimits.MatchString(f.Field)
	})
}

// specs runs the allocator's and the frontends' own validation, so that their errors get a line
// number too.
func (k *checker) specs() {
	refuse := func(path string, err error) {
		if err != nil {
			k.Fault(path, err.Error(), "change what it names")
		}
	}
	for i, spec := range k.c.Specs() {
		refuse(fmt.Sprintf("budgets[%d]", i), spec.Validate())
	}
	for i := range k.c.Listeners {
		g, err := k.c.Listeners[i].Gate()
		refuse(fmt.Sprintf("listeners[%d]", i), errors.Join(err, g.Validate()))
	}
	for i := range k.c.Envoy {
		e := k.c.Envoy[i].Service()
		refuse(fmt.Sprintf("envoy[%d]", i), e.Validate())
	}
}

// name validates the syntax of a name, and reports whether it is valid.
func (k *checker) name(path, name string) bool {
	what := ""
	switch {
	case name == "":
		k.Fault(path, "is missing", "write a name of letters, digits, dots, dashes and underscores")
		return false
	case len(name) > nameBytes:
		what = fmt.Sprintf("is longer than %d bytes", nameBytes)
	case strings.ContainsAny(name[:1], "._-") || strings.Trim(name, nameLetters) != "":
		what = fmt.Sprintf("%q has characters that are not allowed in a name", name)
	}
	if what != "" {
		k.Fault(path, what, "use letters from a to z, digits, dots, dashes and underscores, a letter or digit first")
	}
	return what == ""
}

// unique validates the names in a list, and reports duplicates.
func (k *checker) unique(list string, n int, name func(i int) string) {
	first := map[string]int{}
	for i := range n {
		at, who := fmt.Sprintf("%s[%d].name", list, i), name(i)
		if j, again := first[who]; again {
			k.Fault(at, fmt.Sprintf("%q is the name of %s[%d] too (line %d)", who, list, j, k.Place(fmt.Sprintf("%s[%d].name", list, j)).Line), "give each its own name")
		} else if k.name(at, who) {
			first[who] = i
		}
	}
}

func (k *checker) cluster() {
	k.name("cluster.name", k.c.Cluster.Name)
	if k.Bad("nodes") || len(k.c.Nodes) == 0 || k.c.Nodes.Auto() {
		return
	}
	switch single := k.c.Cluster.Single; {
	case len(k.c.Nodes) == 1 && !single:
		k.Fault("nodes", "lists one node only", "list the others, or say cluster.single: true to let one node spend the whole budget")
	case len(k.c.Nodes) > 1 && single:
		k.Fault("cluster.single", fmt.Sprintf("is true, but nodes lists %d nodes", len(k.c.Nodes)), "remove it, or all nodes but one")
	}
}

func (k *checker) nodes() {
	nodes := k.c.Nodes
	switch {
	case nodes.Auto():
		return
	case len(nodes) == 0 && k.c.Cluster.Name == "" && k.c.Node.Name != "":
		k.Fault("nodes", "lists no node", fmt.Sprintf("if this is one node's own file, give the file of all nodes before it, as in -c subak.yaml -c %s.yaml; "+
			"otherwise list every node as {name: ...}", k.c.Node.Name))
	case len(nodes) == 0:
		k.Fault("nodes", "lists no node", "list every node of the cluster as {name: ..., weight: ...}")
	case len(nodes) > maxNodes:
		k.Fault("nodes", fmt.Sprintf("lists more than %d nodes", maxNodes), "list fewer")
		return
	}
	k.unique("nodes", len(nodes), func(i int) string { return nodes[i].Name })
	for i := range nodes {
		between(k.Report, fmt.Sprintf("nodes[%d].weight", i), nodes[i].Weight, 1, maxWeight, "write a whole number from 1; remove a node that should get nothing")
	}
}

// namesOf lists the names of the nodes, budgets or classes.
func namesOf[T interface{ name() string }](list []T) []string {
	names := make([]string, len(list))
	for i := range list {
		names[i] = list[i].name()
	}
	return names
}

func (n Node) name() string   { return n.Name }
func (b Budget) name() string { return b.Name }
func (c Class) name() string  { return c.Name }

func (k *checker) node() {
	name := k.c.Node.Name
	switch {
	case name == "" && k.self:
		k.Fault("node.name", "is missing", "say which of nodes this process is: --node NAME, SUBAK_NODE=NAME or node.name in the file")
	case name != "" && k.c.Nodes.Auto():
		k.name("node.name", name)
	case beyondReplicas(name, k.c.Nodes):
		k.Fault("node.name", fmt.Sprintf("there is no node %q", name), "add it to nodes; with the Helm chart, set replicas in the values instead of using kubectl scale")
	case name != "" && len(k.c.Nodes) > 0:
		k.known("node.name", "node", name, namesOf(k.c.Nodes))
	}
}

// known reports an error unless name is one of names. what is the kind of name, such as "budget".
func (k *checker) known(path, what, name string, names []string) bool {
	if name != "" && slices.Contains(names, name) {
		return true
	}
	if what == "budget" && len(k.c.Budgets) == 0 && k.Given("key_limits") {
		k.Fault(path, "must name a budget, but this file has no budgets",
			"add one under budgets, or remove what needs it; key limits have their own match, and a rule without a budget can have allow: true, or backends, wait and tenant")
	} else if name == "" {
		k.Fault(path, "is missing", yamlfile.Suggestion("", names))
	} else {
		k.Fault(path, fmt.Sprintf("there is no %s %q", what, name), yamlfile.Suggestion(name, names))
	}
	return false
}

func (k *checker) gossip() {
	g := &k.c.Gossip
	if alone := k.c.Cluster.Single && len(g.Seeds) == 0; alone && g.Advertise == "" && !k.Given("gossip.listen") {
		g.Listen = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), g.Listen.Port())
	}
	if g.Advertise != "" {
		k.hostPort("gossip.advertise", g.Advertise)
	}
	for i, s := range g.Seeds {
		k.hostPort(fmt.Sprintf("gossip.seeds[%d]", i), s)
	}
	if len(g.Seeds) == 0 && (len(k.c.Nodes) > 1 || k.c.Nodes.Auto()) {
		k.Fault("gossip.seeds", "are missing: a node without seeds cannot rejoin after a partition", "list host:port of two or three nodes")
	}
	if len(g.Keys) > 0 && g.KeyFile != "" {
		k.Fault("gossip.key_file", "is given together with keys", "keep one of the two")
	}
	for i, key := range g.Keys {
		if _, err := decodeKey(key); err != nil {
			k.Fault(fmt.Sprintf("gossip.keys[%d]", i), err.Error(), "write the output of subak keygen")
		}
	}
	between(k.Report, "gossip.tick", g.Tick, minTick, maxTick, "write 200ms")
	if k.Bad("gossip.tick") {
		return
	}
	if g.Term < 4*g.Tick {
		k.Fault("gossip.term", fmt.Sprintf("%v is less than 4 ticks of %v: a few lost packets would end every loan", g.Term, g.Tick), fmt.Sprintf("write at least %v; 3s is usual", 4*g.Tick))
	} else if g.Term > maxTerm {
		k.Fault("gossip.term", fmt.Sprintf("%v is more than %v", g.Term, maxTerm), "write 3s")
	}
}

// hostPort validates a host:port address, where the host is a name or an IP address.
func (k *checker) hostPort(path, s string) {
	host, port, err := net.SplitHostPort(s)
	n, bad := strconv.ParseUint(port, 10, 16)
	switch {
	case err != nil && !strings.Contains(s, ":") && s != "":
		k.Fault(path, fmt.Sprintf("%q has no port", s), fmt.Sprintf("write %s:7946", s))
	case err != nil || host == "" || bad != nil || n == 0:
		k.Fault(path, fmt.Sprintf("%q is not host:port", s), "write a name or IP and a port, such as ams.example:7946 or [2001:db8::1]:7946")
	}
}

// decodeKey decodes one gossip key. The error never contains the key.
func decodeKey(text string) ([]byte, error) {
	key, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, fmt.Errorf("is not base64 text")
	}
	if len(key) != keyBytes {
		return nil, fmt.Errorf("has %d bytes where AES-256 needs %d", len(key), keyBytes)
	}
	return key, nil
}

func (k *checker) protocol() {
	p, g := &k.c.Protocol, &k.c.Gossip
	between(k.Report, "protocol.drift", p.Drift, 0, Whole/10, "write 0.1%")
	least := minEps(p.Drift)
	switch {
	case k.Bad("protocol.drift"):
	case p.Eps < least:
		k.Fault("protocol.eps", fmt.Sprintf("%v is too small for clocks that drift by %v: lender and borrower could use a loan at the same time", p.Eps, p.Drift), fmt.Sprintf("write at least %v", least))
	case p.Eps > Whole/2:
		k.Fault("protocol.eps", fmt.Sprintf("%v is above 50%%", p.Eps), "write 1%")
	}
	termOK := !k.Bad("gossip.term") && !k.Bad("gossip.tick")
	switch {
	case p.Guard < minGuard:
		k.Fault("protocol.guard", fmt.Sprintf("%v does not cover the 10ms resolution of clocks and a late timer", p.Guard), fmt.Sprintf("write at least %v; 25ms is usual", minGuard))
	case termOK && p.Guard > g.Term/4:
		k.Fault("protocol.guard", fmt.Sprintf("%v is more than a quarter of the term %v", p.Guard, g.Term), "write 25ms")
	}
	if termOK && p.Live != 0 && p.Live < 3*g.Tick {
		k.Fault("protocol.live", fmt.Sprintf("%v is less than 3 ticks of %v", p.Live, g.Tick), fmt.Sprintf("remove it (it is then the term, %v) or write at least %v", g.Term, 3*g.Tick))
	}
}

// minEps returns the smallest eps with 1+eps >= (1+drift)/(1-drift), rounded up.
func minEps(drift Percent) Percent {
	rest := int64(Whole - drift)
	return Percent((2*int64(drift)*int64(Whole) + rest - 1) / rest)
}

func (k *checker) admin() {
	a := &k.c.Admin
	if !a.Listen.Loopback() && a.TokenFile == "" {
		k.Fault("admin.listen", fmt.Sprintf("%s is open to the network without a token", a.Listen), "set admin.token_file, or listen on 127.0.0.1:7947 or unix:/run/subak.sock")
	}
	if a.ReadTokenFile != "" && a.TokenFile == "" {
		k.Fault("admin.read_token_file", "has no effect: without admin.token_file, no token is checked", "set admin.token_file too")
	}
	if a.KeysTokenFile != "" && a.TokenFile == "" {
		k.Fault("admin.keys_token_file", "has no effect: without admin.token_file, no token is checked", "set admin.token_file too")
	}
	for i, host := range a.Hosts {
		if host == "" || strings.ContainsAny(host, ":/*, ") {
			k.Fault(fmt.Sprintf("admin.hosts[%d]", i), fmt.Sprintf("%q is not a host name", host), "write each name in full, without scheme, port or path: subak.example.com")
		}
	}
}

// ports reports two servers that listen on the same address.
func (k *checker) ports() {
	first := map[string]string{}
	claim := func(path, address string) {
		if address == "" || strings.HasSuffix(address, ":0") {
			return
		}
		if other, taken := first[address]; taken {
			k.Fault(path, fmt.Sprintf("%s is the address of %s too", address, other), "give each its own port")
			return
		}
		first[address] = path
	}
	claim("gossip.listen", k.c.Gossip.Listen.String())
	claim("admin.listen", k.c.Admin.Listen.Address)
	if a := k.c.LimitAPI; a != nil {
		claim("limit_api.listen", a.Listen.Address)
	}
	for i := range k.c.Listeners {
		if a := k.c.Listeners[i].Listen; a.IsValid() {
			claim(fmt.Sprintf("listeners[%d].listen", i), a.String())
		}
	}
	for i := range k.c.Envoy {
		claim(fmt.Sprintf("envoy[%d].listen", i), k.c.Envoy[i].Listen.Address)
		if r := k.c.Envoy[i].RateLimit; r != nil && r.HTTP != nil {
			claim(fmt.Sprintf("envoy[%d].ratelimit.http", i), r.HTTP.Address)
		}
	}
}
