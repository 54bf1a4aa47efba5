//go:build upgrade

package upgrade

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

// thisTree is the counterpart of a release for the code under test.
var thisTree = release{source: "../..", binary: present}

// shop is a cluster of binaries and of programs that embed a node. Its tests judge by the responses to
// requests. Limits are written as "api=40/s, key login=5/hour", where a key limit counts each user.
type shop struct {
	*fleet.Fleet
	t        *testing.T
	version  release // of later starts and commands
	auto     bool
	more     string // further fields of each budget, each after a comma
	term     time.Duration
	machines map[string]*machine
	names    []string
	users    int
}

// machine is what runs at one node.
type machine struct {
	*fleet.Node
	program, limits string
	bootstrap       bool
	gossipKey       string // "" unless the node is cut off
}

// noProgram marks a machine that runs subak itself.
const noProgram = ""

var abc = []string{"a", "b", "c"}

// newShop starts the nodes a, b and c with the same limits.
func newShop(t *testing.T, version release, program, limits string) *shop {
	s := emptyShop(t, version, abc...)
	s.bootstrap(program, limits)
	return s
}

func (s *shop) bootstrap(program, limits string) {
	for _, name := range s.names {
		s.machines[name].bootstrap = true
		s.launch(name, program, limits)
	}
	s.awaitAgreement()
}

// newAutoShop starts a and b with nodes: auto. The nodes c and d can join later.
func newAutoShop(t *testing.T, version release, program, limits string) *shop {
	s := emptyShop(t, version, "a", "b", "c", "d")
	s.auto, s.machines["a"].bootstrap = true, true
	s.deploy(program, limits, "a", "b")
	return s
}

func emptyShop(t *testing.T, version release, names ...string) *shop {
	s := &shop{Fleet: fleet.New(t, ""), t: t, version: version, term: term, names: names, machines: map[string]*machine{}}
	for _, name := range names {
		s.machines[name] = &machine{Node: s.Node(name)}
	}
	return s
}

// sections returns the cluster-wide part of a file, and the names of its budgets.
func (s *shop) sections(limits string) (text string, names []string) {
	var budgets, keyLimits []string
	for field := range strings.SplitSeq(limits, ", ") {
		name, value, _ := strings.Cut(field, "=")
		if name, isKey := strings.CutPrefix(name, "key "); isKey {
			keyLimits = append(keyLimits, fmt.Sprintf("{name: %s, per: {header: X-User}, limit: %s}", name, value))
			continue
		}
		names, budgets = append(names, name), append(budgets, fmt.Sprintf("{name: %s, limit: %s%s}", name, value, s.more))
	}
	return fmt.Sprintf("budgets: [%s]\nkey_limits: [%s]\n", strings.Join(budgets, ", "), strings.Join(keyLimits, ", ")), names
}

// fileOf returns a machine's entire configuration.
func (s *shop) fileOf(m *machine) string {
	var seeds, rules []string
	for _, name := range s.names {
		seeds = append(seeds, s.machines[name].Gossip)
	}
	state, nodes := "existing", "[{name: a}, {name: b}, {name: c}]"
	if m.bootstrap {
		state = "new"
	}
	if s.auto {
		nodes = "auto\nmembership: {founder: a}"
	}
	text, budgets := s.sections(m.limits)
	text += fmt.Sprintf(`nodes: %s
cluster: {name: fleet, state: %s, data_dir: %q}
node: {key_wait: 1s}
admin: {listen: %q}
gossip: {profile: lan, tick: 100ms, term: %v, listen: %q, seeds: ["%s"], keys: [%q]}
`, nodes, state, m.DataDir, m.AdminAddress, s.term, m.Gossip, strings.Join(seeds, `", "`), cmp.Or(m.gossipKey, s.Key))
	if m.program != noProgram {
		return text
	}
	for _, name := range budgets {
		cost := ""
		if hasUnit := regexp.MustCompile(name + `=\d+[ A-Z]`).MatchString(m.limits); hasUnit {
			cost = ", cost: 10" // a file must say how many tokens or bytes a request takes
		}
		rules = append(rules, fmt.Sprintf("{match: {header: {X-Budget: %s}}, budget: %[1]s%s}", name, cost))
	}
	return text + fmt.Sprintf("listeners: [{name: door, listen: %q, trusted_peers: [127.0.0.0/8], check: {enabled: true, path: /check}, on_unknown: allow, rules: [%s]}]\n",
		m.Listener, strings.Join(rules, ", "))
}

func (s *shop) launch(name, program, limits string) {
	s.t.Helper()
	m, path := s.machines[name], s.version.binary
	if m.Process() != nil {
		m.Stop(patience)
		m.bootstrap = false
	}
	if program != noProgram {
		path = filepath.Join(s.t.TempDir(), program)
		must(s.t, os.Symlink(buildService(s.t, s.version), path))
	}
	m.program, m.limits, m.gossipKey = program, limits, ""
	s.Config = s.fileOf(m)
	m.Start(fleet.Options{Disk: true, Binary: path, Env: []string{"LISTENER=" + m.Listener}})
}

// deploy starts or replaces the named nodes, each when the one before it is ready.
func (s *shop) deploy(program, limits string, names ...string) {
	s.t.Helper()
	for _, name := range names {
		s.launch(name, program, limits)
		s.awaitAgreement()
	}
}

// reload gives the named nodes a file with these limits, and waits until each has read it.
func (s *shop) reload(limits string, names ...string) {
	s.t.Helper()
	for _, name := range names {
		m := s.machines[name]
		m.limits = limits
		m.Configure(s.fileOf(m))
		before := m.Status().Reload.Time
		must(s.t, m.Process().Signal(syscall.SIGHUP))
		s.Await(name+" has reloaded", func() bool { return !m.Status().Reload.Time.Equal(before) })
		s.awaitAgreement()
	}
}

