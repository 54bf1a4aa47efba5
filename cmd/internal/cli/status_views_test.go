package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/model/api"
)

// serveFixed serves a response for each path with its query, or else for the path alone.
func serveFixed(t *testing.T, responses map[string]any) (address string) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, key := range []string{r.URL.RequestURI(), r.URL.Path} {
			if response, ok := responses[key]; ok {
				if s, ok := response.(api.Status); ok {
					response = pageOf(s, r)
				}
				_ = json.NewEncoder(w).Encode(response)
				return
			}
		}
		http.NotFound(w, r)
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// wantTexts takes texts that the output must have, and after "not " those that it must lack. It ignores line breaks.
func wantTexts(t *testing.T, name string, got result, texts ...string) {
	t.Helper()
	flat := strings.Join(strings.Fields(got.out+got.err), " ")
	for _, want := range texts {
		if text, absent := strings.CutPrefix(want, "not "); strings.Contains(flat, text) == absent {
			t.Errorf("%s: want %q in\n%s%s", name, want, got.out, got.err)
		}
	}
}

func TestThePagesOfTheStatusFollowThoseOfTheRules(t *testing.T) {
	address := serveFixed(t, map[string]any{
		"/v1/status":                 healthy(),
		api.MatchesPath:              api.Matches{Title: "Matched", Rows: []api.MatchRow{{Label: "first rule"}}, More: 1, Next: "1"},
		api.MatchesPath + "?after=1": api.Matches{Title: "Matched", Rows: []api.MatchRow{{Label: "second rule"}}},
	})
	for args, want := range map[string][]string{
		"":         {"0 first rule", "and 1 more: subak status --page 2"},
		"--page 2": {"0 second rule", "not first rule", "not --page 3"},
		"--page 3": {"there is no page 3", "the last is --page 2"},
		"origin":   {"not Matched"},
	} {
		wantTexts(t, args, subak(t, nil, strings.Fields("status --admin "+address+" "+args)...), want...)
	}
}

func TestTheStatusOmitsTheTableOfRulesIfThereIsNothingToShow(t *testing.T) {
	for _, c := range []struct {
		matches api.Matches
		want    []string
	}{
		{api.Matches{Title: "Matched"}, []string{"not Matched"}},
		{api.Matches{Title: "Matched", Notes: []string{"a note"}}, []string{"Matched: a note"}},
	} {
		s := healthy()
		s.Budgets = nil
		address := serveFixed(t, map[string]any{"/v1/status": s, api.MatchesPath: c.matches})
		wantTexts(t, "status", subak(t, nil, "status", "--admin", address), c.want...)
	}
}

func TestTheStatusSaysNothingTwice(t *testing.T) {
	const forget = "If permanently gone: subak forget sin"
	absent := func(s *api.Status) {
		s.Members[2].Live, s.Members[2].Gossip, s.Members[2].AgeMillis = false, "dead", 93_000
	}
	quarantine := func(id string) func(*api.Status) {
		return func(s *api.Status) {
			s.Ready, s.Quarantine = false, 3
			s.SetReadiness(fault.New("it waits").WithID(id))
		}
	}
	for name, c := range map[string]struct {
		edit func(*api.Status)
		want []string
	}{
		"a quarantine":                  {quarantine(api.InQuarantine), []string{"not in quarantine for another"}},
		"a quarantine without a disk":   {quarantine(api.InQuarantineUnsaved), []string{"not in quarantine for another"}},
		"a quarantine and another wait": {quarantine("other"), []string{"in quarantine for another"}},
		"the advice on absent nodes": {func(s *api.Status) {
			s.Ready = false
			s.SetReadiness(fault.Fault{What: "fenced.", IfGone: forget})
		}, []string{forget, "no: fenced. budget"}},
		"an absent node":                 {absent, []string{"MISSING sin is unreachable"}},
		"an absent node, in quarantine":  {func(s *api.Status) { absent(s); s.Quarantine = 3 }, []string{"not MISSING"}},
		"an absent node, before joining": {func(s *api.Status) { absent(s); s.Provisional = true }, []string{"not MISSING"}},
		"the roster's faults": {func(s *api.Status) {
			s.Membership = &api.Membership{Majority: true, Words: []string{"automatic, 3 nodes", "it is stuck"}}
		}, []string{"ROSTER it is stuck", "roster automatic, 3 nodes config"}},
		"a roster without words": {func(s *api.Status) { s.Membership = &api.Membership{} }, []string{"not roster"}},
	} {
		s := healthy()
		c.edit(&s)
		got := subak(t, nil, "status", "--admin", serveFixed(t, map[string]any{"/v1/status": s}))
		wantTexts(t, name, got, c.want...)
		above, below, _ := strings.Cut(got.out, "\nnode ")
		if inOnePart := strings.Contains(above, "sin is") != strings.Contains(below, "sin is"); inOnePart == s.Members[2].Live {
			t.Errorf("%s: want an absent node either in the overview or below it, in\n%s", name, got.out)
		}
	}
}

