package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAWatchFollowsTheFileOfAValueAndLogsNewWarnings(t *testing.T) {
	t.Parallel()
	p := launch(t, loneNode, "--watch")
	value := filepath.Join(p.dir, "limit")
	p.must(os.WriteFile(value, []byte("200/s\n"), 0o600))
	p.deploy(limited("${file:" + value + "}"))
	p.await(p.status, `BUDGET origin: 200/s`)
	p.must(os.WriteFile(value, []byte("60k/m\n"), 0o600))
	p.await(p.log, `reload: [^\n]*m means a minute.*limit 200/s -> 60000/min`)
}

func TestApplyReadsReferencesWhereItRuns(t *testing.T) {
	t.Parallel()
	p := launch(t, loneNode)
	file := filepath.Join(p.dir, "change.yaml")
	p.must(os.WriteFile(file, []byte(limited("${env:LIMIT}")+"admin: {token_file: ${env:ONLY_AT_THE_NODES}}\n"), 0o600))
	if got := p.run("apply", "-f", file); !strings.Contains(got, "change.yaml:7: budgets[0].limit: the environment variable LIMIT is not set") {
		t.Errorf("without the variable: %s", got)
	}
	subak(t, []string{"LIMIT=300/s"}, "apply", "-f", file, "--wait", "--admin", p.admin, "--timeout", "20s")
	p.await(p.status, `BUDGET origin: 300/s`)
}
