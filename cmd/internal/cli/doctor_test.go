package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDoctorReportsEachProblemWithItsFix(t *testing.T) {
	file := filepath.Join(t.TempDir(), "subak.yaml")
	text := strings.NewReplacer("ams.example:7946", "127.0.0.1:1", "fra.example:7946", "127.0.0.1:2",
		"listen: 0.0.0.0:8080", "listen: 127.0.0.1:0", "listen: 127.0.0.1:8081", "listen: 127.0.0.1:0",
		"listen: 0.0.0.0:7946", "listen: 127.0.0.71:0", "profile: wan", "profile: local").Replace(subak(t, nil, "config", "example").out)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{"doctor", "-c", file, "--node", "ams", "--gossip-key-file", newKeyFile(t), "--admin", "unix:/nonexistent/s", "--cluster-data-dir", t.TempDir()}
	got := subak(t, nil, args...)
	if got.code != 0 || got.err != "" {
		t.Errorf("exit code %d, stderr %q", got.code, got.err)
	}
	for _, want := range []string{"ok    config: node ams of 3", "warn  seed 127.0.0.1:1: ", "connection refused", "      fix: nothing listens there", "no peer is up yet", "doctor: 0 FAIL"} {
		if !strings.Contains(got.out, want) {
			t.Errorf("want %q in\n%s", want, got.out)
		}
	}
	var said doctorResult
	asJSON := subak(t, nil, append(args, "--json", "--cluster-data-dir", file)...) // not a directory
	if err := json.Unmarshal([]byte(asJSON.out), &said); err != nil || said.OK || len(said.Checks) < 5 || asJSON.code != exitBroken {
		t.Errorf("got %+v, %v, code %d", said, err, asJSON.code)
	}
}

func TestDoctorNamesTheErrorsOfTheFile(t *testing.T) {
	got := subak(t, nil, "doctor", "-c", "/nonexistent")
	if got.code != exitBroken || !strings.Contains(got.out, "FAIL  config: /nonexistent:1: cannot be read") {
		t.Errorf("got %+v", got)
	}
	if got := subak(t, nil, "doctor"); got.code != exitUsage || !strings.Contains(got.err, "fix: pass --config") {
		t.Errorf("got %+v", got)
	}
}

func newKeyFile(t *testing.T) string {
	file := filepath.Join(t.TempDir(), "gossip.keys")
	if err := os.WriteFile(file, []byte(subak(t, nil, "keygen").out), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}
