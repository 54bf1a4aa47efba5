package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const root = "../../.."

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestTheReferenceIsCompleteAndCurrent(t *testing.T) {
	pages, err := generate(root)
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range pages {
		if diff := cmp.Diff(read(t, path), want); diff != "" {
			t.Errorf("%s is out of date; run make reference:\n%s", filepath.Base(path), diff)
		}
	}
}

func TestWhatLacksADescriptionIsNamed(t *testing.T) {
	cmd := &cobra.Command{Use: "bare"}
	cmd.Flags().Bool("quiet", false, "")
	p := configuration(t.TempDir())
	p.command(cmd, new(pflag.FlagSet))
	named := map[string]bool{}
	for _, err := range p.errs {
		named[strings.TrimSuffix(err.Error(), " has no description")] = true
	}
	for _, want := range []string{"field budgets[].limit", "bare", "bare --quiet"} {
		if !named[want] {
			t.Errorf("%s is not named", want)
		}
	}
}

// This test fails if a manual page or an alert rule names a metric that does not exist, or if a
// collector's Describe method omits a metric that the manual names.
func TestEveryMetricThatTheManualOrAnAlertNamesIsListed(t *testing.T) {
	listed := read(t, root+"/docs/reference/metrics.md")
	files, err := filepath.Glob(root + "/docs/*/*.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range append(files, root+"/docker/chart/subak/files/alerts.yml", root+"/docker/chart/subak/files/dashboard.json") {
		for _, name := range regexp.MustCompile(`\bbudget_\w+`).FindAllString(read(t, file), -1) {
			isPrefix := strings.HasSuffix(name, "_")
			if !strings.Contains(listed, "| `"+name+"`") && !(isPrefix && strings.Contains(listed, "| `"+name)) {
				t.Errorf("%s names %s, which no collector describes", filepath.Base(file), name)
			}
		}
	}
}
