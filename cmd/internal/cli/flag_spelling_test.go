package cli

import (
	"strings"
	"testing"
)

func TestAFlagInAnotherProgramsSpellingGetsTheRightOne(t *testing.T) {
	for line, want := range map[string]string{
		"run -config c.yaml":              "fix: write --config\n",
		"config check -config=c.yaml":     "fix: write --config\n",
		"run -c c.yaml -bootstrap":        "fix: write --bootstrap\n",
		"status -json":                    "fix: write --json\n",
		"run -c c.yaml --bootstrap false": "fix: write --bootstrap=false\n",
		"run --watch Yes c.yaml":          "fix: write --watch=true\n",
	} {
		if got := subak(t, nil, strings.Fields(line)...); got.code != exitUsage || !strings.HasSuffix(got.err, want) {
			t.Errorf("%s: got %d %q, want %q", line, got.code, got.err, want)
		}
	}
	for _, line := range []string{"run -c -config", "run -- -config", "run --node false c.yaml", "run --bootstrap=true false", "run config", "run -cconfig", "run --bootstrap"} {
		if got := subak(t, nil, strings.Fields(line)...); got.code == exitOK || strings.Contains(got.err, "fix: write --") {
			t.Errorf("%s: got %d %q, want the error about the file", line, got.code, got.err)
		}
	}
}
