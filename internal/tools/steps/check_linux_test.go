package steps

import (
	"strings"
	"testing"
)

// fakeGo stands in for go test. Its output is longer than the summary of a failure.
const fakeGo = `cat >go <<'END'
#!/usr/bin/env bash
seq -f "line %g of $RUN_NAME" 100
echo "$VERDICT"
exit "$STATUS"
END
chmod +x go`

func TestEveryFailedRunKeepsItsWholeOutput(t *testing.T) {
	r := newRepository(t)
	r.shell(fakeGo)
	files := map[string]string{}
	for name, variables := range map[string]string{
		"failure":    "CI= STATUS=1 VERDICT='--- FAIL: TestA'",
		"failure-ci": "CI=true STATUS=1 VERDICT='--- FAIL: TestA'",
		"skip-ci":    "CI=true STATUS=0 VERDICT='--- SKIP: TestA'",
		"no-test":    "CI= STATUS=0 VERDICT=",
	} {
		// make lint runs the script from another folder.
		last := r.shell("cd .ci; ! RUN_NAME=" + name + " " + variables + " ../scripts/check.sh test ../go test >out; tail -n 1 out")
		_, file, found := strings.Cut(last, "the whole output is in ")
		if !found {
			t.Fatalf("%s: the verdict names no file: %s", name, last)
		}
		files[name] = file
	}
	r.shell("CI= STATUS=0 VERDICT='ok a' scripts/check.sh test ./go test")
	for name, file := range files {
		if got := r.shell("grep -c 'of " + name + "$' '" + file + "'"); got != "100" {
			t.Errorf("%s: got %s lines, want 100", name, got)
		}
	}
	if got := r.shell("ls bin/failed | wc -l"); got != "4" {
		t.Errorf("got %s files, want one for each of the 4 failed runs", got)
	}
}
