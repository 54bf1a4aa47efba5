package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const (
	supportKey = "sk-team-0123456789abcdefghij"
	teamsNode  = `cluster: {name: one, single: true}
gossip: {listen: "127.0.0.1:0"}
nodes: [{name: ams}]
key_limits:
  - {name: spend, per: {tenant: true}, limit: 50/month, keys: {Search: 1/month}}
listeners: [{name: edge, listen: "127.0.0.1:0", auth: {key_file: %q}, backends: [{url: %q}]}]
`
	keysNode = `cluster: {name: one, single: true}
gossip: {listen: "127.0.0.1:0"}
nodes: [{name: ams}]
access_log: {requests: refused, file: %q}
key_limits:
  - name: per-key
    per: {header: X-Key}
    limit: [3/hour, 50/month]
    plans: {header: X-Plan, limits: {pro: [2/hour, 900/month]}}
  - {name: pair, per: [{header: Authorization}, {path: true}], match: {path: /api/*}, limit: [100/s, 50/month]}
  - {name: office, per: {client: true}, match: {network: [10.0.0.0/8]}, limit: 5/min}
listeners: [{name: edge, listen: "127.0.0.1:0", check: {enabled: true}, trusted_peers: [127.0.0.0/8]}]
`
)

// prints runs a command once, and returns the groups of a pattern that its output must match.
func (p *process) prints(pattern string, args ...string) []string {
	p.t.Helper()
	got := p.run(args...)
	found := regexp.MustCompile("(?s)" + pattern).FindStringSubmatch(got)
	if found == nil {
		p.t.Errorf("subak %q printed\n%s\nwant %q", args, got, pattern)
		return []string{got, "", ""}
	}
	return found
}

// statusWith sends a request with pairs of header and value to the first listener.
func (p *process) statusWith(headers ...string) int {
	p.t.Helper()
	address := p.await(p.log, `listener=edge[^\n]*?(127\.0\.0\.1:\d+)`)[1]
	r, err := http.NewRequestWithContext(p.t.Context(), http.MethodGet, "http://"+address+"/v1/check", nil)
	p.must(err)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	r.Close = true
	answer, err := http.DefaultClient.Do(r)
	p.must(err)
	defer answer.Body.Close()
	return answer.StatusCode
}

func readerOf(path string) func() string {
	return func() string { text, _ := os.ReadFile(path); return string(text) }
}

