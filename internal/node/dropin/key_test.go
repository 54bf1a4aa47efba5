package dropin

import (
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/subak-io/subak/internal/config"
)

func TestARenewedTLSKeyLeavesOldAndNewReplicasAGossipKeyInCommon(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tls.key")
	write := func(kind, text string) {
		if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: []byte(text)}), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	start := func(key string) *Replica {
		write("EC PRIVATE KEY", key)
		r := &Replica{Config: config.Default(), settings: &envSettings{KeyFrom: file}}
		if err := r.followKey(); err != nil {
			t.Fatal(err)
		}
		return r
	}
	old, young := start("first"), start("second")
	want := slices.Concat(young.Config.Gossip.Keys, old.Config.Gossip.Keys)
	for range 2 {
		c, err := old.Options.Load()
		if err != nil || len(want) != 2 || want[0] == want[1] || !slices.Equal(c.Gossip.Keys, want) {
			t.Fatalf("after the renewal: %v, %v, want %v", c, err, want)
		}
	}
	write("CERTIFICATE", "public")
	if _, err := old.Options.Load(); err == nil {
		t.Error("a key was derived from a certificate")
	}
}
