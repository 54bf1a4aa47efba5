package dryrun

import (
	"encoding/json"
	"testing"
)

// Scripts read this JSON from subak config check --request. A false answer must not look like a missing one,
// and the empty key and the empty tenant must not look like none.
func TestTheJSONKeepsNegativeAnswersAndEmptyKeys(t *testing.T) {
	got, err := json.Marshal(Result{
		Listener: "web", Frontend: Check, Rules: []Rule{{}}, Charges: []Charge{{Tenant: new("")}},
		KeyLimits: []KeyLimit{{Name: "skipped"}, {Name: "per-key", Applies: true, Key: new("")}},
	})
	const want = `{"listener":"web","frontend":"check","client":{"trusted_peer":false},"rules":[{"index":0,"match":"","applies":false}],"default":false,` +
		`"charges":[{"budget":"","class":"","limit":"","tenant":""}],"key_limits":[{"name":"skipped","applies":false},{"name":"per-key","applies":true,"key":""}]}`
	if err != nil || string(got) != want {
		t.Errorf("got  %s, %v\nwant %s", got, err, want)
	}
}
