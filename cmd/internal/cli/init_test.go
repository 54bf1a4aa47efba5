package cli

import (
	"bytes"
	"os"
	"strings"
	"testing"
)

func contentOf(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

const machines = "a.example,b.example,c.example"

// runInteractive runs a command as if a user typed the given text at a terminal.
func runInteractive(t *testing.T, typed string, args ...string) result {
	var out, errs bytes.Buffer
	code := (&program{in: strings.NewReader(typed), out: &out, err: &errs}).main(t.Context(), args)
	return result{code, out.String(), errs.String()}
}

func TestInitAsksWhatTheFlagsLeaveOpenAndAgainAfterAMistake(t *testing.T) {
	t.Chdir(t.TempDir())
	if got := runInteractive(t, "2\n", "init", "--nodes", machines); got.code != exitUsage || exists("subak.yaml") || exists("gossip.keys") {
		t.Fatalf("after half of the answers: %+v", got)
	}
	got := runInteractive(t, "2\n\n600\n600/min\r\n\nlocalhost:3000\n", "init", "--nodes", machines)
	if got.code != exitOK || strings.Count(got.err, "The limit of all nodes") != 2 || strings.Contains(got.err, "How many") || strings.Contains(got.err, "The header") {
		t.Fatalf("got %+v", got)
	}
	for _, want := range []string{"limit: 600/min}", "per: {client: true}, limit: 10/s, burst: 100}", `"http://localhost:3000"`, "key_file: gossip.keys"} {
		if text := contentOf(t, "subak.yaml"); !strings.Contains(text, want) {
			t.Errorf("no %s in\n%s", want, text)
		}
	}
}

func TestInitOverwritesFilesOnlyWithForceAndNeverAKey(t *testing.T) {
	t.Chdir(t.TempDir())
	if got := subak(t, nil, "init", "--nodes", machines); got.code != exitOK || got.err != "" {
		t.Fatalf("got %+v", got)
	}
	key, file := contentOf(t, "gossip.keys"), contentOf(t, "subak.yaml")
	if info, err := os.Stat("gossip.keys"); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the key: %v, %v", info, err)
	}
	got := subak(t, nil, "init", "--nodes", machines, "--limit", "70/s")
	if got.code != exitBroken || !strings.Contains(got.err, "--force") || contentOf(t, "subak.yaml") != file {
		t.Errorf("a second time: %+v", got)
	}
	if err := os.Mkdir("data", 0o700); err != nil {
		t.Fatal(err)
	}
	got = subak(t, nil, "init", "--nodes", machines, "--limit", "70/s", "--force")
	if got.code != exitOK || !strings.Contains(contentOf(t, "subak.yaml"), "70/s") || contentOf(t, "gossip.keys") != key ||
		!strings.Contains(got.out, "Kept gossip.keys") || !strings.Contains(got.err, "data exists") {
		t.Errorf("with --force: %+v", got)
	}
}

func TestInitAddsItsSecretsAndDataToGitignoreOnce(t *testing.T) {
	t.Chdir(t.TempDir())
	const own = "gossip.keys\r\n*.bak"
	if err := os.WriteFile(".gitignore", []byte(own), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if got := subak(t, nil, "init", "--job", "gateway", "--nodes", machines, "--force"); got.code != exitOK {
			t.Fatalf("got %+v", got)
		}
	}
	got := contentOf(t, ".gitignore")
	for _, want := range []string{own + "\n", "gossip.keys", "\n/teams.txt\n", "\n/data/\n"} {
		if strings.Count(got, want) != 1 {
			t.Errorf("want %q once in\n%s", want, got)
		}
	}
}

func TestInitEndsWithWhatItsFileLeavesOpen(t *testing.T) {
	t.Chdir(t.TempDir())
	var out bytes.Buffer
	(&program{out: &out, err: &out}).main(t.Context(), []string{"init", "--nodes", machines, "--job", "per-client", "--each", "500/s"})
	if _, end, _ := strings.Cut(out.String(), "subak status"); !strings.HasPrefix(out.String(), "Wrote ") || !strings.Contains(end, "budget api") {
		t.Errorf("want the files first, and the warning after the steps:\n%s", &out)
	}
}

func TestANodesOwnFileAloneGetsAHintAtTheSharedOne(t *testing.T) {
	t.Chdir(t.TempDir())
	subak(t, nil, "init", "--nodes", "3")
	for _, command := range []string{"doctor -c n1.yaml", "run -c n1.yaml", "config check n1.yaml"} {
		if got := subak(t, nil, strings.Fields(command)...); got.code != exitBroken || !strings.Contains(got.out+got.err, "-c subak.yaml -c n1.yaml") {
			t.Errorf("%s: %+v", command, got)
		}
	}
}
