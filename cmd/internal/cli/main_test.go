package cli

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	stdlog "log"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/api"
)

func TestMain(m *testing.M) {
	if os.Getenv(envMain) != "" {
		Main("")
	}
	update = flag.Bool("update", false, "rewrite the golden files")
	goleak.VerifyTestMain(m)
}

var update *bool

// result is the exit code and output of one command line.
type result struct {
	code     int
	out, err string
}

// subak runs one command line in this process.
func subak(t *testing.T, env []string, args ...string) result {
	t.Helper()
	var out, errs bytes.Buffer
	p := &program{env: env, out: &out, err: &errs}
	code := p.main(t.Context(), args)
	return result{code, out.String(), errs.String()}
}

// golden compares got with a file in testdata.
func golden(t *testing.T, name, got string) {
	t.Helper()
	file := filepath.Join("testdata", name+".txt")
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil || got != string(want) {
		t.Errorf("%s (%v): got\n%s\nwant\n%s", file, err, got, want)
	}
}

// healthy returns the status of a node without any problem.
func healthy() api.Status {
	return api.Status{
		Node: "ams", Cluster: "edge", Version: "1.2.3", Uptime: 11520, Ready: true, Reason: "joined, base in force",
		Readiness: fault.New("joined, base in force"), Join: api.Joined, Proved: true, Epoch: api.Epoch{Version: 1, Hash: "a1b2c3d4e5f60718", Acked: true, Active: true},
		Digests: 1,
		Members: []api.Member{
			{Name: "ams", Address: "10.0.0.1:7946", Self: true, Listed: true, Weight: 55, Gossip: "alive", Live: true, RTTMillis: -1, Digest: "0a", Agrees: true},
			{Name: "fra", Address: "10.0.0.2:7946", Listed: true, Weight: 80, Gossip: "alive", Live: true, AgeMillis: 112.4, RTTMillis: 6.53, Digest: "0a", Agrees: true},
			{Name: "sin", Address: "10.0.0.3:7946", Listed: true, Weight: 30, Gossip: "alive", Live: true, AgeMillis: 187, RTTMillis: 162, Digest: "0a", Agrees: true},
		},
		Budgets: []api.Budget{{
			Name: "origin", Unit: "/s", Limit: 20000, BurstSeconds: 1, Mode: "class-first",
			Base: 6666.666667, Ceiling: 6666.666667, Share: 9120.5, Target: 9120.5, Borrow: 2453.833333,
			SumDemand: 31204, SumShare: 20000, SumAdmitted: 19980, SumRefused: 11224,
			Classes: []api.Class{
				{Name: "confirmed", Reservation: 12000, Demand: 4210, Target: 4210, Share: 4210, Offered: 1234567, Admitted: 1234500, Refused: 67},
				{Name: "uncleared", Reservation: 8000, Demand: 22000, Target: 4910.5, Share: 4910.5, Offered: 5000000, Admitted: 1000000, Refused: 4000000, RefusedRate: 17089},
			},
		}},
		Dropped: map[string]uint64{"queue full": 0},
	}
}

// troubled returns the status of a node with many problems at once.
func troubled() api.Status {
	s := healthy()
	s.Ready = false
	s.SetReadiness(fault.New("no base in force"))
	s.Join = api.LostPeers
	s.Quarantine = 2.34
	s.Proved = false
	s.Frozen = true
	s.Epoch.Active, s.Epoch.Acked = false, false
	s.Digests = 2
	s.Dropped = map[string]uint64{"foreign_root": 1204, "not_sent": 1, "unknown_vector": 1, "truncated": 1}
	s.Members[1].Agrees, s.Members[1].Digest = false, "0b"
	s.Members[1].Clock = &api.Clock{LowPPM: 19_500, HighPPM: 21_000, Verdict: "fast"}
	s.Alarms = []api.Alarm{{Kind: api.AlarmClock, Peer: "fra", Words: "the clock of fra runs fast; fix: that clock"}, {Kind: api.AlarmDisk, Words: "cannot save; fix: the disk"}}
	s.Members[2].Live = false
	s.Members[2].Gossip = "dead"
	s.Members[2].AgeMillis = 93_000
	s.Members = append(s.Members,
		api.Member{Name: "lab", Address: "10.9.9.9:7946", Gossip: "alive", AgeMillis: -1, RTTMillis: -1, Refused: "other cluster\x1b[2J"})
	b := &s.Budgets[0]
	b.Ceiling = 0
	b.Share = 0
	b.Borrow = 0
	b.Lent = 0
	b.Shadow = true
	s.Budgets = append(s.Budgets, api.Budget{
		Name: "egress", Unit: "B/s", Limit: 12.5e6, BurstSeconds: 0.25, Mode: "paper", Base: 4e6, Ceiling: 4e6, Share: 3e6, Lent: 1e6,
		SumDemand: 2.25e6, SumShare: 12.5e6,
		Classes: []api.Class{{Name: "batch", Reservation: 12.5e6, Demand: 0.3, Target: 3e6, Share: 3e6}},
	})
	return s
}

