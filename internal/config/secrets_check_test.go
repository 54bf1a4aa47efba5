package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheckingFindsWhatStopsANodeInTheSecretFilesThatAreThere(t *testing.T) {
	const token = "mB0Xo0tJmT3Zq8u1kVw7cYp2sLd9rHe4"
	for text, want := range map[string]string{token + "\n": "", "#" + token + "\n": "has no token", "put your token here\n": "is not a token"} {
		dir := t.TempDir()
		os.WriteFile(filepath.Join(dir, "admin.token"), []byte(text), 0o600)
		c := &Config{Gossip: Gossip{KeyFile: filepath.Join(dir, "missing.keys")}, Admin: Admin{TokenFile: filepath.Join(dir, "admin.token")}}
		if faults := c.CheckSecrets(); (len(faults) == 0) != (want == "") || want != "" && (len(faults) != 1 || !strings.Contains(faults.Error(), want)) {
			t.Errorf("%q: got %v, want %q", text, faults, want)
		}
	}
}
