package cli

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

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
		got := subak(t, emptyJob(), append(strings.Fields(c.args), file(t, podValues), "--admin", address)...)
		wantTexts(t, name, got, c.want...)
		if got.code != exitOK {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestLimitSaysWhatIsMissingOrRefused(t *testing.T) {
	for _, c := range []struct{ args, refusal, want string }{
		{"api", "", "the new value is missing"},
		{"api 1/s --pin", "the rate is too low", "the rate is too low"},
	} {
		address, _ := serveChange(t, http.StatusBadRequest, api.Error{Error: c.refusal})
		wantTexts(t, c.args, subak(t, nil, strings.Fields("limit --admin "+address+" "+c.args)...), c.want)
	}
}

// Without keep_overrides, the hook would end the operator's subak limit.
func TestTheApplyHookKeepsOverrides(t *testing.T) {
	address, asked := serveChange(t, http.StatusOK, spreading(3), spreading(3))
	got := subak(t, emptyJob(), "chart-hook", "apply", file(t, podValues), "--wait-max", "1ns", "--admin", address)
	if got.code != exitOK || !asked.KeepOverrides {
		t.Errorf("got %+v after %+v", got, *asked)
	}
}

func TestTheReferencesOfAChangeStartAtItsFile(t *testing.T) {
	path := file(t, regexp.MustCompile(`limit: [^,}\n]+`).ReplaceAllLiteralString(podValues, `limit: "${file:limit.txt}"`))
	if err := os.WriteFile(filepath.Join(filepath.Dir(path), "limit.txt"), []byte("7/s"), 0o600); err != nil || !strings.Contains(contentOf(t, path), "${file:") {
		t.Fatal(err, contentOf(t, path))
	}
	for _, args := range []string{"apply -f", "chart-hook apply"} {
		address, _ := serveChange(t, http.StatusOK, api.Change{State: api.ChangeNone}, api.Change{})
		if got := subak(t, emptyJob(), append(strings.Fields(args), path, "--admin", address)...); got.code != exitOK {
			t.Errorf("%s: got %+v", args, got)
		}
	}
}
