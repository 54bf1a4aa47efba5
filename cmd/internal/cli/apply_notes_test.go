package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/model/api"
)

const podValues = "cluster: {name: c, single: true}\nnodes: [{name: a}]\nbudgets: [{name: b, limit: 1/s}]\n"

func TestOnlyAnOperatorWhoseRevertChangesNothingIsToldWhatTheFlagMeans(t *testing.T) {
	const note = "nothing was undone"
	unchanged := api.Change{State: api.ChangeNone}
	past := api.Change{History: []api.PastChange{{By: "the last one", Concurrent: true}, {By: "an earlier one"}}}
	for name, c := range map[string]struct {
		args       string
		made, then api.Change
		want       []string
	}{
		"with a history":    {"apply --revert -f", unchanged, past, []string{note, "the last one", "merged with a concurrent change", "not an earlier one"}},
		"without a history": {"apply --revert -f", unchanged, api.Change{}, []string{note, "not The last change"}},
		"a change":          {"apply --revert -f", spreading(3), past, []string{"not " + note}},
		"without the flag":  {"apply -f", unchanged, past, []string{"not " + note}},
		"the chart's Job":   {"chart-hook apply", unchanged, past, []string{"not " + note}},
	} {
		address, _ := serveChange(t, http.StatusOK, c.made, c.then)
		got := subak(t, nil, append(strings.Fields(c.args), file(t, podValues), "--admin", address)...)
		wantTexts(t, name, got, c.want...)
		if got.code != exitOK {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestLimitSaysWhatIsMissingOrWhichNodeIsTooOld(t *testing.T) {
	for _, c := range []struct{ args, refusal, want string }{
		{"api", "", "the new value is missing"},
		{"api 1/s --pin", `unknown field "pin"`, "pins are unknown to the version"},
		{"api --unpin", `unknown field "unpin"`, "pins are unknown to the version"},
		{"api 1/s --pin", "the rate is too low", "the rate is too low"},
	} {
		address, _ := serveChange(t, http.StatusBadRequest, api.Error{Error: c.refusal})
		wantTexts(t, c.args, subak(t, nil, strings.Fields("limit --admin "+address+" "+c.args)...), c.want)
	}
}

// Without keep_overrides, the hook would end the operator's subak limit, so only an old pod may get such a request.
func TestTheApplyHookOmitsKeepOverridesOnlyForAPodThatDoesNotKnowIt(t *testing.T) {
	for refusal, succeeds := range map[string]bool{`unknown field "keep_overrides"`: true, "another error": false} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var asked api.ChangeRequest
			var response any = spreading(3)
			if err := json.NewDecoder(r.Body).Decode(&asked); err != nil || asked.KeepOverrides {
				w.WriteHeader(http.StatusBadRequest)
				response = api.Error{Error: refusal}
			}
			_ = json.NewEncoder(w).Encode(response)
		}))
		t.Cleanup(server.Close)
		got := subak(t, nil, "chart-hook", "apply", file(t, podValues), "--wait-max", "1ns", "--admin", server.Listener.Addr().String())
		if (got.code == exitOK) != succeeds {
			t.Errorf("after %q: got %+v", refusal, got)
		}
	}
}

func TestThePostponementOfAnOlderReleaseIsFoundAmongItsWarnings(t *testing.T) {
	got := parseOlderPostponement([]string{"another warning", "the change is postponed; fix: start n3"})
	if want := (fault.Fault{What: "the change is postponed", Fix: "start n3"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestTheReferencesOfAChangeStartAtItsFile(t *testing.T) {
	path := file(t, regexp.MustCompile(`limit: [^,}\n]+`).ReplaceAllLiteralString(podValues, `limit: "${file:limit.txt}"`))
	if err := os.WriteFile(filepath.Join(filepath.Dir(path), "limit.txt"), []byte("7/s"), 0o600); err != nil || !strings.Contains(contentOf(t, path), "${file:") {
		t.Fatal(err, contentOf(t, path))
	}
	for _, args := range []string{"apply -f", "chart-hook apply"} {
		address, _ := serveChange(t, http.StatusOK, api.Change{State: api.ChangeNone}, api.Change{})
		if got := subak(t, nil, append(strings.Fields(args), path, "--admin", address)...); got.code != exitOK {
			t.Errorf("%s: got %+v", args, got)
		}
	}
}
