//go:build linux && frontends

package frontends

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/subak-io/subak/internal/admin/scaffold"
	"github.com/subak-io/subak/internal/sim/rig"
)

// wish is something that a new user wants, how they write it, and how they would see that it works.
type wish struct {
	name string
	// words state the wish. Those of a line in the guide's table are that line's first cell.
	words string
	at    []string // the frontends that it concerns; nil is all

	init     string   // the flags of subak init; "" is perClient
	limits   []string // if any, they replace the file's key limits
	budgets  []string // are added to the file's
	listener []string // fields of the listener
	// settings differ between the frontends. With alarm, the user first makes the first visit without them.
	// subak status must then show that text, and the name of the frontend's setting.
	settings map[string]setting
	alarm    string

	mistakes []mistake
	// warning is a part of a warning that subak config check may print for the right file. Any other is false.
	warning string
	// limitation is a part of a warning that it must print.
	limitation string

	visits []visit
}

// setting is what one frontend needs for a wish.
type setting struct {
	name     string
	listener []string
	proxy    []fileEdit
}

// mistake is a spelling that a user brings from another limiter: the file has wrong in place of right.
// The errors and warnings of subak config check must then have the text right, or else the text says.
type mistake struct{ wrong, right, says string }

// visit is some similar requests. In from, request and headers, # stands for the request's number.
type visit struct {
	before  string // a command that the operator enters first
	send    int
	atOnce  bool
	from    string // "" is visitor
	request string // a method and a URL; "" is GET /
	headers []string

	served int // at the origin
	// takesAtLeast is the least time until all responses have ended.
	takesAtLeast time.Duration
	// response maps headers of the last response to regular expressions for their whole value.
	response map[string]string
}

// The names are TestWishes/WISH/FRONTEND.
func TestWishes(t *testing.T) {
	t.Cleanup(rig.RaisePriority())
	for _, w := range wishes() {
		t.Run(w.name, func(t *testing.T) {
			t.Parallel()
			for _, f := range wishFrontends() {
				if w.at == nil || slices.Contains(w.at, f.name) {
					t.Run(f.name, func(t *testing.T) {
						t.Parallel()
						w.try(t, f)
					})
				}
			}
		})
	}
}

// wishFrontends returns one of each kind, set up as its guide says.
func wishFrontends() (all []frontend) {
	for _, name := range []string{"subak", "nginx-1", "auth-request", "haproxy-1", "caddy", "traefik", "envoy", "httplimit"} {
		f := frontendNamed(name)
		f.name = strings.TrimSuffix(name, "-1")
		all = append(all, f)
	}
	return all
}

func (w wish) try(t *testing.T, f frontend) {
	t.Log("the wish:", w.words)
	s := w.settings[f.name]
	if w.alarm != "" {
		m, file := w.begin(t, f)
		m.serve(t, file, nil)
		m.wantStatus(t, w.visits[0], w.alarm, s.name)
	}

	m, file := w.begin(t, f)
	file = withListenerFields(file, s.listener)
	for _, x := range w.mistakes {
		want := cmp.Or(x.says, x.right)
		messages := m.messagesFor(t, replaceOnce(t, file, x.right, x.wrong))
		if !slices.ContainsFunc(messages, func(message string) bool { return strings.Contains(message, want) }) {
			t.Errorf("for %s, config check says %q; want a message with %s", x.wrong, messages, want)
		}
	}
	w.checkWarnings(t, m.messagesFor(t, file))

	m.serve(t, file, s.proxy)
	for _, v := range w.visits {
		start := time.Now()
		v.judge(t, m.visit(t, v))
		if took := time.Since(start); took < v.takesAtLeast {
			t.Errorf("%d responses with %q took %v, want at least %v", v.send, v.headers, took, v.takesAtLeast)
		}
	}
}

