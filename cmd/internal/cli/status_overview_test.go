package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/admin/overview"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/model/api"
)

// serveFlood serves a healthy node of a cluster in which a peer refuses, and another has failed to reload.
func serveFlood(t *testing.T) (address string) {
	s := healthy()
	budget, site := overview.Subject{Kind: api.OfBudget, Name: "origin"}, overview.Subject{Kind: api.OfKeyLimit, Name: "site"}
	o := overview.Judge(overview.Input{Status: &s, Reports: []overview.Report{
		{Node: "ams", Requests: api.Rates{Admitted: 9000}},
		{Node: "fra", Requests: api.Rates{Admitted: 11000, Refused: 11250}, Cells: []overview.Cell{
			{Subject: budget, Class: "uncleared", Cause: "class", Refused: 11000, Offered: 20000},
			{Subject: budget, Class: "confirmed", Cause: "class", Refused: 200, Offered: 2200},
			{Subject: site, Key: overview.Key{Fingerprint: "fp:1", Text: "a\x1b[2J\nALARM\u202e.example"}, Cause: "key-limit", Allowed: "10/s each", Refused: 50, Offered: 60},
		}},
		{Node: "sin", Health: overview.Health{ReloadFault: fault.New("line 7 is wrong")}},
	}})
	mux := http.NewServeMux()
	for path, response := range map[string]any{"/v1/status": s, api.OverviewPath: o, "/v1/tenants": api.Tenants{}} {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(response) })
	}
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func TestStatusBeginsWithTheOverviewAndKeepsItsOwnExitCode(t *testing.T) {
	got := subak(t, nil, "status", "--admin", serveFlood(t))
	if got.code != exitOK {
		t.Errorf("exit code %d, although this node is well", got.code)
	}
	golden(t, "status-overview", got.out)
}

func TestStatusJSONHasTheOverviewBesideItsOtherFields(t *testing.T) {
	var got statusResult
	out := subak(t, nil, "status", "--json", "--admin", serveFlood(t)).out
	if err := json.Unmarshal([]byte(out), &got); err != nil || got.Node != "ams" || got.Overview == nil || got.Overview.Requests.Refused != 11250 {
		t.Errorf("%v:\n%s", err, out)
	}
}

func TestTopNamesTheNodeThatRefusesABudget(t *testing.T) {
	out := subak(t, nil, "top", "origin", "--admin", serveFlood(t)).out
	if !strings.Contains(strings.Join(strings.Fields(out), " "), "fra class uncleared") || strings.Contains(out, "site") {
		t.Error(out)
	}
}
