// Package steps tests how scripts/steps.sh and scripts/passed.sh resume make ci-full, and what
// scripts/check.sh keeps of a failed run.
package steps

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// setUp makes a repository with one release. Each of its steps writes its name to the file ran.
// The step b fails while the file broken exists.
const setUp = `
git init -q && mkdir .ci && touch .ci/passed
printf 'ran\nbroken\n' >.gitignore
printf 'a c:\n\t@echo $@ >>ran\nb:\n\t@echo $@ >>ran; test ! -e broken\n' >Makefile
git add . && git commit -qm first && git rev-parse HEAD >.ci/released && git add . && git commit -qm release`

type repository struct {
	t   *testing.T
	dir string
}

func newRepository(t *testing.T) repository {
	r := repository{t, t.TempDir()}
	// Go's test cache notices only the files that the test itself opens.
	if err := os.CopyFS(filepath.Join(r.dir, "scripts"), os.DirFS("../../../scripts")); err != nil {
		t.Fatal(err)
	}
	r.shell(setUp)
	return r
}

func (r repository) shell(script string) string {
	r.t.Helper()
	const prelude = `unset SINCE MAKEFLAGS "${!STEPS_@}"
git() { command git -c user.name=a -c user.email=a@example.com -c commit.gpgsign=false "$@"; }
`
	cmd := exec.CommandContext(r.t.Context(), "bash", "-ec", prelude+script)
	cmd.Dir = r.dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

// expectRun checks which steps run, and the verdict.
func (r repository) expectRun(when, variables, want string) {
	r.t.Helper()
	got := r.shell(`: >ran; verdict=ok
STEPS_RESUME=1 ` + variables + ` scripts/steps.sh beside:c b a >/dev/null 2>&1 || verdict=failed
sort ran; echo $verdict`)
	if got != want {
		r.t.Errorf("%s: got %q, want %q", when, got, want)
	}
}

func TestARunRepeatsOnlyWhatHasNotPassedOnTheseSources(t *testing.T) {
	r := newRepository(t)
	r.shell("touch broken")
	r.expectRun("at first", "", "a b c failed")
	r.expectRun("while it fails", "", "b failed")
	r.shell("rm broken; git commit -qam record")
	r.expectRun("after the record was committed", "", "b ok")
	r.expectRun("when all has passed", "", "ok")

	r.shell("git commit -qam record; touch fix")
	r.expectRun("with an uncommitted file", "SINCE=HEAD~2", "a b c ok")
	if changed := r.shell("git status --porcelain .ci"); changed != "" {
		t.Errorf("a run with an uncommitted file has changed the record: %s", changed)
	}
	r.shell("git add .; git commit -qm fix")
	r.expectRun("since the commit on which only b has passed", "SINCE=HEAD~2", "a c ok")
	r.expectRun("without SINCE", "", "b ok")
}

func TestAStepIsOverdueAfterTheNextRelease(t *testing.T) {
	r := newRepository(t)
	expect := func(when, want string) {
		t.Helper()
		if got := r.shell("scripts/passed.sh describe a"); got != want {
			t.Errorf("%s: got %q, want %q", when, got, want)
		}
	}
	expect("before a run", "NO RECORD")
	commit := r.shell("scripts/passed.sh commit")
	r.shell("scripts/passed.sh record a " + commit + " 290 10")
	expect("after a pass", "5 min "+commit)
	r.shell("git commit -qam record; git rev-parse HEAD >>.ci/released")
	expect("after a release", "5 min OVERDUE")
}