// joining returns the status of a node that has just started without persisted state.
func joining() api.Status {
	s := healthy()
	s.Provisional = true
	s.Ready = false
	s.SetReadiness(fault.New("no epoch yet: this node has none stored, and peers are being asked"))
	s.Join = api.NeverJoined
	s.Proved = false
	s.Quarantine = 3
	s.Epoch = api.Epoch{}
	for i := range s.Members[1:] {
		s.Members[1+i].Live, s.Members[1+i].AgeMillis = false, -1
	}
	b := &s.Budgets[0]
	b.Ceiling = 0
	b.Share = 0
	b.Target = 0
	b.Borrow = 0
	b.SumShare = 0
	b.SumDemand = 0
	b.Classes = nil
	b.SumAdmitted, b.SumRefused = 0, 0
	return s
}

// fileDiffers returns the status of a node whose file differs from the cluster's active
// configuration.
func fileDiffers() api.Status {
	s := healthy()
	s.Member = true
	s.FileDiffers = []string{"node ams: weight 55 in the cluster, 60 in the file", "node fra (weight 80) is in the cluster but not in the file", "3", "4", "5", "6", "7"}
	s.Members = append(s.Members, api.Member{Name: "lhr", Address: "10.0.0.4:7946", Gossip: "alive", AgeMillis: -1, RTTMillis: 12, Provisional: true})
	return s
}

// shortOfPeers returns the status of a node with two peers that are not live: one is dead but not
// yet declared so by gossip, and the other does not receive this node's messages.
func shortOfPeers() api.Status {
	s := healthy()
	s.Time, s.TermMillis = time.Date(2026, 3, 2, 12, 5, 0, 0, time.UTC), 3000
	s.Members[1].Live = false
	s.Members[2].Live = false
	s.Members[2].AgeMillis = 9000
	b := &s.Budgets[0]
	b.Idle = []api.Idle{
		{Rate: 9697, Cause: api.CauseOneWay, Nodes: []string{"fra"}, Since: s.Time.Add(-24 * time.Hour)},
		{Rate: 3636, Cause: api.CauseDown, Nodes: []string{"sin"}, Since: s.Time.Add(-9 * time.Second)},
	}
	for i := range b.Idle {
		b.Idle[i].Describe(b.Unit, s.Time)
	}
	b.SumShare = b.Base
	b.SumAdmitted = b.Base
	b.Share = b.Base
	b.Borrow = 0
	b.RefusesMore = true
	return s
}

// underWay returns the status of a node that waits for its peers to acknowledge a new config epoch.
func underWay() api.Status {
	s := healthy()
	s.Epoch = api.Epoch{Version: 4, Hash: "b1b2c3d4e5f60718", Acked: true}
	s.SetReadiness(fault.New("serving on the ceiling of the epoch before: the present one is not in force everywhere yet"))
	s.Change = "epoch 4-b1b2c3d4e5f60718 is not in force here yet; it waits for sin"
	return s
}

func explanation() api.Explanation {
	return api.Explanation{
		Budget: "origin", Class: "uncleared", Node: "ams", Demand: 22000, Base: 2666.666667, Kept: 2666.666667, Level1: 1500, Borrowed: 743.833333,
		Target: 4910.5, Share: 4910.5,
		Words: []string{"uncleared at ams asked for 22000/s and got 4910.5/s.", "It got no more because all unused base is taken."},
	}
}

// serve starts a fake admin API with fixed responses, and records the requests.
func serve(t *testing.T, status func() api.Status) (address string, asked *[]string) {
	t.Helper()
	asked = &[]string{}
	mux := http.NewServeMux()
	answer := func(pattern string, value func(*http.Request) (int, any)) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			*asked = append(*asked, strings.TrimSpace(r.Method+" "+r.URL.RequestURI()+" "+r.Header.Get("Authorization")))
			code, v := value(r)
			w.WriteHeader(code)
			if err := json.NewEncoder(w).Encode(v); err != nil {
				t.Error(err)
			}
		})
	}
	answer("GET /v1/status", func(r *http.Request) (int, any) { return 200, pageOf(status(), r) })
	answer("GET /v1/explain", func(r *http.Request) (int, any) {
		if b := r.URL.Query().Get("budget"); b != "origin" {
			return 404, api.Error{Error: fmt.Sprintf("there is no budget %q", b)}
		}
		return 200, explanation()
	})
	answer("POST /v1/freeze", func(r *http.Request) (int, any) {
		if r.Header.Get("Authorization") != "Bearer 0123456789abcdef" {
			return 401, api.Error{Error: "token missing or wrong"}
		}
		return 200, struct{}{}
	})
	answer("POST /v1/unfreeze", func(*http.Request) (int, any) { return 200, struct{}{} })
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.Listener.Addr().String(), asked
}