var (
	keyLimitsSection = regexp.MustCompile(`(?m)^key_limits:.*\n( .*\n)*`)
	listenersSection = regexp.MustCompile(`(?m)^listeners:.*\n( .*\n)*`)
)

// begin runs subak init on a new machine, and returns its file with the changes that all frontends need.
func (w wish) begin(t *testing.T, f frontend) (m *terminal, file string) {
	m = newTerminal(t, f, cmp.Or(w.init, perClient))
	m.addNetworks(t, visitorNetwork, cdnNetwork, privateNetwork)
	written, err := os.ReadFile(filepath.Join(m.Dir, scaffold.SharedFile))
	must(t, err)
	file = string(written)
	if f.edit != nil {
		file = f.edit(t, file)
	}
	if len(w.limits) > 0 {
		file = replaceOnce(t, file, keyLimitsSection.FindString(file), "key_limits:\n  - "+strings.Join(w.limits, "\n  - ")+"\n")
	}
	for _, budget := range w.budgets {
		if !strings.Contains(file, "\nbudgets:\n") {
			file += "budgets:\n"
		}
		file = replaceOnce(t, file, "\nbudgets:\n", "\nbudgets:\n  - "+budget+"\n")
	}
	return m, withListenerFields(file, w.listener)
}

// withListenerFields adds fields to the only listener, in place of any of the same name.
func withListenerFields(file string, fields []string) string {
	return listenersSection.ReplaceAllStringFunc(file, func(section string) string {
		for _, field := range fields {
			name, _, _ := strings.Cut(field, ":")
			section = regexp.MustCompile(`(?m)^    `+name+`:.*\n`).ReplaceAllString(section, "") + "    " + field + "\n"
		}
		return section
	})
}

// messagesFor returns the errors and warnings of subak config check.
func (m *terminal) messagesFor(t *testing.T, file string) []string {
	m.Write(t, scaffold.SharedFile, file)
	out, _ := m.shell("subak config check --json " + scaffold.SharedFile + " 2>/dev/null") // it fails if there are errors
	var result struct {
		Faults   []struct{ What, Mend string }
		Warnings []string
	}
	if err := json.Unmarshal([]byte(out), &result); err != nil {
		t.Fatalf("subak config check: %v\n%s", err, out)
	}
	var messages []string
	for _, fault := range result.Faults {
		messages = append(messages, "error: "+fault.What+"; fix: "+fault.Mend)
	}
	return append(messages, result.Warnings...)
}

func (w wish) checkWarnings(t *testing.T, messages []string) {
	expected := cmp.Or(w.limitation, w.warning)
	for _, message := range messages {
		if expected == "" || !strings.Contains(message, expected) {
			t.Errorf("for the right file, config check says %s", message)
		}
	}
	if w.limitation != "" && len(messages) == 0 {
		t.Errorf("config check does not warn of %s", w.limitation)
	}
}

// addNetworks gives the machine all addresses of these networks, so that its clients can connect from them.
func (m *machine) addNetworks(t *testing.T, networks ...string) {
	must(t, m.host.Do(func() error {
		loopback, err := netlink.LinkByName("lo")
		if err != nil {
			return err
		}
		for _, network := range networks {
			address, err := netlink.ParseAddr(network)
			if err != nil {
				return err
			}
			if err := netlink.AddrAdd(loopback, address); err != nil {
				return err
			}
		}
		return nil
	}))
}

// serve starts the node and its frontend. The request that shows them ready has its own address and key.
func (m *terminal) serve(t *testing.T, file string, proxyEdits []fileEdit) {
	m.Write(t, scaffold.SharedFile, file)
	m.installNode(t, "subak run -c "+scaffold.SharedFile)
	m.startNode(t)
	m.installFrontend(t, proxyEdits...)
	m.awaitReady(t)
}