func TestAKeyThatNamesNoTeamIsRefusedWithTheNearestOne(t *testing.T) {
	t.Parallel()
	origin := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer origin.Close()
	file := filepath.Join(t.TempDir(), "teams.txt")
	if err := os.WriteFile(file, []byte("support "+supportKey+"\nsearch sk-team-jihgfedcba9876543210\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := launch(t, fmt.Sprintf(teamsNode, file, origin.URL))
	for _, command := range [][]string{{"block"}, {"reset"}, {"show"}, {"unset"}, {"set", "5/month"}} {
		for key, want := range map[string]string{
			"Support": "did you mean support", "suppart": "did you mean support", "marketing": "one of search, support",
			supportKey: "secret key of the team support.*delete its line from .*teams.txt", "Bearer " + supportKey: "to revoke",
		} {
			got := p.prints("^exit 5.*"+want+".*", append([]string{"key", command[0], "spend", key}, command[1:]...)...)[0]
			if strings.Contains(got+p.log(), supportKey) {
				t.Errorf("the secret key shows: %s\n%s", got, p.log())
			}
		}
	}
	p.prints(`0 overrides`, "key", "list")
	p.prints(`^exit 0\nblocked`, "key", "block", "spend", "support")
	if status := p.statusWith("Authorization", "Bearer "+supportKey); status != http.StatusTooManyRequests {
		t.Errorf("the blocked team gets %d", status)
	}
	// The key of a team that was removed from the key file can still be unblocked.
	p.must(os.WriteFile(file, []byte("search sk-team-jihgfedcba9876543210\n"), 0o600))
	p.await(p.log, `teams=1`)
	p.prints(`^exit 0\nunset`, "key", "unset", "spend", "support")

	const entry = `no team in \S+ has that name; fix: did you mean search`
	if r := subak(t, nil, "config", "check", p.file); !regexp.MustCompile(entry).MatchString(r.out + r.err) {
		t.Errorf("config check does not name the entry:\n%s%s", r.out, r.err)
	}
	p.prints(`"key-entry".*`+entry, "status", "--json")
	change := filepath.Join(t.TempDir(), "limits.yaml")
	p.must(os.WriteFile(change, []byte("key_limits: [{name: spend, per: {tenant: true}, limit: 50/month, keys: {serach: 1/month}}]"), 0o600))
	p.prints(`warning: .*`+entry, "apply", "--dry-run", "-f", change)
}

func TestAKeyThatNoRequestCanHaveIsRefused(t *testing.T) {
	t.Parallel()
	p := launch(t, fmt.Sprintf(keysNode, os.DevNull))
	for _, c := range [][3]string{
		{"per-key", "Bearer alice", "scheme"}, {"per-key", "x-key: alice", "name of the header"}, {"per-key", `"alice"`, "quotation"},
		{"per-key", "alice,bob", "more commas"}, {"per-key", "ali\u200bce", "invisible"}, {"per-key", "alice*", "stands only for itself"},
		{"pair", "Authorization: Bearer alice,/api/a", "name of the header"}, {"pair", "alice", "2 parts"}, {"pair", "alice,/api/a,GET", "more commas"},
		{"pair", "alice,/api/a?b=c", "query"}, {"pair", "alice,/shop", "only to the path"}, {"office", "192.0.2.1", "only to the network"},
	} {
		if got := p.prints("^exit 5.*"+c[2]+".*", "key", "block", c[0], c[1])[0]; strings.Contains(got, "alice") {
			t.Errorf("the key shows: %s", got)
		}
	}
	p.prints(`0 overrides`, "key", "list")
	p.prints(`^exit 0\nblocked.*had no count`, "key", "block", "pair", "bearer alice, /API/a/")
	// A key that looks like a mistake is normally rejected, but is accepted if requests have used
	// it, or if it is given by its fingerprint.
	p.statusWith("X-Key", "Bearer bob")
	p.prints(`^exit 0\nblocked`, "key", "block", "per-key", "Bearer bob")
	p.prints(`^exit 0\nblocked`, "key", "block", "per-key", p.prints(`give (fp:\w+)`, "key", "block", "per-key", "a,b")[1])
	if status := p.statusWith("X-Key", "a,b"); status/100 == 2 {
		t.Error("a blocked key passes")
	}
}

func TestSetSaysWhichAmountsItDropsAndCanKeepThem(t *testing.T) {
	t.Parallel()
	p := launch(t, fmt.Sprintf(keysNode, os.DevNull))
	set := func(want string, args ...string) {
		t.Helper()
		p.prints(want, append([]string{"key", "set"}, args...)...)
	}
	set(`^exit 0.*drops 50/month: .*--keep.*limit +500/s, by an override`, "pair", "ada,/api/a", "500/s")
	set(`^exit 0\nset: [^\n]*\n(not on[^\n]*\n)?key .*limit +500/s and 50/month, by`, "pair", "bob,/api/a", "500/s", "--keep")
	set(`limit +500/s and 70/month, by`, "pair", "bob,/api/a", "70/month", "--keep")
	set(`^exit 5.*leave out --keep`, "pair", "bob,/api/a", "unlimited", "--keep")
	set(`drops 50/month(,| and) 900/month of the plan pro`, "per-key", "eve", "9/hour")

	p.statusWith("X-Key", "ada")
	set(`^exit 5.*depend on the key's plan.*--plan`, "per-key", "ada", "9/hour", "--keep")
	set(`^exit 5.*no such plan`, "per-key", "ada", "9/hour", "--keep", "--plan", "gold")
	set(`8 of 9/hour.*49 of 50/month`, "per-key", "ada", "9/hour", "--keep", "--plan", "default")
	set(`limit +9/hour and 900/month`, "per-key", "bob", "9/hour", "--keep", "--plan", "pro")
}

func TestALineOfTheAccessLogLeadsToItsKey(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "access.log")
	p := launch(t, fmt.Sprintf(keysNode, file))
	for range 3 {
		p.statusWith("X-Key", "ada", "X-Plan", "pro")
	}
	line := p.await(readerOf(file), `^.*"key_id":"(\w+)".*\n`)
	id, fingerprint := line[1], p.prints(`(fp:\w+)`, "key", "show", "per-key", "ada")[1]
	if want := `"key_fingerprint":"` + fingerprint + `","key_amount":"2/hour","key_source":"plan","key_plan":"pro"`; !strings.Contains(line[0], want) {
		t.Errorf("%s lacks %s", line[0], want)
	}
	spent := `^exit 0\nkey +` + fingerprint + ` of per-key, key_id ` + id + `\n.*0 of 2/hour`
	for _, spelling := range []string{id, strings.ToUpper(id), "fp:" + id, fingerprint, strings.ToUpper(fingerprint), fingerprint[len("fp:"):]} {
		p.prints(spent, "key", "show", "per-key", spelling, "--plan", "pro")
		if got := p.pipe(spelling, "key", "show", "per-key", "-", "--plan", "pro"); !regexp.MustCompile("(?s)" + spent).MatchString(got) {
			t.Errorf("%s on standard input: %s", spelling, got)
		}
	}
	p.prints(`^exit 5.*key_id of per-key`, "key", "block", "office", id)
	p.prints(`^exit 0\nreset`, "key", "reset", "per-key", id)
	if status := p.statusWith("X-Key", "ada", "X-Plan", "pro"); status/100 != 2 {
		t.Errorf("after a reset by key_id the key gets %d", status)
	}

	// A real key may consist of 16 hexadecimal digits, like a key_id (a key's hash) in the access
	// log.
	const used, unused = "00112233445566aa", "00112233445566bb"
	p.statusWith("X-Key", used)
	p.prints(`2 of 3/hour`, "key", "show", "per-key", used)
	p.prints(`key_id `+unused, "key", "show", "per-key", unused)
	p.prints(`^exit 5.*may be a key or a key_id`, "key", "block", "per-key", unused)
	p.pipe(unused, "key", "block", "per-key", "-")
	if p.statusWith("X-Key", unused)/100 == 2 {
		t.Error("a key of hexadecimal digits from standard input is not blocked")
	}
}

func TestTopKeyAndTheAccessLogCoverTheLimitsOfReplicas(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "access.log")
	launch := replicaLauncher(t, 3, "LOG_LEVEL=info", "SUBAK_ACCESS_LOG_REQUESTS=refused", "SUBAK_ACCESS_LOG_FILE="+file)
	a, b := launch(0), launch(1)
	for _, r := range []replicaProcess{a, b} {
		r.admin = r.await(r.log, `admin=(\S+) `)[1]
		r.await(r.page(r.debug+"/metrics", ""), `budget_key_live_members 2\n`)
	}
	show := func(r replicaProcess) string { return r.run("key", "show", "shop.user", "ada") }
	a.await(func() string { return fmt.Sprint(show(a) == show(b), " ", show(a)) }, `^true exit 0`) // wait until both replicas use the same secret to hash keys
	a.await(a.hit("1000001"), `^429`)
	fingerprint := b.await(func() string { return b.run("top") }, `key limit shop.user, 1000000/365d per descriptor user: refused [1-9].* (fp:\w+)\n.*SUBAK_USAGE_NAMES`)[1]
	line := a.await(readerOf(file), `^[^\n]*"key_limit":"shop.user","key_id":"(\w+)"[^\n]*`+fingerprint+`","key_amount":"1000000/365d"[^\n]*\n`)
	if strings.Contains(line[0], `"ada"`) {
		t.Errorf("the log has a value that may be a secret: %s", line[0])
	}
	for _, key := range [][2]string{{"shop.user", line[1]}, {"shop.user", fingerprint}, {"shop.user", "ada"}, {"shop", "user=ada"}} {
		a.await(func() string { return a.run("key", "show", key[0], key[1]) }, `^exit 0.*`+fingerprint+`.* 0 of 1000000/365d`)
	}
	b.prints(`^exit 5.*matches no limit`, "key", "block", "shop", "customer=ada")
	b.prints(`^exit 5.*one amount`, "key", "set", "shop.user", "ada", "5/7s")
	b.await(func() string { return b.run("key", "reset", "shop.user", "ada") }, `(?s)^exit 0.*not on this node's disk`)
	a.await(a.hit("0"), `^200.*"limitRemaining": ?1000000`)
	b.prints(`^exit 0\nblocked`, "key", "block", "shop.user", fingerprint)
	a.await(a.hit("1"), `^429`)
	b.prints(`^exit 0\nset`, "key", "set", "shop.user", "ada", "7/day")
	a.await(a.hit("0"), `^200.*"requestsPerUnit": ?7,\s*"unit": ?"DAY"`)
	a.prints(`shop.user +`+fingerprint+` +- +7/day`, "key", "list")
}