func TestCommandOutputMatchesTheGoldenFiles(t *testing.T) {
	over := func() api.Status {
		s := healthy()
		s.Budgets[0].SumShare = 20500
		return s
	}
	cases := []struct {
		name   string
		status func() api.Status
		args   []string
		code   int
	}{
		{"status-healthy", healthy, []string{"status"}, exitOK},
		{"status-troubled", troubled, []string{"status"}, exitNotReady},
		{"status-idle", shortOfPeers, []string{"status"}, exitOK},
		{"status-over", over, []string{"status"}, exitBroken},
		{"status-joining", joining, []string{"status"}, exitNotReady},
		{"status-strayed", fileDiffers, []string{"status"}, exitOK},
		{"status-change", underWay, []string{"status"}, exitOK},
		{"members-strayed", fileDiffers, []string{"members"}, exitOK},
		{"members-idle", shortOfPeers, []string{"members"}, exitOK},
		{"members-healthy", healthy, []string{"members"}, exitOK},
		{"members-troubled", troubled, []string{"members"}, exitOK},
		{"explain", healthy, []string{"explain", "origin", "uncleared"}, exitOK},
		{"unfreeze", healthy, []string{"unfreeze"}, exitOK},
	}
	for _, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			address, _ := serve(t, tc.status)
			got := subak(t, nil, append(tc.args, "--admin", address)...)
			if got.code != tc.code || got.err != "" {
				t.Errorf("exit code %d, want %d; stderr %q", got.code, tc.code, got.err)
			}
			golden(t, tc.name, got.out)
			asJSON := subak(t, []string{"SUBAK_ADMIN=" + address}, append(tc.args, "--json")...)
			if asJSON.code != tc.code || !json.Valid([]byte(asJSON.out)) {
				t.Errorf("--json: exit code %d, want %d; out %s", asJSON.code, tc.code, asJSON.out)
			}
		})
	}
}

func TestControlCharactersOfANodeDoNotReachTheTerminal(t *testing.T) {
	address, _ := serve(t, troubled)
	for _, command := range []string{"status", "members"} {
		if out := subak(t, nil, command, "--admin", address).out; strings.ContainsAny(out, "\x1b\r") {
			t.Errorf("%s lets an escape through: %q", command, out)
		}
	}
}

func TestFailuresHaveAnExitCodeAndArePrintedOnceWithAFix(t *testing.T) {
	address, _ := serve(t, healthy)
	gone := httptest.NewServer(nil)
	gone.Close()
	garbage := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>") }))
	defer garbage.Close()
	cases := []struct {
		name string
		args []string
		code int
		says []string
	}{
		{"no node", []string{"status", "--admin", gone.Listener.Addr().String()}, exitUnreachable, []string{"cannot reach the node at 127.0.0.1", "fix: is the node running?"}},
		{"no socket", []string{"members", "--admin", "unix:/nonexistent/s"}, exitUnreachable, []string{"unix:/nonexistent/s", "fix: "}},
		{"not a node", []string{"status", "--admin", garbage.Listener.Addr().String()}, exitUnreachable, []string{"does not answer like a subak node", "fix: "}},
		{"bad address", []string{"status", "--admin", "here"}, exitUsage, []string{"neither host:port nor unix:/path", "fix: "}},
		{"no token", []string{"freeze", "--admin", address}, exitRefused, []string{"refused (401): token missing", "fix: ", "--token-file"}},
		{"no token file", []string{"freeze", "--admin", address, "--token-file", "/nonexistent"}, exitBroken, []string{"/nonexistent:1: admin.token_file: cannot be read", "fix: "}},
		{"no such budget", []string{"explain", "orign", "x", "--admin", address}, exitRefused, []string{`no budget "orign"`, "fix: see subak status"}},
		{"no such command", []string{"stauts"}, exitUsage, []string{"unknown command", "status", "fix: see subak --help"}},
		{"no such subcommand", []string{"config", "chek"}, exitUsage, []string{"unknown command", "fix: see subak config --help"}},
		{"no such flag", []string{"status", "--jsn"}, exitUsage, []string{"unknown flag: --jsn", "fix: see subak status --help"}},
		{"no class", []string{"explain", "origin", "--admin", address}, exitUsage, []string{"has several classes", "fix: name one"}},
		{"too few words", []string{"explain"}, exitUsage, []string{"expected the arguments BUDGET", "fix: see subak explain --help"}},
		{"no file to check", []string{"config", "check"}, exitUsage, []string{"no configuration file given", "fix: "}},
		{"no file to run", []string{"run"}, exitUsage, []string{"no configuration file given", "fix: pass --config"}},
		{"a file to run that is not there", []string{"run", "-c", "/nonexistent"}, exitBroken, []string{"1 error:", "/nonexistent:1: cannot be read", "fix: "}},
		{"manual pages into nowhere", []string{"man", "/nonexistent/dir"}, exitBroken, []string{"manual pages", "fix: "}},
	}
	for _, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			got := subak(t, nil, tc.args...)
			if got.code != tc.code || got.out != "" {
				t.Errorf("exit code %d, want %d; stdout %q", got.code, tc.code, got.out)
			}
			for _, want := range tc.says {
				if strings.Count(got.err, want) != 1 {
					t.Errorf("want %q once in\n%s", want, got.err)
				}
			}
			if !strings.HasPrefix(got.err, "subak: ") || strings.Count(got.err, "subak: ") != 1 || strings.Contains(got.err, "Usage:") {
				t.Errorf("want one message in\n%s", got.err)
			}
		})
	}
}

