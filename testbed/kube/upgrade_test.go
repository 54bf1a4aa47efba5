//go:build kube

package kube

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// releasedChart returns the chart of the last release.
func releasedChart(t *testing.T) string {
	dir := t.TempDir()
	if out, err := exec.Command("sh", "-c", `cd ../.. && git archive "$(tail -n 1 .ci/released)" docker/chart | tar -x -C "$0"`, dir).CombinedOutput(); err != nil {
		t.Fatalf("this test needs the repository's history: %v\n%s", err, out)
	}
	return dir + "/docker/chart/subak"
}

func TestHelmTemplateRendersWhatTheLastReleaseDid(t *testing.T) {
	t.Parallel()
	r, old := release{t, "default"}, releasedChart(t)
	harmless := regexp.MustCompile(`(?m)^ *#.*\n|, appProtocol: tcp`)
	for _, name := range []string{"gateway", "pop", "autoscaled", "sidecar"} {
		was, is := r.helm("template", old, example(name), "--no-hooks"), r.helm("template", chart, example(name), "--no-hooks")
		if harmless.ReplaceAllString(was, "") != harmless.ReplaceAllString(is, "") {
			t.Errorf("%s was:\n%s\nand is:\n%s", name, was, is)
		}
	}
}

func TestAReleaseWithoutAWitnessGetsOneOnlyWhenAsked(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(release){
		"gateway":    func(release) {}, // listed nodes form a cluster by themselves
		"autoscaled": release.annotateFounder,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRelease(t, "old-"+name, "restricted")
			values := []string{example(name), "--no-hooks", "--disable-openapi-validation", slower, withLimit(30), "--set=shutdownDelaySeconds=0"}
			r.helm("install", append([]string{releasedChart(t), "--set=config.membership.without_majority=refuse"}, values...)...)
			start(r)
			r.awaitShared(3, 3, 30)
			first, load := r.nodes(), flood(30, r)
			r.upgrade("--no-hooks")
			unasked := r.helm("upgrade", append([]string{chart, "--dry-run=server"}, values...)...)
			if get(r.witnessPath()).has("kind") || strings.Contains(unasked, "kind: RoleBinding") {
				t.Fatal("an upgrade adds a witness")
			}
			if !slices.Equal(first, r.nodes()) {
				t.Fatal("an upgrade has restarted pods")
			}

			r.upgrade("--set=config.membership.without_majority=witness")
			r.awaitReplaced(first, 3)
			r.awaitShared(3, 3, 30)
			r.await("the running cluster is in the record", func() bool { return get(r.witnessPath()).has("binaryData.record") })
			load.verify()
		})
	}
}

func TestOnlyANewReleaseWhoseNodesAreAllItsPodsGetsAWitness(t *testing.T) {
	t.Parallel()
	r := release{t, "not-yet-created"}
	for _, tc := range []struct {
		example, values string
		want            bool
	}{
		{"gateway", "", true},
		{"autoscaled", "", true},
		{"pop", "", false},
		{"autoscaled", "config.gossip.seeds={elsewhere:7946}", false},
		{"autoscaled", "config.membership.remove_after=0s", false},
		{"autoscaled", "config.membership.without_majority=regroup", false},
	} {
		out := r.helm("install", chart, example(tc.example), "--set="+tc.values, "--create-namespace", "--dry-run=server", "--disable-openapi-validation")
		if got := strings.Contains(out, "kind: RoleBinding"); got != tc.want {
			t.Errorf("%+v: got %v", tc, got)
		}
	}
}
