package cli

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/subak-io/subak/internal/admin/overview"
	"github.com/subak-io/subak/internal/model/api"
)

// onScreen runs a command whose output is a pseudo-terminal of some columns, and returns that output.
func onScreen(t *testing.T, columns uint16, args ...string) string {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	must(err)
	defer master.Close()
	must(unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	must(err)
	screen, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	must(err)
	must(unix.IoctlSetWinsize(int(screen.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: columns}))
	shown := make(chan []byte)
	go func() {
		text, _ := io.ReadAll(master) // it ends with an error when the other side is closed
		shown <- text
	}()
	(&program{out: screen, err: screen}).main(t.Context(), args)
	must(screen.Close())
	return strings.ReplaceAll(string(<-shown), "\r\n", "\n")
}

func expectWidth(t *testing.T, out string, columns int) {
	t.Helper()
	for line := range strings.SplitSeq(out, "\n") {
		if n := utf8.RuneCountInString(line); n > columns {
			t.Errorf("a line has %d columns, want at most %d: %s", n, columns, line)
		}
	}
}

// serveCluster serves a status, and the overview of it and of one report.
func serveCluster(t *testing.T, s api.Status, r overview.Report) (address string) {
	r.Node = s.Node
	return serveFixed(t, map[string]any{"/v1/status": s, api.OverviewPath: overview.Judge(overview.Input{Status: &s, Reports: []overview.Report{r}})})
}

func withKeyLimits(s *api.Status, limits int) {
	s.Keys = &api.KeyCounter{State: "serving", Live: 3, Members: 3, Most: 4_000_000}
	for i := range limits {
		s.Keys.Limits = append(s.Keys.Limits, api.KeyLimitCount{Name: fmt.Sprint("per-key-", i), Default: "10/s", Requests: map[string]int64{"admitted": 7434}})
	}
}

func TestTheStatusOfAHealthyClusterFitsTwelveLinesOfATerminal(t *testing.T) {
	crowd := func(s *api.Status, _ *overview.Report) {
		withKeyLimits(s, 60)
		for i := range 300 {
			m, b := s.Members[1], s.Budgets[0]
			m.Name, b.Name = fmt.Sprint("pop-", i), fmt.Sprint("a-budget-with-a-long-name-", i)
			s.Members, s.Budgets = append(s.Members, m), append(s.Budgets, b)
		}
	}
	for name, c := range map[string]struct {
		edit func(*api.Status, *overview.Report)
		want string
	}{
		"a budget":        {func(*api.Status, *overview.Report) {}, "budget    kept: the live nodes enforce origin 20,000/s of 20,000/s\n"},
		"only key limits": {func(s *api.Status, _ *overview.Report) { s.Budgets = nil; withKeyLimits(s, 2) }, "per-key-0 (10/s), per-key-1 (10/s)\n"},
		"many of all":     {crowd, "in all 301 budgets\n"},
		"some budgets": {func(s *api.Status, r *overview.Report) {
			crowd(s, r)
			s.Budgets = s.Budgets[:5]
		}, "budget    kept: origin 20,000/s, a-budget-with-a-long-name-0 20,000/s and 3 more\n"},
		"many pins, behind proxies, after a flood": {func(s *api.Status, r *overview.Report) {
			crowd(s, r)
			r.ProxiesRepeat, r.Latest = true, overview.Subject{Kind: api.OfBudget, Name: "origin"}
			for _, b := range s.Budgets {
				s.Pins = append(s.Pins, api.Pin{Name: b.Name, Value: "5/s", Time: time.Time{}})
			}
		}, "pinned    origin at 5/s"},
		"a few refusals of many budgets": {func(s *api.Status, r *overview.Report) {
			crowd(s, r)
			r.Requests = api.Rates{Admitted: 9000, Refused: 9}
			for _, b := range s.Budgets[:9] {
				r.Cells = append(r.Cells, overview.Cell{Subject: overview.Subject{Kind: api.OfBudget, Name: b.Name}, Class: "uncleared", Cause: "class", Refused: 1, Offered: 1000})
			}
		}, "9/s refused"},
	} {
		t.Run(name, func(t *testing.T) {
			s, r := healthy(), overview.Report{}
			c.edit(&s, &r)
			out := onScreen(t, 200, "status", "--admin", serveCluster(t, s, r))
			expectWidth(t, out, 100)
			if strings.Count(out, "\n") > 12 || !strings.Contains(out, c.want) || !strings.Contains(out, "subak status --all") {
				t.Errorf("want at most 12 lines, with %q and the flag for the rest:\n%s", c.want, out)
			}
		})
	}
}

func TestTroubleComesFirstAndWrapsWithinTheTerminal(t *testing.T) {
	s := troubled()
	host := overview.Key{Fingerprint: "fp:1", Text: strings.Repeat("abcdefghi.", 25)}
	address := serveCluster(t, s, overview.Report{Health: overview.HealthOf(&s), Requests: api.Rates{Refused: 50}, Cells: []overview.Cell{
		{Subject: overview.Subject{Kind: api.OfKeyLimit, Name: "site"}, Key: host, Cause: "key-limit", Refused: 50, Offered: 60},
	}})
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	headline, _, _ := strings.Cut(subak(t, nil, "status", "--admin", address).out, "\n")
	for _, columns := range []uint16{60, 80, 200} {
		out := onScreen(t, columns, "status", "--admin", address)
		expectWidth(t, out, min(int(columns), 100))
		for _, want := range []string{"Do nothing if the limit is right.", "it has lost all its peers", "SHADOW: budget origin", "not acknowledged yet", "lab is not accepted"} {
			if !strings.Contains(words(out), want) {
				t.Errorf("no %q in\n%s", want, out)
			}
		}
		if !strings.HasPrefix(words(out), words(headline)) || !strings.Contains(out, " subak key set site fp:1 NEW_AMOUNT --keep\n") {
			t.Errorf("want the headline first, and a command on one line:\n%s", out)
		}
	}
}

func TestTheDetailsOfTheStatusHaveOneStyleInATerminalAndKeepTheirsInAPipe(t *testing.T) {
	s := healthy()
	withKeyLimits(&s, 1)
	address := serveCluster(t, s, overview.Report{})
	for _, args := range [][]string{{"--all"}, {"origin"}, {"--page", "1"}} {
		out := onScreen(t, 100, append([]string{"status", "--admin", address}, args...)...)
		if !regexp.MustCompile(`(?s)\nBUDGET origin.*\nKEY LIMITS.* 4,000,000 counts.*ADMITTED HERE.* 7,434 `).MatchString(out) {
			t.Errorf("status %v:\n%s", args, out)
		}
	}
	if out := subak(t, nil, "status", "--admin", address).out; !regexp.MustCompile(`(?s)\nkey limits: .* 4000000 counts.*admitted here.* 7434 `).MatchString(out) {
		t.Errorf("in a pipe:\n%s", out)
	}
}