func TestTheTokenComesFromItsFile(t *testing.T) {
	address, asked := serve(t, healthy)
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("0123456789abcdef\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, run := range []result{
		subak(t, nil, "freeze", "--admin", address, "--token-file", file),
		subak(t, []string{"SUBAK_TOKEN_FILE=" + file, "SUBAK_ADMIN=" + address}, "freeze"),
	} {
		if run.code != exitOK || !strings.Contains(run.out, "undo with subak unfreeze") {
			t.Errorf("got %+v", run)
		}
	}
	if got := subak(t, nil, "freeze", "--admin", "https://"+address, "--token-file", file); got.code != exitUnreachable || !strings.Contains(got.err, "--admin http://") {
		t.Errorf("without TLS: got %+v", got)
	}
	if want := "[POST /v1/freeze Bearer 0123456789abcdef POST /v1/freeze Bearer 0123456789abcdef]"; fmt.Sprint(*asked) != want {
		t.Errorf("asked %v, want %s", *asked, want)
	}
}

func TestExplainAsksForTheNodeThatIsNamed(t *testing.T) {
	address, asked := serve(t, healthy)
	subak(t, nil, "explain", "origin", "uncleared", "fra", "--admin", address)
	if got := (*asked)[0]; got != "GET /v1/explain?budget=origin&class=uncleared&node=fra" {
		t.Errorf("asked %s", got)
	}
}

func TestConfigCommands(t *testing.T) {
	example := subak(t, nil, "config", "example")
	file := filepath.Join(t.TempDir(), "subak.yaml")
	if err := os.WriteFile(file, []byte(example.out), 0o600); err != nil {
		t.Fatal(err)
	}
	named := func(r result) string { return strings.ReplaceAll(r.out, filepath.Dir(file)+"/", "") }
	check := subak(t, nil, "config", "check", file)
	golden(t, "config-check", named(check))
	print := subak(t, []string{"SUBAK_NODE=fra"}, "config", "print", file, "--gossip-tick=100ms")
	golden(t, "config-print", named(print))
	bad := subak(t, nil, "config", "check", file, "--gossip-term=1ms", "--node=xyz")
	golden(t, "config-faults", named(bad))
	if example.code+check.code+print.code != 0 || bad.code != exitBroken || example.err+check.err+print.err+bad.err != "" {
		t.Errorf("codes %d %d %d %d", example.code, check.code, print.code, bad.code)
	}
	var said checkResult
	asJSON := subak(t, nil, "config", "check", "--json", file, "--node=xyz")
	if err := json.Unmarshal([]byte(asJSON.out), &said); err != nil || said.OK || len(said.Faults) != 1 || said.Faults[0].Field != "node.name" || asJSON.code != exitBroken {
		t.Errorf("got %+v, %v, code %d", said, err, asJSON.code)
	}
}