// wantStatus lets the visitors keep coming, because a proxy with quotas repeats a refusal for a while without
// asking its node.
func (m *terminal) wantStatus(t *testing.T, visitors visit, alarm, setting string) {
	var status string
	alarmed := func() bool {
		m.visit(t, visitors)
		status, _ = m.shell("subak status") // an alarm may make it fail
		status = strings.Join(strings.Fields(status), " ")
		return strings.Contains(status, alarm)
	}
	if err := m.node.Await(t.Context(), "the alarm", paced(alarmed)); err != nil || !strings.Contains(status, setting) {
		t.Errorf("want a status with %q and %q, got: %s", alarm, setting, status)
	}
}

func (m *terminal) visit(t *testing.T, v visit) (requests traffic) {
	if v.before != "" {
		if out, err := m.shell(v.before); err != nil {
			t.Fatalf("%s: %v\n%s", v.before, err, out)
		}
	}
	for i := range v.send {
		requests = append(requests, m.cluster.origin.expect(v.caller(i)))
	}
	if v.atOnce {
		m.sendAtOnce(requests...)
		return requests
	}
	for _, r := range requests {
		m.sendAtOnce(r)
	}
	return requests
}

// caller returns the sender of the visit's request i. The numbers begin above the named addresses.
func (v visit) caller(i int) caller {
	numbered := strings.NewReplacer("#", strconv.Itoa(100+i)).Replace
	c := caller{source: netip.MustParseAddr(numbered(cmp.Or(v.from, visitor))), headers: http.Header{}}
	c.method, c.url, _ = strings.Cut(numbered(cmp.Or(v.request, "GET /")), " ")
	for _, line := range v.headers {
		name, value, _ := strings.Cut(numbered(line), ": ")
		c.headers.Add(name, value)
	}
	return c
}

func (v visit) judge(t *testing.T, requests traffic) {
	what := fmt.Sprintf("%s from %s with %q", cmp.Or(v.request, "GET /"), cmp.Or(v.from, visitor), v.headers)
	refused := requests.where(func(r *request) bool { return r.status == http.StatusTooManyRequests && len(r.arrivals) == 0 })
	if requests.served() != v.served || len(refused) != v.send-v.served {
		t.Errorf("%s: %s; want %d served, and 429 for the others", what, requests, v.served)
	}
	last := requests[len(requests)-1].response
	for name, pattern := range v.response {
		if got := strings.Join(last.Values(name), ", "); !regexp.MustCompile("^(" + pattern + ")$").MatchString(got) {
			t.Errorf("%s: got %s: %q, want %q", what, name, got, pattern)
		}
	}
}

// Each line of the guide's table has a wish with its words, which uses all code of that line.
func TestWishesCoverTheGuide(t *testing.T) {
	page, err := os.ReadFile("../../docs/guides/keys.md")
	must(t, err)
	_, table, _ := strings.Cut(string(page), "| --- | --- |\n")
	table, _, _ = strings.Cut(table, "\n\n")
	lines := strings.Split(table, "\n")
	if len(lines) < 2 {
		t.Fatal("the guide has no table")
	}
	all := wishes()
	for _, line := range lines {
		words, answer, _ := strings.Cut(strings.Trim(line, "| "), " | ")
		i := slices.IndexFunc(all, func(w wish) bool { return w.words == words })
		if i < 0 {
			t.Errorf("no wish has the words %q", words)
			continue
		}
		for _, code := range regexp.MustCompile("`(.+?)`").FindAllStringSubmatch(answer, -1) {
			if !strings.Contains(all[i].typed(), code[1]) {
				t.Errorf("the wish %s does not use %s", all[i].name, code[1])
			}
		}
	}
}

// typed returns what the user types for the wish at Subak's own proxy.
func (w wish) typed() string {
	texts := slices.Concat([]string{w.init}, w.limits, w.budgets, w.listener, w.settings["subak"].listener)
	for _, v := range w.visits {
		texts = append(texts, v.before)
	}
	return strings.Join(texts, "\n")
}