func TestAFileThatDiffersGetsTheAdviceForItsCause(t *testing.T) {
	const applies, rollout = "the cluster's configuration applies", "this program's rollout applies"
	for name, c := range map[string]struct {
		status api.Status
		want   []string
	}{
		"another change":  {api.Status{Member: true}, []string{applies, "not " + rollout}},
		"a rollout":       {api.Status{Member: true, RollingOut: true}, []string{rollout, "not " + applies}},
		"a wait to join":  {api.Status{}, []string{"not " + applies}},
		"a failed reload": {api.Status{Member: true, Reload: api.Reload{Problems: []string{"bad"}}}, []string{"not " + applies}},
	} {
		c.status.FileDiffers = []string{"limit"}
		wantTexts(t, name, result{out: strings.Join(configWords(&c.status), "\n")}, c.want...)
	}
}

func TestTheTableOfManyBudgetsEstimatesRefusalsOnlyWithoutAnOverview(t *testing.T) {
	s := healthy()
	for i := range budgetsPerPage {
		s.Budgets = append(s.Budgets, api.Budget{Name: fmt.Sprint("b", i), Unit: "/s", Limit: 1})
	}
	responses := map[string]any{"/v1/status": s}
	wantTexts(t, "without", subak(t, nil, "status", "--admin", serveFixed(t, responses)), "ALL REFUSE", "11,224/s")
	wantTexts(t, "the last page", subak(t, nil, "status", "--page", "2", "--admin", serveFixed(t, responses)), "Page 2 of 2")
	responses = map[string]any{"/v1/status": s, api.OverviewPath: api.Overview{}}
	wantTexts(t, "with", subak(t, nil, "status", "--admin", serveFixed(t, responses)), "not ALL REFUSE", "not 11,224/s")
}

func TestAnExplanationFollowsTheLastOfTheRowsThatShareIt(t *testing.T) {
	row := func(who, why, command string) api.Refusal {
		return api.Refusal{Who: who, Why: why, Remedy: api.Remedy{Command: command}}
	}
	address := serveFixed(t, map[string]any{"/v1/status": healthy(), api.OverviewPath: api.Overview{
		Refusals: []api.Refusal{row("a", "Full.", "x"), row("b", "Full.", "x"), row("c", "Full.", "y"), row("d", "Blocked.", "y")},
	}})
	wantTexts(t, "status", subak(t, nil, "status", "--admin", address), "WHO a b Full. x c Full. y d Blocked. y")
}

func TestTopShowsTheRefusalsAndWarningsOfTheLimitThatItIsAskedAbout(t *testing.T) {
	address := serveFixed(t, map[string]any{"/v1/tenants": api.Tenants{}, api.OverviewPath: api.Overview{
		Totals:   "The totals.",
		Refusals: []api.Refusal{{Name: "site", Who: "a key of site"}},
		Problems: []api.Problem{
			{Kind: "paused", Words: "Some are paused."}, {Kind: "frozen", Words: "One is frozen."}, {Kind: api.ProblemEmptyKey, Limit: "site", Words: "No key."},
		},
	}})
	for args, want := range map[string][]string{
		"":       {"The totals.", "a key of site", "Some are paused.", "WARNING No key.", "not frozen"},
		"site":   {"The totals.", "a key of site", "WARNING No key."},
		"origin": {"Some are paused.", "not The totals.", "not a key of site", "not No key."},
		"--json": {"not The totals."},
	} {
		wantTexts(t, args, subak(t, nil, strings.Fields("top --admin "+address+" "+args)...), want...)
	}
}