func TestEverythingThatPrintsHasJSON(t *testing.T) {
	address, _ := serve(t, healthy)
	env := []string{"SUBAK_ADMIN=" + address, "SUBAK_CONFIG=" + filepath.Join(t.TempDir(), "c.yaml")}
	if err := os.WriteFile(strings.TrimPrefix(env[1], "SUBAK_CONFIG="), []byte(subak(t, nil, "config", "example").out), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"status", "members", "explain origin x", "unfreeze", "keygen", "version", "config example", "config check", "config print"} {
		got := subak(t, env, append(strings.Fields(command), "--json")...)
		if got.code != exitOK || !json.Valid([]byte(got.out)) || got.err != "" {
			t.Errorf("%s: code %d, out %s, err %s", command, got.code, got.out, got.err)
		}
	}
}

func TestManualPagesCoverEveryCommand(t *testing.T) {
	dir := t.TempDir()
	if got := subak(t, nil, "man", dir); got.code != exitOK {
		t.Fatal(got.err)
	}
	for _, page := range []string{"subak", "subak-run", "subak-status", "subak-config-check", "subak-explain"} {
		text, err := os.ReadFile(filepath.Join(dir, page+".1"))
		if err != nil || len(text) == 0 {
			t.Errorf("%s: %v", page, err)
		}
	}
}

func TestCompletionKnowsTheCommands(t *testing.T) {
	got := subak(t, nil, "__complete", "con")
	if got.code != exitOK || !strings.Contains(got.out, "config") {
		t.Errorf("got %+v", got)
	}
}

func TestKeysAreLongAndDifferent(t *testing.T) {
	a, b := subak(t, nil, "keygen"), subak(t, nil, "keygen")
	if len(strings.TrimSpace(a.out)) != 44 || a.out == b.out {
		t.Errorf("got %q and %q", a.out, b.out)
	}
}

// Output that libraries write to the standard logger must not corrupt a log of JSON lines.
func TestTheStandardLoggerWritesIntoOurs(t *testing.T) {
	was, flags := stdlog.Writer(), stdlog.Flags()
	defer func() { stdlog.SetOutput(was); stdlog.SetFlags(flags) }()
	var buf bytes.Buffer
	adoptStandardLog(newLogger(&buf, "json", config.Level("info")))
	stdlog.Print("unsolicited response")
	var line struct{ Level, Msg string }
	if err := json.Unmarshal(buf.Bytes(), &line); err != nil || line.Level != "WARN" || line.Msg != "unsolicited response" {
		t.Errorf("got %q, %v", buf.String(), err)
	}
}

func TestFiguresAreShortAndPlain(t *testing.T) {
	cases := []struct{ got, want string }{
		{rate(19999.7, "/s"), "20,000/s"}, {rate(6.25, "/s"), "6.2/s"}, {rate(0.3, "/s"), "0.3/s"}, {rate(0, "/s"), "0/s"}, {rate(1.2e-5, "/s"), "<0.001/s"},
		{rate(-1, "/s"), "-"}, {rate(12.5e6, "B/s"), "12.5 MB/s"}, {rate(0.3, "B/s"), "0.3 B/s"}, {rate(math.Inf(1), "/s"), "?"},
		{formatSeconds(0.25), "250ms"}, {formatSeconds(1), "1s"}, {formatSeconds(75), "1m15s"}, {formatSeconds(11520), "3h12m"}, {formatSeconds(1e6), "11d13h"}, {formatSeconds(-1), "?"},
		{millis(-1), "-"}, {millis(6.53), "6.5ms"}, {millis(162), "162ms"}, {millis(93000), "1m33s"},
		{percent(1, 0), "-"}, {percent(1, 3), "33.3%"},
	}
	for _, tc := range cases {
		if tc.got != tc.want {
			t.Errorf("got %q, want %q", tc.got, tc.want)
		}
	}
}

func TestExplainNeedsNoClassWhereThereIsOnlyOne(t *testing.T) {
	address, asked := serve(t, func() api.Status {
		s := healthy()
		s.Budgets[0].Classes = s.Budgets[0].Classes[:1]
		return s
	})
	if got := subak(t, nil, "explain", "origin", "--admin", address); got.code != exitOK || (*asked)[1] != "GET /v1/explain?budget=origin&class=confirmed" {
		t.Errorf("got %+v after asking %v", got, *asked)
	}
}

// pageOf returns the page of a status that r asks for, as a node sends it.
func pageOf(s api.Status, r *http.Request) api.Status {
	s.Describe(s.Term())
	q := r.URL.Query()
	limit, err := strconv.Atoi(q.Get("limit"))
	if err != nil {
		return s
	}
	offset, _ := strconv.Atoi(q.Get("offset"))
	return s.Page(api.PageQuery{Budget: q.Get("budget"), Urgent: q.Get("order") == "urgent", Offset: offset, Limit: limit})
}
