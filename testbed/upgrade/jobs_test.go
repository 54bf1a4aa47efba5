//go:build upgrade

package upgrade

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

const (
	jobResponse = `{"id":%q,"object":"response","model":"m","background":true,"status":%q,"usage":%s}`
	jobUsage    = `{"input_tokens":0,"output_tokens":1000,"total_tokens":1000}`
)

// newJobGateway starts a gateway that isolates the teams search and other. edits are pairs of old and new text in its file.
func newJobGateway(t *testing.T, old release, edits ...string) *gateway {
	g := &gateway{Fleet: newFleet(t, listed), t: t}
	teams := g.File("search " + teamKey("search") + "\nother " + teamKey("other") + "\n")
	edit := strings.NewReplacer(append([]string{"auth: {", "auth: {isolate: true, "}, edits...)...)
	g.Config = listed + edit.Replace(fmt.Sprintf(gatewayFile, teams, newJobProvider(t)))
	g.startListed(old.binary, first...)
	return g
}

// newJobProvider starts a fake provider of background responses, each of which uses 1,000 output
// tokens. It knows only the IDs that it has issued, so it rejects one that still has its tag.
func newJobProvider(t *testing.T) string {
	var started atomic.Int64
	respond := func(w http.ResponseWriter, id, status, usage string) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, jobResponse, id, status, usage)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/responses", func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		respond(w, fmt.Sprint("resp_", started.Add(1)), "queued", "null")
	})
	mux.HandleFunc("GET /v1/responses/{id}", func(w http.ResponseWriter, r *http.Request) {
		id := r.PathValue("id")
		if n, err := strconv.ParseInt(strings.TrimPrefix(id, "resp_"), 10, 64); err == nil && n <= started.Load() {
			respond(w, id, "completed", jobUsage)
		} else {
			http.Error(w, "no such response", http.StatusGone)
		}
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}

// A team starts a background response at one version, and fetches it at the other. That needs two
// formats: the tag in the ID that the team has stored, and the job's note, without which
// the estimate of $5 is not replaced by the cost of $1.
func TestUpgradeAcceptsTheTagsAndSettlesTheJobsOfTheOtherVersion(t *testing.T) {
	old := lastRelease(t)
	byEachTransfer(t, func(t *testing.T, by transfer) {
		g := newJobGateway(t, old)
		for settled, binary := range []string{present, old.binary} {
			id := g.startJob()
			g.checkJobs(settled+5, 1)
			by(g, binary)
			g.checkJobs(settled+5, 1)
			if code, body := send(t, g.Node("fra"), "GET /v1/responses/"+id, teamKey("other"), ""); code != http.StatusNotFound {
				t.Errorf("%s: another team gets %d %s", binary, code, body)
			}
			for _, n := range g.Running() { // only the first fetch is billed
				if got := g.responseID(n, "GET /v1/responses/"+id, ""); got != id {
					t.Errorf("%s returns the ID %s, want %s", binary, got, id)
				}
				g.checkJobs(settled+1, 0)
			}
		}
	})
}

// The new cluster has tagged an ID and counted dollars under its own secret before the restore.
func TestUpgradeRestoresAJobIntoAClusterThatHasServed(t *testing.T) {
	old := lastRelease(t)
	g := newJobGateway(t, old)
	id := g.startJob()
	g.checkJobs(5, 1)
	bySnapshotAfter(g, present, func() { g.responseID(g.Node("fra"), "GET /v1/responses/"+g.startJob(), "") })
	g.checkJobs(6, 1)
	g.responseID(g.Node("sin"), "GET /v1/responses/"+id, "")
	g.checkJobs(2, 0)
}

// The node that settles a job is alone, so it cannot correct the strict limit. No other node has a copy of
// that correction, and a second fetch does not repeat it.
func TestUpgradeRepeatsTheCorrectionsOfTheOtherVersion(t *testing.T) {
	old := lastRelease(t)
	g := newJobGateway(t, old, strictDollars...)
	for settled, binary := range []string{present, old.binary} {
		g.leaveCorrection(settled)
		byDisks(g, binary)
		g.checkJobs(settled+1, 0)
	}
}

// strictDollars are edits that make the limit in dollars the only strict one. It does not match a fetch, which it
// would refuse without a majority.
var strictDollars = []string{"100/month, strict: true", "100/month", "$100/month", "$100/month, strict: true, match: {method: [POST]}"}

// leaveCorrection starts a job after a number of settled ones, and settles it while only ams runs.
func (g *gateway) leaveCorrection(settled int) {
	ams := g.Node("ams")
	id := g.startJob()
	g.checkJobs(settled+5, 1)
	g.stop(g.Node("fra")) // in turn and gracefully, so that ams gets the job's note
	g.stop(g.Node("sin"))
	g.responseID(ams, "GET /v1/responses/"+id, "")
	g.Await("the correction is saved", func() bool {
		_, err := os.Stat(filepath.Join(ams.DataDir, "keys", "corrections.json"))
		return err == nil
	})
}

// startJob starts a background response for the team search, and returns its ID.
func (g *gateway) startJob() string {
	id := g.responseID(g.Node("ams"), "POST /v1/responses", `{"model":"m","input":"hello","background":true,"max_output_tokens":5000}`)
	if !strings.HasSuffix(id, "5bac01") {
		g.t.Fatalf("the ID %q has no tag", id)
	}
	return id
}

// responseID makes a call for the team search, and returns the ID in the response. It waits while
// the call is refused, because the buckets of a node that has just started are empty.
func (g *gateway) responseID(n *fleet.Node, route, body string) string {
	t := g.t
	t.Helper()
	var code int
	var text string
	g.Await(n.Name+" admits "+route, func() bool {
		code, text = send(t, n, route, teamKey("search"), body)
		return code != http.StatusTooManyRequests
	})
	var response struct{ ID string }
	if code != http.StatusOK || json.Unmarshal([]byte(text), &response) != nil {
		t.Fatalf("%s, version %s, responds to %s with %d %s", n.Name, n.Status().Version, route, code, text)
	}
	return response.ID
}

// checkJobs fails unless every node has these dollars in the bill and in the team's key limit, and
// this number of pending jobs.
func (g *gateway) checkJobs(dollars, pending int) {
	t := g.t
	t.Helper()
	const format = "bill: $%s, pending: %d, limit: $%g used"
	want := fmt.Sprintf(format, fmt.Sprint(dollars, ".00"), pending, float64(dollars))
	for _, n := range g.Running() {
		var got string
		eventually(func() bool {
			bill, err := n.Admin.Usage(t.Context(), "")
			must(t, err)
			key, err := n.Admin.ShowKey(t.Context(), api.KeyRequest{Name: "spend", Key: "search"})
			must(t, err)
			var pending int64
			for _, l := range bill.Lines {
				pending += l.Pending
			}
			got = fmt.Sprintf(format, bill.USD, pending, float64(key.Amounts[0].Most-key.Amounts[0].Left)/1e6)
			return got == want
		})
		if got != want {
			t.Fatalf("%s, version %s, has %q, want %q", n.Name, n.Status().Version, got, want)
		}
	}
}

// The release issues IDs without a tag unless its file has isolate. The manual's steps keep them valid.
func TestUpgradeKeepsTheObjectsOfAGatewayWithoutIsolation(t *testing.T) {
	old := lastRelease(t)
	g := &gateway{Fleet: newFleet(t, listed), t: t}
	teams := g.File("search " + teamKey("search") + "\nother " + teamKey("other") + "\n")
	const off = "auth: {isolate: false, "
	g.Config = listed + strings.Replace(fmt.Sprintf(gatewayFile, teams, newJobProvider(t)), "auth: {", off, 1)
	g.startListed(old.binary, first...)
	fetch := func() string {
		return "GET /v1/responses/" + g.responseID(g.Node("ams"), "POST /v1/responses", `{"model":"m","background":true}`)
	}
	kept, dropped := fetch(), fetch()
	for _, n := range g.Running() {
		g.stop(n)
		n.Start(fleet.Options{Disk: true, Binary: present})
		g.awaitReady()
		for _, at := range g.Running() {
			g.responseID(at, kept, "")
		}
	}
	g.Config = strings.Replace(g.Config, off, "rules: [{match: {path: "+strings.TrimPrefix(kept, "GET ")+"}, budget: origin}], auth: {", 1)
	byDisks(g, present)
	g.responseID(g.Node("fra"), kept, "")
	if code, body := send(t, g.Node("fra"), dropped, teamKey("other"), ""); code != http.StatusNotFound {
		t.Errorf("an object that no rule shares: %d %s", code, body)
	}
}
