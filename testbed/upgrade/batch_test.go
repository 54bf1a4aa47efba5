//go:build upgrade

package upgrade

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

// The OpenAPI description covers only the admin API, so this test sends the same batch to both versions.
func TestAPIKeepsTheAnswersOfABatch(t *testing.T) {
	const calls = `{"name": "words", "key": "allowed", "cost": 10}
{"name": "words", "key": "refused", "cost": 1001}
{"name": "export", "key": "held", "ttl": "1h"}
[{"name": "words", "key": "listed"}, {"name": "own", "key": "listed", "limit": "5/hour"}]
{"name": "words"}
`
	old := lastRelease(t)
	list := func(binary string) []string { return batchAnswers(t, newLimitAPI(t, binary).Node("ams"), calls) }
	kept(t, "parts of a batch's answers", list(old.binary), list(present))
}

// batchAnswers lists the status, the verdict and the JSON keys of each call's answer.
func batchAnswers(t *testing.T, n *fleet.Node, calls string) (parts []string) {
	resp, err := (&http.Client{Timeout: patience}).Post("http://"+n.Listener+"/v1/batch", "application/x-ndjson", strings.NewReader(calls))
	must(t, err)
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("version %s responds to a batch with %s", n.Status().Version, resp.Status)
	}
	for lines := json.NewDecoder(resp.Body); lines.More(); {
		var answers []struct {
			Index, Status int
			Body          map[string]any
		}
		must(t, lines.Decode(&answers))
		for _, a := range answers {
			parts = append(parts, jsonKeys(fmt.Sprintf("call %d, status %d, allowed %v: ", a.Index, a.Status, a.Body["allowed"]), a.Body)...)
		}
	}
	return append(parts, resp.Header.Get("Content-Type"))
}