// cutOff isolates a node until its next start, by giving it a gossip key that no other node has.
func (s *shop) cutOff(name string) {
	s.t.Helper()
	m := s.machines[name]
	m.gossipKey = rig.NewKey()
	s.reload(m.limits, name)
	for _, n := range s.Running() {
		s.Await(n.Name+" has noticed the partition", func() bool {
			return !slices.ContainsFunc(n.Status().Members, func(o api.Member) bool { return o.Live && (o.Name == name) != (n == m.Node) })
		})
	}
}

// connected returns the running nodes that are not cut off.
func (s *shop) connected() []*fleet.Node {
	return slices.DeleteFunc(s.Running(), func(n *fleet.Node) bool { return s.machines[n.Name].gossipKey != "" })
}

// awaitAgreement waits until the connected nodes are ready and have the same epoch, which must be active
// unless a node is missing.
func (s *shop) awaitAgreement() {
	s.t.Helper()
	s.Await("the nodes are ready and agree", func() bool {
		nodes := s.connected()
		want := nodes[0].Status().Epoch
		return !slices.ContainsFunc(nodes, func(n *fleet.Node) bool {
			status := n.Status()
			return !status.Ready || status.Epoch != want || !want.Active && (s.auto || len(nodes) == len(s.names))
		})
	})
}

// operate runs a shell command, such as "subak limit api 10/s", against a node.
func (s *shop) operate(name, command string) string {
	s.t.Helper()
	dir, err := filepath.Abs(filepath.Dir(s.version.binary))
	must(s.t, err)
	cmd := exec.CommandContext(s.t.Context(), "sh", "-c", command)
	cmd.Env = append(rig.CleanEnv(), "PATH="+dir, "SUBAK_ADMIN="+s.machines[name].AdminAddress)
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s at %s: %v\n%s", command, name, err, out)
	}
	s.awaitAgreement()
	return string(out)
}

// applying returns the command that applies a file with these limits.
func (s *shop) applying(limits string) string {
	text, _ := s.sections(limits)
	return "subak apply -f " + s.File(text)
}

var client = &http.Client{Timeout: patience, Transport: &http.Transport{MaxIdleConnsPerHost: 32}}

// flood offers the named nodes far more than the rate, from ever new users, until stop is called.
func (s *shop) flood(budget string, rate float64, names []string) (admitted *fleet.Admissions, stop func()) {
	s.users++
	admitted, users := &fleet.Admissions{}, s.users
	return admitted, fleet.Pace(s.t, 2*rate+30, 32, func(turn int) {
		url := "http://" + s.machines[names[turn%len(names)]].Listener + "/check"
		admitted.Get(client, url, http.Header{"X-Budget": {budget}, "X-User": {fmt.Sprint(users, "-", turn)}})
	})
}

// expectRate waits until the named nodes together admit about this many requests a second. The rates of
// a test must differ by a factor of two.
func (s *shop) expectRate(budget string, want float64, names ...string) {
	s.t.Helper()
	admitted, stop := s.flood(budget, want, names)
	defer stop()
	s.awaitRate(admitted, budget, want)
}

func (s *shop) awaitRate(admitted *fleet.Admissions, budget string, want float64) {
	s.t.Helper()
	var got float64
	near := func() bool { return 0.75*want < got && got < 1.3*want }
	eventually(func() bool { got = admitted.Rate(2 * term); return near() })
	if !near() {
		s.t.Fatalf("the budget %s admits %.0f/s, want %.0f/s", budget, got, want)
	}
}

// expectRateToStay is like expectRate, but first leaves the nodes the time to make a change by themselves,
// and allows no excess meanwhile.
func (s *shop) expectRateToStay(budget string, want float64, names ...string) {
	s.t.Helper()
	admitted, stop := s.flood(budget, want, names)
	defer stop()
	admitted.Rate(2 * term)
	s.awaitRate(admitted, budget, want)
	admitted.CheckBound(s.t, want, want+2*float64(len(s.names)))
}

// expectLogins waits until a new user gets this many of 20 requests through a node.
func (s *shop) expectLogins(want int, name string) {
	s.t.Helper()
	var got int
	eventually(func() bool {
		s.users++
		var logins fleet.Admissions
		for range 20 {
			logins.Get(client, "http://"+s.machines[name].Listener+"/check", http.Header{"X-User": {fmt.Sprint(s.users)}})
		}
		got = logins.Admitted()
		return got == want
	})
	if got != want {
		s.t.Fatalf("%d of 20 logins pass at %s, want %d", got, name, want)
	}
}

// services has the paths of the programs that have been built, by their source tree.
var services = struct {
	sync.Mutex
	built map[string]string
}{built: map[string]string{}}

// buildService builds testdata/service.go with the library of a version, and puts it beside that version's binary.
func buildService(t *testing.T, version release) (program string) {
	services.Lock()
	defer services.Unlock()
	if program, ok := services.built[version.source]; ok {
		return program
	}
	source, err := filepath.Abs("testdata/service.go")
	must(t, err)
	program, err = filepath.Abs(filepath.Join(filepath.Dir(version.binary), "upgrade-service"))
	must(t, err)
	run(t, "env", "CGO_ENABLED=0", "go", "-C", version.source, "build", "-trimpath", "-buildvcs=false", "-ldflags", "-s -w", "-o", program, source)
	services.built[version.source] = program
	return program
}
