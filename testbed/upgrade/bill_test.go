//go:build upgrade

package upgrade

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

// Together these responses have every kind of token that the basic lines of a bill have. The last is billed by estimate.
var billedResponses = []string{
	`{"choices":[],"usage":{"prompt_tokens":1000,"completion_tokens":500,"total_tokens":1500,"prompt_tokens_details":{"cached_tokens":101,"audio_tokens":102},
	  "completion_tokens_details":{"reasoning_tokens":103,"audio_tokens":104,"image_tokens":105}}}`,
	`{"type":"message","usage":{"input_tokens":11,"output_tokens":12,"cache_creation_input_tokens":27,
	  "cache_creation":{"ephemeral_5m_input_tokens":13,"ephemeral_1h_input_tokens":14},"server_tool_use":{"web_search_requests":2}}}`,
	`{"choices":[{"message":{"content":"no usage"}}]}`,
}

const (
	billedKinds  = "calls input cached_input cache_write cache_write_hour audio_input output reasoning audio_output image_output searches"
	billedPrices = `{"m": {"input_cost_per_token": 1e-6, "output_cost_per_token": 3e-6, "output_cost_per_reasoning_token": 5e-6, "cache_read_input_token_cost": 1e-7,
  "search_context_cost_per_query": {"search_context_size_medium": 0.01}}}`
	billedFile = `
cluster: {single: true}
nodes: [{name: a}]
budgets: [{name: origin, limit: 1000/s}, {name: tokens, limit: 100M tokens/min}]
prices: {file: %q}
listeners: [{name: gateway, listen: "$LISTENER", auth: {key_file: %q}, backends: [{url: %q}], budget: origin, charges: [{budget: tokens, measure: llm-tokens}]}]
`
)

// releasedRows returns the rows of the bill's CSV that have billedKinds. It fails if a
// column has changed, a kind is missing, or another row adds dollars to a spreadsheet's sum.
func releasedRows(t *testing.T, n *fleet.Node) (rows string) {
	t.Helper()
	header, body, _ := strings.Cut(n.MustRun("usage", "--csv"), "\n")
	if header != "month,team,model,kind,count,usd" {
		t.Fatalf("the columns are %s", header)
	}
	for row := range strings.Lines(body) {
		switch cells := strings.Split(strings.TrimSpace(row), ","); {
		case len(cells) != 6:
			t.Fatalf("the CSV has the row %q", row)
		case strings.Contains(" "+billedKinds+" ", " "+cells[3]+" "):
			rows += row
		case cells[5] != "0.00":
			t.Errorf("the row %q changes the sum", row)
		}
	}
	if strings.Count(rows, "\n") != len(strings.Fields(billedKinds)) {
		t.Fatalf("want a row for each of %s:\n%s", billedKinds, body)
	}
	return rows
}

// newBilledNode returns a fleet for one node, whose provider returns billedResponses in turn and counts its calls.
func newBilledNode(t *testing.T) (*fleet.Fleet, *atomic.Int64) {
	var served atomic.Int64
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, billedResponses[int(served.Add(1))%len(billedResponses)])
	}))
	t.Cleanup(provider.Close)
	f := fleet.New(t, "")
	f.Config = fmt.Sprintf(billedFile, f.File(billedPrices), f.File("search "+teamKey("search")+"\n"), provider.URL)
	return f, &served
}

func TestUpgradeAndRollbackKeepEveryRowAndColumnOfTheBill(t *testing.T) {
	old := lastRelease(t)
	f, served := newBilledNode(t)
	var before string
	for round, binary := range []string{old.binary, present, old.binary, present} {
		n := f.Node("a").Start(fleet.Options{Disk: true, Binary: binary})
		f.AwaitReady(n)
		if round > 0 {
			if after := releasedRows(t, n); after != before {
				t.Fatalf("%s reads\n%sfor\n%s", binary, after, before)
			}
		}
		for range billedResponses {
			f.Await("a call passes", func() bool { return call(t, n, teamKey("search"), 1000) == http.StatusOK })
		}
		f.Await("the bill is complete, with one estimated call from each round", func() bool {
			bill, err := n.Admin.Usage(t.Context(), "")
			return err == nil && bill.Complete && len(bill.Lines) == 1 && bill.Lines[0].Calls == served.Load() && bill.Lines[0].Guessed == int64(round+1)
		})
		before = releasedRows(t, n)
		n.Stop(patience)
		readsItsFiles(t, []*fleet.Node{n})
	}
}
